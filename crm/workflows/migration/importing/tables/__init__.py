"""Tables with the keywords of other cluster managers, one module for each. `crm.workflows.migration.importing.keywords`
describes their format.

Read `corosync` first.
"""
