"""Tests an agent in situations that a healthy service never shows: it hangs, its pid file is stale, a file is missing.

Theory of operation. A frozen service (SIGSTOP) exists, but neither answers nor ends by itself. So it exposes a monitor
that takes silence for absence, a stop that believes such a monitor, and a stop that does not wait.

A stale pid file is made by killing the service. Its id is then replaced by that of a bystander, as the kernel may use
an id again. Only files are changed that this start has written, and that begin with the id of one of its processes.

Each test begins and ends with a stopped service.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from agents.types import ExecStatus, OcfCode, OperationResult
from agents.workbench.bench import Bench
from agents.workbench.report import Finding, Verdict
from agents.workbench.wording import answer_of, one_of, skipped

FROZEN_MONITOR_MS: Final = 5000
"""Time for which a monitor may wait for a frozen service. One that takes longer has not called it stopped."""
RUN: Final = Path("/run")
MAX_PID_FILE_BYTES: Final = 512
MAX_ENTRIES: Final = 2000
"""Number of entries of one folder among which pid files are sought."""
CLOCK_SLACK_S: Final = 1.0
"""The times of files come from a coarser clock than `time.time`."""
NO_FILE: Final = "/nonexistent/file"
HARMLESS_PROBES: Final = (OcfCode.NOT_RUNNING, OcfCode.NOT_INSTALLED, OcfCode.INVALID_PARAM)
"""Answers after which the cluster starts the service on other nodes."""
_NO_PROCESS: Final = "it leaves no process"


@dataclass(frozen=True, slots=True)
class Mishaps:
    """The tests. `values`: the parameters with their defaults. `end_service` demotes and stops as the cluster does."""

    bench: Bench
    values: Mapping[str, str]
    end_service: Callable[[], Awaitable[OperationResult]]

    async def run(self) -> AsyncIterator[Finding]:
        for test in (self._frozen, self._stale, self._without_files):
            began = time.monotonic()
            async for finding in test():
                yield replace(finding, took_s=time.monotonic() - began)
                began = time.monotonic()

    async def _service(self) -> frozenset[int]:
        """Start the service, and return its processes. If it has none, stop it again."""
        await self.bench.run("start")
        found = self.bench.settled() - self.bench.helpers()
        if not found:
            await self.bench.run("stop")
        return found

    async def _clean_up(self) -> None:
        self.bench.end_all()
        await self.end_service()

    # --- a service that hangs

    async def _frozen(self) -> AsyncIterator[Finding]:
        bench, title = self.bench, "stop ends a service that hangs"
        victims = await self._service()
        if not victims:
            yield skipped("stop-frozen", title, _NO_PROCESS)
            return
        did = f"start, then kill -STOP {bench.names(victims)}"
        leaders = bench.leaders(victims)
        bench.freeze(victims)
        probe = await bench.run("monitor", timeout_ms=FROZEN_MONITOR_MS)
        overlooks = probe.status is ExecStatus.DONE and probe.rc == OcfCode.NOT_RUNNING and victims & bench.processes()
        yield Finding(
            "monitor-frozen",
            "a service that hangs does not count as stopped",
            Verdict.WARNING if overlooks else Verdict.HOLDS,
            f"{did}, then monitor",
            "an error",
            answer_of(probe),
            "return 7 only if the process is gone, and 1 if it does not answer: after 7 it may start on another node",
        )
        result = await bench.run("stop")
        left = victims & bench.processes() and victims & bench.settled()
        verdict, seen = Verdict.HOLDS, answer_of(result)
        mend = "wait until all processes are gone, whatever monitor says; send SIGKILL after most of the timeout"
        if not result.ok:
            verdict, mend = Verdict.WARNING, f"{mend}. A stop that fails gets the node fenced"
        elif left:
            # Many agents kill only the main process, and rely on its workers to end with it.
            verdict = Verdict.BROKEN if left & leaders else Verdict.WARNING
            seen = f"{seen}, and there is still {bench.names(left)}"
        yield Finding("stop-frozen", title, verdict, f"{did}, then stop", "0, and no process", seen, mend)
        await self._clean_up()

    # --- a pid file without its process

    async def _stale(self) -> AsyncIterator[Finding]:
        began_s, title = time.time(), "a stale pid file is not believed"
        victims = await self._service()
        if not victims:
            yield skipped("stale-pid", title, _NO_PROCESS)
            return
        self.bench.end_all()
        if (await self.bench.run("monitor")).rc == OcfCode.NOT_RUNNING:  # After another answer, the cluster stops it.
            yield await self._start_over_remains()
        else:
            await self.end_service()
            await self.bench.run("start")
        victims = self.bench.processes()
        files = self._pid_files(victims, began_s)
        self.bench.end_all()
        if files:
            yield await self._with_reused_id(files, title)
        else:
            yield skipped("stale-pid", title, "no pid file was found")
        await self._clean_up()

    async def _start_over_remains(self) -> Finding:
        action, result = "start", await self.bench.run("start")
        if result.ok:
            action, result = "monitor", await self.bench.run("monitor")
        return Finding(
            "start-stale",
            "it starts over what a crash has left",
            Verdict.HOLDS if result.ok else Verdict.WARNING,
            "start, kill -9, then monitor, start and monitor without a stop, as after a boot",
            "7, 0, 0",
            f"{action}: {answer_of(result)}",
            "a pid file without its process means that nothing runs: let start remove it",
        )

    async def _with_reused_id(self, files: Mapping[Path, bytes], title: str) -> Finding:
        with self.bench.bystander() as other:
            planted = {path: text.replace(text.split()[0], b"%d" % other.pid, 1) for path, text in files.items()}
            for path, text in planted.items():
                with contextlib.suppress(OSError):
                    path.write_bytes(text)
            probe = await self.bench.run("monitor")
            stop = await self.bench.run("stop")
            problems = [
                *(["monitor says that the service runs"] if probe.ok else []),
                *([] if other.poll() is None else ["stop has ended the other process"]),
                *([] if stop.ok else [f"stop: {answer_of(stop)}"]),
            ]
        for path, text in planted.items():
            with contextlib.suppress(OSError):
                if path.read_bytes() == text:
                    path.write_bytes(files[path])
        return Finding(
            "stale-pid",
            title,
            Verdict.WARNING if problems else Verdict.HOLDS,
            f"start, kill -9, write the id of another process into {', '.join(map(str, files))}; then monitor, stop",
            "monitor does not answer 0, stop does, and the other process lives",
            "; ".join(problems),
            "ids are used again: also compare the program (/proc/PID/exe) or the start time of the process",
        )

    def _pid_files(self, pids: frozenset[int], since_s: float) -> dict[Path, bytes]:
        """Return the files that name one of these processes and were written since then, with their content."""
        wanted, found = {b"%d" % pid for pid in pids}, {}
        for path in self._candidates(pids):
            with contextlib.suppress(OSError):
                about = path.stat()
                if path.is_file() and about.st_size <= MAX_PID_FILE_BYTES and about.st_mtime >= since_s - CLOCK_SLACK_S:
                    text = path.read_bytes()
                    if wanted.intersection(text.split()[:1]):
                        found[path.resolve()] = text
        return found

    def _candidates(self, pids: frozenset[int]) -> Iterator[Path]:
        """Yield the files in HA_RSCTMP, in /run, and at or beside the paths that the service was given."""
        yield from (self.bench.rsctmp / name for name in self.bench.files())
        words = [*self.values.values(), *(word for pid in pids for word in self.bench.command_line(pid)[1:])]
        given = {Path(path) for word in words if (path := word.rpartition("=")[2]).startswith("/")}
        yield from given
        for folder in {RUN, *_entries(RUN), *given, *(path.parent for path in given)}:
            yield from (path for path in _entries(folder) if "pid" in path.name)

    # --- a node that lacks a file

    async def _without_files(self) -> AsyncIterator[Finding]:
        """Probe as on a spare node, where a file on shared storage is not there."""
        for name, value in self.values.items():
            if not _is_data(value):
                continue
            probe = await self.bench.with_parameters({**self.bench.parameters, name: NO_FILE}).run("monitor")
            harmless = probe.status is ExecStatus.DONE and probe.rc in HARMLESS_PROBES
            yield Finding(
                f"probe-without-{name}",
                f"a probe without its file ({name}) finds it stopped",
                Verdict.HOLDS if harmless else Verdict.WARNING,
                f"monitor with {name}={NO_FILE}, while it is stopped",
                one_of((OcfCode.NOT_RUNNING, OcfCode.NOT_INSTALLED)),
                answer_of(probe),
                "check the file in start, not in a probe: a spare node may lack it, and 6 stops the service everywhere",
            )


def _is_data(value: str) -> bool:
    """Return whether a parameter names a file or folder that exists, and no program."""
    exists = value.startswith("/") and os.path.exists(value)  # noqa: PTH110 - it raises no error for any text
    return exists and (Path(value).is_dir() or not os.access(value, os.X_OK))


def _entries(folder: Path) -> list[Path]:
    try:
        with os.scandir(folder) as entries:
            return [Path(each.path) for _, each in zip(range(MAX_ENTRIES), entries, strict=False)]
    except OSError:
        return []
