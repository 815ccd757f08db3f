"""Implements `crm ra test`: tests a real agent against the OCF contract.

Theory of operation. A trial takes the service through all states: stopped, started, killed, frozen, interrupted
during its start, promoted, moved. In each state it runs the actions that the cluster may run at any moment, and
compares the answers with those that the cluster relies on. Each comparison is a rule with a sentence for the author. If
the service cannot be started at all, rules that need a running service are not tried, and the agent has not passed.

A rule that the cluster relies on either holds or is broken. Any other problem is a warning, because many agents have it
and have worked for years.

The trial begins with a stopped service (`first_probe`). In the end, the service is stopped again,
and no process of the trial is left.
"""

import time
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from agents.runner.diagnosis import agent_output
from agents.runner.metadata import AgentMetadata, parse
from agents.runner.metadata import MetadataError as BadDescription
from agents.types import ExecStatus, OcfCode, OperationResult
from crm.shell.agent_tester import promotion_tests, wrong_parameters
from crm.shell.agent_tester.fault_tests import FaultTests
from crm.shell.agent_tester.first_probe import stopped_monitor
from crm.shell.agent_tester.report import Finding, Verdict
from crm.shell.agent_tester.sandbox import AS_CLONE, HARD_ERRORS, HEALTHY, MONITOR_MS, Sandbox
from crm.shell.agent_tester.wording import (
    NEEDS_CLUSTER,
    answer_of,
    mend_hang,
    not_tried,
    one_of,
    rest_not_tried,
    skipped,
)

OK: Final = (int(OcfCode.OK),)
STOPPED: Final = (int(OcfCode.NOT_RUNNING),)
ABSENT: Final = int(OcfCode.NOT_INSTALLED)
PROMOTED: Final = (int(OcfCode.RUNNING_PROMOTED),)
CANNOT: Final = frozenset(
    (OcfCode.INVALID_PARAM, OcfCode.UNIMPLEMENT_FEATURE, OcfCode.NOT_INSTALLED, OcfCode.NOT_CONFIGURED)
)
"""Exit codes of an agent that cannot do something with these parameters, or on this machine."""
GONE_S: Final = 3.0
"""Maximum number of seconds until `monitor` must notice that a service was killed."""
OTHER_LEVEL: Final = "1"
CUTS: Final = (0.2, 0.6)
"""Parts of a start's usual time at which the start is killed."""
_UNANSWERED: Final = ("crm_mon", "cibadmin", "crm_resource")
"""Commands whose imitations print nothing."""
_LOOKING: Final = ("monitor", "status", "meta-data", "validate-all")
FLOOD: Final = 20_000
"""Number of characters above which the output of one run is too long."""


