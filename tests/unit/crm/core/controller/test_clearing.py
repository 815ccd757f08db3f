"""The history that a cleanup or refresh removes, and the history that it must keep."""

from collections.abc import Sequence

import pytest
from lxml import etree

from crm.core.controller.cleanup import clear, without_absent
from crm.core.controller.status import Attributes, ForgetOperation, ForgetResource, apply

RUNS = (("vm_last_0", "start", 0, 0, 5), ("vm_monitor_10000", "monitor", 10000, 0, 6))
REMOTE = 'class="ocf" provider="pacemaker" type="remote"'


def _document(
    history: Sequence[tuple[str, str, int, int, int]], count: str = "", connected: str = "true"
) -> etree._Element:
    """Return a CIB in which `vm` contains a guest. Each entry is (id, operation, interval, result, call)."""
    entries = "".join(
        f'<lrm_rsc_op id="{name}" operation="{task}" interval="{interval}" rc-code="{rc}" op-status="0" call-id="{call}" transition-key="1:1:0:x"/>'
        for name, task, interval, rc, call in history
    )
    pair = f'<nvpair id="f" name="{count}" value="1"/>' if count else ""
    return etree.fromstring(
        f"""<cib><configuration><resources>
<primitive id="vm" class="ocf" provider="x" type="vm"><meta_attributes id="m"><nvpair id="r" name="remote-node" value="guest"/></meta_attributes></primitive>
<primitive id="far" {REMOTE}/><primitive id="web" class="ocf" provider="x" type="web"/></resources></configuration><status>
<node_state id="1" uname="n1"><lrm id="1"><lrm_resources><lrm_resource id="vm">{entries}</lrm_resource>
<lrm_resource id="far">{entries.replace("vm_", "far_")}</lrm_resource><lrm_resource id="web">{entries.replace("vm_", "web_")}</lrm_resource>
</lrm_resources></lrm><transient_attributes id="1"><instance_attributes id="i">{pair}</instance_attributes></transient_attributes></node_state>
<node_state id="far" uname="far" remote_node="true" in_ccm="{connected}"/><node_state id="guest" uname="guest" remote_node="true" in_ccm="{connected}"/></status></cib>"""
    )


def _forgotten(document: etree._Element, resource: str) -> list[object]:
    return [update for each in clear(document, {resource}) for update in each.updates]


def test_a_guest_container_or_remote_connection_is_monitored_at_once_and_keeps_its_history() -> None:
    document = _document(RUNS)
    assert _forgotten(document, "vm") == [ForgetOperation("1", "vm", "vm_monitor_10000")]
    assert _forgotten(document, "far") == [ForgetOperation("1", "far", "far_monitor_10000")]
    assert _forgotten(document, "web") == [ForgetResource("1", "web")]


def test_a_recovered_failure_is_forgotten_with_its_count() -> None:
    document = _document((("vm_last_failure_0", "monitor", 10000, 7, 3), *RUNS), "fail-count-vm#monitor_10000")
    count = Attributes("1", "n1", {"fail-count-vm#monitor_10000": None})
    failure = ForgetOperation("1", "vm", "vm_last_failure_0")
    assert _forgotten(document, "vm") == [count, failure, ForgetOperation("1", "vm", "vm_monitor_10000")]


def test_a_stopped_failed_or_unmonitored_resource_is_probed_again() -> None:
    failed = ("vm_last_failure_0", "monitor", 10000, 7, 9)
    stopped = ("vm_last_0", "stop", 0, 0, 9)
    not_found = ("vm_last_0", "monitor", 0, 7, 1)
    under_way = ("vm_last_0", "start", 0, 193, 9)
    for history in ((*RUNS, failed), (stopped,), (not_found,), (RUNS[0],), (under_way, RUNS[1])):
        assert _forgotten(_document(history), "vm") == [ForgetResource("1", "vm")]


