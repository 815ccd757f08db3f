"""A node is cut off while it is the target of a live migration.

The node does not know of the arrival, and the other members cannot see it.
"""

from dataclasses import replace

import pytest
from lxml import etree

from crm.core.controller.election import Facts
from crm.core.controller.interlock_guard import InterlockGuard, Places
from crm.core.controller.messages import Order, Orders
from crm.core.controller.transitions.graph import Action, ActionKind, ResourceDefinition
from messaging.types import Member, View, ViewId

MEMBERS = tuple(Member(number, f"n{number}", 1) for number in (1, 2, 3))
VIEW = View(ViewId(4, 1), MEMBERS, frozenset((1, 2, 3)), True, "", (), ())


def facts(number: int, places: Places) -> Facts:
    told = Facts(number, f"n{number}", 1, "", "", None, (0, 0, 0, 0), "", True, 1, False, 1, True)  # type: ignore[arg-type]
    return replace(told, places=places)


def row_of_the_third(
    remembered: dict[str, list[str] | None], own: dict[str, list[str] | None], cold: bool = False, source: int = 1
) -> object:
    """Return the places of n3 after it returns, when n1 has `remembered` them and n3 reports its `own`."""
    guard = InterlockGuard("n2")
    said = {1: {"n1": {}, "n2": {}, "n3": remembered}, 2: {"n2": {}}, 3: {"n3": own}}
    told = {number: facts(number, places) for number, places in said.items()}  # type: ignore[arg-type]
    told[3] = replace(told[3], peers_before=0 if cold else 2)
    guard.on_synchronised(told, source, {"web", "db:"})
    return guard.facts(VIEW, ())["n3"]


@pytest.mark.parametrize("source", [1, 2, 3])
def test_a_migrated_resource_keeps_its_place_until_the_target_is_probed(source: int) -> None:
    """It does not matter whose CIB the cluster takes."""
    arrived: dict[str, list[str] | None] = {"web": [], "web arriving": []}
    assert row_of_the_third(arrived, {}, source=source) == arrived


@pytest.mark.parametrize("source", [1, 2, 3])
def test_a_resource_stopped_during_a_partition_takes_no_place(source: int) -> None:
    assert row_of_the_third({"web": []}, {}, source=source) == {}


def test_a_crm_that_has_lost_its_files_does_not_free_places_that_others_remember() -> None:
    assert row_of_the_third({"web": []}, {}, cold=True) == {"web": []}


def test_a_node_that_has_booted_keeps_no_place_for_a_resource_that_nobody_will_probe() -> None:
    """The resources were deleted, or have other names since their clones are unique, or no longer so."""
    remembered: dict[str, list[str] | None] = {what: [] for what in ("gone", "web:0", "db", "db promoted", "db:1")}
    assert row_of_the_third(remembered, {}, cold=True) == {"db:1": []}


def test_a_nodes_own_report_overrides_what_others_remember() -> None:
    assert row_of_the_third({"web": []}, {"web": None}) == {"web": None}


def test_an_order_that_never_reached_its_node_takes_no_place() -> None:
    assert row_of_the_third({"web": ["n3 7:1:0:x"]}, {}) == {}


def test_the_cib_of_another_partition_is_read_again_even_with_the_same_epoch() -> None:
    """Otherwise the remote node r1 would count as a removed member, and its resources could start a second time."""
    remote = '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/>'
    ours, theirs = (
        etree.fromstring(
            '<cib admin_epoch="0" epoch="5"><configuration><nodes><node id="1" uname="n1"/></nodes>'
            f"<resources>{resources}</resources></configuration></cib>"
        )
        for resources in ("", remote)
    )
    web = ResourceDefinition("web", None, "ocf", "x", "Dummy")
    action = Action(1, ActionKind.RESOURCE, "start", "web_start_0", "n1", "1", None, {}, web, 0, 0, 0)
    orders = Orders(1, (Order("1:1:0:x", action),))
    guard = InterlockGuard("n1")
    away = {"r1": {"web": []}}
    for cib, refused in ((ours, 0), (theirs, 1)):
        guard.on_synchronised({1: facts(1, {"n1": {}, **away})}, 1, ())  # type: ignore[arg-type]
        assert len(guard.on_orders(orders, cib, VIEW)) == refused


def test_an_undelivered_order_is_dropped_from_the_place_of_an_arrived_resource() -> None:
    """No node would report the order's end.

    So the resource could never start elsewhere, although probes found nothing.
    """
    remembered: dict[str, list[str] | None] = {"web": ["n3 7:1:0:x"], "web arriving": []}
    assert row_of_the_third(remembered, {}) == {"web": [], "web arriving": []}
