"""Provides a test environment for one agent: its own folders, small versions of the cluster's commands, and a watch on
all processes that it starts.

Theory of operation. Each action runs as in the cluster (`agents.runner.core`). This process adopts everything that an
action leaves running (as a child subreaper, prctl(2)). So all processes of the service are its descendants, even if
they have detached themselves. Only these processes are ever ended here.

An action hangs if it exceeds the timeout that the agent itself asks for. Authors with quick actions can set
`patience_s`. Then a run that does nothing for this time is ended earlier. Its processes either use nearly no CPU time
(they wait), or they use CPU time without reading or writing anything (a loop).
"""

import asyncio
import contextlib
import ctypes
import os
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final, Self

from agents.common.process.waiting import poll
from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.runner.running import RunningAgents
from agents.types import AgentId, ExecStatus, OcfCode, Operation, OperationResult
from crm.shell.agent_tester import isolation

_PR_SET_CHILD_SUBREAPER: Final = 36
COMMANDS: Final = Path(__file__).resolve().parent / "commands" / "cluster"
LINKS: Final = (
    *("attrd_updater", "cibadmin", "crm_attribute", "crm_failcount", "crm_master", "crm_mon", "crm_node"),
    *("crm_resource", "crm_simulate", "crm_standby", "crm_ticket", "crm_verify", "pacemakerd", "stonith_admin"),
)
SAMPLE_S: Final = 0.1
USUAL_TIMEOUT_MS: Final = 20_000
"""Default timeout for an action without a timeout in the meta-data."""
SETTLE_S: Final = 1.5
BRIEF_S: Final = 0.3
"""Time that a process gets to disappear when it has done its last work."""
MONITOR_MS: Final = 10_000
MAX_STATE_BYTES: Final = 65_536
INSTANCE: Final = "workbench"
AS_CLONE: Final = {
    **dict.fromkeys(("master_max", "promoted_max", "clone_max"), "1"),
    **dict.fromkeys(("master_node_max", "promoted_node_max", "clone_node_max"), "1"),
    "notify": "true",
}
"""Meta-attributes of a promotable clone."""
HEALTHY: Final = frozenset((OcfCode.OK, OcfCode.RUNNING_PROMOTED))
_UNDEGRADED: Final[Mapping[int, int]] = {
    OcfCode.DEGRADED: OcfCode.OK,
    OcfCode.DEGRADED_PROMOTED: OcfCode.RUNNING_PROMOTED,
}
ACTIVE: Final = HEALTHY | {OcfCode.FAILED_PROMOTED}
HARD_ERRORS: Final = frozenset(range(OcfCode.INVALID_PARAM, OcfCode.NOT_RUNNING))
"""Exit codes after which the cluster does not try this node again."""
IDLE_SHARE: Final = 0.05
_NOT_FOUND: Final = re.compile(r"(?m)^\S+: (?:line )?\d+: [\w.-]+: (?:command )?not found$")
"""The message of dash and bash for an unknown command. The script goes on, so no exit code shows it."""
_TICKS: Final = os.sysconf("SC_CLK_TCK")


@dataclass(frozen=True, slots=True)
class Life:
    """Resources that the processes of a run have used so far: CPU time, and calls that read or write."""

    cpu_s: float
    calls: int


