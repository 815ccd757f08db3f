"""Stands in for ssh: `rsh.py DESCRIPTOR ARGUMENT...` hands rsync's streams and arguments to the keeper, and ends."""

import _socket  # The module socket takes longer to import than all the rest.
import sys

if __name__ == "__main__":
    streams = b"".join(number.to_bytes(4, sys.byteorder) for number in (0, 1))
    rights = (_socket.SOL_SOCKET, _socket.SCM_RIGHTS, streams)
    _socket.socket(fileno=int(sys.argv[1])).sendmsg([" ".join(sys.argv[2:]).encode()], [rights])
