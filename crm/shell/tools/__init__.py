"""Pacemaker's commands, one module for each: `crm_mon`, `crm_resource`, `cibadmin` and others. Read `command` first.

`command` has what they share: options, output as text or XML, and exit codes.
"""
