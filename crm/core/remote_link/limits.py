"""Limits for what the clients of a remote machine can make it keep."""

from typing import Final

MAX_OBJECT_BYTES: Final = 64 * 1024 * 1024
"""Size of the largest object: an answer with a whole CIB."""
MAX_STREAMS: Final = 8
"""Members that may be connected at a time. All but one are about to leave, or to be refused."""
MAX_CONNECTIONS: Final = 64
HANDSHAKE_S: Final = 10.0
"""Time limit for the greeting and the TLS handshake together."""
