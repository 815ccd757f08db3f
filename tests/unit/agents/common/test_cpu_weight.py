"""The work of the cluster has a higher weight, for a limited time, and what it starts has not."""

import ast
import os
import subprocess
import sys
from pathlib import Path

import pytest
from weights import NORMAL, RAISED

from agents.runner.priority import AT_ONCE

pytestmark = pytest.mark.needs("root")

PRELUDE = """
import asyncio, os, subprocess, sys
from agents.common.process import cpu_weight
from agents.runner import priority
from agents.runner.process import Child
from agents.keeper.account import Account, urgent
from agents.types import AgentId, Operation
from weights import weight_of

favours, account = priority.Priorities(), Account("nobody")
WAIT = ("cat", f"/proc/{os.getpid()}/fd/{os.pipe()[0]}")  # It ends with this process.

def show(*pids):
    for pid in pids or [os.getpid()]:
        print(tuple(weight_of(pid)))

def agent(name, interval_ms=0, command=WAIT):
    child = Child(command, os.environ, None, "/")
    if given := favours.of(Operation(AgentId.parse(name), "monitor", "r", {}, interval_ms=interval_ms)):
        child.give(given)
    return child

def job(**options):
    return account.spawn(["cat"], subprocess.DEVNULL, source=os.pipe()[0], **options).pid

async def main():
"""


def shown(*lines: str, before: tuple[str, ...] = ()) -> list[tuple[int, int, bool]]:
    """Run the lines in a new session, and return the weights that they show."""
    program = PRELUDE + "".join(f"    {line}\n" for line in lines) + "asyncio.run(main())"
    said = subprocess.check_output(
        [*before, sys.executable, "-c", program],
        cwd=Path(__file__).parents[3],
        start_new_session=True,
        preexec_fn=lambda: os.setpriority(os.PRIO_PROCESS, 0, 0),
        text=True,
    )
    return [ast.literal_eval(line) for line in said.splitlines()]


def test_only_known_agents_get_the_weight_of_their_daemon() -> None:
    known = ("ocf:vigil:IPaddr", "ocf:vigil:PostgreSQL", "stonith:fence_ipmilan", "systemd:shop")
    others = ("ocf:heartbeat:apache", "ocf:own:IPaddr", "ocf:vigil:Process", "lsb:shop")
    found = shown("cpu_weight.raise_daemon(); show()", f"show(*(agent(name).pid for name in {others + known}))")
    assert found == [RAISED, *[NORMAL] * len(others), *[RAISED] * len(known)]


def test_only_a_few_agents_are_raised_and_monitors_take_no_place_of_a_start() -> None:
    many = f"show(*(agent('systemd:shop', 1000).pid for _ in range({AT_ONCE + 1})))"
    found = shown("cpu_weight.raise_daemon()", many, "show(agent('systemd:shop').pid)")
    assert found == [*[RAISED] * AT_ONCE, NORMAL, RAISED]


@pytest.mark.parametrize("name", ["ocf:vigil:IPaddr", "stonith:fence_ipmilan"])
def test_an_agent_that_goes_on_loses_the_weight(name: str) -> None:
    start = f"priority.LIMIT_S = 0; cpu_weight.raise_daemon(); pid = agent({name!r}).pid; show(pid)"
    assert shown(start, "for _ in range(3): await asyncio.sleep(0)", "show(pid)") == [RAISED, NORMAL]


def test_what_a_fence_agent_leaves_behind_has_the_normal_weight() -> None:
    start = """child = agent('stonith:fence_own', command=('sh', '-c', '"$@" & echo $!', 'sh', *WAIT))"""
    assert shown("cpu_weight.raise_daemon()", start, "show(int((await child.wait(0)).stdout))") == [NORMAL]


def test_a_keeper_is_raised_during_a_request_and_its_server_is_not() -> None:
    found = shown("with account.acting(), urgent(): show(job(detached=True)); show()", "show()")
    assert found == [NORMAL, RAISED, NORMAL]


def test_a_copy_never_shares_the_weight_of_its_keeper() -> None:
    during = "with account.acting(), urgent(): copy = job(); show(copy)"
    assert shown(during, "with account.acting(), urgent(): show(copy)") == [NORMAL, NORMAL]


def test_a_daemon_does_not_raise_the_shell_that_has_started_it() -> None:
    assert shown("cpu_weight.raise_daemon(); show(os.getppid())", before=("sh", "-c", '"$@"; exit $?', "sh")) == [
        NORMAL
    ]


@pytest.mark.parametrize(
    ("before", "nice"),
    [(("nice", "-n", "3"), 3), (("prlimit", "--nice=0", "setpriv", "--bounding-set=-sys_nice", "--inh-caps=-all"), 0)],
)
def test_nothing_is_raised_against_the_administrator_or_without_the_privilege(
    before: tuple[str, ...], nice: int
) -> None:
    lines = ("assert not cpu_weight.raise_daemon()", "show(agent('systemd:shop').pid)", "with urgent(): show()")
    assert shown(*lines, before=before) == [NORMAL._replace(nice=nice)] * 2
