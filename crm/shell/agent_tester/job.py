"""Runs one `crm ra test` in a process of its own, which can enter namespaces and adopt the service's processes.

Theory of operation. The process first looks at the real machine, and ends if the service may run there. Then it
isolates itself, and runs the trial. It reads the job from its standard input, and writes each finding to its standard
output. When the input ends, it stops the service. So it also cleans up after a `crm` that was killed.
"""

import asyncio
import contextlib
import pickle
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import AsyncIterator, Callable, Generator, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents.common import known_agents
from agents.common.code_root import CODE_ROOT
from agents.runner.paths import AgentPaths
from agents.types import AgentId, Standard
from crm.shell.agent_tester import isolation, lint
from crm.shell.agent_tester.consequences import explained
from crm.shell.agent_tester.contract_tests import ContractTests
from crm.shell.agent_tester.first_probe import objections
from crm.shell.agent_tester.report import Finding
from crm.shell.agent_tester.sandbox import Sandbox
from crm.shell.agent_tester.wording import NEEDS_CLUSTER, rest_not_tried, skipped

_SERVE: Final = (
    f"import sys; sys.path.insert(0, {str(CODE_ROOT)!r}); from crm.shell.agent_tester.job import serve; serve()"
)
_WITH_KEEPERS: Final = (known_agents.POSTGRESQL, known_agents.MARIADB, known_agents.FOLDERS)
"""Agents whose keepers talk to the daemon. The test only imitates the cluster's commands."""
_ENGINES: Final = re.compile(r"\b(?:podman|runc|crun|lxc-start)\b")
"""Programs that keep the process ids of all containers. In another PID namespace they would take them for dead."""


@dataclass(frozen=True, slots=True)
class Job:
    """What the user has asked for. `source`: the text of the agent. `force`: go on although a probe fails."""

    agent: AgentId
    paths: AgentPaths
    source: str
    parameters: Mapping[str, str]
    patience_s: float = 0.0
    sequence: tuple[tuple[str, int], ...] = ()
    force: bool = False
    isolate: bool = True


def run(job: Job) -> Generator[Finding]:
    """Yield each finding as soon as it is known. When the generator ends or is closed, the service is stopped."""
    command = (sys.executable, "-P", "-c", _SERVE)
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as process:
        assert process.stdin is not None and process.stdout is not None
        try:
            pickle.dump(job, process.stdin)
            process.stdin.flush()
            with contextlib.suppress(EOFError):
                while True:
                    yield explained(pickle.load(process.stdout))
        finally:
            process.communicate()
    if process.returncode:
        yield rest_not_tried(f"the test itself has ended with code {process.returncode}; the service may still run")


def serve() -> None:
    """Carry out the job on the standard input."""
    job: Job = pickle.load(sys.stdin.buffer)
    row = known_agents.row(job.agent.type)
    if row.provider == job.agent.provider and (row in _WITH_KEEPERS or row.needs_corosync) and not job.sequence:
        _send(rest_not_tried(NEEDS_CLUSTER))
        return
    obstacle = _obstacle(job) if job.isolate else "--no-isolation"
    if obstacle and job.isolate and lint.uses(job.source, lint.KILLS_BY_NAME):
        why = f"the agent kills by name, and cannot be isolated ({obstacle}). On a spare machine, use --no-isolation"
        _send(rest_not_tried(why))
        return
    if asyncio.run(_stage(job, lambda bench: objections(bench, force=job.force, whole=not job.sequence))):
        return
    if obstacle:
        _send(skipped("isolation", "the agent is not isolated from other processes", obstacle))
    else:
        isolation.enter()
    asyncio.run(
        _stage(job, lambda bench: ContractTests(bench, job.parameters, job.sequence).run(), isolated=not obstacle)
    )


def _obstacle(job: Job) -> str:
    is_unit = job.agent.standard in (Standard.SYSTEMD, Standard.SERVICE)
    if is_unit or known_agents.row(job.agent.type).manager or lint.uses(job.source, _ENGINES):
        return "another program manages the processes of the service"
    reason = isolation.obstacle()
    return reason and f"this user gets no namespaces: {reason}"


async def _stage(job: Job, findings: Callable[[Sandbox], AsyncIterator[Finding]], *, isolated: bool = False) -> bool:
    """Send the findings of one stage. Return whether there were any, or the user has cancelled."""
    task, loop, found = asyncio.current_task(), asyncio.get_running_loop(), False
    assert task is not None
    loop.add_reader(sys.stdin, lambda: (loop.remove_reader(sys.stdin), task.cancel()))
    with (
        contextlib.suppress(asyncio.CancelledError),
        _folder() as folder,
        Sandbox(job.agent, job.paths, folder, job.parameters, job.patience_s) as bench,
    ):
        bench.isolated, bench.source = isolated, job.source
        async for finding in findings(bench):
            _send(finding)
            found = True
        return found
    return True


@contextlib.contextmanager
def _folder() -> Iterator[Path]:
    """Provide the folder of the test. It is kept if the agent has left somebody's files mounted in it."""
    folder = Path(tempfile.mkdtemp(prefix="vigil-ra-")).resolve()
    try:
        yield folder
    finally:
        if not isolation.mounts_in(folder):
            shutil.rmtree(folder, ignore_errors=True)


def _send(finding: Finding) -> None:
    with contextlib.suppress(BrokenPipeError), open(sys.stdout.fileno(), "wb", closefd=False) as output:
        pickle.dump(finding, output)