def test_the_connection_to_a_lost_node_is_probed_again() -> None:
    """Seed 902136201: otherwise the node counts as connected, and its resources are ordered again forever."""
    document = _document(RUNS, connected="false")
    assert _forgotten(document, "far") == [ForgetResource("1", "far")]
    assert _forgotten(document, "vm") == [ForgetResource("1", "vm")]


@pytest.mark.parametrize(
    ("history", "remains"),
    [
        (RUNS, True),
        ((RUNS[0],), True),
        ((*RUNS, ("web_last_failure_0", "monitor", 10000, 7, 9)), True),
        ((("web_last_0", "start", 0, 1, 9),), True),
        ((("web_last_0", "stop", 0, 1, 9),), True),
        ((("web_last_0", "stop", 0, 0, 9),), False),
        ((("web_last_0", "monitor", 0, 7, 9),), False),
    ],
)
@pytest.mark.parametrize("probed", [True, False])
def test_a_refresh_leaves_an_empty_history_if_the_resource_may_run(
    history: Sequence[tuple[str, str, int, int, int]], remains: bool, probed: bool
) -> None:
    """The policy engine probes a resource with an empty history. It stops a deleted one."""
    document = _document(history)
    option = f'<nvpair id="p" name="enable-startup-probes" value="{probed}"/>'
    options = f'<crm_config><cluster_property_set id="o">{option}</cluster_property_set></crm_config>'
    document.find("configuration").insert(0, etree.fromstring(options))  # type: ignore[union-attr]
    apply(document, [update for each in clear(document, {"web"}) for update in each.updates])
    left = document.find("status//lrm_resource[@id='web']")
    assert (left is not None) == remains
    assert left is None or len(left) == 0


@pytest.mark.parametrize("discovery", ["always", "never", "exclusive"])
def test_with_limited_discovery_a_refresh_leaves_an_empty_history(discovery: str) -> None:
    document = _document(RUNS)
    limit = f'<rsc_location id="l" rsc-pattern="w.*" node="n2" score="0" resource-discovery="{discovery}"/>'
    document.findall("configuration")[0].append(etree.fromstring(f"<constraints>{limit}</constraints>"))
    apply(document, [update for each in clear(document, {"web"}) for update in each.updates])
    assert document.find("status//lrm_resource[@id='web']") is not None


@pytest.mark.parametrize("absent", [{"in_ccm": "false"}, {"in_ccm": "true", "crmd": "offline"}])
def test_an_absent_node_may_still_run_its_resources(absent: dict[str, str]) -> None:
    """Vigil cannot probe an absent node, and a node in maintenance leaves its resources running."""
    document = _document(RUNS, "fail-count-web#monitor_10000")
    document.find("status/node_state").attrib.update(absent)  # type: ignore[union-attr]
    assert _forgotten(document, "web") == [Attributes("1", "n1", {"fail-count-web#monitor_10000": None})]
    assert _forgotten(document, "vm") == []


@pytest.mark.parametrize(
    "last",
    [
        ("vm_last_0", "stop", 0, 0, 9),
        ("vm_last_failure_0", "monitor", 10000, 7, 9),
    ],
)
def test_the_history_of_a_stopped_resource_on_an_absent_node_is_forgotten(
    last: tuple[str, str, int, int, int],
) -> None:
    document = _document((RUNS[1], last))
    document.find("status/node_state").set("in_ccm", "false")  # type: ignore[union-attr]
    assert _forgotten(document, "web") == [ForgetResource("1", "web")]


@pytest.mark.parametrize(
    "last",
    [
        ("vm_last_failure_0", "monitor", 10000, 1, 9),
        ("vm_last_failure_0", "monitor", 10000, 9, 9),
        ("vm_last_failure_0", "asyncmon", 0, 1, 9),
        ("vm_last_0", "stop", 0, 1, 9),
        ("vm_last_0", "start", 0, 1, 9),
        ("vm_last_0", "start", 0, 193, 9),
        ("vm_last_0", "promote", 0, 0, 9),
        ("vm_last_0", "migrate_to", 0, 0, 9),
    ],
)
def test_a_failure_does_not_prove_that_an_absent_node_runs_nothing(last: tuple[str, str, int, int, int]) -> None:
    """The agent may have timed out while the service kept running and writing data."""
    document = _document((RUNS[0], last))
    document.find("status/node_state").set("in_ccm", "false")  # type: ignore[union-attr]
    assert _forgotten(document, "web") == []


