"""The daemon repeats the answers of the agents for addresses only while the real kernel shows the same."""

import json
import subprocess
import sys

import pytest
from namespace import Namespace

from agents.types import SPARE_CHECK, OcfCode
from crm.cib.records.reprobes import LOOK, Keep

pytestmark = pytest.mark.needs("root", "namespaces")

# After each shell command, print the daemon's answer, whether it has run the agent, and the agent's own answer.
MONITOR = """
import asyncio, json, os, pathlib, subprocess, sys
from dataclasses import replace
from agents.runner import address_monitors, core
from agents.runner.paths import AgentPaths
from agents.runner.running import RunningAgents
from agents.types import AgentId, Operation
folder, (kind, given, commands) = pathlib.Path(sys.argv[1]), json.load(sys.stdin)
paths = replace(AgentPaths.from_environment(), rsctmp=folder, run_dir=None)
started, real, hours = [], core.run_process, []
core.run_process = lambda *given, **named: started.append(1) or real(*given, **named)
core.AddressMonitors = lambda: address_monitors.AddressMonitors(lambda: 3600 * len(hours))
async def main():
    daemon, plain = core.Runner(paths, RunningAgents(folder / "ledger")), core.Runner(paths)
    asked = Operation(AgentId("ocf", "vigil", kind), "monitor", "ip", **given)
    for each in commands:
        if isinstance(each, dict):
            asked = replace(asked, **each)
        elif each == "an hour":
            hours.append(1)
        else:
            subprocess.run(each, shell=True, check=True)
        started.clear()
        print(json.dumps([(await daemon.run(asked)).rc, bool(started), (await plain.run(asked)).rc]))
asyncio.run(main())
"""
OK, ERROR, ABSENT = OcfCode.OK, OcfCode.UNKNOWN_ERROR, OcfCode.NOT_RUNNING
ADD, REMOVE = "ip address add 192.0.2.9/24 dev d0", "ip address flush dev d0"
ADD_SIX = "ip address add 2001:db8::9/64 dev d0 nodad"
ONE = ("IPaddr", {"ip": "192.0.2.9", "nic": "d0"})
LIST = ("Addresses", {"addresses": "192.0.2.9/24 2001:db8::9/64", "nic": "d0"})


@pytest.fixture
def monitor(tmp_path):
    def monitor(kind, parameters, *commands, **given):
        """Return the answer after each command, and whether the agent has run. The agent must agree with each."""
        order = json.dumps([kind, {"parameters": parameters, "interval_ms": 10_000, **given}, commands])
        with Namespace(tmp_path) as network:
            words = [*network.enter(), sys.executable, "-c", MONITOR, str(tmp_path)]
            lines = subprocess.check_output(words, input=order, text=True).splitlines()
        answers = [json.loads(each) for each in lines]
        assert [own for own, _, _ in answers] == [agents for _, _, agents in answers]
        return [(code, has_run) for code, has_run, _ in answers]

    return monitor


@pytest.mark.parametrize("agent", [ONE, ("IPaddr", {"ip": "2001:DB8:0::9"}), LIST])
def test_the_agent_of_an_address_that_stays_runs_once_an_hour(monitor, agent):
    other = "ip address add 192.0.2.10/24 dev d0"
    answers = monitor(*agent, f"{ADD}; {ADD_SIX}", "true", other, "an hour", "true")
    assert answers == [(OK, True), (OK, False), (OK, False), (OK, True), (OK, False)]


@pytest.mark.parametrize("agent", [ONE, LIST], ids=["one", "list"])
@pytest.mark.parametrize(
    "fault",
    [
        REMOVE,
        "ip address delete 192.0.2.9/24 dev d0",
        "ip link set d0 down",
        "ip link delete d0",
        f"{REMOVE}; ip address add 192.0.2.9/24 dev d1",
        f"{REMOVE}; ip address add 192.0.2.9/32 dev lo",
        f"{REMOVE}; ip address add 192.0.2.1 peer 192.0.2.9 dev d0",
        "for each in /bin/ip /sbin/ip; do mount --bind /dev/null $each; done",
    ],
)
def test_the_next_monitor_finds_each_fault_and_so_does_the_one_after_it(monitor, agent, fault):
    *before, first, second = monitor(*agent, f"{ADD}; {ADD_SIX}", "true", fault, "true")
    assert before == [(OK, True), (OK, False)]
    assert first == second and first[0] != OK and first[1]


def test_the_agent_judges_changed_parameters(monitor):
    changes = [{"parameters": {**ONE[1], **each}} for each in ({"nic": "d1"}, {}, {"cidr_netmask": "99"})]
    assert monitor(*ONE, ADD, *changes) == [(OK, True), (ERROR, True), (OK, True), (OcfCode.NOT_CONFIGURED, True)]


@pytest.mark.parametrize("more", [{"routes": "198.51.100.0/24 dev d0"}, {"refresh": "60"}])
def test_a_monitor_with_more_to_do_always_runs(monitor, more):
    parameters = {"addresses": "192.0.2.9/24", "nic": "d0", "announce_count": "0", **more}
    assert monitor("Addresses", parameters, ADD, "true") == [(OK, True), (OK, True)]


def test_the_check_of_a_spare_needs_no_program_until_the_address_appears(monitor):
    assert (f"CRM_meta_{LOOK}", Keep.NOTHING) == SPARE_CHECK
    appears = f"ip link set d0 down; {ADD}"
    answers = monitor(*ONE, "true", "true", appears, "ip link set d0 up", interval_ms=0, meta=dict([SPARE_CHECK]))
    assert answers == [(ABSENT, True), (ABSENT, False), (ERROR, True), (OK, True)]


def test_a_probe_always_runs_the_agent(monitor):
    answers = monitor(*ONE, "true", "true", ADD, "true", interval_ms=0)
    assert answers == [(ABSENT, True), (ABSENT, True), (OK, True), (OK, True)]


def test_the_feature_set_that_a_cluster_adds_to_the_parameters_starts_no_program(monitor):
    parameters = {**ONE[1], "crm_feature_set": "3.19.0"}
    assert monitor(ONE[0], parameters, ADD, "true") == [(OK, True), (OK, False)]
