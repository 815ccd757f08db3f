"""Tests an agent in situations that a healthy service never shows: it hangs, its pid file is stale, a file is missing.

Theory of operation. A frozen service (SIGSTOP) exists, but neither answers nor ends by itself. So it exposes a monitor
that takes silence for absence, a stop that believes such a monitor, and a stop that does not wait.

A stale pid file is made by killing the service. Its id is then replaced by that of a bystander, as the kernel may use
an id again. Only files are changed that this start has written, and that begin with the id of one of its processes.

A second instance would need parameters that only the author knows. So a bystander gets the name and the command line
of the service, with other values of the parameters.

Each test begins and ends with a stopped service.
"""

import contextlib
import os
import re
import shutil
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents.types import ExecStatus, OcfCode, OperationResult
from crm.shell.agent_tester import isolation, slow_stop, wrong_parameters
from crm.shell.agent_tester.consequences import FENCED
from crm.shell.agent_tester.isolation import RUN
from crm.shell.agent_tester.report import Finding, Verdict
from crm.shell.agent_tester.sandbox import BRIEF_S, HEALTHY, INSTANCE, Sandbox
from crm.shell.agent_tester.wording import answer_of, not_tried, skipped

FROZEN_MONITOR_MS: Final = 5000
"""Time for which a monitor may wait for a frozen service. One that takes longer has not called it stopped."""
MAX_PID_FILE_BYTES: Final = 512
MAX_ENTRIES: Final = 2000
"""Number of entries of one folder among which pid files are sought."""
CLOCK_SLACK_S: Final = 1.0
"""The times of files come from a coarser clock than `time.time`."""
TMPFILES: Final = (Path("/etc/tmpfiles.d"), Path("/usr/lib/tmpfiles.d"), Path("/usr/local/lib/tmpfiles.d"))
"""Folders with the lists of what a boot creates (tmpfiles.d(5))."""
_IN_RUN: Final = re.compile(r"(?:/run|HA_VARRUN\}?)/(\w[\w.-]*)")
_SETTINGS: Final = r"/etc/\S+|/\S+\.(?:conf|cnf|cfg|ini|toml|ya?ml)"
"""Another instance has other settings, even if the meta-data do not give their default path."""
_NO_PROCESS: Final = "it leaves no process"


