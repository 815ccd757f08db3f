"""Editing a configuration with statements: create, update, replace, delete and rename. Other objects stay unchanged."""

import pytest
from lxml import etree

from crm.admin.editing.configuration import Configuration, ConfigurationError, Mode
from crm.admin.editing.grammar.secrets import HIDDEN
from crm.admin.editing.grammar.statements import parse
from crm.cib import xml
from crm.cib.validation.verify import verify

BASE = """
node 1: n1
node 2: n2
primitive ip ocf:vigil:IPaddr params ip=10.0.0.1 op monitor interval=10s
primitive web ocf:vigil:WebServer params port=80 meta target-role=Started
primitive db ocf:vigil:Dummy
primitive extra ocf:vigil:Dummy
group front ip web
clone dbs db meta clone-max=2
location l front 100: n1
colocation near inf: front dbs
order first Mandatory: dbs front
order all { extra dbs front }
property cib-bootstrap-options: fencing-enabled=false cluster-name=demo dc-version=1
rsc_defaults rsc-options: resource-stickiness=100
"""


@pytest.fixture
def base() -> etree._Element:
    configuration = Configuration(xml.empty())
    configuration.apply(parse(BASE), Mode.CREATE)
    return configuration.root


def edited(base: etree._Element, text: str, mode: Mode) -> Configuration:
    configuration = Configuration(base)
    configuration.apply(parse(text), mode)
    return configuration


def ids(root: etree._Element) -> list[str]:
    return [element.get("id", "") for element in root[0].iter("*") if element.get("id")]


def test_the_result_is_a_valid_configuration(base: etree._Element) -> None:
    assert [item for item in verify(base) if item.severity == "error"] == []


def test_members_move_into_their_group_and_clone(base: etree._Element) -> None:
    group = base.find(".//group[@id='front']")
    assert group is not None
    assert [child.get("id") for child in group.findall("primitive")] == ["ip", "web"]
    assert base.find(".//clone[@id='dbs']/primitive[@id='db']") is not None


def test_creating_an_existing_object_is_refused_and_changes_nothing(base: etree._Element) -> None:
    configuration = Configuration(base)
    with pytest.raises(ConfigurationError, match="primitive web exists already"):
        configuration.apply(parse("primitive new ocf:vigil:Dummy\nprimitive web ocf:vigil:Dummy"), Mode.CREATE)
    assert not configuration.changed


def test_options_are_merged_when_they_are_set_again(base: etree._Element) -> None:
    configuration = edited(base, "property no-quorum-policy=freeze fencing-enabled=true", Mode.CREATE)
    pairs = {
        pair.get("name"): pair.get("value") for pair in configuration.root.iterfind(".//cluster_property_set/nvpair")
    }
    assert pairs == {"fencing-enabled": "true", "cluster-name": "demo", "dc-version": "1", "no-quorum-policy": "freeze"}


def test_node_attributes_are_merged_by_the_nodes_name(base: etree._Element) -> None:
    configuration = edited(base, "node n1 attributes rack=7", Mode.CREATE)
    node = configuration.root.find(".//node[@id='1']")
    assert node is not None
    assert node.find("instance_attributes/nvpair[@name='rack']") is not None
    assert len(configuration.root.findall(".//node")) == 2


def test_an_update_keeps_the_ids_of_remaining_elements(base: etree._Element) -> None:
    operation = base.find(".//primitive[@id='ip']/operations/op")
    assert operation is not None
    operation.set("id", "chosen-by-hand")
    configuration = edited(
        base, "primitive ip ocf:vigil:IPaddr params ip=10.0.0.2 nic=eth0 op monitor interval=10s", Mode.UPDATE
    )
    primitive = configuration.root.find(".//primitive[@id='ip']")
    assert primitive is not None
    assert primitive.find("operations/op").get("id") == "chosen-by-hand"  # type: ignore[union-attr]
    assert [pair.get("value") for pair in primitive.iter("nvpair")] == ["10.0.0.2", "eth0"]
    assert configuration.root.find(".//group/primitive[@id='ip']") is not None


def test_updating_one_object_touches_only_its_section(base: etree._Element) -> None:
    configuration = edited(base, "location l front 200: n1", Mode.UPDATE)
    assert configuration.changed_sections() == ("constraints",)
    assert configuration.changed_ids() == {"l"}


