"""Keeps the observer of writes (`agents.services.units.writes`) running while the cluster has units.

Theory of operation. The observer is a process of its own, so that a storm of writes cannot delay the daemon. It runs on
the spares, too, and is thus ready when a unit arrives. Before units are checked, it gets the present order and
answers how well it has observed. One that ends is started again, because no write is seen meanwhile. That also replaces
one that hangs (`crm.daemon.base.progress`).
"""

import asyncio
import json
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from agents.checks.check import Check, Topic
from agents.common.foreign_text import unescape_path
from agents.runner.host import has_systemd
from crm.daemon.base.tasks import Tasks

ANSWER_S: Final = 5.0
SILENT_MS: Final = 120_000
"""A busy node may delay an answer. After this time without one, the writes count as unobserved."""
RESTART_S: Final = (1.0, 1.0, 10.0)
"""Pauses before the starts of observers of which none answers. The last one is used from then on."""
PROGRAM: Final = (sys.executable, "-P", "-m", "agents.services.units.writes")


def is_observed(check: Check) -> bool:
    """Each copy of a clone has its own state."""
    return check.kind == Topic.UNIT and not check.given["cloned"]


class WriteWatch:
    """`on_news` gets each unit that has written in a new place."""

    def __init__(
        self,
        ledger: Path,
        environment: Callable[[], Mapping[str, str]],
        tasks: Tasks,
        now_ms: Callable[[], int],
        on_news: Callable[[str], None],
        program: Sequence[str] = (),
    ) -> None:
        self._ledger, self._environment, self._tasks = ledger, environment, tasks
        self._now_ms, self._on_news = now_ms, on_news
        self._program = program or (PROGRAM if has_systemd() else ())
        self._order: dict[str, Any] = {"units": {}}
        self._process: asyncio.subprocess.Process | None = None
        self._answer: asyncio.Future[dict[str, Any]] | None = None
        self._silent_since_ms: int | None = None
        self._turn, self._is_to_tell = asyncio.Lock(), False
        self._ends = 0
        """The number of observers that have ended since the last answer."""
        self._restart: asyncio.Task[None] | None = None

    def use(self, checks: Sequence[Check]) -> None:
        own, known = [each.given for each in checks if is_observed(each)], self._order["units"]
        self._order = {
            "units": {each["unit"]: known.get(each["unit"], ()) for each in own},
            "mirrored": sorted({unescape_path(path) for each in own for path in each["mirrored"]}),
            "mounted": sorted({path for each in own for path in each["mounted"]}),
        }
        if self._process and not own:
            self._tasks.start(self._end())

    def on_writers(self, unit: str, writers: Sequence[str]) -> None:
        """Tell the observer what a check has found to work for a unit."""
        if unit in self._order["units"] and self._order["units"][unit] != writers:
            self._order["units"][unit] = writers
            if not self._is_to_tell:  # One order serves all results of a round.
                self._is_to_tell = True
                self._tasks.start(self.look())

    async def look(self, stopped: str = "") -> dict[str, Any]:
        """Bring the ledger up to date. Return the `given` values for the check of a unit.

        `stopped`: a unit that has just ended.
        """
        if not (self._program and self._order["units"]):
            return {}
        async with self._turn:
            began_ms, self._is_to_tell = self._now_ms(), False
            try:
                answer = await asyncio.wait_for(self._ask(stopped), ANSWER_S)
                self._silent_since_ms = None
            except OSError:  # A timeout is one, too.
                self._silent_since_ms = began_ms if self._silent_since_ms is None else self._silent_since_ms
                is_lost = self._now_ms() - self._silent_since_ms >= SILENT_MS
                answer = {"whole_s": 0, "problem": "the observer of writes does not answer" if is_lost else ""}
                if self._ends >= len(RESTART_S):
                    answer["problem"] = "the observer of writes cannot start"
        return {"observer": {"ledger": str(self._ledger), "whole_s": answer["whole_s"], "problem": answer["problem"]}}

    def close(self) -> None:
        if self._restart:
            self._restart.cancel()
        if self._process and self._process.stdin:
            self._process.stdin.close()
        self._process = self._answer = None

    async def _end(self) -> None:
        """Let the observer forget the last units, so that a new set-up begins anew."""
        async with self._turn:
            if self._process and not self._order["units"]:
                with suppress(OSError):
                    await asyncio.wait_for(self._ask(), ANSWER_S)
                self.close()

    async def _ask(self, stopped: str = "") -> dict[str, Any]:
        if self._answer is not None and not self._answer.done():  # The observer takes one order at a time.
            await asyncio.shield(self._answer)
        if self._process is None:
            pipe, command = asyncio.subprocess.PIPE, (*self._program, str(self._ledger))
            self._process = await asyncio.create_subprocess_exec(
                *command, stdin=pipe, stdout=pipe, env=self._environment()
            )
            self._tasks.start(self._listen(self._process))
        self._answer = asyncio.get_running_loop().create_future()
        if self._process.stdin:
            order = {**self._order, "stopped": stopped} if stopped else self._order
            self._process.stdin.write(json.dumps(order).encode() + b"\n")
        if not (answer := await asyncio.shield(self._answer)):
            raise BrokenPipeError
        return answer

    async def _listen(self, process: asyncio.subprocess.Process) -> None:
        while process.stdout and (line := await process.stdout.readline()).endswith(b"\n"):
            said = json.loads(line)
            for unit in said["news"]:
                self._on_news(unit)
            if "problem" in said and process is self._process:
                self._count_ends(0)
                self._settle(said)
        if process is self._process:
            self._count_ends(self._ends + 1)
            self._settle({})
            self.close()
            self._restart = self._tasks.start(self._start_again())
        await process.wait()

    async def _start_again(self) -> None:
        await asyncio.sleep(RESTART_S[min(self._ends, len(RESTART_S)) - 1])
        await self.look()

    def _count_ends(self, ends: int) -> None:
        """Let the units be checked at once when the observer turns out to be unable to start, or able again."""
        if (ends >= len(RESTART_S)) != (self._ends >= len(RESTART_S)):
            for unit in self._order["units"]:
                self._on_news(unit)
        self._ends = ends

    def _settle(self, answer: dict[str, Any]) -> None:
        if self._answer is not None and not self._answer.done():
            self._answer.set_result(answer)
