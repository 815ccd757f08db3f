"""A client that sends an echo request every 10 ms. The file is also the program that runs in the client's namespace."""

import select
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Callable

INTERVAL_S = 0.01
PATIENCE_S = 0.5
"""A request without an answer in this time is missed."""
STEADY = 100
"""Answers in a row after which a gap is over."""
LIMIT_S = 120


class Client:
    """Asks `address` from the namespace into which `inside` puts a command. Use it with `contextlib.closing`."""

    def __init__(self, inside: Callable[..., list[str]], address: str) -> None:
        command = inside(sys.executable, "-I", "-u", __file__, address)
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)

    def missed(self) -> int:
        """Wait until the address answers steadily. Return the number of missed requests since the last call."""
        assert self._process.stdin is not None and self._process.stdout is not None
        self._process.stdin.write(b"\n")
        assert select.select([self._process.stdout], [], [], LIMIT_S)[0], "the address does not answer"
        return int(self._process.stdout.readline())

    def close(self) -> None:
        self._process.communicate()


def _ask(address: str) -> None:
    family, protocol, request, reply = (socket.AF_INET6, 58, 128, 129) if ":" in address else (socket.AF_INET, 1, 8, 0)
    raw = socket.socket(family, socket.SOCK_RAW, protocol)
    waiting: dict[int, float] = {}
    number = missed = in_a_row = 0
    asked, due = False, time.monotonic()
    while True:
        ready = select.select([raw, sys.stdin], [], [], max(0, due - time.monotonic()))[0]
        if sys.stdin in ready:
            if not sys.stdin.readline():
                return
            asked, in_a_row = True, 0
        if raw in ready:
            data, sender = raw.recvfrom(2000)
            kind, answered = struct.unpack("!B5xH", data[-8:])
            in_a_row += sender[0] == address and kind == reply and waiting.pop(answered, None) is not None
        if ready:
            continue
        now, number = time.monotonic(), number % 50_000 + 1
        for late in [each for each, sent in waiting.items() if now - sent > PATIENCE_S]:
            del waiting[late]
            missed, in_a_row = missed + 1, 0
        if asked and in_a_row >= STEADY and not waiting:
            sys.stdout.write(f"{missed}\n")
            asked, missed = False, 0
        waiting[number], due = now, max(due + INTERVAL_S, now)
        try:
            # The kernel computes the checksum for IPv6.
            raw.sendto(struct.pack("!BxH2xH", request, ~(0x800 + number) & 0xFFFF, number), (address, 0))
        except OSError:
            continue  # It counts as missed.


if __name__ == "__main__":
    _ask(sys.argv[1])
