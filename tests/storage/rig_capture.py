"""Records what crosses the cables between the machines."""

import contextlib
import secrets
import subprocess
from collections.abc import Iterator
from pathlib import Path

from rig import CLUSTER, REPLICATION, Rig, until

MARK_BYTES = 200_000


@contextlib.contextmanager
def captured(rig: Rig) -> Iterator[Path]:
    """Yield the file that has all packets of n1, except those of its clients' link."""
    with contextlib.ExitStack() as stack:
        file = rig.folder / "capture"
        output = stack.enter_context(file.open("wb"))
        for link in (CLUSTER, REPLICATION):
            words = (*rig.inside, "tcpdump", "-U", "--immediate-mode", "-B", "65536", "-w", "-", "-i", f"n1-{link}")
            tcpdump = stack.enter_context(subprocess.Popen(words, stdout=output, stderr=subprocess.PIPE, text=True))
            stack.callback(tcpdump.terminate)
            assert tcpdump.stderr and "listening on" in tcpdump.stderr.readline()
        yield file


def write_mark(rig: Rig, node: str) -> bytes:
    """Flush a file with a new marked string to the volume, and return the string."""
    mark = f"mark-{secrets.token_hex(8)}"
    rig.run(node, f"yes {mark} | head -c {MARK_BYTES} | dd of=/srv/data/{mark} conv=fsync status=none")
    return mark.encode()


def can_be_read(rig: Rig, node: str) -> bool:
    """Return whether a capture shows what a node writes to the volume. The spare must be connected."""
    with captured(rig) as file:
        mark = write_mark(rig, node)
        until(lambda: file.stat().st_size > MARK_BYTES, "the capture has the write", every_s=0.2)
    return mark in file.read_bytes()