@dataclass(frozen=True, slots=True)
class FaultTests:
    """The tests. `values`: the parameters with their defaults. `end_service` demotes and stops as the cluster does."""

    bench: Sandbox
    values: Mapping[str, str]
    end_service: Callable[[], Awaitable[OperationResult]]

    async def run(self) -> AsyncIterator[Finding]:
        for test in (self._frozen, self._slow, self._stale, self._namesake, self._empty_run):
            async for finding in test():
                yield finding
        async for finding in wrong_parameters.missing_files(self.bench, self.values):
            yield finding

    async def _service(self) -> frozenset[int]:
        """Start the service, and return its processes. If it has none, stop it again."""
        await self.bench.run("start")
        found = self.bench.service()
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
            verdict = Verdict.WARNING
        elif left:
            # Many agents kill only the main process, and rely on its workers to end with it.
            verdict = Verdict.BROKEN if left & leaders else Verdict.WARNING
            seen = f"{seen}, and there is still {bench.names(left)}"
        yield Finding(
            "stop-frozen",
            title,
            verdict,
            f"{did}, then stop",
            "0, and no process",
            seen,
            mend,
            effect="" if result.ok else FENCED,
        )
        await self._clean_up()

    async def _slow(self) -> AsyncIterator[Finding]:
        bench, title = self.bench, "stop waits for a service that ends slowly"
        leaders = bench.leaders(await self._service())
        if not leaders:
            yield skipped("stop-waits", title, _NO_PROCESS)
            return
        with slow_stop.delayed_signals(leaders):
            result = await bench.run("stop")
            left = leaders & bench.settled(BRIEF_S)
            verdict = Verdict.WARNING if left or not result.ok else Verdict.HOLDS
            if result.ok and any(map(slow_stop.is_held, left)):
                verdict = Verdict.BROKEN
            seen = answer_of(result) + (f", and there is still {bench.names(left)}" if left else "")
        yield Finding(
            *("stop-waits", title, verdict, f"start, then stop while signals take {slow_stop.DELAY_S:g} s"),
            *("0, and no process", seen, "after the signal, wait in a loop until the process is gone"),
            effect="" if result.ok else FENCED,
        )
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

    # --- another instance of the same program

    async def _namesake(self) -> AsyncIterator[Finding]:
        bench, title = self.bench, "it leaves another instance of its program alone"
        victims = await self._service()
        if not victims:
            yield skipped("namesake", title, _NO_PROCESS)
            return
        with contextlib.ExitStack() as stack:
            others = [stack.enter_context(bench.bystander(*each)) for each in set(self._other_instance(victims))]
            await bench.run("stop")
            bench.end_all()
            probe = await bench.run("monitor")
            killed = any(each.returncode is not None for each in others)
        mistaken = probe.rc in HEALTHY and (await bench.run("monitor")).rc not in HEALTHY
        seen = "stop has ended the other process" if killed else "monitor takes it for the service" if mistaken else ""
        yield Finding(
            *("namesake", title, Verdict.WARNING if seen else Verdict.HOLDS),
            *("start, run another process with the same name; then stop, monitor", "it lives, and monitor answers 7"),
            *(seen, "keep the process id in a file of this resource, instead of using killall, pkill or pgrep"),
        )
        await self._clean_up()

    def _other_instance(self, pids: frozenset[int]) -> Iterator[tuple[str, str]]:
        """Yield the names and command lines that these processes would have with other parameters."""
        own = [re.escape(value) for value in (*self.values.values(), INSTANCE) if value and not shutil.which(value)]
        programs = set(filter(shutil.which, self.values.values()))
        pattern = re.compile(rf"(?<![^\W_])(?:{_SETTINGS}|{'|'.join(own)})(?![^\W_])")
        for pid in pids:
            with contextlib.suppress(OSError):
                words = (
                    each if each in programs else pattern.sub("other", each) for each in self.bench.command_line(pid)
                )
                yield os.fsdecode(Path(f"/proc/{pid}/comm").read_bytes()).strip(), " ".join(words).strip()

    # --- a node that has just booted

    async def _empty_run(self) -> AsyncIterator[Finding]:
        bench, rule, title = self.bench, "empty-run", "it makes its folders in /run"
        folders = await self._run_folders()
        if not folders:
            yield skipped(rule, title, "no successful start wrote to a folder there that a boot removes")
            return
        if not bench.isolated:
            yield not_tried(rule, title, "without isolation, the folders cannot be hidden")
            return
        with isolation.run_without(folders):
            for action, code in (("monitor", OcfCode.NOT_RUNNING), ("start", OcfCode.OK), ("monitor", OcfCode.OK)):
                if (result := await bench.run(action)).rc != code:
                    break
            await self.end_service()
            bench.end_all()
        yield Finding(
            *(rule, title, Verdict.HOLDS if result.rc == code else Verdict.WARNING),
            f"monitor, start, monitor without {', '.join(sorted(map(str, folders)))}, as after a boot",
            *("7, 0, 0", f"{action}: {answer_of(result)}", "let start make the folder, with its owner: install -d"),
        )

    async def _run_folders(self) -> set[Path]:
        """Start and stop the service. Return the folders in /run that it names and writes to, and that a boot loses."""
        before, began_s = {path: _changes(path) for path in _entries(RUN)}, time.time()
        works = (await self.bench.run("start")).ok and (await self.bench.run("monitor")).ok
        pids = self.bench.service()
        words = [self.bench.source, *self.values.values(), *map(str, self._pid_files(pids, began_s))]
        words += [word for pid in pids for word in self.bench.command_line(pid)]
        named = _named_in_run(" ".join(words)) & before.keys()
        written = {path for path in named if works and path.is_dir() and _changes(path) != before[path]}
        await self.bench.run("stop")
        return written - _made_at_boot() - {self.bench.paths.rsctmp, *self.bench.folder.parents}


def _named_in_run(text: str) -> set[Path]:
    return {RUN / name for name in _IN_RUN.findall(text)}


def _made_at_boot() -> set[Path]:
    found = set()
    for file in (file for folder in TMPFILES for file in _entries(folder)):
        with contextlib.suppress(OSError):
            found |= _named_in_run(file.read_text(encoding="utf-8", errors="replace"))
    return found


def _changes(folder: Path) -> dict[Path, int]:
    """Return when a folder and its entries were last written."""
    found = {}
    for path in (folder, *_entries(folder)):
        with contextlib.suppress(OSError):
            found[path] = path.lstat().st_mtime_ns
    return found


def _entries(folder: Path) -> list[Path]:
    try:
        with os.scandir(folder) as entries:
            return [Path(each.path) for _, each in zip(range(MAX_ENTRIES), entries, strict=False)]
    except OSError:
        return []
