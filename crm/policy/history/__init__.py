"""Reads the status section: the state of each node, and of each resource on it. Read `unpack` first.

`unpack` sets the order. `outcome` derives a resource's state from its history, and `interpret` does so for one entry.
"""
