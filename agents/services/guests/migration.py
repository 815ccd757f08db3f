"""Runs a live migration, and cancels it before the cluster gives up. The machine then runs on at its source."""

import re
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from agents.sdk.errors import AgentFailure
from agents.services.guests.programs import LOCAL, reason, virsh

LOOK_S: Final = 3
STALLED_S: Final = 60
"""Time without any transfer after which the target counts as gone. TCP alone would wait for many minutes."""
CANCEL_S: Final = 10


def migrate(name: str, uri: str, options: Sequence[str], limit_s: float, tell: Callable[[int], None]) -> None:
    """Raise AgentFailure with libvirt's reason. `tell` gets the percentage of the memory that the target has."""
    words = ["virsh", "--quiet", "--connect", LOCAL, "migrate", "--live", *options, "--domain", name, "--desturi", uri]
    with (
        tempfile.TemporaryFile("w+", errors="replace") as said,
        subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=said, stderr=said) as process,
    ):
        if problem := _watch(process, name, limit_s, tell):
            with suppress(AgentFailure):
                virsh("domjobabort", "--domain", name, limit_s=CANCEL_S)
            if not _ends(process, CANCEL_S):
                process.kill()
        if process.wait() != 0:
            said.seek(0)
            raise AgentFailure(problem or reason(said.read()))


def _watch(process: subprocess.Popen[bytes], name: str, limit_s: float, tell: Callable[[int], None]) -> str:
    """Return why the migration has to be cancelled, or "" when it has ended."""
    began = moved = time.monotonic()
    sent = percent = 0
    while not _ends(process, LOOK_S):
        data, now = _statistics(name), time.monotonic()
        if data.get("processed", 0) > sent and data.get("total"):
            sent, moved = data["processed"], now
            percent = min(99, 100 - 100 * data["remaining"] // data["total"])
            tell(percent)
        if now - moved > STALLED_S:
            return f"the target has taken no data for {STALLED_S} s"
        if now - began > limit_s:
            return f"only {percent}% were copied in {now - began:.0f} s; raise the timeout of migrate_to"
    return ""


def _statistics(name: str) -> dict[str, int]:
    try:
        said = virsh("domjobinfo", "--rawstats", "--domain", name, limit_s=CANCEL_S)
    except AgentFailure:
        return {}
    return {key: int(value) for key, value in re.findall(r"(?m)^data_(\w+): *(\d+)", said)}


def _ends(process: subprocess.Popen[bytes], limit_s: float) -> bool:
    with suppress(subprocess.TimeoutExpired):
        process.wait(limit_s)
    return process.returncode is not None
