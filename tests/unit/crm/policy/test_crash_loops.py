"""A service that keeps crashing moves with its address, but never loses its last node."""

from itertools import groupby

import pytest
from lxml import etree

from crm.core.controller.failures import failure_attributes
from crm.policy.schedule import schedule

NOW = 1_800_000_000
ENTRY = (
    '<lrm_rsc_op id="{0}_{1}" operation="{2}" interval="{3}" call-id="{4}" rc-code="{5}" op-status="0" '
    'transition-key="1:1:0:x" transition-magic="0:{5};1:1:0:x"/>'
)
AGENT = 'class="ocf" provider="vigil" type="Dummy"'
Failures = dict[str, dict[str, str]]


def place(node: str, failures: Failures, *, failed: bool = True, meta: str = "", constraints: str = "") -> str:
    """Return where the group belongs that is on `node` now."""
    crash = ENTRY.format("shop", "last_failure_0", "monitor", 60000, 2, 7) if failed else ""
    history = "".join(
        f'<lrm_resource id="{name}" {AGENT}>{ENTRY.format(name, "last_0", "start", 0, 1, 0)}{more}</lrm_resource>'
        for name, more in (("ip", ""), ("shop", crash))
    )
    states = ""
    for name, values in failures.items():
        pairs = "".join(f'<nvpair id="{name}{key}" name="{key}" value="{value}"/>' for key, value in values.items())
        states += f"""<node_state id="{name}" uname="{name}" in_ccm="true" crmd="online" join="member">
            <lrm id="{name}"><lrm_resources>{history if name == node else ""}</lrm_resources></lrm>
            <transient_attributes id="{name}"><instance_attributes id="t{name}">{pairs}</instance_attributes>
            </transient_attributes></node_state>"""
    cib = f"""<cib have-quorum="1" validate-with="pacemaker-3.9"><configuration><crm_config>
        <cluster_property_set id="o"><nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set>
        </crm_config><nodes><node id="n1" uname="n1"/><node id="n2" uname="n2"/></nodes><resources><group id="g">
        <primitive id="ip" {AGENT}/><primitive id="shop" {AGENT}/></group></resources>
        <constraints>{constraints}</constraints><rsc_defaults><meta_attributes id="d">{meta}
        <nvpair id="s" name="resource-stickiness" value="100"/></meta_attributes></rsc_defaults>
        </configuration><status>{states}</status></cib>"""
    plan = schedule(etree.fromstring(cib), NOW)
    (found,) = {plan.assignment.node[plan.state.by_id[name].index] for name in ("ip", "shop")}
    assert found is not None
    return found.name


def crashes(times: int, pause_s: int = 10, meta: str = "", constraints: str = "") -> tuple[list[str], Failures]:
    places = ["n1"]
    failures: Failures = {"n1": {}, "n2": {}}
    for at in range(NOW - times * pause_s, NOW, pause_s):
        own = failures[places[-1]]
        new = failure_attributes(own, "shop", "monitor", 60000, start_is_fatal=True, epoch_s=at)
        own.update({name: str(value) for name, value in new.items()})
        places.append(place(places[-1], failures, meta=meta, constraints=constraints))
    return places, failures


def test_it_moves_after_five_crashes_and_settles_if_it_crashes_everywhere() -> None:
    assert [(node, len(list(run))) for node, run in groupby(crashes(50)[0])] == [("n1", 5), ("n2", 10), ("n1", 36)]


def test_rare_crashes_move_nothing() -> None:
    assert set(crashes(10, pause_s=200)[0]) == {"n1"}


def test_an_own_threshold_wins() -> None:
    assert set(crashes(6, meta='<nvpair id="m" name="migration-threshold" value="INFINITY"/>')[0]) == {"n1"}


@pytest.mark.parametrize(("resource", "score"), [("g", "-INFINITY"), ("shop", "-1"), ("g", "-1")])
def test_it_stays_on_its_last_node_and_is_not_moved_once_it_runs_well(resource: str, score: str) -> None:
    places, failures = crashes(6, constraints=f'<rsc_location id="l" rsc="{resource}" node="n2" score="{score}"/>')
    assert set(places) == {"n1"}
    assert place("n1", failures, failed=False) == "n1"
