"""The names of sockets in RUN_DIR. This module imports nothing, because every command loads it."""

FORKSERVER_SOCKET = "warm.sock"
