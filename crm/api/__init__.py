"""The local API: JSON in frames over a Unix socket. Read `server` first.

`client` and `aio` send requests, `server` answers them, `agents.common.ipc.errors` has the refusals.
"""