@dataclass
class Sandbox:
    """Test environment.

    `patience_s`: number of seconds for which a run may do nothing; 0 means until its timeout. `timeouts_ms`: the
    timeout of each action from the agent's meta-data.
    """

    agent: AgentId
    paths: AgentPaths
    folder: Path
    parameters: Mapping[str, str] = frozendict()
    patience_s: float = 0.0
    timeouts_ms: Mapping[str, int] = frozendict()
    meta: Mapping[str, str] = frozendict()
    """Meta-attributes for every action."""
    hung: bool = False
    """True if the last run was ended because it did nothing."""
    polled: bool = False
    """True if the last run has started new processes in the second half of its time."""
    degraded: bool = False
    """True if the last run was a monitor that answered "degraded". As in the cluster, that counts as running."""
    isolated: bool = False
    """True if this process has entered the namespaces of `isolation`."""
    source: str = ""
    """The text of the agent."""
    not_found: set[str] = field(default_factory=set)
    """The shell's messages about unknown commands, from all runs."""
    _steady: bool = False
    """True if a start has been seen to leave no short-lived process."""

    def __post_init__(self) -> None:
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
        self._strangers = _descendants()
        tools, self.rsctmp = self.folder / "bin", self.folder / "rsctmp"
        self._transient = self.folder / "attributes" / "transient"
        for each in (tools, self.rsctmp, self.folder / "attributes"):
            each.mkdir(parents=True, exist_ok=True)
        for name in LINKS:
            (tools / name).symlink_to(COMMANDS)
        paths = replace(self.paths, rsctmp=self.rsctmp, tools=tools, run_dir=self.folder / "run")
        self._runner = Runner(paths, RunningAgents(self.folder / "operations"))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.end_all()
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)

    def with_parameters(self, parameters: Mapping[str, str]) -> Sandbox:
        """Return the same test environment with other parameters."""
        other = object.__new__(type(self))
        other.__dict__.update({**self.__dict__, "parameters": parameters})
        return other

    async def run(
        self,
        action: str,
        *,
        meta: Mapping[str, str] | None = None,
        interval_ms: int = 0,
        timeout_ms: int = 0,
        kill_after_s: float = 0.0,
        level: str = "",
        variables: Mapping[str, str] | None = None,
    ) -> OperationResult:
        """Run one action.

        `kill_after_s`: kill its processes after this time, as the kernel does without free memory.
        """
        environment = {"VIGIL_WORKBENCH": str(self.folder), **(variables or {})}
        timeout_ms = timeout_ms or self.timeouts_ms.get(action, USUAL_TIMEOUT_MS)
        if level:
            environment["OCF_CHECK_LEVEL"] = level
        known = {f"CRM_meta_{name}": value for name, value in {**self.meta, **(meta or {})}.items()}
        node = os.uname().nodename
        operation = Operation(
            *(self.agent, action, INSTANCE, self.parameters, known, timeout_ms, interval_ms, environment, node)
        )
        self.hung = False
        running = asyncio.ensure_future(self._runner.run(operation))
        try:
            if kill_after_s:
                await asyncio.wait((running,), timeout=kill_after_s)
                if not running.done():
                    self.end_all()  # Everything that the action started is ended with it.
                return await running
            result = await self._watch(running, self.processes(), self.patience_s)
            self.not_found.update(_NOT_FOUND.findall(result.stderr))
            self.degraded = action == "monitor" and result.rc in _UNDEGRADED
            return replace(result, rc=int(_UNDEGRADED[result.rc])) if self.degraded else result
        finally:
            if running.cancel():  # The user has cancelled the test. The last stop must not run beside this action.
                await asyncio.wait((running,))

    async def _watch(
        self, running: asyncio.Future[OperationResult], before: frozenset[int], patience_s: float
    ) -> OperationResult:
        seen: list[tuple[float, Life]] = []
        known = set(before)
        started = newest = time.monotonic()
        while not running.done():
            await asyncio.wait((running,), timeout=SAMPLE_S)
            now = time.monotonic()
            own = self.processes() - before
            if own - known:
                known |= own
                newest = now
            self.polled = newest - started > now - newest
            seen.append((now, _life(own)))
            while seen[0][0] < now - patience_s - SAMPLE_S:
                seen.pop(0)
            began, first = seen[0]
            if patience_s and now - began >= patience_s and _does_nothing(now - began, first, seen[-1][1]):
                self.hung = True
                running.cancel()
                with contextlib.suppress(asyncio.CancelledError):
                    await running
                reason = f"it did nothing for {patience_s:g} s and was ended"
                return OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.TIMEOUT, reason)
        return await running

    def processes(self) -> frozenset[int]:
        """Return all running processes that actions have started.

        Reap zombies, because an agent may wait for their end.
        """
        found, agents = set(), self._agents()
        for pid in _descendants() - self._strangers:
            with contextlib.suppress(OSError):
                if _fields(pid)[0] not in "ZX":
                    found.add(pid)
                elif pid not in agents:
                    os.waitpid(pid, os.WNOHANG)
        return frozenset(found)

    def service(self) -> frozenset[int]:
        """Return the processes of the service that has just been started."""
        before = self.leaders(self.processes())
        found = self.settled(BRIEF_S if self._steady else None)
        self._steady = bool(before) and before <= found
        return found - self.helpers()

    def settled(self, wait_s: float | None = None) -> frozenset[int]:
        """Return the processes that keep running. Helpers in the background get `wait_s` or `SETTLE_S` to finish."""
        found = self.processes()
        for _ in poll(wait_s or SETTLE_S, SAMPLE_S / 5):
            if not (found := found and found & self.processes()):
                break
        return found

    def helpers(self) -> frozenset[int]:
        """Return background processes of the agent itself, with everything that they have started."""
        own, parents = set(), {}
        for pid in self.processes():
            with contextlib.suppress(OSError):
                words = self.command_line(pid)
                parents[pid] = int(_fields(pid)[1])
                if any(word.endswith(f"/{self.agent.provider}/{self.agent.type}") for word in words[:3]):
                    own.add(pid)
        while more := {pid for pid, parent in parents.items() if parent in own} - own:
            own |= more
        return frozenset(own)

    def _agents(self) -> set[int]:
        """Return the processes whose end the runner waits for."""
        lines = [path.read_text().split("\n") for path in (self.folder / "operations").iterdir()]
        return {int(words[1]) for words in lines if len(words) > 1 and words[1].isdigit()}

    def names(self, pids: frozenset[int]) -> str:
        """Return the ids and command lines of processes, for people."""
        lines = ((pid, self.command_line(pid)) for pid in sorted(pids))
        return ", ".join(f"{pid} ({' '.join(words).strip()[:80]})" for pid, words in lines if words)

    def command_line(self, pid: int) -> list[str]:
        """Return the words with which a process was started; none if it has ended."""
        try:
            return Path(f"/proc/{pid}/cmdline").read_bytes().decode(errors="replace").split("\0")
        except OSError:
            return []

    def leaders(self, pids: frozenset[int]) -> frozenset[int]:
        """Return those of these processes that none of the others has started."""
        found = set()
        for pid in pids:
            with contextlib.suppress(OSError):
                if int(_fields(pid)[1]) not in pids:
                    found.add(pid)
        return frozenset(found)

    def freeze(self, pids: frozenset[int]) -> None:
        """Let processes of the service hang. They still exist, and react to no signal but SIGKILL and SIGCONT."""
        for pid in pids & self.processes():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGSTOP)

    @contextlib.contextmanager
    def bystander(self, name: str = "bystander", title: str = "bystander") -> Iterator[subprocess.Popen[bytes]]:
        """Provide a process that has nothing to do with the service. It is reaped as soon as it ends.

        It is an idle shell, which `ps` shows with this name and with `title` as its command line.
        """
        link = Path(tempfile.mkdtemp(dir=self.folder)) / name.replace("/", "_")
        link.symlink_to("/bin/sh")
        with subprocess.Popen(
            [title], executable=link, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, start_new_session=True
        ) as process:
            strangers, self._strangers = self._strangers, self._strangers | {process.pid}
            reaper = threading.Thread(target=process.wait)  # `kill -0` of an agent would still find a zombie
            reaper.start()
            try:
                yield process
            finally:
                process.kill()
                reaper.join()
                self._strangers = strangers

    def end_all(self) -> None:
        """Kill all processes that actions have left running."""
        while pids := self.processes():
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            time.sleep(0.01)

    def cut_power(self) -> None:
        """Simulate a power cut: kill all processes, and empty the agents' folder."""
        self.end_all()
        for name in self.files():
            (self.rsctmp / name).unlink(missing_ok=True)

    @contextlib.contextmanager
    def read_only(self) -> Iterator[bool]:
        """Let actions write only to the folders of the test. Yield whether this machine can do that."""
        with contextlib.ExitStack() as stack:
            protected = False
            if self.isolated:
                with contextlib.suppress(OSError):
                    stack.enter_context(isolation.read_only(self.folder))
                    protected = True
            yield protected

    def copy_state(self) -> None:
        """Copy the state files of this machine's agents into the folder of the test."""
        for folder, _, names in os.walk(self.paths.rsctmp):
            for path in (Path(folder, name) for name in names):
                with contextlib.suppress(OSError):
                    if path.is_file() and path.stat().st_size <= MAX_STATE_BYTES:
                        copy = self.rsctmp / path.relative_to(self.paths.rsctmp)
                        copy.parent.mkdir(parents=True, exist_ok=True)
                        shutil.copyfile(path, copy)

    def has_score(self) -> bool:
        return any(self._transient.parent.rglob("master-*"))

    def forget_attributes(self) -> None:
        """Remove the transient node attributes, as a restart of the cluster does."""
        shutil.rmtree(self._transient, ignore_errors=True)

    def files(self) -> frozenset[str]:
        """Return the files in the folder for the agents' state, without those of file systems mounted there."""
        mounts = isolation.mounts_in(self.rsctmp)
        own = (path for path in self.rsctmp.rglob("*") if mounts.isdisjoint((path, *path.parents)))
        return frozenset(str(path.relative_to(self.rsctmp)) for path in own if not path.is_dir())


