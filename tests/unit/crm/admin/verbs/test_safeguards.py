"""Edits that remove fencing or the need for quorum say what that costs."""

from copy import deepcopy

import pytest
from lxml import etree
from test_replication import cib

from crm.admin.verbs import attributes, lifecycle
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.edit_costs import safeguards
from crm.admin.verbs.problems import VerbError
from crm.cib import xml
from crm.console.drafts import Draft, examine

DEVICE = '<primitive id="power" class="stonith" type="fence_vigil_lab"/>'


def cluster(*, lost: str = "", quorate: bool = True, device: bool = True) -> etree._Element:
    """Return a cluster whose service datas runs, with fencing. `lost`: a node that is absent and not fenced."""
    found = cib("ocf:vigil:Stateful", {}, {})
    found.set("have-quorum", "1" if quorate else "0")
    put(found, "stonith-enabled", "true")
    if device:
        found.find("configuration/resources").append(etree.fromstring(DEVICE))
    for state in found.iterfind(f"status/node_state[@uname='{lost}']"):
        state.set("crmd", "offline")
        state.set("in_ccm", "false")
    return found


def put(found: etree._Element, name: str, value: str) -> etree._Element:
    options = found.find("configuration/crm_config/cluster_property_set")
    assert options is not None
    for old in options.findall(f"nvpair[@name='{name}']"):
        options.remove(old)
    etree.SubElement(options, "nvpair", id=f"p-{name}", name=name, value=value)
    return found


def without(base: etree._Element, name: str, value: str) -> safeguards.Removed:
    return safeguards.removed(base, put(deepcopy(base), name, value))


def test_without_fencing_a_lost_node_and_another_may_run_the_same_service() -> None:
    found = without(cluster(lost="n1"), "stonith-enabled", "false")
    assert found.now.startswith("n1 is lost and may still run datas. Without fencing, datas would start elsewhere")
    assert str(found) == found.now


def test_without_fencing_a_node_that_left_in_maintenance_and_another_may_run_the_same_service() -> None:
    base = cluster()
    state = base.find("status/node_state[@uname='n1']")
    node = base.find("configuration/nodes/node[@uname='n1']")
    assert state is not None and node is not None
    state.attrib.update({"crmd": "offline", "in_ccm": "false", "join": "down", "expected": "down"})
    held = etree.SubElement(node, "instance_attributes", id="n1-own")
    etree.SubElement(held, "nvpair", id="n1-maintenance", name="maintenance", value="true")
    found = without(base, "stonith-enabled", "false")
    assert found.now.startswith("n1 is absent and may still run datas. Without fencing, datas would start elsewhere")


def test_with_all_nodes_present_the_cost_of_disabled_fencing_comes_later() -> None:
    found = without(cluster(), "stonith-enabled", "0")
    assert (found.now, "although it may still run them" in found.later) == ("", True)


def test_a_cluster_that_is_being_set_up_may_switch_fencing_off() -> None:
    assert without(cluster(device=False), "stonith-enabled", "false") == safeguards.Removed()


def test_a_minority_that_ignores_quorum_may_write_the_same_data_as_the_others() -> None:
    assert "both parts may write" in without(cluster(quorate=False), "no-quorum-policy", "ignore").now
    assert without(cluster(), "no-quorum-policy", "ignore") == safeguards.Removed()
    assert without(cluster(quorate=False), "no-quorum-policy", "freeze") == safeguards.Removed()


def test_the_last_fence_device_is_stopped_or_removed() -> None:
    base = cluster()
    stopped, gone = deepcopy(base), cluster(device=False)
    lifecycle.set_one(stopped, "power", lifecycle.TARGET_ROLE, "Stopped")
    for root in (stopped, gone):
        assert "No other device can fence" in safeguards.removed(base, root).later
        assert safeguards.removed(root, base) == safeguards.Removed()


def test_other_edits_remove_nothing() -> None:
    base = cluster(lost="n1")
    assert without(base, "cluster-delay", "90s") == safeguards.Removed()
    assert safeguards.removed(base, deepcopy(base)) == safeguards.Removed()


def test_a_node_that_may_run_a_service_is_not_forgotten() -> None:
    base = cluster(lost="n1")
    renamed, gone = deepcopy(base), deepcopy(base)
    renamed.find("configuration/nodes/node[@uname='n1']").set("uname", "alpha")
    assert safeguards.removed(base, renamed) == safeguards.Removed()
    nodes = gone.find("configuration/nodes")
    nodes.remove(nodes.find("node[@uname='n1']"))
    assert safeguards.removed(base, gone).now.startswith("n1 may still run datas. Without n1 in the configuration")
    for history in base.iterfind("status/node_state[@uname='n1']/lrm"):
        history.getparent().remove(history)
    assert safeguards.removed(base, gone) == safeguards.Removed()


class Live:
    """Stands for a running cluster, and passes calls on to a document."""

    def __init__(self, document: etree._Element) -> None:
        self.document = document

    def call(self, method: str, /, **parameters: object) -> dict[str, object]:
        found: dict[str, object] = DocumentTarget(self.document, check=False).call(method, **parameters)
        return found

    def close(self) -> None:
        pass


def test_crm_attribute_and_the_console_refuse_it_too_and_name_the_command_that_does_it() -> None:
    document = cluster(lost="n1")
    before = xml.to_text(document)
    option = attributes.option("stonith-enabled")
    with pytest.raises(
        VerbError, match=r"n1 is lost .* crm configure property stonith-enabled=false --accept multiple-active"
    ):
        attributes.put(Live(document), option, "false")
    assert xml.to_text(document) == before

    draft = Draft("property stonith-enabled=false\n")
    assert "n1 is lost" in examine(Live(document), document, draft).risks[0].text
    assert any("may still run" in each for each in examine(Live(document), cluster(), draft).warnings)

    healthy = Live(cluster())
    attributes.put(healthy, option, "false")
    assert attributes.get(healthy, option) == "false"
