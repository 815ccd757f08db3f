"""Checks the files, daemons and fencing of this node, for the daemon and for the shell.

Read `own_conditions` first.
"""
