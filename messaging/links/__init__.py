"""The links between nodes: UDP for heartbeats, TCP for messages, and serial lines for both. Read `network` first.

`network` holds all links of a node. `monitor` measures them.
"""
