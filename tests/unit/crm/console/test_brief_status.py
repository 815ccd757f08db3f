"""A status made from a shortened CIB equals the status made from the full CIB, for all or some resources."""

import asyncio
import gc
from dataclasses import replace
from typing import Any

from crm.cib import xml
from crm.cib.brief import brief
from crm.console.live import take
from crm.health.status.merge import merged
from crm.health.status.read import read
from crm.policy.model import ClusterState

NOW = 1_800_000_000
NODES = 4
GROUPS = 6


def cluster(places: dict[str, tuple[int, str, int]]) -> xml.etree._Element:
    """Return a CIB with groups of two primitives.

    `places` gives a primitive's node, last operation and result. On the other nodes it was only probed.
    """
    resources = "".join(
        f'<group id="g{group}">'
        + "".join(f'<primitive id="{name}" class="ocf" provider="heartbeat" type="Dummy"/>' for name in (f"a{group}", f"b{group}"))
        + "</group>"
        for group in range(GROUPS)
    )  # fmt: skip
    names = [f"{letter}{group}" for group in range(GROUPS) for letter in "ab"]
    states = []
    for node in range(1, NODES + 1):
        histories = []
        for name in names:
            place, operation, rc = places.get(name, (1, "start", 0))
            if place != node:
                operation, rc = "monitor", 7
            histories.append(
                f'<lrm_resource id="{name}" class="ocf" provider="heartbeat" type="Dummy"><lrm_rsc_op id="{name}_last_0" '
                f'operation_key="{name}_{operation}_0" operation="{operation}" transition-key="1:1:{7 if operation == "monitor" else 0}:a" '
                f'transition-magic="0:{rc};1:1:0:a" call-id="1" rc-code="{rc}" op-status="0" interval="0" last-rc-change="{NOW}"/></lrm_resource>'
            )
        states.append(
            f'<node_state id="{node}" uname="n{node}" in_ccm="true" crmd="online" join="member" expected="member">'
            f'<lrm id="{node}"><lrm_resources>{"".join(histories)}</lrm_resources></lrm></node_state>'
        )
    nodes = "".join(f'<node id="{node}" uname="n{node}"/>' for node in range(1, NODES + 1))
    return xml.parse(
        f'<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.0" have-quorum="1"><configuration><crm_config/>'
        f"<nodes>{nodes}</nodes><resources>{resources}</resources><constraints/></configuration><status>{''.join(states)}</status></cib>"
    )


def test_probes_that_found_nothing_make_no_difference() -> None:
    whole = cluster({"a1": (2, "start", 0), "b1": (2, "start", 1), "a2": (3, "stop", 0)})
    short = brief(whole)
    assert read(short, None, NOW) == read(whole, None, NOW)
    assert len(xml.to_text(short)) < len(xml.to_text(whole)) / 2


def test_some_resources_are_read_alone() -> None:
    before = read(cluster({}), None, NOW)
    changes = {"a1": (2, "start", 0), "b1": (2, "start", 1), "b4": (3, "stop", 0)}
    whole = cluster(changes)
    part = read(brief(whole, frozenset(changes)), None, NOW)
    assert [each.id for each in part.resources] == ["g1", "g4"]
    expected = read(whole, None, NOW)
    assert replace(merged(before, part), found=()) == replace(expected, found=())


def test_an_event_of_a_deleted_resource_changes_no_other_one() -> None:
    whole = cluster({})
    before = read(whole, None, NOW)
    part = read(brief(whole, frozenset(("deleted",))), None, NOW)
    assert part.resources == () and merged(before, part).resources == before.resources


def test_a_remote_node_is_known_when_only_its_services_are_read() -> None:
    """The connection is a resource itself. Without it, the services on the remote node would look stopped."""
    whole = cluster({"a1": (2, "start", 0)})
    resources = whole.find("configuration/resources")
    assert resources is not None
    resources.append(xml.parse_fragment('<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/>'))
    guest = '<primitive id="vm" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="m"><nvpair id="p" name="remote-node" value="g1"/>'
    resources.append(xml.parse_fragment(f"{guest}</meta_attributes></primitive>"))
    whole_status = read(whole, None, NOW)
    part = read(brief(whole, frozenset(("a1",))), None, NOW)
    assert [each.name for each in part.nodes] == [each.name for each in whole_status.nodes]
    assert "r1" in {each.name for each in part.nodes}


class Daemon:
    """Answers the console. `asked`: the resources of each request for the CIB."""

    def __init__(self, cib: xml.etree._Element) -> None:
        self.cib = cib
        self.asked: list[list[str]] = []

    async def call(self, method: str, resources: Any = ()) -> dict[str, Any]:
        if method == "status":
            return {"node": "n1", "dc": "n1", "quorum": {"quorate": True}}
        self.asked.append(resources)
        return {"xml": xml.to_text(brief(self.cib, frozenset(resources)))}


def test_the_console_reads_only_once_while_a_service_is_down() -> None:
    daemon = Daemon(cluster({}))
    known = asyncio.run(take(daemon, "root"))
    daemon.cib = cluster({"b1": (1, "stop", 0)})
    known = asyncio.run(take(daemon, "root", known, ["b1"]))
    assert daemon.asked == [[], ["b1"], []]
    daemon.asked, daemon.cib = [], cluster({"b1": (1, "stop", 0), "b2": (1, "stop", 0)})
    found = asyncio.run(take(daemon, "root", known, ["b2"]))
    assert daemon.asked == [[]]
    assert found.status.resources == asyncio.run(take(daemon, "root")).status.resources


def test_the_console_keeps_no_model_of_the_cluster() -> None:
    def models() -> int:
        return sum(type(each) is ClusterState for each in gc.get_objects())

    gc.collect()
    before = models()
    asyncio.run(take(Daemon(cluster({"b1": (2, "start", 1)})), "root"))
    assert models() == before
