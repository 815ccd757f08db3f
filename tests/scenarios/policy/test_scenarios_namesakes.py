"""A renamed clone keeps serving on the other nodes while one instance has to keep its former name."""

from typing import Any

import pytest
from history_cib import dummy, entry, history, state, text
from lxml import etree
from planned import Planned
from policy_cib import NOW, clone, group, pairs

from crm.cib.digest import operation_digest

MAINTENANCE = {"maintenance": "true"}
SCORES = {"master-new": "10", "master-new2": "10"}
PROMOTABLE, UNIQUE = {"promotable": "true"}, {"globally-unique": "true"}
HARMLESS = {"monitor", "monitor=30000", "monitor=60000", "cancel=30000", "cancel=60000", "delete"}
TWICE = PROMOTABLE | {"promoted-max": "2"}
NEW, NEW2 = dummy("new", parameters="port=80"), dummy("new2", parameters="port=81")


def ran(name: str = "old", task: str = "start", port: str = "80", rc: int = 0) -> str:
    return history(name, entry(task, rc, like={"op-digest": operation_digest({"port": port})}))


def cluster(now: str, *histories: str, first: dict[str, str] | None = None, **more: Any) -> str:
    """Return a CIB whose last node is in maintenance. `first` has more attributes of n1."""
    attributes = [SCORES | (first or {}), *[SCORES] * (len(histories) - 2), MAINTENANCE]
    return text([now], [state(each, transient=own) for each, own in zip(histories, attributes, strict=True)], **more)


def at_rest(cib: str, now: int = NOW) -> list[str]:
    """Return what is active in the end, after checking that nothing was changed on the last node."""
    plan = Planned(cib, now)
    for _ in range(4):
        assert not {name.split()[0] for name in plan.real if name.endswith(("n3", "shop-2"))} - HARMLESS
        plan = plan.next()
    assert plan.real == []
    return sorted(
        f"{rsc.id if rsc.unique else rsc.config_id}{'*' * (node in rsc.promoted_on)} {node.name}"
        for node in plan.transition.state.nodes
        for running in node.running
        for rsc in running.leaves()
    )


@pytest.mark.parametrize(
    ("now", "histories", "expected"),
    [
        (clone("c", NEW), [ran()] * 3, ["new n1", "new n2", "old n3"]),
        (clone("c", NEW), ["", "", ran()], ["new n1", "new n2", "old n3"]),
        (clone("c", NEW, {"clone-max": "2"}), [ran(), "", ran()], ["new n1", "old n3"]),
        (clone("c", NEW, {"clone-max": "1"}), ["", "", ran()], ["old n3"]),
        (clone("c", NEW, PROMOTABLE), [ran(task="promote"), ran(), ran()], ["new n2", "new* n1", "old n3"]),
        (clone("c", NEW, PROMOTABLE), [ran(), ran(), ran(task="promote")], ["new n1", "new n2", "old* n3"]),
        (clone("c", NEW, UNIQUE), [ran("old:0"), ran("old:2"), ran("old:1")], ["new:0 n1", "new:2 n2", "old:1 n3"]),
        (clone("c", NEW), [ran("new:0"), ran("new:1"), ran("new:2")], ["new n1", "new n2", "new n3"]),
        (
            clone("c", group("g", dummy("ip"), NEW), {"clone-max": "2"}),
            ["", history("ip", entry("start")) + ran(), history("ip", entry("start")) + ran()],
            ["ip n2", "ip n3", "new n2", "old n3"],
        ),
    ],
    ids=[
        "all",
        "only there",
        "clone-max",
        "full",
        "promoted elsewhere",
        "promoted there",
        "unique",
        "anonymous now",
        "group",
    ],
)
def test_an_instance_that_stays_holds_up_only_its_own_place(
    now: str, histories: list[str], expected: list[str]
) -> None:
    assert at_rest(cluster(now, *histories)) == expected


@pytest.mark.parametrize(
    ("now", "histories", "expected"),
    [
        (clone("c", NEW, TWICE), [ran(task="promote"), ran(), ran(task="promote")], ["old n2", "old* n1", "old* n3"]),
        (clone("c", NEW, UNIQUE), [ran()] * 3, ["old n1", "old n2", "old n3"]),
        (clone("c", NEW, UNIQUE), [ran("new")] * 3, ["new n1", "new n2", "new n3"]),
        (NEW, [ran("old:0"), "", ran("old:1")], ["old:0 n1", "old:1 n3"]),
        (
            clone("c", group("g", NEW, NEW2), TWICE),
            [ran() + ran("old2", port="81"), "", ran(task="promote") + ran("old2", port="81")],
            ["old n1", "old* n3", "old2 n1", "old2 n3"],
        ),
    ],
    ids=["promoted", "renamed and unique", "unique now", "primitive now", "group"],
)
def test_the_former_instances_run_on_if_no_namesake_may_start(
    now: str, histories: list[str], expected: list[str]
) -> None:
    assert at_rest(cluster(now, *histories)) == expected