def _life(pids: frozenset[int]) -> Life:
    cpu, calls = 0, 0
    for pid in pids:
        with contextlib.suppress(OSError, ValueError):
            fields = _fields(pid)
            # This includes the time of children that the process has waited for.
            cpu += sum(int(each) for each in fields[11:15])
            counted = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
            calls += int(counted["syscr"]) + int(counted["syscw"])
    return Life(cpu / _TICKS, calls)


def _does_nothing(span_s: float, first: Life, last: Life) -> bool:
    return (last.cpu_s - first.cpu_s) / span_s < IDLE_SHARE or last.calls == first.calls


def _descendants() -> frozenset[int]:
    """Return all descendants of this process."""
    children: dict[int, list[int]] = {}
    for name in os.listdir("/proc"):  # noqa: PTH208 - pathlib costs ten times as much here
        if name.isdigit():
            with contextlib.suppress(OSError):
                children.setdefault(int(_fields(int(name))[1]), []).append(int(name))
    found, waiting = set(), [os.getpid()]
    while waiting:
        below = children.get(waiting.pop(), [])
        found.update(below)
        waiting += below
    return frozenset(found)


def _fields(pid: int) -> list[str]:
    """Return the fields of /proc/PID/stat, beginning with the state."""
    return Path(f"/proc/{pid}/stat").read_text(errors="replace").rpartition(")")[2].split()