@pytest.mark.parametrize("kind", ['class="stonith" type="fence_x"', REMOTE])
def test_resources_that_end_with_the_daemons_of_an_absent_node_are_forgotten(kind: str) -> None:
    document = _document(RUNS)
    document.find("status/node_state").set("in_ccm", "false")  # type: ignore[union-attr]
    history = document.find("status//lrm_resource[@id='web']")
    assert history is not None
    history.attrib.update(etree.fromstring(f"<a {kind}/>").attrib)
    assert _forgotten(document, "web") == [ForgetResource("1", "web")]


def test_a_late_refresh_keeps_the_history_of_active_resources_on_a_departed_node() -> None:
    stopped = ("vm_last_0", "stop", 0, 0, 9)
    forget = ForgetResource("1", "web")
    count = Attributes("1", "n1", {"fail-count-web#monitor_10000": None})
    assert without_absent((count, forget), _document(RUNS), {2, 3}) == [count]
    assert without_absent((count, forget), _document(RUNS), {1, 2}) == [count, forget]
    assert without_absent((forget,), _document((stopped,)), {2, 3}) == [forget]
    leaves = _document(RUNS, "shutdown")
    for state in leaves.iter("node_state"):
        state.set("expected", "down")
    assert without_absent((forget,), leaves, {1, 2}) == [], "the node has been ordered to shut down"
    elsewhere = (ForgetResource("2", "web"), ForgetResource("far", "web"), ForgetResource("1", "unknown"))
    assert without_absent(elsewhere, _document(RUNS), {2, 3}) == list(elsewhere)


@pytest.mark.parametrize("failure", [(), (("vm_last_failure_0", "stop", 0, 1, 9),)], ids=["healthy", "failed"])
def test_a_node_that_asks_to_shut_down_forgets_only_failed_resources(
    failure: tuple[tuple[str, str, int, int, int], ...],
) -> None:
    """The order to leave may be on its way. A failed stop holds that order back, and needs the cleanup."""
    forget = ForgetResource("1", "web")
    assert without_absent((forget,), _document((*RUNS, *failure), "shutdown"), {1, 2}) == ([forget] if failure else [])


@pytest.mark.parametrize("configured", [True, False], ids=["configured", "removed"])
@pytest.mark.parametrize("last", ["start", "stop"])
def test_a_removed_container_keeps_its_history_while_its_guest_has_services(last: str, configured: bool) -> None:
    stop = '<lrm_rsc_op id="e" operation="stop" interval="0" rc-code="0" op-status="0" call-id="1"/>'
    vm = '<primitive id="vm" class="ocf" provider="x" type="vm"/>' if configured else ""
    document = etree.fromstring(
        f"""<cib><configuration><resources>{vm}</resources></configuration><status>
<node_state id="1" uname="n1"><lrm id="1"><lrm_resources><lrm_resource id="vm">{stop}</lrm_resource>
<lrm_resource id="guest" {REMOTE}>{stop.replace("/>", ' container="vm"/>')}</lrm_resource></lrm_resources></lrm></node_state>
<node_state id="guest" uname="guest" remote_node="true" in_ccm="false"><lrm id="guest"><lrm_resources>
<lrm_resource id="web">{stop.replace("stop", last)}</lrm_resource></lrm_resources></lrm></node_state></status></cib>"""
    )
    assert bool(_forgotten(document, "guest")) == (last == "stop")
    assert bool(_forgotten(document, "vm")) == (last == "stop" or configured)