WAITS = clone("c", NEW, UNIQUE)
TICKET = '<rsc_ticket id="t" rsc="c" ticket="site" loss-policy="stop"/>'


@pytest.mark.parametrize(
    "cib",
    [
        cluster(WAITS, *[ran()] * 3, quorate=False),
        cluster(WAITS, *[ran()] * 3, constraints=TICKET),
        cluster(WAITS, *[ran()] * 3, options={"stop-all-resources": "true"}),
        cluster(WAITS, *[ran()] * 3, first={"standby": "on"}),
        cluster(WAITS, *[ran()] * 3, first={"shutdown": "1"}),
        cluster(WAITS, ran(rc=1), ran(), ran(), first={"fail-count-old#start_0": "1"}),
        cluster(clone("c", NEW, UNIQUE | {"target-role": "Stopped"}), *[ran()] * 3),
    ],
    ids=["quorum", "ticket", "stop all", "standby", "shutdown", "failed", "disabled"],
)
def test_a_former_instance_stops_where_its_namesake_would(cib: str) -> None:
    real = Planned(cib).real
    assert "stop old on n1" in real
    assert not [name for name in real if name.startswith("start") or name == "stop old on n3"]


def test_no_probe_finds_a_former_instance_that_runs_on() -> None:
    assert {name.split()[-1] for name in Planned(cluster(WAITS, *[ran()] * 3)).real} <= {"n3"}


def test_a_namesake_that_was_found_on_one_node_is_probed_on_the_others_after_the_stops() -> None:
    found = history("new", entry("monitor", 0, call=99_999, like={"op-digest": operation_digest({"port": "80"})}))
    plan = Planned(text([clone("c", NEW)], [state(ran()), state(ran(), found, transient=MAINTENANCE)]))
    (probe,) = (name for name in plan.real if name.startswith("monitor new") and name.endswith("n1"))
    assert plan.before("stop old on n1", probe)


def renamed_in_bundle(inside: str, old: str, new: str, primary: str = "shop-0") -> list[str]:
    """Return what is active after a rename, while the last of three replicas is on a node in maintenance."""
    plan = Planned(text([f'<bundle id="shop">{inside}</bundle>'], [state()] * 3)).next()
    for node in plan.cib.iterfind("status/node_state"):
        scores = dict.fromkeys(("master-old", "master-new"), "10" if node.get("uname") == primary else "5")
        attributes = etree.Element("transient_attributes", id=node.get("id", ""))
        attributes.append(etree.fromstring(pairs("instance_attributes", node.get("id", ""), scores)))
        node.insert(0, attributes)
    plan = Planned(etree.tostring(plan.cib, encoding="unicode"), plan.now).next().next()
    plan.cib.findall(f"configuration//*[@id='{old}']")[0].set("id", new)
    plan.cib.findall(".//node[@id='3']")[0].append(etree.fromstring(pairs("instance_attributes", "n3", MAINTENANCE)))
    return at_rest(etree.tostring(plan.cib, encoding="unicode"), plan.now)


@pytest.mark.parametrize("network", ["", '<network ip-range-start="192.0.2.10"/>'], ids=["plain", "with addresses"])
def test_a_renamed_bundle_lacks_only_the_replica_that_stays(network: str) -> None:
    active = renamed_in_bundle(f'<podman image="i" replicas="3"/>{network}', "shop", "store")
    assert [each.split("-")[0] + each[-3:] for each in active if "podman" in each] == [
        "shop n3",
        "store n1",
        "store n2",
    ]


@pytest.mark.parametrize(
    ("primary", "expected"),
    [("shop-0", ["new shop-1", "new* shop-0", "old shop-2"]), ("shop-2", ["new shop-0", "new shop-1", "old* shop-2"])],
)
def test_a_renamed_service_in_a_bundle_starts_in_the_other_replicas(primary: str, expected: list[str]) -> None:
    inside = '<podman image="i" replicas="3" promoted-max="1"/><network control-port="3121"/>'
    active = renamed_in_bundle(inside + dummy("old", parameters="port=80"), "old", "new", primary)
    assert [each for each in active if not each.startswith("shop")] == expected
