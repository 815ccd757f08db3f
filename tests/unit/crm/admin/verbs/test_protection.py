"""Edits that end the cluster's care for services say so."""

from copy import deepcopy

from lxml import etree
from test_replication import cib

from crm.admin.verbs import lifecycle, maintenance
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.edit_costs import protection


def edited(base: etree._Element, what: str | None = None, until: str = "") -> protection.Unprotected:
    root = deepcopy(base)
    maintenance.on(DocumentTarget(root, check=False), what, until)
    return protection.lost(base, root)


def test_maintenance_of_the_cluster_a_node_and_a_resource() -> None:
    base = cib("ocf:vigil:Stateful", {}, {})
    for what, until in ((None, ""), ("datas", ""), ("n1", ""), (None, "2099-01-01 00:00:00Z")):
        found = edited(base, what, until)
        assert (found.running, found.down) == (("datas",), ()), what
    assert str(found) == "The cluster stops protecting datas: if it or its node fails, it stays down."


def test_unmanaging_is_a_loss_of_protection_and_ending_maintenance_is_not() -> None:
    base = cib("ocf:vigil:Stateful", {}, {})
    unmanaged = deepcopy(base)
    lifecycle.set_one(unmanaged, "data", "is-managed", "false")
    assert protection.lost(base, unmanaged).running == ("datas",)
    assert protection.lost(unmanaged, base) == protection.Unprotected()
    assert edited(unmanaged) == protection.Unprotected()


def test_a_service_under_recovery_would_stay_down() -> None:
    base = cib("ocf:vigil:Stateful", {}, {})
    base.xpath("//nvpair[@name='stonith-enabled']")[0].set("value", "true")
    for state in base.iter("node_state"):
        state.set("crmd", "offline")
        state.set("in_ccm", "false")
    found = edited(base)
    assert (found.running, found.down) == ((), ("datas",))
    assert "would not be recovered" in str(found)
