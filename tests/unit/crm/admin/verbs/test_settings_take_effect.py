"""A setting that was accepted takes effect, or the command says why not. The policy engine is the judge."""

import itertools
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from lxml import etree

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.editing.single_values import property_value
from crm.admin.verbs import attributes, lifecycle, maintenance, nodes, values
from crm.admin.verbs.documents import DocumentTarget, FileTarget
from crm.cib import options, windows, xml
from crm.core.controller import properties
from crm.forecast.review.problems import of_configuration
from crm.policy.model import ClusterState
from crm.policy.state import unpack
from crm.workflows.migration.exporting.pacemaker_cib import convert

PAST, FUTURE = "2001-01-01 00:00:00Z", "2200-01-01 00:00:00Z"
WEB = "primitive web ocf:pacemaker:Dummy"
RENAMED = [(each.name, each.aliases[0]) for each in options.CLUSTER_PROPERTIES.values() if each.aliases]
Writer = Callable[[etree._Element, str, str], etree._Element]


def cluster(text: str = WEB) -> etree._Element:
    configuration = Configuration(xml.empty("demo"))
    configuration.apply(parse(f"node 1: n1\n{text}"), Mode.CREATE)
    state = '<node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"/>'
    xml.ensure_section(configuration.root, "status").append(xml.parse_fragment(state))
    return configuration.root


def seen(cib: etree._Element) -> ClusterState:
    return unpack(cib, int(time.time()))


def in_file(cib: etree._Element, path: Path) -> FileTarget:
    path.write_text(xml.to_text(cib))
    return FileTarget(str(path))


def by_shell(cib: etree._Element, name: str, value: str) -> etree._Element:
    configuration = Configuration(cib)
    configuration.apply(parse(f"property {name}={value}"), Mode.CREATE)
    return configuration.root


def by_crm_attribute(cib: etree._Element, name: str, value: str) -> etree._Element:
    attributes.put(DocumentTarget(cib, check=False), attributes.option(name), value)
    return cib


def by_push(cib: etree._Element, name: str, value: str) -> etree._Element:
    pushed = xml.parse(xml.to_text(cib))
    etree.SubElement(pushed.find(".//*[@id='cib-bootstrap-options']"), "nvpair", id="new", name=name, value=value)
    DocumentTarget(cib, check=False).call("cib.apply", operation="replace", xml=xml.to_text(pushed))
    return cib


def by_patch(cib: etree._Element, name: str, value: str) -> etree._Element:
    path = "/cib/configuration/crm_config/cluster_property_set[@id='cib-bootstrap-options']"
    pair = f'<nvpair id="new" name="{name}" value="{value}"/>'
    patch = f'<diff format="2"><change operation="create" path="{path}" position="0">{pair}</change></diff>'
    DocumentTarget(cib, check=False).call("cib.apply", operation="patch", xml=patch)
    return cib


WRITERS = (by_shell, by_crm_attribute, by_push, by_patch)


@pytest.mark.parametrize("write", WRITERS)
def test_an_option_with_two_names_is_one_value(write: Writer) -> None:
    for first, second in (order for names in RENAMED for order in itertools.permutations(names)):
        cib = write(cluster(f"property {first}=0"), second, "1")
        target = DocumentTarget(cib, check=False)
        for name in (first, second):
            assert attributes.every(target, attributes.option(name)) == [(name, "1")]
            assert properties.option(cib, name) == "1"
            assert property_value(Configuration(cib), name) == properties.setting(cib, name).text
        assert seen(cib).options.fencing_enabled
        attributes.delete(target, attributes.option(first))
        assert properties.option(cib, second) is None


@pytest.mark.parametrize("write", [by_shell, by_crm_attribute])
def test_two_stored_names_are_reported_and_the_next_write_ends_that(write: Writer) -> None:
    cib = cluster("property fencing-enabled=false stonith-enabled=true")
    assert not seen(cib).options.fencing_enabled
    assert attributes.get(DocumentTarget(cib), attributes.option("stonith-enabled")) == "false"
    assert "no-effect" in {item.code for item in of_configuration(cib)}
    assert convert(cib)[0].xpath("//nvpair[@name='stonith-enabled']/@value") == ["false"]
    assert seen(write(cib, "stonith-enabled", "true")).options.fencing_enabled


def test_the_older_name_of_a_clone_option_changes_the_newer() -> None:
    cib = cluster(f"{WEB}\nclone c web meta promotable=true promoted-max=1 clone-max=3")
    values.put(DocumentTarget(cib), "c", "master-max", "2", "meta")
    assert seen(cib).by_id["c"].promoted_max == 2


def with_windows(end: str) -> etree._Element:
    cib = cluster()
    for tag, scope in zip(("crm_config", "node", "primitive"), windows.Scope, strict=True):
        windows.open_window(next(cib.iter(tag)), scope, end)
    return cib


@pytest.mark.parametrize(("end", "value"), [(PAST, "true"), (FUTURE, "false"), (FUTURE, "true")])
@pytest.mark.parametrize("write", WRITERS)
def test_a_value_for_maintenance_replaces_the_window(write: Writer, end: str, value: str) -> None:
    cib = with_windows(end)
    target = DocumentTarget(cib)
    assert [maintenance.is_on(target, name) for name in (None, "n1", "web")] == [end == FUTURE] * 3
    (nodes.maintain if value == "true" else nodes.ready)(target, "n1")
    if write is by_shell:
        lifecycle.set_meta(target, ("web",), "maintenance", value)
    else:
        values.put(target, "web", "maintenance", value, "meta")
    cib = write(cib, "maintenance-mode", value)
    state = seen(cib)
    assert state.options.maintenance_mode == state.nodes[0].maintenance == (value == "true")
    assert state.by_id["web"].meta["maintenance"] == value
    assert list(windows.holders(cib)) == []


