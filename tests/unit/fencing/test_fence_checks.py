"""Mistakes in the parameters of fence devices, each with the parameter that has it."""

import pytest
from lxml import etree

from fencing.checks import KNOWN, WARNING, check_device
from fencing.devices import AgentId, read

NODES = ("n1", "n2")


def device(**parameters: str) -> etree._Element:
    element = etree.Element("primitive", id="d", type="fence_test")
    holder = etree.SubElement(element, "instance_attributes", id="d-i")
    for name, value in parameters.items():
        etree.SubElement(holder, "nvpair", id=f"d-{name}", name=name, value=value)
    return element


@pytest.mark.parametrize(
    ("parameters", "attribute", "words"),
    [
        ({"pcmk_host_list": "nx,ny"}, "pcmk_host_list", "nx, ny are no nodes of this cluster; expected some of n1, n2"),
        ({"pcmk_host_map": "n1:1;ny:2"}, "pcmk_host_map", "ny is no node"),
        ({"pcmk_host_list": "n1", "pcmk_delay_base": "n3:5s"}, "pcmk_delay_base", "n3 is no node"),
        ({"pcmk_hostlist": "n1,n2"}, "pcmk_hostlist", "did you mean pcmk_host_list?"),
        ({"pcmk_reboot_timeout": "abc"}, "pcmk_reboot_timeout", "'abc' is not a duration such as 30s"),
        ({"pcmk_host_check": "foo"}, "pcmk_host_check", "'foo' is none of static-list"),
        ({"pcmk_host_check": "static-list"}, "pcmk_host_check", "the device protects nobody"),
        ({"pcmk_off_retries": "x"}, "pcmk_off_retries", "'x' is not a number"),
        ({"pcmk_host_map": "n1"}, "pcmk_host_map", "'n1' is not NODE:VALUE"),
        ({"pcmk_host_list": "n1", "missing_as_off": "yes"}, "missing_as_off", "counts as fenced; expected 0"),
        ({"pcmk_host_list": "n1 n2", "port": "7"}, "port", "port=7 is switched whichever of n1, n2 is to be fenced"),
    ],
)
def test_each_mistake_is_named(parameters: dict[str, str], attribute: str, words: str) -> None:
    (found,) = check_device(device(**parameters), None, NODES)
    assert (found.element, found.attribute) == (f"d-{attribute}", attribute)
    assert words in found.message


@pytest.mark.parametrize(
    ("parameters", "attribute", "words"),
    [
        ({}, "pcmk_host_list", "fence_ilo4 always acts on the same machine; expected the name of that node"),
        ({"pcmk_host_list": "n1", "method": "cycle"}, "method", "expected onoff"),
        ({"pcmk_host_list": "n1", "pcmk_reboot_action": "diag"}, "pcmk_reboot_action", "ignores the interrupt"),
    ],
)
def test_a_management_controller_needs_the_name_of_its_node_and_a_method_that_waits(
    parameters: dict[str, str], attribute: str, words: str
) -> None:
    (found,) = check_device(device(**parameters), None, NODES, AgentId("stonith", "", "fence_ilo4"))
    assert (found.severity, found.attribute) == (WARNING, attribute)
    assert words in found.message


@pytest.mark.parametrize(
    "parameters",
    [
        {"pcmk_host_list": "N1, n2;n1", "pcmk_delay_base": "N1:5s;n2=1", "pcmk_action_limit": "-1"},
        {"pcmk_host_map": "n1:1;n2:2,3", "pcmk_reboot_timeout": "120 seconds", "pcmk_host_check": "Static-List"},
        {"pcmk_host_list": "n1", "plug": "7"},
        dict.fromkeys(KNOWN, ""),
    ],
)
def test_valid_parameters_are_not_reported(parameters: dict[str, str]) -> None:
    assert check_device(device(**parameters), None, NODES) == []


def test_no_name_is_wrong_while_there_are_no_nodes() -> None:
    assert check_device(device(pcmk_host_list="n1"), None, ()) == []


@pytest.mark.parametrize(
    ("parameters", "fenced"),
    [
        ({"hostname": "N1"}, ["n1"]),
        ({"hostlist": "n1,n3:domain"}, ["n1", "n3"]),
        ({"hostname": "other", "pcmk_host_list": "n2"}, ["n2"]),
        ({"hostname": "other", "pcmk_host_check": "none"}, ["n1", "n2", "n3"]),
        ({"ipaddr": "192.0.2.1"}, ["n1", "n2", "n3"]),
    ],
)
def test_a_plugin_for_one_node_fences_no_other(parameters: dict[str, str], fenced: list[str]) -> None:
    """`gethosts` of `external/...` prints the plug-in's own parameter."""
    one, _ = read("a", AgentId("stonith", "", "external/ipmi"), parameters)
    assert [node for node in ("n1", "n2", "n3") if one.may_know(node)] == fenced


@pytest.mark.parametrize("agent", ["external/ssh", "fence_heuristics_ping", "fence_crosslink"])
def test_a_device_that_cannot_fence_is_a_mistake(agent: str) -> None:
    element = etree.fromstring(f'<primitive id="d" class="stonith" type="{agent}"/>')
    ((severity, attribute),) = [(found.severity, found.attribute) for found in check_device(element, None, ())]
    assert (severity, attribute) == (WARNING, "type")


def test_a_supporting_device_is_valid_in_a_level() -> None:
    level = '<fencing-level target="n1" index="1" devices="ping,power"/>'
    cib = etree.fromstring(f'<cib><primitive id="ping" class="stonith" type="fence_heuristics_ping"/>{level}</cib>')
    assert check_device(cib[0], None, ()) == []