def test_a_member_that_a_group_no_longer_names_becomes_free(base: etree._Element) -> None:
    configuration = edited(base, "group front web", Mode.UPDATE)
    assert configuration.root.find("configuration/resources/primitive[@id='ip']") is not None
    assert configuration.root.find(".//group/primitive[@id='web']") is not None


@pytest.mark.parametrize("text", ["group front web\ngroup back ip", "group back ip\ngroup front web"])
def test_a_member_moves_from_one_group_to_another_in_one_text(base: etree._Element, text: str) -> None:
    configuration = edited(base, text, Mode.UPDATE)
    assert configuration.root.find(".//group[@id='back']/primitive[@id='ip']") is not None
    assert configuration.root.find(".//group[@id='front']/primitive[@id='ip']") is None


def test_members_come_in_the_order_in_which_they_are_named(base: etree._Element) -> None:
    configuration = edited(base, "group front extra web ip", Mode.UPDATE)
    group = configuration.root.find(".//group")
    assert group is not None
    assert [child.get("id") for child in group.findall("primitive")] == ["extra", "web", "ip"]


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("group g ip", "group g: ip is in group front already"),
        ("group g nothing", "group g: there is no resource 'nothing'"),
        ("group g l", "group g: there is no resource 'l'"),
        ("primitive l ocf:vigil:Dummy", "location l exists already"),
        ("group g front", "group g: group front cannot be in a group; expected a primitive"),
        ("clone c dbs", "clone c: clone dbs cannot be in a clone; expected a primitive or group"),
        ("primitive a ocf:vigil:Dummy\nprimitive a ocf:vigil:Dummy", "line 2: a is defined twice, first on line 1"),
        ("primitive new ocf:vigil:Dummy params passwd=******", "passwd is given as ******"),
        ("primitive web-instance_attributes ocf:vigil:Dummy", "is in use already, in group front"),
    ],
)  # fmt: skip
def test_an_impossible_edit_is_refused_with_the_reason(base: etree._Element, text: str, problem: str) -> None:
    with pytest.raises(ConfigurationError) as caught:
        edited(base, text, Mode.CREATE)
    assert any(problem in each for each in caught.value.problems)


def test_all_problems_of_a_text_are_reported_at_once(base: etree._Element) -> None:
    with pytest.raises(ConfigurationError) as caught:
        edited(base, "group g nothing\nclone c nobody", Mode.CREATE)
    assert len(caught.value.problems) == 2


def test_an_object_of_another_kind_with_the_same_id_is_refused(base: etree._Element) -> None:
    with pytest.raises(ConfigurationError, match="exists and is no group"):
        edited(base, "group extra web", Mode.UPDATE)


def test_replacing_keeps_only_named_objects_nodes_and_automatic_properties(base: etree._Element) -> None:
    configuration = edited(base, "primitive only ocf:vigil:Dummy\nproperty no-quorum-policy=stop", Mode.REPLACE)
    shown = {f"{item.keyword} {item.identity}" for item in configuration.objects()}
    assert shown == {"node 1", "node 2", "primitive only", "property cib-bootstrap-options"}
    names = {pair.get("name") for pair in configuration.root.iterfind(".//cluster_property_set/nvpair")}
    assert names == {"no-quorum-policy", "cluster-name", "dc-version"}


def test_replacing_frees_a_member_whose_group_is_gone(base: etree._Element) -> None:
    configuration = edited(
        base, "primitive web ocf:vigil:WebServer params port=80 meta target-role=Started", Mode.REPLACE
    )
    assert configuration.root.find("configuration/resources/primitive[@id='web']") is not None
    assert configuration.root.find(".//group") is None


def test_constraints_of_a_deleted_clone_move_to_its_member(base: etree._Element) -> None:
    configuration = Configuration(base)
    assert configuration.delete(["dbs"]) == []
    assert sorted(configuration.followed) == ["colocation near", "order first"]
    order = configuration.root.find(".//rsc_order[@id='all']")
    assert order is not None
    assert (order.get("first"), order.get("then")) == ("extra", "front"), "the rest of the set becomes a pair"
    assert configuration.root.find("configuration/resources/primitive[@id='db']") is not None
    assert [item for item in verify(configuration.root) if item.severity == "error"] == []