@dataclass
class ContractTests:
    """Trial of one agent. `sequence`: actions to run instead of the whole contract, as (action, expected exit code)."""

    bench: Sandbox
    parameters: Mapping[str, str]
    sequence: tuple[tuple[str, int], ...] = ()
    metadata: AgentMetadata | None = None
    _start_s: float = 0.0
    _says_stopped: tuple[int, ...] = STOPPED
    """Exit codes of this agent's monitor for "stopped". A wrong code is reported once, not in each state."""
    _printed: int = 0
    """Number of characters that the last action has printed."""
    _hangs: str = ""
    """Action that hangs and prevents all further tests."""
    _found: list[Finding] = field(default_factory=list)

    async def run(self) -> AsyncIterator[Finding]:
        """Yield the result of each rule as soon as it is known. At the end, no process of the service is left."""
        began = time.monotonic()
        try:
            if self.sequence:
                stages: Iterable[Callable[[], AsyncIterator[Finding]]] = (self._steps,)
            else:
                stages = (
                    self._description,
                    self._stopped,
                    self._life,
                    self._accidents,
                    self._roles,
                    self._parameters,
                    self._commands,
                )
            for stage in stages:
                async for finding in stage():
                    yield replace(finding, took_s=time.monotonic() - began)
                    began = time.monotonic()
                    if self._hangs:
                        yield rest_not_tried(f"{self._hangs} hangs")
                        return
                if self.metadata is None and not self.sequence:
                    return
        finally:
            acted = self.metadata is not None or any(action not in _LOOKING for action, _ in self.sequence)
            if acted and self._hangs != "stop":
                await self._end_service()
            self.bench.end_all()

    # --- states ------------------------------------------------------------------------------------------------------

    async def _steps(self) -> AsyncIterator[Finding]:
        """Run the given actions in their order, and compare their exit codes."""
        for number, (action, code) in enumerate(self.sequence, 1):
            yield await self._expect(f"step-{number}", f"{number}. {action} answers {code}", action, (code,), "")

    async def _description(self) -> AsyncIterator[Finding]:
        """Test `meta-data` without parameters, as the cluster runs it.

        Then test an unknown action and `validate-all`.
        """
        bare = self.bench.with_parameters({})
        result = await bare.run("meta-data", timeout_ms=10_000)
        problem = "" if result.ok else answer_of(result)
        if result.ok:
            try:
                self.metadata = parse(result.stdout, self.bench.agent)
            except BadDescription as error:
                problem = str(error)
        yield Finding(
            *("meta-data", "meta-data describes the agent", Verdict.BROKEN if problem else Verdict.HOLDS),
            did="meta-data, without parameters",
            expected="exit code 0 and the XML of the OCF on standard output",
            seen=problem,
            mend="print the description before anything else is looked at: parameters, programs, the cluster",
        )
        if self.metadata is None:
            return
        advised = sorted((action.timeout_ms or 0, action.name) for action in self.metadata.actions)
        self.bench.timeouts_ms = {name: timeout_ms for timeout_ms, name in advised if timeout_ms}
        mend = "end the case statement with: *) echo usage; exit 3"
        unknown = await self._expect(
            "unknown", "an action that it does not have answers 3", "no-such-action", (3,), mend
        )
        # Some agents check the machine and the parameters first. The cluster only runs actions that the meta-data have.
        yield unknown if unknown.seen.startswith("0 ") else _milder(unknown)
        if "validate-all" in self.metadata.action_names:
            mend = "0 when the parameters are right, 6 when one is wrong, 5 when a program is missing"
            yield _milder(
                await self._expect("validate", "validate-all accepts the parameters", "validate-all", OK, mend)
            )

    async def _stopped(self) -> AsyncIterator[Finding]:
        probe = await self.bench.run("monitor")
        if probe.rc == OcfCode.NOT_CONFIGURED and self.metadata is not None and self.metadata.promotable:
            self.bench.meta = AS_CLONE
            probe = await self.bench.run("monitor")
        if probe.status is ExecStatus.TIMEOUT:
            self._hangs = "monitor"
        elif probe.rc not in (*OK, *STOPPED):
            self._says_stopped = (*STOPPED, probe.rc)
        yield stopped_monitor(probe, self.bench)
        yield await self._expect(
            *("stop-stopped", "stop of a stopped service answers 0", "stop", OK),
            "look first: when monitor says 7, return 0 at once",
        )

    async def _life(self) -> AsyncIterator[Finding]:
        began = time.monotonic()
        wanted = ("start", "start answers 0", "start", OK)
        mend = "return 0 when the service runs, and say why not with ocf_exit_reason"
        first = await self._expect(*wanted, mend)
        if first.verdict is Verdict.BROKEN and self.metadata is not None and self.metadata.promotable:
            # Some databases run only as a promotable clone, which the cluster shows in the meta-attributes.
            self.bench.meta, began = AS_CLONE, time.monotonic()
            first = await self._expect(*wanted, mend)
        self._start_s = time.monotonic() - began
        if first.seen.startswith(f"{ABSENT} (") and ": " in first.seen:
            first = not_tried("start", "start answers 0", first.seen, Verdict.BROKEN)  # This machine lacks a program.
        elif first.verdict is Verdict.BROKEN and any(name in first.seen for name in _UNANSWERED):
            first = not_tried("start", "start answers 0", f"{first.seen}; {NEEDS_CLUSTER}", Verdict.BROKEN)
        yield first
        if first.verdict is not Verdict.HOLDS:
            self._found.append(first)
            mend = "let stop answer 0 when nothing runs: a stop follows each failed start"
            yield await self._expect("stop", "stop after that answers 0", "stop", OK, mend)
            if self.bench.settled():  # A program that daemonizes looks like one that has ended.
                yield self._nothing_left()
            return
        if self._printed > FLOOD:
            yield Finding(
                *(
                    "start-quiet",
                    "start says only what matters",
                    Verdict.WARNING,
                    "start",
                    f"less than {FLOOD} characters",
                ),
                *("more than that", "send the output of the service to a log, not to the agent's own"),
            )
        mend = "start has to wait until the service answers: call your monitor in a loop before you return 0"
        yield await self._expect("monitor-running", "monitor right after start answers 0", "monitor", OK, mend)
        before = self.bench.processes()
        mend = "look first: when monitor says 0, return 0 at once"
        yield await self._expect("start-running", "start of a running service answers 0", "start", OK, mend)
        yield self._same_processes(before)
        async for finding in self._while_it_runs():
            yield finding
        mend = "return 0 only when the service is gone, and 1 when it cannot be stopped"
        yield await self._expect("stop", "stop answers 0", "stop", OK, mend)
        mend = "stop has to wait until the service is gone: call your monitor in a loop before you return 0"
        yield await self._expect(
            "monitor-after-stop", "monitor right after stop answers 7", "monitor", self._says_stopped, mend
        )
        yield self._nothing_left()

    async def _while_it_runs(self) -> AsyncIterator[Finding]:
        assert self.metadata is not None
        levels = sorted({action.depth for action in self.metadata.actions if action.name == "monitor"} - {"", "0"})
        for level in levels:
            title = f"the deeper monitor (OCF_CHECK_LEVEL={level}) answers 0"
            mend = "it may need parameters of its own; without them it has to answer as the plain monitor does"
            yield _milder(await self._expect(f"monitor-{level}", title, "monitor", OK, mend, level=level))
        if OTHER_LEVEL not in levels and (await self.bench.run("monitor")).ok:
            title, mend = (
                "monitor accepts a check level that it does not have",
                "use the next lower level that you have",
            )
            yield _milder(await self._expect("other-level", title, "monitor", OK, mend, level=OTHER_LEVEL))
        before = self.bench.processes()
        result = await self.bench.run("monitor", interval_ms=MONITOR_MS)
        left = self.bench.processes() - before and self.bench.settled() - before
        if left:
            yield Finding(
                *("monitor-leaves", "monitor leaves nothing behind", Verdict.BROKEN, "monitor, while it runs"),
                *("no new processes", self.bench.names(left), "wait for what monitor starts"),
            )
        lines = agent_output.lines(result.stderr)
        if (lines and not self.bench.degraded) or len(result.stdout) > FLOOD:
            yield Finding(
                *("monitor-quiet", "monitor is quiet while all is well", Verdict.WARNING, "monitor, while it runs"),
                *(
                    "no output",
                    agent_output.last_words(lines),
                    "log only changes: the monitor runs every few seconds",
                ),
            )
        for action in ("reload-agent", "reload"):
            if action in self.metadata.action_names:
                mend = "take the parameters over and return 0; the service must go on"
                yield await self._expect(action, f"{action} answers 0", action, OK, mend)
                yield await self._expect(f"{action}-runs", f"it runs after {action}", "monitor", OK, mend)
        if "notify" in self.metadata.action_names:
            meta = {"notify_type": "post", "notify_operation": "start", "notify_start_uname": "other"}
            yield await self._expect(
                "notify", "notify answers 0", "notify", OK, "a notification only informs", meta=meta
            )

    async def _accidents(self) -> AsyncIterator[Finding]:
        if self._cannot_start():
            return
        async for finding in self._killed():
            yield finding
        for share in CUTS:
            yield _milder(await self._interrupted(share))
        async for finding in FaultTests(self.bench, self._values(), self._end_service).run():
            yield finding

    async def _killed(self) -> AsyncIterator[Finding]:
        await self.bench.run("start")
        victims = self.bench.service()
        if not victims:  # The service is an address or a mount. It may have helpers that continue for a while.
            yield skipped("killed", "a killed service is noticed", "it leaves no process that could be killed")
            await self.bench.run("stop")
            return
        did = f"start, then kill -9 {self.bench.names(victims)}, then monitor"
        self.bench.end_all()
        deadline = time.monotonic() + GONE_S
        result = await self.bench.run("monitor", interval_ms=MONITOR_MS)
        while result.rc == OcfCode.OK and time.monotonic() < deadline:
            result = await self.bench.run("monitor", interval_ms=MONITOR_MS)
        fine = result.rc not in HEALTHY and result.status is ExecStatus.DONE
        yield Finding(
            *("killed", "a killed service is noticed", Verdict.HOLDS if fine else Verdict.BROKEN, did),
            *("7 or an error", answer_of(result), "ask the service itself, not only for its pid file"),
        )
        if result.rc in HARD_ERRORS:
            verdict = Verdict.BROKEN if result.rc == OcfCode.NOT_CONFIGURED else Verdict.WARNING
            yield Finding(
                *("crash-code", "a crash is an error that a restart can repair", verdict, did, "7 or 1"),
                *(answer_of(result), "return 7 or 1 for a dead service, and never the exit code of another program"),
            )
        mend = "a pid file without its process means that nothing runs: remove it and return 0"
        yield await self._expect("stop-killed", "stop after that answers 0", "stop", OK, mend)
        mend = "remove what a killed service leaves (pid file, socket, lock) before you start it"
        yield await self._expect("start-killed", "it starts again after that", "start", OK, mend)
        await self.bench.run("stop")

    async def _interrupted(self, share: float) -> Finding:
        """Kill a start with all its processes. Afterwards the service must stop and start as usual."""
        await self.bench.run("start", kill_after_s=max(0.005, self._start_s * share))
        problem, steps = (
            "",
            (("stop", OK), ("monitor", self._says_stopped), ("start", OK), ("monitor", OK), ("stop", OK)),
        )
        for action, expected in steps:
            result = await self.bench.run(action)
            if result.rc not in expected:
                problem = f"{action} after that: {answer_of(result)}"
                break
        return Finding(
            rule=f"interrupted-{share:.0%}",
            title=f"a start that is killed after {share:.0%} of its time does no harm",
            verdict=Verdict.BROKEN if problem else Verdict.HOLDS,
            did="start, kill it and all that it has started; then stop, monitor, start, monitor, stop",
            expected="0, 7, 0, 0, 0",
            seen=problem,
            mend="do not trust files that a half-finished start has written",
        )

    async def _roles(self) -> AsyncIterator[Finding]:
        assert self.metadata is not None
        if self._cannot_start():
            return
        if self.metadata.promotable:
            meta = AS_CLONE
            mend = "a promoted instance answers $OCF_RUNNING_MASTER (8), an unpromoted one 0"
            # Like the cluster, the trial demotes a promoted service before it stops it.
            steps = (
                *(("start", OK), ("monitor", OK), ("promote", OK), ("monitor", PROMOTED), ("promote", OK)),
                *(("demote", OK), ("monitor", OK), ("demote", OK), ("stop", OK), ("monitor", self._says_stopped)),
            )
            promotion = await self._sequence("promotion", "it is promoted and demoted", steps, mend, meta)
            yield promotion
            if promotion.verdict is Verdict.HOLDS:
                async for finding in promotion_tests.scores(self.bench):
                    yield finding
                yield await promotion_tests.crash(self.bench)
            yield await self._after_power_cut(meta)
        if {"migrate_to", "migrate_from"} <= self.metadata.action_names:
            meta = {"migrate_source": "here", "migrate_target": "there"}
            mend = "after migrate_to the source has nothing to stop; after migrate_from the target runs"
            moves = (("start", OK), ("migrate_to", OK), ("migrate_from", OK), ("monitor", OK), ("stop", OK))
            finding = await self._sequence("migration", "it migrates", moves, mend, meta)
            # This machine is both source and target, which not every service supports.
            yield _milder(finding)

    async def _after_power_cut(self, meta: Mapping[str, str]) -> Finding:
        """Cut the power of a promoted instance and start it again.

        According to its data it is still the primary, but another node may have been promoted in the meantime.
        """
        rule, title = "power-cut", "after a power cut it starts unpromoted"
        await self.bench.run("start", meta=meta)
        promoted = await self.bench.run("promote", meta=meta)
        if promoted.rc != OcfCode.OK:
            await self._end_service()
            return not_tried(rule, title, f"promote answers {answer_of(promoted)}")
        if not self.bench.service():
            await self._end_service()
            return skipped(rule, title, "it leaves no process that could be killed")
        self.bench.cut_power()
        started = await self.bench.run("start", meta=meta)
        result = await self.bench.run("monitor", meta=meta)
        await self._end_service()
        # An agent may refuse to start, because a person should check the data first.
        twice = started.rc == OcfCode.OK and result.rc in PROMOTED
        return Finding(
            *(rule, title, Verdict.WARNING if twice else Verdict.HOLDS),
            *("start, promote, kill all and empty HA_RSCTMP, start, monitor", one_of(OK), answer_of(result)),
            "let start make it a follower, whatever it was before: another node may be promoted by now",
        )

    async def _sequence(
        self, rule: str, title: str, steps: tuple[tuple[str, tuple[int, ...]], ...], mend: str, meta: Mapping[str, str]
    ) -> Finding:
        done = []
        for action, expected in steps:
            result = await self.bench.run(action, meta=meta)
            done.append(action)
            if result.rc not in expected:
                did, wanted, seen = ", ".join(done), one_of(expected), answer_of(result, self.bench.hung)
                mend = self._mend_hang(action) if self.bench.hung or result.status is ExecStatus.TIMEOUT else mend
                await self._end_service()
                if action == "promote" and result.rc in CANNOT and result.exit_reason:
                    return not_tried(rule, title, f"promote refuses: {result.exit_reason}")
                return Finding(rule, title, Verdict.BROKEN, did, wanted, seen, mend)
        return Finding(rule, title, Verdict.HOLDS, ", ".join(done))

    # --- wrong parameters ---------------------------------------------------------------------------------------------

    async def _parameters(self) -> AsyncIterator[Finding]:
        assert self.metadata is not None
        async for finding in wrong_parameters.refusals(self.bench, self.metadata, self._values()):
            yield finding

    async def _commands(self) -> AsyncIterator[Finding]:
        if self.bench.not_found:
            yield Finding(
                *("commands", "each command that it calls exists", Verdict.WARNING, "all actions above", ""),
                *("; ".join(sorted(self.bench.not_found)), "correct the name, or load the file that defines it"),
            )

    def _values(self) -> dict[str, str]:
        """Return the parameters with their defaults."""
        assert self.metadata is not None
        return {**{each.name: each.default or "" for each in self.metadata.parameters.values()}, **self.parameters}

    async def _end_service(self) -> OperationResult:
        """Demote and stop the service, as the cluster does."""
        if self.metadata is not None and self.metadata.promotable:
            await self.bench.run("demote")
        return await self.bench.run("stop")

    # --- helpers -----------------------------------------------------------------------------------------------------

    def _mend_hang(self, action: str) -> str:
        return mend_hang(action, polled=self.bench.polled)

    def _cannot_start(self) -> bool:
        return any(finding.rule == "start" for finding in self._found)

    async def _expect(
        self,
        rule: str,
        title: str,
        action: str,
        codes: tuple[int, ...],
        mend: str,
        *,
        meta: Mapping[str, str] | None = None,
        level: str = "",
    ) -> Finding:
        """Run one action, and compare its exit code with those that the cluster relies on."""
        result = await self.bench.run(
            action,
            meta=meta,
            level=level,
        )
        self._printed = len(result.stdout) + len(result.stderr)
        fine = result.status is ExecStatus.DONE and result.rc in codes
        if self.bench.hung or result.status is ExecStatus.TIMEOUT:
            mend = self._mend_hang(action)
            self._hangs = action if action in ("monitor", "stop") else ""
        did = action + (f" with OCF_CHECK_LEVEL={level}" if level else "")
        verdict = Verdict.HOLDS if fine else Verdict.BROKEN
        return Finding(rule, title, verdict, did, one_of(codes), answer_of(result, self.bench.hung), mend)

    def _same_processes(self, before: frozenset[int]) -> Finding:
        extra = self.bench.processes() - before
        extra = self.bench.settled() - before if extra else extra
        doubled = bool(extra) and bool(before & self.bench.processes())
        return Finding(
            *("one-instance", "a second start does not run it twice", Verdict.BROKEN if doubled else Verdict.HOLDS),
            *(
                "start, while it runs",
                "no further process",
                self.bench.names(extra),
                "look first: when it runs, return 0",
            ),
        )

    def _nothing_left(self) -> Finding:
        left = self.bench.settled()
        # Logs, files for flock and notes for the next start stay on purpose.
        files = [name for name in self.bench.files() if "pid" in name or (self.bench.rsctmp / name).is_socket()]
        title = "stop leaves nothing behind"
        if left:
            mend = "end the whole service, and wait until all of it is gone"
            return Finding("left", title, Verdict.BROKEN, "stop", "no process", self.bench.names(left), mend)
        if files:
            seen, mend = ", ".join(sorted(files)[:5]), "remove pid files and sockets in stop"
            effect = "a later action may believe the stale file"
            return Finding(
                "left", title, Verdict.WARNING, "stop", "no pid file or socket in HA_RSCTMP", seen, mend, effect=effect
            )
        return Finding("left", title, Verdict.HOLDS)


def _milder(finding: Finding) -> Finding:
    return replace(finding, verdict=Verdict.WARNING) if finding.verdict is Verdict.BROKEN else finding
