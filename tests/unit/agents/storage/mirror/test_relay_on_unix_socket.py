"""A tunnel relays over a Unix socket, which hangs up earlier than one of TCP."""

import os
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from agents.storage.mirror.transfer.connection import Certificates, Link

OUTPUT = bytes(50_000)


def test_the_last_frames_arrive_although_the_other_end_has_closed(tmp_path):
    (keys := tmp_path / "keys").write_text(f"1 {'5a' * 32}\n")
    keys.chmod(0o600)
    (said := tmp_path / "said").write_bytes(OUTPUT)
    certificates, ends = Certificates(keys, "n1"), socket.socketpair()

    def relay(link, output, intake):
        with Path(output).open("rb") as file, intake:
            link.identify(["n1"])
            link.relay(file.fileno(), intake)

    def answer():
        ours, theirs = socket.socketpair()
        with theirs, closing(Link(ends[1], certificates.context(server=True))) as link:
            relay(link, said, ours)
            link.send(code=0)

    intake, reader = socket.socketpair()
    intake.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1)  # So the caller is still busy when the other end closes.
    with reader, closing(Link(ends[0], certificates.context(server=False))) as link, ThreadPoolExecutor() as threads:
        calling = threads.submit(relay, link, os.devnull, intake)
        threads.submit(answer).result()
        with reader.makefile("rb") as received:
            assert received.read() == OUTPUT
        calling.result()
        assert link.receive() == {"code": 0}