def test_deleting_the_last_member_deletes_its_clone_and_constraints(base: etree._Element) -> None:
    configuration = Configuration(base)
    assert sorted(configuration.delete(["db"])) == ["clone dbs", "colocation near", "order first"]
    assert configuration.find("db") is None
    assert configuration.find("dbs") is None
    assert [item for item in verify(configuration.root) if item.severity == "error"] == []


def test_a_template_in_use_is_not_deleted(base: etree._Element) -> None:
    configuration = edited(base, "rsc_template t ocf:vigil:Dummy\nprimitive user @t", Mode.CREATE)
    with pytest.raises(ConfigurationError, match="template t is used by user"):
        configuration.delete(["t"])


def test_deleting_missing_objects_names_each(base: etree._Element) -> None:
    with pytest.raises(ConfigurationError) as caught:
        Configuration(base).delete(["x", "y"])
    assert len(caught.value.problems) == 2


def test_renaming_changes_every_reference(base: etree._Element) -> None:
    configuration = Configuration(base)
    configuration.rename("dbs", "stores")
    assert "dbs" not in ids(configuration.root)
    assert [item for item in verify(configuration.root) if item.severity == "error"] == []
    constraint = configuration.root.find(".//rsc_colocation")
    assert constraint is not None
    assert constraint.get("with-rsc") == "stores"


def test_renaming_to_an_id_in_use_is_refused(base: etree._Element) -> None:
    with pytest.raises(ConfigurationError, match="in use already"):
        Configuration(base).rename("dbs", "web")


def test_passwords_are_hidden_and_survive_being_loaded_hidden(base: etree._Element) -> None:
    configuration = edited(base, "primitive f stonith:fence_x params ip=1 passwd=secret login=root", Mode.CREATE)
    text = configuration.text(["f"], hide_secrets=True)
    assert HIDDEN in text
    assert "secret" not in text
    again = Configuration(configuration.root)
    again.apply(parse(text.replace("ip=1", "ip=2")), Mode.UPDATE)
    pairs = {pair.get("name"): pair.get("value") for pair in again.root.iterfind(".//primitive[@id='f']//nvpair")}
    assert pairs == {"ip": "2", "passwd": "secret", "login": "root"}


def test_objects_are_selected_by_id_by_kind_and_by_being_changed(base: etree._Element) -> None:
    configuration = edited(base, "location new web 5: n2", Mode.CREATE)
    assert configuration.text(["changed"]) == "location new web 5: n2\n"
    assert [item.identity for item in configuration.select(["type:group"])] == ["front"]
    with pytest.raises(ConfigurationError, match="no object 'nope'"):
        configuration.text(["nope"])


def test_text_of_xml_is_a_document_that_other_tools_take(base: etree._Element) -> None:
    chosen = xml.parse(Configuration(base).text(["l", "web"], as_xml=True))
    assert [each.get("id") for each in chosen.iterfind("configuration/constraints/*")] == ["l"]
    assert [each.get("id") for each in chosen.iterfind("configuration/resources/*")] == ["web"]
    whole = xml.parse(Configuration(base).text(as_xml=True))
    assert Configuration(whole).text() == Configuration(base).text()


def test_generated_ids_avoid_those_in_use(base: etree._Element) -> None:
    text = "primitive z-instance_attributes ocf:vigil:Dummy\nprimitive z ocf:vigil:Dummy params a=1 params b=2"
    root = edited(base, text, Mode.CREATE).root
    found = ids(root)
    assert [
        identity
        for identity in found
        if found.count(identity) > 1 and root.find(f".//resource_ref[@id='{identity}']") is None
    ] == []


def test_a_deleted_connection_takes_the_entry_of_its_remote_node_along(base: etree._Element) -> None:
    configuration = Configuration(base)
    configuration.apply(parse("primitive r1 ocf:pacemaker:remote"), Mode.CREATE)
    nodes = xml.ensure_section(configuration.root, "nodes")
    etree.SubElement(nodes, "node", {"id": "r1", "uname": "r1", "type": "remote"})
    assert configuration.delete(["r1"]) == ["node r1"]
    assert configuration.find("r1") is None
