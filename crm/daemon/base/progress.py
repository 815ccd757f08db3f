"""Watches the crm's helpers for progress, by the rule in `agents.common.process.stillness`.

The policy worker and the warm process have to show progress while a request waits. A process with a pulse
(`agents.common.process.pulse`) always has to.
"""

import asyncio
import os
import signal
from collections.abc import Callable, Coroutine
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.process import pulse
from agents.common.process.stillness import GLANCE_S, LOOK_S, NO_PROGRESS, Stillness
from crm.daemon.base import clock

WATCH_MS: Final = int(GLANCE_S * 1000)

Replaced = Callable[[str, str], object]
"""Callback with the name of a helper, and why it is replaced."""


class HangError(Exception):
    """A process has shown no progress."""


async def hangs(pid: int) -> bool:
    """Return whether a process hangs. Its first progress ends the wait, and so does its end."""
    stillness = Stillness(pid)
    while not stillness.hangs:
        await asyncio.sleep(LOOK_S)
        if not stillness.look():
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
    watched: dict[Path, Stillness] = {}
    killed: set[Path] = set()
    while True:
        await clock.until_tick(WATCH_MS)
        notes = {note: pid for pid, note in pulse.list_living(run_dir).items()}
        killed &= notes.keys()
        still = [note for note, each in watched.items() if note in notes and note not in killed and each.look()]
        for note, is_hung in zip(still, await asyncio.gather(*(hangs(notes[each]) for each in still)), strict=True):
            if is_hung and (name := _kill(notes[note], note)):
                killed.add(note)  # It ends only when it no longer waits for a disk.
                on_replaced(name, NO_PROGRESS)
        watched = {note: watched.get(note) or Stillness(pid) for note, pid in notes.items()}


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
