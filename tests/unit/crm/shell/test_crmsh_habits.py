"""The commands and files of crmsh users, in all their spellings, mean the same here as in crmsh."""

import bz2
import random
import re
import shlex
from pathlib import Path
from textwrap import dedent

import pytest
from lxml import etree

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import READERS, parse
from crm.cib import xml
from crm.cib.validation.verify import verify
from crm.forecast.review.dependencies import Dependencies
from crm.shell import textfile
from crm.shell.commandline import shorthand
from crm.shell.main import start
from crm.shell.session import ShellError
from crm.shell.tools.cibadmin import main as cibadmin
from crm.workflows.protect import wizards
from crm.workflows.wizards import recipes

BASE = """
node 1: n1
node 2: n2
primitive web ocf:vigil:Dummy
primitive db ocf:vigil:Dummy op monitor interval=10s timeout=20s
primitive a ocf:vigil:Dummy
primitive b ocf:vigil:Dummy
group g a b
location l-web web 100: n1
location l-g g 50: n2
order o web g
property cib-bootstrap-options: fencing-enabled=false
"""


@pytest.fixture
def base() -> etree._Element:
    configuration = Configuration(xml.empty())
    configuration.apply(parse(BASE), Mode.CREATE)
    return configuration.root


@pytest.fixture
def cib(base: etree._Element, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "cib.xml"
    path.write_text(xml.to_text(base))
    monkeypatch.setenv("CIB_file", str(path))
    monkeypatch.setenv("CRM_SHADOW_DIR", str(tmp_path / "shadows"))
    return path


def crm(line: str) -> int:
    return start(shlex.split(line))


def text_of(base: etree._Element, statements: str, *shown: str) -> str:
    configuration = Configuration(base)
    configuration.apply(parse(statements), Mode.CREATE)
    assert [item for item in verify(configuration.root) if item.severity == "error"] == []
    return " ".join(configuration.text(shown).replace("\\\n", "").split())


@pytest.mark.parametrize(
    ("typed", "name", "shown"),
    [
        ("primitive x ocf::vigil:Dummy", "x", "primitive x ocf:vigil:Dummy"),
        ("primitive x stonith::external/ssh", "x", "primitive x stonith:external/ssh"),
        ("primitive id=x ocf:vigil:Dummy", "x", "primitive x ocf:vigil:Dummy"),
        (
            "PRIMITIVE x ocf:vigil:Dummy PARAMS fake=1 OP monitor interval=5s",
            "x",
            "params fake=1 op monitor interval=5s",
        ),
        ("primitive x ocf:vigil:Dummy params 'fake=a b' \"state=/x\"", "x", 'params fake="a b" state="/x"'),
        ("monitor web:Started 60s:30s", "web", "op monitor interval=60s timeout=30s role=Started"),
        ("location x web rule role=Master 50: #uname eq n1", "x", "rule $role=Promoted 50: #uname eq n1"),
        ("collocation x inf: web db", "x", "colocation x inf: web db"),
        ("location x web 50 : n1", "x", "location x web 50: n1"),
        ("location x web -inf:n1", "x", "location x web -inf: n1"),
        ("location x web rule 7: slot eq 10:30", "x", "location x web rule 7: slot eq 10:30"),
        ("location x web rule 7: slot eq :", "x", "location x web rule 7: slot eq :"),
        ("location x web rule 7 : #uname eq n1", "x", "location x web rule 7: #uname eq n1"),
        ("colocation x INF:web db:Master", "x", "colocation x inf: web db:Promoted"),
        ("order x inf : web:start db", "x", "order x inf: web:start db"),
        ("role x read type:node attribute:uname", "x", "role x read tag:node attribute:uname"),
        ("role x deny ref:web tag:nvpair", "x", "role x deny ref:web deny tag:nvpair"),
        ('node n1 description="the first" attributes rack=1', "n1", 'description="the first" attributes rack=1'),
        ("fencing_topology f1 f2,f3", "fencing_topology", "fencing_topology n1: f1 f2,f3 n2: f1 f2,f3"),
        ("alert x /bin/true to { /log } meta timeout=9s", "x", 'alert x "/bin/true" meta timeout=9s to "/log"'),
        ('alert x /bin/true description="a b"', "x", 'alert x "/bin/true" description="a b"'),
        ("location x web $role=Started inf: n1", "x", "location x web role=Started inf: n1"),
    ],
)
def test_an_old_spelling_keeps_its_meaning(base: etree._Element, typed: str, name: str, shown: str) -> None:
    if typed.startswith("fencing_topology"):
        typed += "".join(f"\nprimitive f{i} stonith:fence_dummy" for i in (1, 2, 3))
    assert shown in text_of(base, typed, name)


def test_a_rule_makes_a_set_of_options_of_its_own(base: etree._Element) -> None:
    text = text_of(base, "property rule date spec years=2014 no-quorum-policy=freeze", "type:property")
    assert "property cib-bootstrap-options: fencing-enabled=false" in text, "the options without a rule stay"


def test_constraints_follow_into_a_clone_and_back(base: etree._Element) -> None:
    configuration = Configuration(base)
    configuration.apply(parse("clone c web"), Mode.CREATE)
    assert "location l-web c 100: n1" in configuration.text()
    configuration.delete(["c"])
    assert "location l-web web 100: n1" in configuration.text()
    assert "order o web g" in configuration.text()


@pytest.mark.parametrize("seed", range(20))
def test_any_deletion_leaves_a_valid_configuration(base: etree._Element, seed: int) -> None:
    dice = random.Random(seed)
    configuration = Configuration(base)
    configuration.apply(parse("clone c g\ntag t web g\ncolocation s inf: ( web db ) c"), Mode.CREATE)
    names = [item.identity for item in configuration.objects() if item.keyword not in ("node", "property")]
    for name in dice.sample(names, 4):
        if configuration.find(name) is not None:
            configuration.delete([name])
        assert [str(item) for item in verify(configuration.root) if item.severity == "error"] == [], (
            f"seed {seed}: {name}"
        )


# Commands


def test_short_forms_mean_one_command() -> None:
    names = ["show", "schema", "delete", "default-timeouts", "location", "load", "primitive", "get-property"]
    assert shorthand.matches("sho", names) == ["show"]
    assert shorthand.matches("sh", names) == ["show"]
    assert shorthand.matches("lo", names) == ["location", "load"]
    assert shorthand.matches("get_property", names) == ["get-property"]
    assert shorthand.matches("primitve", names) == []
    assert shorthand.matches("cfg", ["configure", "cluster"]) == ["configure"]


@pytest.mark.parametrize(
    "line", ["conf sho web", "cfg show web", "-D plain configure show 'w*'", "configure show related:web"]
)
def test_short_forms_and_patterns_show(cib: Path, capsys: pytest.CaptureFixture[str], line: str) -> None:
    assert crm(line) == 0
    assert "primitive web ocf:vigil:Dummy\n" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("ra info Dummy ocf vigil", "ocf:vigil:Dummy"),
        ("ra providers Dummy ocf", "vigil"),
        ("ra info pengine", "no-quorum-policy"),
        ("resource trace db monitor 10 /var/tmp/traces", "/var/tmp/traces"),
        ("resource meta db delete target-role", "db has no 'target-role'"),
    ],
)
def test_commands_accept_all_their_crmsh_arguments(
    cib: Path, capsys: pytest.CaptureFixture[str], line: str, said: str
) -> None:
    assert crm(line) == 0
    assert said in capsys.readouterr().out


