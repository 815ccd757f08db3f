"""The commands of `crm_resource`.

Each module reads options, calls `crm.admin.verbs`, and prints the result in Pacemaker's format.
"""
