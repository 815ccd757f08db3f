"""The agent for guests on several hosts, above hosts in memory, and its set-up."""

import asyncio
import random

import pytest

from agents.runner.standards.stonith import ROUTINE, Sessions
from agents.types import AgentId, Operation
from crm.workflows.fencing.ways import named
from fencing.abilities import from_metadata
from fencing.libvirt_hosts import Answer, HostError, act, addresses


class Hosts:
    """The guest's state on each host: on, off, saved, undefined, or silent for a host that does not answer."""

    def __init__(self, **states: str) -> None:
        self.states, self.orders, self.looks = states, [], []

    def __call__(self, options, limit_s):
        host, action = options["ip"], options["action"]
        state = self.states[host]
        if state == "silent" or (state == "undefined" and action != "monitor" and "missing_as_off" not in options):
            return Answer(1, state)
        if state == "saved" and "--reason" in options["plug"]:
            return Answer(1)
        if action in ("on", "off"):
            self.states[host] = action
            self.orders.append(f"{action} {host}")
        if action == "status" and self.looks:
            state = self.looks.pop()
        return Answer(2 if action == "status" and state != "on" else 0)

    def do(self, action: str) -> int:
        return act({"hosts": ",".join(self.states), "plug": "vm", "action": action}, self)


@pytest.mark.parametrize("other", ["off", "undefined", "saved"])
def test_a_guest_is_reset_where_it_runs(other: str) -> None:
    hosts = Hosts(a=other, b="on")
    assert [hosts.do(each) for each in ("monitor", "status", "on", "reboot")] == [0, 0, 0, 0]
    assert hosts.orders == ["off b", "on b"]


def test_a_guest_that_runs_nowhere_is_started_only_on_request() -> None:
    hosts = Hosts(a="undefined", b="off", c="off")
    assert (hosts.do("status"), hosts.do("reboot"), hosts.orders) == (2, 0, [])
    assert (hosts.do("on"), hosts.orders) == (0, ["on b"])


def test_a_guest_whose_memory_is_saved_has_not_ended() -> None:
    with pytest.raises(HostError, match="host b does not confirm"):
        Hosts(a="undefined", b="saved", c="off").do("off")


def test_both_ends_of_a_migration_are_ended_and_one_is_started() -> None:
    hosts = Hosts(a="on", b="on")
    hosts.do("reboot")
    assert sorted(hosts.orders) == ["off a", "off b", "on a"]


def test_a_migration_between_the_answers_of_one_look_is_found() -> None:
    hosts = Hosts(a="off", b="on")
    hosts.looks = ["off", "off"]
    assert (hosts.do("off"), hosts.orders) == (0, ["off b"])


@pytest.mark.parametrize("action", ["off", "reboot", "on", "status", "monitor"])
def test_a_silent_host_may_run_the_guest(action: str) -> None:
    hosts = Hosts(a="off", b="silent")
    with pytest.raises(HostError, match="b: silent"):
        hosts.do(action)
    assert hosts.orders == []


def test_the_fencer_leaves_the_reboot_to_the_agent(capsys) -> None:
    act({"action": "metadata"})
    able = from_metadata(capsys.readouterr().out)
    assert (able.host_argument, able.method, able.one_machine) == ("plug", "", False)


def test_the_set_up_takes_several_hosts_for_libvirt_only() -> None:
    way = named("libvirt")
    several, one = way.parameters("Host1,[fd00::2]:2222/vm,1"), way.parameters("host1/vm,1")
    assert several == {"hosts": "host1,[fd00::2]:2222", "plug": "vm,1"}
    assert list(addresses(several["hosts"]).values()) == [{"ip": "host1"}, {"ip": "fd00::2", "ipport": "2222"}]
    assert (way.agent_for(several), way.agent_for(one)) == ("fence_vigil_libvirt", "fence_virsh")
    for name, place in (("libvirt", "a,/vm"), ("libvirt", "a,b"), ("libvirt", "a,b:0/vm"), ("proxmox", "a,b/100")):
        with pytest.raises(ValueError, match="expected"):
            named(name).parameters(place)


def test_any_list_of_hosts_is_read_or_refused() -> None:
    dice = random.Random(1)
    for text in ("".join(dice.choices("ab1,:[]- \n", k=dice.randint(0, 9))) for _ in range(3000)):
        try:
            found = addresses(text)
        except ValueError as error:
            assert "expected" in str(error)
        else:
            assert all(each["ip"][0] != "-" and "\n" not in each["ip"] for each in found.values())


def test_a_monitor_waits_for_a_routine_question_and_a_fencing_does_not() -> None:
    sessions, ran = Sessions(), []

    def operation(action: str, device: str = "power", **environment: str) -> Operation:
        return Operation(AgentId("stonith", "", "fence_x"), action, device, environment=environment)

    async def run(action: str, device: str = "power") -> None:
        async with sessions.turn(operation(action, device)):
            ran.append(f"{action} {device}")

    async def scene() -> None:
        async with sessions.turn(operation("status", **{ROUTINE: "1"})):
            monitor = asyncio.create_task(run("monitor"))
            await asyncio.gather(run("off"), run("status"), run("monitor", "other"))
        await monitor

    asyncio.run(scene())
    assert ran == ["off power", "status power", "monitor other", "monitor power"]
