"""Reads fencing from the configuration: the devices, and the nodes that they can fence. Read `configuration` first.

Both the daemon and the verbs use this package, which has no I/O.
"""
