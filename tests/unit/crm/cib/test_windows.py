"""Maintenance windows: the command writes them, the policy engine obeys them, and alerts and checks read them."""

import pytest
from lxml import etree

from crm.admin.verbs import maintenance
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.problems import VerbError
from crm.cib import windows
from crm.cib.dates import show_utc
from crm.cib.windows import Scope
from crm.health.alerts.configuration import Configuration
from crm.policy.state import unpack

NOW = 1_900_000_000
CIB = """<cib epoch="1" admin_epoch="0" num_updates="0"><configuration>
<crm_config><cluster_property_set id="cib-bootstrap-options"><nvpair id="m" name="maintenance-mode" value="false"/>
</cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
<resources><clone id="c"><primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></clone>
<primitive id="db" class="ocf" provider="heartbeat" type="Dummy"/></resources><constraints/></configuration>
<status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>"""


def cib_with(name: str | None) -> etree._Element:
    document = etree.fromstring(CIB)
    maintenance.on(DocumentTarget(document), name, show_utc(NOW))
    return document


def left_alone(document: etree._Element, now: int) -> set[str]:
    state = unpack(document, now)
    found = {rsc.id.partition(":")[0] for rsc in state.all_resources if rsc.maintenance}
    found |= {node.name for node in state.nodes if node.maintenance}
    return found | ({"cluster"} if state.options.maintenance_mode else set())


@pytest.mark.parametrize(("name", "what"), [(None, "cluster"), ("n1", "n1"), ("db", "db"), ("web", "web")])
def test_a_window_ends_by_itself(name: str | None, what: str) -> None:
    document = cib_with(name)
    assert what in left_alone(document, NOW - 1)
    assert what not in left_alone(document, NOW)


@pytest.mark.parametrize("name", [None, "n1", "db", "web"])
def test_off_ends_it_before_its_time_and_leaves_nothing(name: str | None) -> None:
    document = cib_with(name)
    maintenance.off(DocumentTarget(document), name)
    assert windows.windows(document) == ()
    assert left_alone(document, NOW - 1) == set()
    with pytest.raises(VerbError, match="is not in maintenance"):
        maintenance.off(DocumentTarget(document), name)


def test_a_new_window_replaces_the_old_one_and_lasting_maintenance_replaces_both() -> None:
    document = cib_with("db")
    maintenance.on(DocumentTarget(document), "db", show_utc(NOW + 60))
    assert [each.end_s for each in windows.windows(document)] == [NOW + 60]
    maintenance.on(DocumentTarget(document), "db")
    assert windows.windows(document) == ()
    assert "db" in left_alone(document, NOW + 3600)


def test_a_window_mutes_alerts_only_for_its_own_scope() -> None:
    cluster, node, web = (Configuration(cib_with(name)) for name in (None, "n1", "web"))
    assert cluster.mutes("n2", "db", NOW - 1) and not cluster.mutes("n2", "db", NOW)
    assert node.mutes("n1", "db", NOW - 1) and not node.mutes("n2", "db", NOW - 1)
    assert web.mutes("n2", "web:1", NOW - 1) and not web.mutes("n2", "db", NOW - 1) and not web.mutes("n2", "", NOW - 1)


def test_a_window_with_a_damaged_date_mutes_nothing() -> None:
    document = cib_with(None)
    next(document.iter("date_expression")).set("end", "soon")
    assert windows.windows(document) == ()
    assert [each.scope for each in windows.windows(cib_with(None))] == [Scope.CLUSTER]


def test_an_end_that_is_past_is_refused() -> None:
    with pytest.raises(VerbError, match="is past"):
        maintenance.on(DocumentTarget(etree.fromstring(CIB)), None, show_utc(1_600_000_000))