def test_a_script_begins_with_erase_and_nothing_is_gone_before_its_commit(cib: Path, tmp_path: Path) -> None:
    script = tmp_path / "site.txt"
    before = cib.read_bytes()
    script.write_text("configure\nerase\nprimitive wrong ocf:\ncommit\n")
    assert crm(f"-f {script}") == 1
    assert cib.read_bytes() == before
    script.write_text("configure\nerase\nprimitive fresh ocf:vigil:Dummy\ncommit\n")
    assert crm(f"-f {script}") == 0
    assert [each.get("id") for each in xml.load(cib).iter("primitive")] == ["fresh"]


def test_option_c_selects_a_shadow(cib: Path, capsys: pytest.CaptureFixture[str]) -> None:
    before = cib.read_bytes()
    assert crm("configure cib new s1 --force") == 0
    assert crm("-c s1 configure property no-quorum-policy=freeze") == 0
    assert cib.read_bytes() == before
    assert crm("--cib s1 configure get_property no-quorum-policy") == 0
    assert capsys.readouterr().out.endswith("freeze\n")
    assert crm("-c s1 configure get_property -t maintenance-mode no-quorum-policy") == 0
    assert capsys.readouterr().out == "false\nfalse\n"
    assert crm("-c nothing configure show") == 1