def test_a_window_whose_value_is_deleted_mutes_nothing() -> None:
    cib = with_windows(FUTURE)
    attributes.delete(DocumentTarget(cib), attributes.option("maintenance-mode"))
    lifecycle.manage(DocumentTarget(cib), "web")
    assert [each.name for each in windows.windows(cib)] == ["n1"]


def test_a_value_that_a_program_puts_into_a_window_outlasts_it() -> None:
    """pcs writes into the first set that it finds."""
    cib = with_windows(PAST)
    text = '<meta_attributes id="maintenance-window-web"><nvpair id="p" name="target-role" value="Stopped"/></meta_attributes>'
    DocumentTarget(cib).call("cib.apply", operation="modify", xml=text, scope="resources")
    assert seen(cib).by_id["web"].meta["target-role"] == "Stopped"


def test_the_removal_of_an_expired_window_spares_its_successor() -> None:
    cib = with_windows(PAST)
    paths = list(windows.endings(cib))
    maintenance.on(DocumentTarget(cib), "web", FUTURE)
    assert [len(cib.xpath(path)) for path in paths] == [1, 1, 0]


def test_a_value_does_not_go_under_an_expired_rule() -> None:
    text = f"{WEB} meta rule date lt 2001-01-01 target-role=Stopped"
    by_tool, by_command = cluster(text), cluster(text)
    assert values.get(DocumentTarget(by_tool), "web", "target-role", "meta") is None
    values.put(DocumentTarget(by_tool), "web", "target-role", "Stopped", "meta")
    lifecycle.stop(DocumentTarget(by_command), "web")
    assert [seen(cib).by_id["web"].meta["target-role"] for cib in (by_tool, by_command)] == ["Stopped"] * 2


@pytest.mark.parametrize(
    ("text", "resource", "set_id", "reason"),
    [
        (f"{WEB} meta priority=1\ngroup g web", "g", "", " on web: a member's own value"),
        (f"{WEB} meta $id=high 9: priority=1 meta $id=low 1: priority=2", "web", "low", ": priority in the set high"),
        (f"{WEB} meta rule date gt 2200-01-01 priority=1", "web", "", " until its rule"),
    ],
)
def test_a_value_that_stays_overridden_gets_a_warning(
    text: str, resource: str, set_id: str, reason: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    target = in_file(cluster(text), tmp_path / "cib.xml")
    values.put(target, resource, "priority", "7", "meta", set_id=set_id)
    assert seen(target.load()).by_id["web"].priority != 7
    assert f"WARNING: priority of {resource} has no effect{reason}" in capsys.readouterr().err


def test_a_transient_attribute_is_named_and_standby_overcomes_it(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    target = in_file(cluster(), tmp_path / "cib.xml")
    attributes.put(target, attributes.transient("n1", "standby"), "off")
    attributes.put(target, attributes.permanent("n1", "standby"), "on")
    assert "another value until its restart" in capsys.readouterr().err
    nodes.standby(target, "n1")
    assert seen(target.load()).nodes[0].standby
    assert capsys.readouterr().err == ""


def nested(shape: tuple[str, ...], stopped: tuple[str, ...]) -> etree._Element:
    lines = {"web": WEB, "g": "group g web", "c": f"clone c {'g' if 'g' in shape else 'web'}"}
    return cluster("\n".join(lines[name] + " meta target-role=Stopped" * (name in stopped) for name in shape))


@pytest.mark.parametrize("shape", [("web", "c"), ("web", "g"), ("web", "g", "c")])
def test_a_target_role_reaches_the_primitive_wherever_the_old_one_is(shape: tuple[str, ...]) -> None:
    for stopped in (each for size in range(4) for each in itertools.combinations(shape, size)):
        for named in shape:
            cib = nested(shape, stopped)
            values.put(DocumentTarget(cib), named, "target-role", "Started", "meta")
            assert seen(cib).resources[0].leaves()[0].meta["target-role"] == "Started", (stopped, named)
            values.delete(DocumentTarget(cib), shape[-1], "target-role", "meta")
            assert "target-role" not in seen(cib).resources[0].leaves()[0].meta


@pytest.mark.needs("/usr/sbin/crm_resource")
@pytest.mark.parametrize("shape", [("web", "c"), ("web", "g")])
def test_pacemaker_changes_the_same_values(shape: tuple[str, ...], tmp_path: Path) -> None:
    for stopped, named in itertools.product(("", *shape), shape):
        ours = nested(shape, (stopped,))
        theirs = in_file(convert(ours)[0], tmp_path / "cib.xml")
        command = ["/usr/sbin/crm_resource", "-r", named, "--meta", "-p", "target-role", "-v", "Started"]
        subprocess.run(command, env={"CIB_file": str(theirs.path)}, check=True, capture_output=True)
        values.put(DocumentTarget(ours), named, "target-role", "Started", "meta")
        one, other = (
            {pair.get("id"): pair.get("value") for pair in cib.iterfind(".//resources//nvpair")}
            for cib in (ours, theirs.load())
        )
        assert one == other
