"""Tells a helper process that hangs from one that is slow. This is the one rule for all of them.

Theory of operation. A process shows progress while one of its threads uses the processor or waits for it. Reading pages
from the disk uses the processor, too. So a busy machine replaces no healthy helper. Looks are counted, and not seconds,
because a machine that was frozen has stopped the daemon, too.

The policy worker and the warm process have to show progress while a request waits. A process with a pulse
(`agents.common.process.pulse`) always has to.
"""

import asyncio
import os
import signal
import time
from collections.abc import Callable, Coroutine
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.linux.process_start import fields_of
from agents.common.process import pulse
from crm.daemon.base import clock

LOOK_S: Final = 0.5
STILL_LOOKS: Final = 6
WATCH_MS: Final = 2000
"""Time between two glances at helpers that nobody waits for. It is longer than a beat of their pulse."""
NO_PROGRESS: Final = f"it has shown no progress for {LOOK_S * STILL_LOOKS:g} s"

Replaced = Callable[[str, str], object]
"""Callback with the name of a helper, and why it is replaced."""


class HangError(Exception):
    """A process has shown no progress."""


async def hangs(pid: int) -> bool:
    """Return whether a process hangs. Its first progress ends the wait, and so does its end."""
    used_ns = _used_ns(pid)
    for _ in range(STILL_LOOKS):
        await asyncio.sleep(LOOK_S)
        # In this order, a thread that gets the processor between the two questions is seen by one of them.
        if used_ns is None or _wants_processor(pid) or _used_ns(pid) != used_ns:
            return False
    return True


async def unless_it_hangs[T](pid: int, work: Coroutine[None, None, T]) -> T:
    """Return the result of some work that waits for a process. Raise HangError instead if that process hangs."""
    task, watch = asyncio.create_task(work), asyncio.create_task(_until_it_hangs(pid))
    try:
        await asyncio.wait([task, watch], return_when=asyncio.FIRST_COMPLETED)
        if not task.done():
            raise HangError(NO_PROGRESS)
        return task.result()
    finally:
        watch.cancel()
        task.cancel()
        await asyncio.wait([task, watch])  # The caller may close what the work reads.


async def watch_pulses(run_dir: Path, on_replaced: Replaced) -> None:
    """Kill each process whose pulse has stopped. Whoever has started it sees its end, and starts another one."""
    before: dict[Path, int | None] = {}
    killed: set[Path] = set()

    while True:
        await clock.until_tick(WATCH_MS)
        notes = pulse.list_living(run_dir)
        killed &= set(notes.values())
        used = {note: _used_ns(pid) for pid, note in notes.items() if note not in killed}
        still = [(pid, note) for pid, note in notes.items() if note in used and used[note] == before.get(note)]
        for (pid, note), is_hung in zip(still, await asyncio.gather(*(hangs(pid) for pid, _ in still)), strict=True):
            if is_hung and (name := _kill(pid, note)):
                killed.add(note)  # It ends only when it no longer waits for a disk.
                on_replaced(name, NO_PROGRESS)
        before = used


def _kill(pid: int, note: Path) -> str:
    """Return the name of a noted process that is killed; "" if it has ended meanwhile."""
    with suppress(OSError):
        if pulse.is_living(note):
            name = note.read_text(encoding="utf-8", errors="replace")
            os.kill(pid, signal.SIGKILL)
            return name
    return ""


async def _until_it_hangs(pid: int) -> None:
    while not await hangs(pid):
        pass


def _used_ns(pid: int) -> int | None:
    """Return the processor time of all threads of a process; None if it is gone."""
    try:
        return time.clock_gettime_ns(~pid << 3 | 2)  # This is the clock that clock_getcpuclockid(3) returns on Linux.
    except OSError:
        return None


def _wants_processor(pid: int) -> bool:
    with suppress(OSError):
        return any(fields_of(int(each.name))[:1] == ["R"] for each in Path(f"/proc/{pid}/task").iterdir())
    return False
