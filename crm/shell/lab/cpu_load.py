"""Keep the processors busy while a benchmark measures a lab, as an overloaded application does.

Theory of operation. Linux may divide the processors among sessions first (sched(7), "The autogroup feature"). The nodes
of a lab have sessions of their own, so all loops of one session would count as one competitor. Therefore each loop gets
its own session. A signal from the terminal does not reach it there, so it ends by itself when its parent is gone.
"""

import argparse
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

from crm.shell.lab.layout import LabError

LIMIT_S: Final = 7200.0
"""Time after which the loops end, even if the benchmark hangs."""
_LOOP: Final = """\
import os, sys, time
parent, end = int(sys.argv[1]), time.monotonic() + float(sys.argv[2])
while os.getppid() == parent and time.monotonic() < end:
    sum(range(100_000))
"""


def add_option(parser: argparse.ArgumentParser) -> None:
    """Add `--load N`, the argument for `loops`."""
    about = f"measure the gaps beside N busy processes, for at most {LIMIT_S / 60:.0f} minutes"
    parser.add_argument("--load", type=_count, default=0, metavar="N", help=about)


def _count(text: str) -> int:
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f"expected a number of processes, got {text!r}")
    return int(text)


@contextmanager
def loops(count: int, limit_s: float = LIMIT_S) -> Iterator[list[subprocess.Popen[bytes]]]:
    """Run busy processes during the block. Raise LabError after it if one of them has ended too early."""
    command = [sys.executable, "-ISc", _LOOP, str(os.getpid()), str(limit_s)]
    with ExitStack() as stack:
        started = []
        for _ in range(count):
            started.append(stack.enter_context(subprocess.Popen(command, start_new_session=True)))
            stack.callback(started[-1].kill)
        yield started
        if any(each.poll() is not None for each in started):
            raise LabError(f"the load has ended before the measurement; it lasts for at most {limit_s:g} s")
