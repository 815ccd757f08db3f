"""The messages between members and remote machines, and the connection that carries them. Read `connection` first."""

import os

# gRPC would write its own messages about each failed handshake to standard error. It reads this variable when it is
# imported.
os.environ.setdefault("GRPC_VERBOSITY", "NONE")
