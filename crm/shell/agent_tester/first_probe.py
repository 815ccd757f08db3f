"""Decides whether a test may begin. Only `meta-data` and `monitor` run here, and they see the real machine.

The test kills and freezes the service. So it begins only if the agent says that nothing runs. A probe that fails may
have found a service that hangs.
"""

from collections.abc import AsyncIterator

from agents.types import ExecStatus, OcfCode, OperationResult
from crm.shell.agent_tester.report import Finding, Verdict
from crm.shell.agent_tester.sandbox import ACTIVE, AS_CLONE, INSTANCE, Sandbox
from crm.shell.agent_tester.wording import answer_of, mend_hang, one_of, rest_not_tried


async def objections(bench: Sandbox, *, force: bool, whole: bool) -> AsyncIterator[Finding]:
    """Yield the reasons not to begin. `whole`: the whole contract is tested, and not a sequence of the user."""
    # Without meta-data the probe usually fails, too. The trial reports the cause, and runs no other action.
    undescribed = whole and not (await bench.with_parameters({}).run("meta-data")).ok
    # An agent that was started by hand has one of the last two names.
    for instance in (INSTANCE, "default", bench.agent.type):
        probe = await _probe(bench, instance)
        if probe.rc in ACTIVE:
            yield rest_not_tried(
                f"the service runs already, so the test leaves it alone: monitor answers {answer_of(probe)}. "
                "Stop it, or give the parameters of another instance. If it does not run, repair the monitor: "
                "a cluster would never start the service"
            )
            return
        if probe.rc == OcfCode.NOT_RUNNING or force or undescribed:
            continue
        advice = "If you are sure that the service does not run, add --force"
        if probe.rc in (OcfCode.NOT_INSTALLED, OcfCode.NOT_CONFIGURED, OcfCode.INVALID_PARAM):
            if whole:
                yield rest_not_tried(f"monitor answers {answer_of(probe)}. Check the parameters. {advice}")
            return
        yield stopped_monitor(probe, bench)
        yield rest_not_tried(f"the service may be running and have failed. {advice}")
        return


def stopped_monitor(probe: OperationResult, bench: Sandbox) -> Finding:
    """Judge the answer of a monitor before the first start."""
    hangs = probe.status is ExecStatus.TIMEOUT
    return Finding(
        "monitor-stopped",
        "monitor of a stopped service answers 7",
        Verdict.HOLDS if probe.rc == OcfCode.NOT_RUNNING else Verdict.BROKEN,
        *("monitor", one_of((OcfCode.NOT_RUNNING,)), answer_of(probe)),
        mend_hang("monitor", polled=bench.polled) if hangs else "return $OCF_NOT_RUNNING (7) when nothing runs",
    )


async def _probe(bench: Sandbox, instance: str) -> OperationResult:
    real = {"OCF_RESOURCE_INSTANCE": instance}
    if instance != INSTANCE:
        # Monitors remove stale files, and create others. So they get a copy of the machine's state files.
        bench.copy_state()
    probe = await bench.run("monitor", variables=real)
    if probe.rc == OcfCode.NOT_CONFIGURED:
        probe = await bench.run("monitor", variables=real, meta=AS_CLONE)
    return probe
