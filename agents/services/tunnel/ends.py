"""Both ends of a tunnel.

Theory of operation. The daemons only carry bytes between a local socket and the process on the other member. The two
ends speak TLS with certificates from the cluster's key, as the mirror does. So no daemon holds a key of an application,
and nothing travels in clear text even if the links are not encrypted.
"""

import json
import socket
import ssl
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Final

from agents.common.ipc.client import Client
from agents.keeper import membership
from agents.storage.mirror.transfer.connection import Certificates, Link

OPEN: Final = "tunnel.open"
READY_S: Final = 120
"""Time for the other member to start its process."""
_READY: Final = b"+"


@contextmanager
def call(node: str, run_dir: str | None = None) -> Iterator[Link]:
    """Raise ApiError if the daemons offer no tunnel to this node, and OSError if it breaks."""
    with Client(run_dir) as client:
        opened = client.call(OPEN, node=node)
    with socket.socket(socket.AF_UNIX) as plain:
        plain.connect(f"\0{opened['socket']}")
        context = _context(opened["here"], Path(client.path).with_name("resolved.json"), server=False)
        plain.settimeout(READY_S)
        if plain.recv(1) != _READY:
            raise ConnectionResetError(f"the process on {node} has not started; see its log of vigild")
        with closing(Link(plain, context)) as link:
            link.identify([opened["node"]])
            yield link


@contextmanager
def answer(here: str, caller: str) -> Iterator[Link]:
    """Take the call that the daemon has put on the standard input."""
    context = _context(here, membership.locate_settings(), server=True)
    with socket.socket(fileno=sys.stdin.fileno()) as plain:
        plain.sendall(_READY)
        plain.settimeout(READY_S)
        plain.recv(1, socket.MSG_PEEK)
        with closing(Link(plain, context)) as link:
            link.identify([caller])
            yield link


def _context(node: str, settings: Path, *, server: bool) -> ssl.SSLContext:
    key_file = Path(json.loads(settings.read_bytes())["cluster"]["key_file"])
    return Certificates(key_file, node).context(server=server)
