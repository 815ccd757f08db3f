"""Some devices act on one machine, whatever the target is. They may fence only the node that they belong to."""

import pytest
from lxml import etree

from agents.types import AgentId, ExecStatus, OperationResult
from crm.core.fencing.configuration import FenceConfiguration, read_configuration
from fencing.abilities import from_metadata
from fencing.core import Fencer
from fencing.devices import read
from fencing.types import Answer, AskWatchdog, Effect, FenceAction, Request, RunDevice

CONTROLLER = AgentId.parse("stonith:fence_ipmilan")
SWITCH = AgentId.parse("stonith:fence_apc")


def metadata(name: str, parameters: str, actions: str) -> str:
    """Return metadata in the form of the common library of fence agents."""
    given = "".join(f'<parameter name="{each}"/>' for each in parameters.split())
    able = "".join(f'<action name="{each}"/>' for each in actions.split())
    return f'<resource-agent name="{name}"><parameters>{given}</parameters><actions>{able}</actions></resource-agent>'


ABILITIES = {
    CONTROLLER: from_metadata(metadata("fence_ipmilan", "ip plug port_as_ip", "on off reboot status monitor")),
    SWITCH: from_metadata(metadata("fence_apc", "ip plug port_as_ip", "on off reboot status list monitor")),
}


def configured(nodes: str, parameters: str = "", more: str = "", agent: str = "fence_ipmilan") -> FenceConfiguration:
    pairs = "".join(
        '<nvpair id="p-{0}" name="{0}" value="{1}"/>'.format(*each.split("=")) for each in parameters.split()
    )
    known = "".join(f'<node id="{number}" uname="{name}"/>' for number, name in enumerate(nodes.split(), 1))
    text = f"""<cib><configuration><nodes>{known}</nodes><resources><primitive id="bmc" class="stonith" type="{agent}">
    <instance_attributes id="p">{pairs}</instance_attributes></primitive></resources>{more}</configuration></cib>"""
    abilities = {agent: each for agent, each in ABILITIES.items() if each is not None}
    return read_configuration(etree.fromstring(text), abilities, 0)


BANNED = '<constraints><rsc_location id="l" rsc="bmc" node="n1" score="-INFINITY"/></constraints>'
LEVEL = '<fencing-topology><fencing-level id="f" index="1" target="n2" devices="bmc"/></fencing-topology>'
BOTH = '<fencing-topology><fencing-level id="f" index="1" target-pattern="n." devices="bmc"/></fencing-topology>'


@pytest.mark.parametrize(
    ("nodes", "parameters", "more", "fences"),
    [
        ("n1 n2", "pcmk_host_list=n2", "", "n2"),
        ("n1 n2", "pcmk_host_list=n2,n2.example.com", "", "n2"),
        ("n1 n2", "pcmk_host_list=n1,n2", "", ""),
        ("n1 n2", "pcmk_host_map=n1:1;n2:2", "", ""),
        ("n1 n2", "pcmk_host_list=n1,n2", BANNED, "n1"),
        ("n1 n2 n3", "pcmk_host_list=n1,n2,n3", LEVEL, "n2"),
        ("n1 n2", "pcmk_host_list=n1,n2 port_as_ip=1", "", "n1 n2"),
        ("n1 n2", "", "", ""),
        ("n1 n2", "", BANNED, "n1"),
        ("n1 n2 n3", "", BANNED, ""),
        ("n1 n2 n3", "", LEVEL, "n2"),
        ("n1 n2 n3", "", BOTH, ""),
        ("n1 n2 n3", "pcmk_host_check=none", "", ""),
        ("n1 n2", "port_as_ip=1", "", "n1 n2"),
        ("n1", "", "", "n1"),
    ],
)
def test_a_management_controller_fences_only_the_node_that_it_belongs_to(
    nodes: str, parameters: str, more: str, fences: str
) -> None:
    known = configured(nodes, parameters, more)
    (device,) = known.devices
    assert [node for node in nodes.split() if device.knows(node) is not False] == fences.split()
    assert bool(known.problems) is not bool(fences)


def test_a_fixed_plug_may_be_the_name_of_its_node() -> None:
    (device,) = configured("n1 n2 n3", "plug=N3 pcmk_host_check=status", agent="fence_apc").devices
    assert [device.knows(node) for node in ("n1", "n2", "n3")] == [False, False, True]


def run(effects: list[Effect]) -> RunDevice:
    (found,) = (each for each in effects if isinstance(each, RunDevice))
    return found


@pytest.mark.parametrize(("target", "confirmed"), [("n2", True), ("n1", False)])
def test_a_fixed_plug_fences_only_the_node_that_the_list_names_beside_it(target: str, confirmed: bool) -> None:
    fencer = Fencer("n3")
    fencer.configure(configured("n1 n2 n3", "plug=3", agent="fence_apc").devices)
    asked = run(fencer.request(Request(1, target, FenceAction.OFF), 0, 0))
    effects = fencer.on_result(asked.call_id, OperationResult(0, stdout="2,n1\n3,n2\n"), 1, 0)
    if confirmed:
        effects = fencer.on_result(run(effects).call_id, OperationResult(0), 2, 0)
    assert [each.confirmed for each in effects if isinstance(each, Answer)] == [confirmed]


def test_a_member_that_cannot_ask_a_device_about_a_node_leaves_that_to_the_next_one() -> None:
    device, _ = read("power", AgentId.parse("stonith:fence_powerman"), {"pcmk_host_check": "status"})
    fencer = Fencer("n1")
    fencer.configure([device])
    fencer.on_members(["n3"], {})
    first = run(fencer.request(Request(1, "n2", FenceAction.OFF), 0, 0))
    missing = OperationResult(5, ExecStatus.NOT_INSTALLED, "not installed")
    second = run(fencer.on_result(first.call_id, missing, 1, 0))
    assert (first.on, second.on, second.operation.action) == ("n1", "n3", "status")
    assert run(fencer.on_result(second.call_id, OperationResult(0), 2, 0)).operation.action == "off"


@pytest.mark.parametrize(("target", "asks"), [("n1", True), ("n2", False)])
def test_fence_watchdog_names_the_nodes_whose_watchdogs_count(target: str, asks: bool) -> None:
    device, _ = read("watchdog", AgentId.parse("stonith:fence_watchdog"), {"pcmk_host_list": "n1"})
    fencer = Fencer("n3")
    fencer.watchdog = True
    fencer.configure([device])
    effects = fencer.request(Request(1, target, FenceAction.OFF), 0, 0)
    assert any(isinstance(each, AskWatchdog) for each in effects) is asks
    assert not any(isinstance(each, RunDevice) for each in effects)
