"""Poison pills: messages on a shared disk that tell a node to reset itself. The format is SBD's. Read `pill` first.

Each node runs a `watcher`, which reads the disk. `pill` sends a message. `layout` has the format, and `command` is
`vigil-sbd`.
"""
