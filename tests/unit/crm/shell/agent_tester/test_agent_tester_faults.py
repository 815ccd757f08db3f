"""`crm ra test` finds the mistakes that only show when a service hangs, has crashed, or lacks a file."""

import asyncio
import json
from pathlib import Path

import pytest
from test_agent_tester import agent, crm

from agents.runner.paths import AgentPaths
from agents.types import AgentId
from crm.shell.agent_tester import fault_tests, slow_stop
from crm.shell.agent_tester import sandbox as benches
from crm.shell.agent_tester.fault_tests import FaultTests
from crm.shell.agent_tester.report import Verdict

SCRIPT = """#!/bin/sh
P=${{OCF_RESKEY_pidfile:-$HA_RSCTMP/it.pid}}
state() {{ sed 's/.*) //; s/ .*//' /proc/$(cat $P)/stat; }} 2>/dev/null
exists() {{ [ -s $P ] && state | grep -q '[^Z]'; }}
ours() {{ exists && grep -q sleep /proc/$(cat $P)/cmdline; }}
answers() {{ ours && [ $(state) != T ]; }}
launch() {{ setsid sleep 600 </dev/null >/dev/null 2>&1 & echo $! >$P; until ours; do sleep 0.01; done; }}
end() {{ kill -9 $(cat $P); while exists; do sleep 0.01; done; }}
case "$1" in
start) {start} ;;
stop) {stop}; rm -f $P ;;
monitor) {monitor} ;;
esac
"""
WITH_WORKER = "setsid sh -c 'sleep 600 & exec sleep 600' >/dev/null 2>&1 & echo $! >$P; until ours; do :; done"
RIGHT = {"start": "ours || launch", "stop": "ours && end", "monitor": "ours || exit 7; answers"}


@pytest.fixture
def faults(tmp_path, monkeypatch):
    """Return a function that tests an agent with these parts, and returns the rules that do not hold."""
    monkeypatch.setattr(benches, "SETTLE_S", 0.2)
    monkeypatch.setattr(slow_stop, "DELAY_S", 0.05)
    monkeypatch.setattr(fault_tests, "BRIEF_S", 1.5)

    def tried(**parts):
        path = tmp_path / "ocf" / "own" / "it"
        path.parent.mkdir(parents=True)
        path.write_text(SCRIPT.format(**{**RIGHT, **parts}))
        path.chmod(0o755)
        values = {"config": __file__, "pidfile": str(tmp_path / "it.pid")}
        paths = AgentPaths(ocf_search=(tmp_path / "ocf",))

        async def run():
            with benches.Sandbox(AgentId("ocf", "own", "it"), paths, tmp_path / "bench", values) as bench:
                return [each async for each in FaultTests(bench, values, lambda: bench.run("stop")).run()]

        found = asyncio.run(run())
        assert not Path(values["pidfile"]).exists()
        return {each.rule: each.verdict for each in found if each.verdict in (Verdict.BROKEN, Verdict.WARNING)}

    return tried


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        ({}, {}),
        ({"monitor": "answers || exit 7"}, {"monitor-frozen": "warning"}),
        ({"stop": "answers && end"}, {"stop-frozen": "broken"}),
        ({"stop": "ours && kill $(cat $P)"}, {"stop-frozen": "broken"}),
        ({"stop": "if ours; then answers || exit 1; end; fi"}, {"stop-frozen": "warning"}),
        ({"start": f"ours || {{ {WITH_WORKER}; }}"}, {"stop-frozen": "warning"}),
        ({"monitor": "exists || exit 7"}, {"stale-pid": "warning"}),
        ({"stop": "exists && end"}, {"stale-pid": "warning"}),
        ({"start": "[ -e $P ] || launch"}, {"start-stale": "warning"}),
        ({"monitor": f"[ -e $OCF_RESKEY_config ] || exit 6; {RIGHT['monitor']}"}, {"probe-without-config": "warning"}),
    ],
    ids=[
        "no mistake",
        "silence counts as stopped",
        "stop believes the silence",
        "stop does not wait",
        "stop gives up",
        "stop leaves a worker",
        "monitor believes any process",
        "stop kills any process",
        "start believes the pid file",
        "probe needs the configuration",
    ],
)
def test_each_mistake_breaks_its_own_rule(faults, parts, expected):
    assert faults(**parts) == expected


def test_a_start_that_polls_for_ever_is_not_told_to_go_into_the_background(tmp_path):
    path = Path(agent(tmp_path, start="until false; do sleep 0.3; done"))
    path.write_text(path.read_text().replace('"start" timeout="20s"', '"start" timeout="3s"'))
    rules = json.loads(crm(tmp_path, "test", "--json", str(path)).stdout)["rules"]
    (mend,) = (rule["mend"] for rule in rules if rule["rule"] == "start")
    assert "condition of its loop" in mend and "background" not in mend
