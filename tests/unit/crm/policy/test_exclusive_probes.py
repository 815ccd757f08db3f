"""A resource with exclusive discovery is probed only on the nodes that its constraints name."""

from typing import Final

from lxml import etree

from crm.policy.schedule import schedule

NOW: Final = 1_800_000_000


def primitive(name: str) -> str:
    return f'<primitive id="{name}" class="ocf" provider="pacemaker" type="Dummy"/>'


def location(resource: str, node: str, discovery: str) -> str:
    return f'<rsc_location id="{resource}-{node}" rsc="{resource}" node="{node}" score="10" resource-discovery="{discovery}"/>'


def probes(resources: str, constraints: str) -> list[tuple[str, str]]:
    """Return the probes that the policy engine plans, as (resource, node)."""
    nodes = "".join(f'<node id="{number}" uname="n{number}"/>' for number in (1, 2, 3))
    states = "".join(
        f'<node_state id="{number}" uname="n{number}" in_ccm="true" crmd="online" join="member" expected="member"/>'
        for number in (1, 2, 3)
    )
    cib = etree.fromstring(
        f'<cib have-quorum="1" dc-uuid="1"><configuration><crm_config><cluster_property_set id="o"><nvpair id="f" '
        f'name="stonith-enabled" value="false"/></cluster_property_set></crm_config><nodes>{nodes}</nodes><resources>'
        f"{resources}</resources><constraints>{constraints}</constraints></configuration><status>{states}</status></cib>"
    )
    graph = etree.fromstring(schedule(cib, NOW).to_xml().encode())
    keys = ((op.get("operation_key", ""), op.get("on_node", "")) for op in graph.iter("rsc_op"))
    return [(key.removesuffix("_monitor_0"), node) for key, node in keys if key.endswith("_monitor_0")]


def test_only_the_named_nodes_are_probed_and_other_resources_everywhere() -> None:
    resources = f"{primitive('a')}{primitive('b')}<group id='g'>{primitive('c')}</group>{primitive('d')}"
    constraints = "".join(
        (
            *(location("a", "n3", "exclusive"), location("a", "n1", "exclusive")),
            *(location("c", "n2", "exclusive"), location("d", "n2", "never")),
        )
    )
    found = probes(resources, constraints)
    assert {resource: {node for each, node in found if each == resource} for resource in "abcd"} == {
        "a": {"n1", "n3"},
        "b": {"n1", "n2", "n3"},
        "c": {"n2"},
        "d": {"n1", "n3"},
    }


def test_the_order_of_the_probes_is_that_of_the_resources() -> None:
    """The numbers of the actions follow from it, and other members compare them."""
    resources = "".join(map(primitive, "abcd"))
    some = "".join(location(each, "n1", "exclusive") for each in "bd")
    on_n1 = [resource for resource, node in probes(resources, some) if node == "n1"]
    assert on_n1 == [resource for resource, node in probes(resources, "") if node == "n1"]
