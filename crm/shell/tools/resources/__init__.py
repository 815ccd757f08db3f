"""The commands of `crm_resource`. Read `values` first.

Each module reads options, calls `crm.admin.verbs`, and prints the result in Pacemaker's format.
"""