def test_status_has_the_lines_that_scripts_read(cib: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert crm("configure property maintenance-mode=true") == 0
    assert crm("status") == 0
    said = capsys.readouterr().out
    assert "2 nodes configured" in said
    assert "Resource management is DISABLED" in said
    assert crm("resource status web") == 0
    assert capsys.readouterr().out == "resource web is NOT running\n"
    assert crm("status nonsense") == 1


def test_a_ban_can_end_by_itself(cib: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert crm("resource ban web n1 --for 2h") == 0
    assert "must not run on n1 until 20" in capsys.readouterr().out
    assert crm("resource ban web n1 --until '2099-01-01 12:00'") == 0
    assert "until 2099-01-01" in capsys.readouterr().out
    assert crm("resource move web n2 force") == 0


def test_an_order_that_is_typed_with_a_score_gets_a_kind(cib: Path) -> None:
    assert crm("configure order x inf: web db") == 0
    assert crm("configure order y 0: web db") == 0
    text = Configuration(xml.load(cib)).text(["x", "y"])
    assert text == "order x Mandatory: web db\norder y Optional: web db\n"


def test_a_path_without_an_object_is_refused_with_an_example(cib: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert crm("configure set stonith-enabled false") == 1
    assert "'stonith-enabled' names no attribute; expected ID.NAME" in capsys.readouterr().err


@pytest.mark.parametrize("interval", ["10", "10s", "10000ms", "PT10S"])
def test_a_path_names_an_interval_in_any_unit(cib: Path, interval: str) -> None:
    assert crm(f"configure set db.monitor.{interval}.timeout 99s") == 0
    assert "op monitor interval=10s timeout=99s" in Configuration(xml.load(cib)).text(["db"])


def test_a_path_finds_an_operation_whose_interval_has_changed(cib: Path) -> None:
    before = xml.load(cib).find(".//op").get("id").removeprefix("db-monitor-")
    assert crm(f"configure set db.monitor.{before}.interval 15s") == 0
    assert crm(f"configure set db.monitor.{before}.timeout 99s") == 0
    assert "op monitor interval=15s timeout=99s" in Configuration(xml.load(cib)).text(["db"])


def test_a_path_adds_no_second_start(cib: Path) -> None:
    assert crm("configure set db.start.timeout 50s") == 0
    assert crm("configure set db.start.0s.timeout 60s") == 0
    assert crm("configure set db.start.5s.timeout 70s") == 1
    assert crm("configure set db.stop.5s.timeout 70s") == 1
    assert crm("configure set db.op.monitor.interval 15s") == 1, "crmsh refuses the word op, too"
    assert [op.get("timeout") for op in xml.load(cib).iter("op") if op.get("name") != "monitor"] == ["60s"]


def test_a_member_has_the_constraints_of_its_parents(cib: Path, capsys: pytest.CaptureFixture[str]) -> None:
    for line in ("clone c db", "group h p q", "clone ch h", "location l-c c 7: n1", "location l-ch ch 9: n2"):
        if line.startswith("group"):
            assert crm("configure primitive p ocf:vigil:Dummy") == crm("configure primitive q ocf:vigil:Dummy") == 0
        assert crm(f"configure {line}") == 0
    for whole, members in {"g": ("a", "b"), "c": ("db", "db:0"), "ch": ("h", "h:0", "p", "q", "q:1")}.items():
        capsys.readouterr()
        assert crm(f"resource constraints {whole}") == 0
        expected = capsys.readouterr().out
        assert f"id=l-{whole}, rsc={whole}" in expected
        for member in members:
            assert crm(f"resource constraints {member}") == 0
            assert capsys.readouterr().out == expected, member
    assert crm("configure location l-a a 3: n2") == 0
    capsys.readouterr()
    assert crm("resource constraints a") == 0
    said = capsys.readouterr().out
    assert said.index("id=l-g, rsc=g") < said.index("id=l-a, rsc=a"), "the member's own constraints come last"


def test_values_are_set_by_their_path(cib: Path) -> None:
    assert crm("configure set db.monitor.timeout 99s") == 0
    assert crm("configure set db.monitor.10s.on-fail block") == 0
    assert crm("configure set db.nothing 1") == 1
    text = Configuration(xml.load(cib)).text(["db"])
    assert "timeout=99s" in text
    assert "on-fail=block" in text


def test_apply_says_whether_something_changed(cib: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    wanted = tmp_path / "wanted.crm"
    wanted.write_text("primitive web ocf:vigil:Dummy params fake=9\n")
    before = cib.read_bytes()
    assert crm(f"configure apply -f {wanted} --plan") == 3
    assert cib.read_bytes() == before
    assert crm(f"configure apply -f {wanted}") == 0
    assert capsys.readouterr().out.endswith("changed\n")
    assert crm(f"configure apply -f {wanted}") == 0
    assert capsys.readouterr().out == "unchanged\n"
    assert crm(f"configure apply -f {wanted} --plan") == 0


# Files


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-32"])
@pytest.mark.parametrize("ends", ["\n", "\r\n"])
def test_a_file_is_decoded_correctly(tmp_path: Path, encoding: str, ends: str) -> None:
    path = tmp_path / "site.crm"
    path.write_bytes(f"# Größe{ends}primitive x Dummy{ends}".encode(encoding))
    assert textfile.read(str(path)) == "# Größe\nprimitive x Dummy\n"


def test_another_code_page_is_named_with_its_place(tmp_path: Path) -> None:
    path = tmp_path / "site.crm"
    path.write_bytes("primitive x Dummy\n# Größe\n".encode("cp1252"))
    with pytest.raises(ShellError, match=r"line 2, column 5: .* code page 1252 it is 'ö'"):
        textfile.read(str(path))


def test_an_oversized_file_is_not_read(tmp_path: Path) -> None:
    path = tmp_path / "huge"
    with path.open("wb") as file:
        file.truncate(textfile.MAX_BYTES + 1)
    with pytest.raises(ShellError, match="no configuration of a cluster"):
        textfile.read(str(path))


@pytest.mark.parametrize("content", ["", "\n\n", "# nothing was exported\n", "<cib><configuration/></cib>"])
@pytest.mark.parametrize("force", ["", "--force "])
def test_a_file_without_objects_replaces_nothing(cib: Path, tmp_path: Path, content: str, force: str) -> None:
    path = tmp_path / "export"
    path.write_text(content)
    before = cib.read_bytes()
    assert crm(f"{force}configure load replace {path}") == 1
    assert cib.read_bytes() == before


def test_all_resources_can_be_deleted_by_name(cib: Path) -> None:
    assert crm("configure delete web db g a b") == 0
    assert Configuration(xml.load(cib)).text(["type:primitive"]) == ""


# Relations


@pytest.mark.parametrize(
    ("constraints", "blamed"),
    [
        ("order back Mandatory: b a", "order back"),
        ("order one Mandatory: web db\norder two Mandatory: db web", "order one"),
        ("order whole Mandatory: g web", "order whole"),
        ("colocation with inf: web db\ncolocation without -inf: db web", "colocation without"),
    ],
)
def test_a_configuration_that_can_never_work_is_reported(base: etree._Element, constraints: str, blamed: str) -> None:
    configuration = Configuration(base)
    configuration.apply(parse(constraints), Mode.CREATE)
    found = Dependencies(configuration.root).contradictions()
    assert [item.element for item in found][:1] == [blamed], found


def test_a_working_configuration_is_not_blamed(base: etree._Element) -> None:
    configuration = Configuration(base)
    configuration.apply(
        parse("order opt Optional: g web\ncolocation c inf: g web\norder down Mandatory: g:stop web:stop"), Mode.CREATE
    )
    assert Dependencies(configuration.root).contradictions() == []


def test_impact_follows_chains_through_groups(base: etree._Element) -> None:
    reached = Dependencies(base).impact("web")
    assert set(reached) == {"g", "a", "b"}
    assert [need.reason for need in reached["b"]] == ["order o"]
    assert set(Dependencies(base).impact("a")) == {"b"}


# Wizards


@pytest.mark.parametrize("name", recipes.every())
def test_each_wizard_makes_a_valid_configuration(name: str) -> None:
    recipe = recipes.named(name)
    given = {each.name: each.example.strip('"') or "web" for each in recipe.parameters if each.required}
    configuration = Configuration(xml.empty())
    configuration.apply(parse("node 1: n1\nnode 2: n2\nprimitive web ocf:vigil:Dummy"), Mode.CREATE)
    given |= {"id": "made"} if any(p.name == "id" for p in recipe.parameters) else {}
    statements = wizards.add_statements(recipe, given).fill(given)
    configuration.apply(parse(statements), Mode.CREATE)
    wrong = [item for item in verify(configuration.root) if item.severity == "error"]
    assert wrong == []
    with pytest.raises(recipes.WizardError, match="no such parameter"):
        recipe.fill({"nonsense": "1"})


def test_every_keyword_has_a_reader_that_refuses_nonsense() -> None:
    for keyword in READERS:
        with pytest.raises(ValueError, match=r"expected|nothing|never|known"):
            parse(f'{keyword} = = ( "')


# Resources and nodes: the same effect as in crmsh


def effect(cib: Path, path: str) -> dict[str, str]:
    """Return the names and values of the pairs at a path below the CIB."""
    return {str(pair.get("name")): str(pair.get("value")) for pair in xml.load(cib).iterfind(f"{path}//nvpair")}


def test_a_tag_stands_for_its_resources(cib: Path) -> None:
    assert crm("configure tag both web db") == 0
    assert crm("resource stop both") == 0
    for name in ("web", "db"):
        assert effect(cib, f".//primitive[@id='{name}']/meta_attributes") == {"target-role": "Stopped"}


def test_unmanage_and_maintenance_replace_each_other(cib: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert crm("resource unmanage a") == 0
    assert crm("resource maintenance g on") == 0
    assert "is-managed of a is gone" in capsys.readouterr().out
    assert crm("resource manage g") == 0
    assert effect(cib, ".//group") == {"is-managed": "true"}


def test_meta_attributes_of_a_cloned_resource_go_to_the_clone(cib: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert crm("configure clone c web") == 0
    assert crm("resource meta web set clone-max 3") == 0
    assert effect(cib, ".//clone/meta_attributes") == {"clone-max": "3"}
    capsys.readouterr()
    assert crm("resource meta web show clone-max") == 0
    assert capsys.readouterr().out == "3\n"
    assert crm("resource meta web delete clone-max") == 0
    assert effect(cib, ".//clone") == {}


def test_a_cloned_group_is_stopped_as_its_clone(cib: Path) -> None:
    assert crm("configure clone c g") == 0
    assert crm("resource stop g") == 0
    assert effect(cib, ".//clone/meta_attributes") == {"target-role": "Stopped"}
    assert effect(cib, ".//group") == {}


def test_standby_takes_several_nodes_and_a_lifetime(cib: Path) -> None:
    assert crm("node standby n1 n2") == 0
    assert effect(cib, ".//node[@id='1']") == effect(cib, ".//node[@id='2']") == {"standby": "on"}
    assert crm("node online --all") == 0
    assert effect(cib, ".//nodes") == {}
    assert crm("node standby n2 reboot") == 0
    assert effect(cib, ".//nodes") == {}
    assert effect(cib, "status") == {"standby": "on"}


def test_a_count_of_failures_can_be_set(cib: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert crm("resource failcount db set n1 4 monitor 10s") == 0
    assert crm("resource failcount db set n1 5") == 0
    assert effect(cib, "status") == {"fail-count-db#monitor_10000": "5"}
    assert crm("resource failcount db set n1 often") == 1
    assert "expected a number" in capsys.readouterr().err
    assert crm("resource failcount db show n1") == 0
    assert capsys.readouterr().out == "scope=status  name=fail-count-db value=5\n"


def test_options_of_crm_mon_work_with_status(cib: Path, capfd: pytest.CaptureFixture[str]) -> None:
    assert crm("status -1rf") == 0
    assert "Migration Summary:" in capfd.readouterr().out
    assert crm("status inactive --bogus") != 0


def test_shortcuts_of_roles_name_the_kind_of_resource(base: etree._Element) -> None:
    text = text_of(base, "role r write meta:g:target-role write params:web", "r")
    assert "//group[@id='g']/meta_attributes/nvpair[@name='target-role']" in text
    assert "//primitive[@id='web']/instance_attributes" in text


@pytest.mark.parametrize(
    ("statement", "left"),
    [
        ("order x ( web a ) db", "order x web db"),
        ("colocation x inf: ( web a ) db", "colocation x inf: web db"),
        ("colocation x inf: web a db", "colocation x inf: db web"),  # each member depends on the one before it
    ],
)
def test_a_set_with_two_members_left_becomes_a_pair(base: etree._Element, statement: str, left: str) -> None:
    configuration = Configuration(base)
    configuration.apply(parse(statement), Mode.CREATE)
    before = [each.get("id") for each in configuration.root.iter("resource_ref")]
    assert before == ["web", "a", "db"]
    configuration.delete(["a"])
    assert configuration.text(["x"]).strip() == left


def test_a_template_goes_with_its_primitives_only_by_force(cib: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert crm("configure rsc_template t ocf:vigil:Dummy") == 0
    assert crm("configure primitive u @t") == 0
    assert crm("configure delete t") == 1
    assert "template t is used by u" in capsys.readouterr().err
    assert crm("-F configure delete t") == 0
    assert xml.load(cib).find(".//primitive[@id='u']") is None


# Text that word processors and web pages have changed


@pytest.mark.parametrize(
    ("typed", "shown"),
    [
        ("primitive x ocf:vigil:Dummy params fake=“a b”", 'params fake="a b"'),
        ("primitive x ocf:vigil:Dummy params fake=„a b“ state=‘/x’", 'params fake="a b" state="/x"'),
        ("primitive\u00a0x\u00a0ocf:vigil:Dummy params\u200b fake=1", "params fake=1"),
        ("primitive x ocf:vigil:Dummy params fake=it’s", 'params fake="it’s"'),
        ("location x web \u2013inf: n1", "location x web -inf: n1"),
        ("location x web \u2212100: n1", "location x web -100: n1"),
    ],
)
def test_text_from_a_word_processor_is_read_as_the_original(
    base: etree._Element, cib: Path, typed: str, shown: str
) -> None:
    assert shown in text_of(base, typed, "x")
    assert start(["configure", *typed.replace("\u200b", "").split()]) == 0
    assert shown in " ".join(Configuration(xml.load(cib)).text(["x"]).split())


def test_a_declared_encoding_counts(cib: Path, tmp_path: Path) -> None:
    path = tmp_path / "old.xml"
    text = xml.to_text(xml.load(cib)).replace('id="web"', 'id="web" description="Süd"')
    path.write_bytes(b'<?xml version="1.0" encoding="ISO-8859-1"?>\n' + text.encode("latin-1"))
    assert crm(f"configure load xml update {path}") == 0
    found = xml.load(cib).find(".//primitive[@id='web']")
    assert found is not None and found.get("description") == "Süd"


def test_a_huge_file_is_not_read(tmp_path: Path) -> None:
    path = tmp_path / "big.xml"
    with path.open("wb") as file:
        file.truncate(xml.MAX_BYTES + 1)  # takes no room on the disk
    with pytest.raises(xml.CibSyntaxError, match="more than the limit"):
        xml.read(path)


def test_pcs_finds_the_nodes_where_it_looks_for_them(cib: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert crm("node list --for-pcs") == 0
    text = capsys.readouterr().out
    assert re.findall(r"name: (\w+)\s+nodeid: (\d+)\s+ring0_addr: (\w+)", text) == [
        ("n1", "1", "n1"),
        ("n2", "2", "n2"),
    ]
    assert "version: 0" in text, "corosync must not start with it"


def test_set_accepts_the_name_of_a_node(cib: Path) -> None:
    assert crm("configure node n1 attributes rack=a") == 0
    assert crm("configure set n1.rack b") == 0
    assert effect(cib, ".//node[@id='1']") == {"rack": "b"}


def test_typed_statements_fit_the_current_schema(cib: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert crm("configure node 3: n3:normal") == 0
    assert xml.load(cib).xpath("string(//node[@uname='n3']/@type)") == "member"
    assert crm("configure property default-action-timeout=60s") == 0
    assert "use timeout in op_defaults" in capsys.readouterr().err


PASTED = {
    "the command of each line": """
        crm configure primitive ClusterIP IPaddr2 params ip=10.9.0.1 op monitor interval=30s
        sudo crm -F configure primitive Disk Filesystem params device="/dev/a b" directory=/srv fstype=ext4
        [root@pcmk-1 ~]# crm configure colocation disk-with-ip INFINITY: Disk ClusterIP
        root@pcmk-1:~# crm configure order ip-first Mandatory: ClusterIP Disk
    """,
    "the prompt of the shell": """
        crm(live)configure# primitive ClusterIP IPaddr2 \\
        > params ip=10.9.0.1 \\
        > op monitor interval=30s
        crm(live/pcmk-1)configure# primitive Disk Filesystem params device="/dev/a b" directory=/srv fstype=ext4
        crm(live)configure# colocation disk-with-ip INFINITY: Disk ClusterIP
        crm(live)configure# order ip-first Mandatory: ClusterIP Disk
        crm(live)configure# verify
        crm(live)configure# commit
        crm(live)configure# quit
    """,
    "comments in and behind statements": """
        primitive ClusterIP IPaddr2 \\
          params ip=10.9.0.1 \\
          # every half minute
          op monitor interval=30s   # and not less
        primitive Disk Filesystem \\
          params device="/dev/a b" directory=/srv \\  # where it is
          fstype=ext4
        colocation disk-with-ip INFINITY: Disk ClusterIP #
        order ip-first Mandatory: ClusterIP Disk
    """,
}


def _same_objects(cib: Path) -> None:
    root = xml.load(cib)
    assert root.xpath("string(//primitive[@id='ClusterIP']//op/@interval)") == "30s"
    assert root.xpath("string(//primitive[@id='Disk']//nvpair[@name='device']/@value)") == "/dev/a b"
    assert root.xpath("string(//primitive[@id='Disk']//nvpair[@name='fstype']/@value)") == "ext4"
    assert root.xpath("string(//rsc_colocation[@id='disk-with-ip']/@with-rsc)") == "ClusterIP"
    assert root.xpath("string(//rsc_order[@id='ip-first']/@then)") == "Disk"


@pytest.mark.parametrize("name", PASTED)
def test_text_copied_from_a_web_page_is_loaded(cib: Path, tmp_path: Path, name: str) -> None:
    file = tmp_path / "pasted.crm"
    file.write_text(dedent(PASTED[name]))
    assert crm(f"configure load update {file}") == 0
    _same_objects(cib)


@pytest.mark.parametrize("name", ["the command of each line", "the prompt of the shell"])
def test_commands_copied_from_a_web_page_are_run(cib: Path, tmp_path: Path, name: str) -> None:
    file = tmp_path / "pasted.txt"
    file.write_text(dedent(PASTED[name]).replace("sudo ", ""))
    assert crm(f"-f {file}") == 0
    _same_objects(cib)


def test_colours_of_a_terminal_are_not_part_of_a_text() -> None:
    (parsed,) = parse("\x1b[36mprimitive\x1b[0m \x1b[1;32mweb\x1b[0m ocf:vigil:Dummy\x1b[K")
    assert (parsed.identity, parsed.element.get("type")) == ("web", "Dummy")


def test_a_statement_may_end_with_a_comment_after_a_backslash(cib: Path, tmp_path: Path) -> None:
    """An unindented line after the comment begins the next statement."""
    file = tmp_path / "site.crm"
    file.write_text(
        "primitive one Dummy \\\n# the second\nprimitive two Dummy\nlocation l one rule -inf: \\\n #uname eq n1\n"
    )
    assert crm(f"configure load update {file}") == 0
    root = xml.load(cib)
    assert [each for each in ("one", "two") if root.xpath("//primitive[@id=$id]", id=each)] == ["one", "two"]
    assert root.xpath("string(//rsc_location[@id='l']//expression/@attribute)") == "#uname"


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("crm resource stop web", "crm -f FILE"),
        ("pcs resource disable web", "run it there"),
        ("primitiv a Dummy", "did you mean primitive?"),
        ("hello world", "expected one of node, "),
    ],
)
def test_a_line_that_is_no_statement_says_what_to_do(
    cib: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str], text: str, told: str
) -> None:
    file = tmp_path / "site.crm"
    file.write_text(f"{text}\n")
    assert crm(f"configure load update {file}") == 1
    assert told in capsys.readouterr().err


@pytest.mark.parametrize(("force", "code"), [("", 1), ("-F ", 0)])
def test_a_script_that_is_forced_goes_on_after_verify(cib: Path, tmp_path: Path, force: str, code: int) -> None:
    file = tmp_path / "script"
    file.write_text("configure\nprimitive odd ocf:linbit:no-such-agent\nverify\ncommit\n")
    assert crm(f"{force}-f {file}") == code
    assert len(xml.load(cib).xpath("//primitive[@id='odd']")) == 1 - code


def test_an_existing_error_does_not_stop_a_script(cib: Path, tmp_path: Path) -> None:
    assert crm("-F configure primitive odd ocf:linbit:no-such-agent") == 0
    file = tmp_path / "script"
    file.write_text("configure\nprimitive plain Dummy\nverify\ncommit\n")
    assert crm(f"-f {file}") == 0
    assert xml.load(cib).xpath("//primitive[@id='plain']")
    assert crm("configure verify") == 1


OLD_TEXT = """
primitive web ocf:vigil:Dummy
property cib-bootstrap-options: dc-version=1.1.6-9971ebba cluster-infrastructure=openais expected-quorum-votes=2 \\
    default-resource-stickiness=200 default-action-timeout=90s no-quorum-policy=ignore
rsc_defaults rsc-options: migration-threshold=4
"""


def options(cib: Path, section: str) -> dict[str, str]:
    return {pair.get("name", ""): pair.get("value", "") for pair in xml.load(cib).iterfind(f".//{section}//nvpair")}


@pytest.mark.parametrize("mode", ["update", "replace"])
def test_defaults_that_were_cluster_options_keep_their_meaning(
    cib: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str], mode: str
) -> None:
    assert crm("configure property dc-version=4.1 fencing-enabled=false") == 0
    file = tmp_path / "old.crm"
    file.write_text(OLD_TEXT)
    assert crm(f"configure load {mode} {file}") == 0
    assert options(cib, "rsc_defaults") == {"migration-threshold": "4", "resource-stickiness": "200"}
    assert options(cib, "op_defaults") == {"timeout": "90s"}
    found = options(cib, "crm_config")
    assert found["dc-version"] == "4.1", "the cluster keeps its own value"
    assert found["no-quorum-policy"] == "ignore"
    assert not found.keys() & {"expected-quorum-votes", "default-resource-stickiness", "default-action-timeout"}
    told = capsys.readouterr().err
    assert "use crm cluster expected-votes (it is left out here)" in told
    assert "use resource-stickiness in rsc_defaults (as is done here)" in told


def test_a_former_option_does_not_change_a_default_that_is_set(cib: Path) -> None:
    assert crm("configure rsc_defaults resource-stickiness=7") == 0
    assert crm("configure property default-resource-stickiness=100") == 0
    assert options(cib, "rsc_defaults") == {"resource-stickiness": "7"}


@pytest.mark.parametrize(
    ("statement", "path", "value"),
    [
        ("order x web db symmetrical=no", "//rsc_order[@id='x']/@symmetrical", "false"),
        ("order x web db require-all=Off", "//rsc_order[@id='x']/@require-all", "false"),
        ("colocation x inf: web db influence=yes", "//rsc_colocation[@id='x']/@influence", "true"),
        ("order x { web db sequential=no } g", "//resource_set[1]/@sequential", "false"),
    ],
)
def test_yes_and_no_are_written_as_the_schemas_want_them(
    base: etree._Element, statement: str, path: str, value: str
) -> None:
    configuration = Configuration(base)
    configuration.apply(parse(statement), Mode.CREATE)
    assert configuration.root.xpath(path) == [value]


def test_a_compressed_configuration_is_loaded(cib: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Clusters keep compressed inputs, and people attach them to reports."""
    saved = tmp_path / "pe-input-7.bz2"
    saved.write_bytes(bz2.compress(b"primitive new ocf:pacemaker:Dummy op monitor interval=10s\n"))
    assert crm(f"configure load update {saved}") == 0
    assert effect(cib, ".//primitive[@id='new']") is not None
    saved.write_bytes(saved.read_bytes()[:-9])
    assert crm(f"configure load update {saved}") == 1
    assert "ends too early" in capsys.readouterr().err


def test_cibadmin_reads_a_compressed_file(cib: Path, tmp_path: Path) -> None:
    saved = tmp_path / "pe-input-7.bz2"
    saved.write_bytes(bz2.compress(b'<primitive id="new" class="ocf" provider="pacemaker" type="Dummy"/>'))
    assert cibadmin(["-C", "-o", "resources", "-x", str(saved)]) == 0
    assert cib.read_text().count('id="new"') == 1


def test_output_that_scripts_parse_is_that_of_crmsh(cib: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert crm("resource list web g") == 0
    assert capsys.readouterr().out == "resource web is NOT running\nresource g is NOT running\n"
    assert crm("node attribute n1 set place 'room 7'") == 0
    capsys.readouterr()
    assert crm("node show n1") == 0
    assert '\tplace="room 7"' in capsys.readouterr().out.splitlines()


@pytest.mark.parametrize("keyword", ["property", "primitive", "location"])
def test_a_statement_without_arguments_changes_nothing(keyword: str, cib: Path) -> None:
    before = cib.read_text()
    assert crm(f"configure {keyword}") == 1
    assert cib.read_text() == before
