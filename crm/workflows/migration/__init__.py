"""Moves between Vigil and other cluster managers. Read `importing.detect` first.

`importing` and `exporting` translate configurations. `keepalived` changes over from a running keepalived.
"""
