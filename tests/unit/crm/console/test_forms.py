"""A form makes the change that its user means, and no other. The shell's commands for it give the same result."""

import random
import re
import shlex
from pathlib import Path

import pytest
from lxml import etree
from lxml.etree import _Element

from crm.admin.editing.configuration import Configuration, ConfigurationError, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.editing.same_commands import same_commands
from crm.admin.editing.undo import undone
from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml
from crm.console.agent_choices import offers
from crm.console.drafts import Draft, Examined, changed, examine
from crm.console.forms.entries import Entries, form_for
from crm.console.hidden_secrets import Cover, sealed, sealed_in
from crm.console.pages.configuration import draft_of
from crm.forecast.review import drawing
from crm.forecast.review.dependencies import Dependencies
from crm.shell import main
from crm.shell.tools import crm_attribute
from crm.workflows.protect import wizards
from crm.workflows.wizards import recipes

START = """
node n1 attributes site=a rack=7 utilization memory=8
node n2
# ask first
primitive a ocf:vigil:Dummy params state=/a op monitor interval=10s op start timeout=30s
primitive b ocf:vigil:Dummy params rule site eq a state=/there params state=/b
primitive c ocf:vigil:Dummy
primitive d ocf:vigil:Dummy
primitive db ocf:vigil:Stateful op monitor interval=10s
primitive app ocf:site:App params password=SECRET1 url="https://ann:SECRET2@old/"
primitive f1 stonith:fence_vigil_lab params ip=192.0.2.1 pcmk_host_list="n1,n2"
primitive f2 stonith:fence_vigil_lab params ip=192.0.2.2 pcmk_host_list=n1
group g c d meta priority=1
location l a 50: n1
location r b rule 5: site eq a
location night /x.*/ rule -5: date spec hours=0-5 months=12
location both { a b } 1: n1
order o a b
colocation sets 10: a b app
fencing_topology n2: f1 pattern:x.*: f2
property stonith-action=off batch-limit=5
op_defaults timeout=60s
"""


def cluster(text: str = START) -> _Element:
    configuration = Configuration(xml.empty())
    configuration.apply(parse(text), Mode.CREATE)
    return configuration.root


def entered(form: str, values: dict[str, str]) -> Entries:
    cib, entries = cluster(), Entries(*form.split())
    entries = entries.in_form(form_for(DocumentTarget(cib), cib, entries))
    assert values.keys() <= entries.shown.keys()
    return entries.with_values({**entries.shown, **values})


def result(entries: Entries, present: str = START) -> _Element:
    cib = cluster(present)
    return changed(DocumentTarget(cib), cib, Draft(entries=entries)).root


def examined(entries: Entries, present: str = START) -> Examined:
    cib = cluster(present)
    return examine(DocumentTarget(cib), cib, Draft(entries=entries))


def text(cib: _Element) -> str:
    return Configuration(cib).text()


CHANGES = [
    ("edit a", {"p.state": "/x"}, "state=/a", "state=/x"),
    ("edit a", {"p.state": ""}, "params state=/a", ""),
    ("edit a", {"op.monitor.interval": ""}, "/a op monitor interval=10s", "/a"),
    ("edit a", {"op.start.timeout": "", "op.stop.timeout": "1min"}, "start timeout=30s", "stop interval=0s timeout=1min"),
    ("edit a", {"meta.migration-threshold": "3"}, "timeout=30s", "timeout=30s meta migration-threshold=3"),
    ("edit b", {"p.state": "/x"}, "state=/b", "state=/x"),
    ("edit app", {"p.url": "https://ann:******@new/"}, "@old", "@new"),
    ("edit f1", {"p.pcmk_host_list": "n2"}, '"n1,n2"', "n2"),
    ("edit g", {"resource": "d db", "meta.priority": "2"}, "c d meta priority=1", "d db meta priority=2"),
    ("edit l", {"node": "n2"}, "50: n1", "50: n2"),
    ("edit r", {"exact": "7", "term.r-rule-expression.value": "b"}, "5: site eq a", "7: site eq b"),
    ("edit o", {"first-action": "stop"}, "o a b", "o a:stop b:start"),
    ("edit sets", {"exact": "20"}, "sets 10:", "sets 20:"),
    ("edit sets", {"set.sets-0.members": "b a", "set.sets-0.sequential": "false", "set.1.members": "g"}, "a b app", "( b a ) g"),
    ("edit r", {"boolean-op": "or", "term.2.attribute": "rack", "term.2.operation": "defined"}, "5: site eq a", "5: site eq a or defined rack"),
    ("edit r", {"term.r-rule-expression.attribute": "", "period.1.end": "2040-01-01"}, "5: site eq a", "5: date lt 2040-01-01"),
    ("edit night", {"rsc-pattern": "y.*", "weekly.night-rule-expression.hours": "1-4"}, "/x.*/ rule -5: date spec hours=0-5", "/y.*/ rule -5: date spec hours=1-4"),
    ("edit both", {"node": "n2", "set.both-0.members": "a db"}, "{ a b } 1: n1", "{ a db } 1: n2"),
    ("rule", {"rsc": "g", "period.1.start": "2040-01-01", "weekly.1.weekdays": "6-7"}, "", "location rule-g g rule 100: date gt 2040-01-01 and date spec weekdays=6-7"),
    ("order-sets", {"id": "x", "set.1.members": "a db", "set.1.sequential": "false", "set.1.require-all": "false", "set.3.members": "g"}, "", "order x [ a db ] g"),
    ("colocation-sets", {"score": "-100", "set.1.members": "a db g"}, "", "colocation colocation-a-db-g -100: a db g"),
    ("node n1", {"p.rack": "", "new-p.name": "row", "new-p.value": "2", "use.memory": "9"}, "rack=7 utilization memory=8", "row=2 utilization memory=9"),
    ("properties", {"property.fencing-action": "reboot", "property.batch-limit": ""}, "off batch-limit=5", "reboot"),
    ("defaults", {"meta.resource-stickiness": "100"}, "", "rsc_defaults resource-stickiness=100"),
    ("defaults", {"op.timeout": ""}, "op_defaults timeout=60s", ""),
    ("levels n1", {"level.1": "f2 f1", "level.2": "f1"}, "*: f2", "*: f2 n1: f2,f1 f1"),
    ("levels n2", {"level.1": ""}, "n2: f1", ""),
    ("levels pattern:x.*", {"level.2": "f1"}, "*: f2", "*: f2 f1"),
    ("group", {"id": "h", "resource": "db"}, "", "group h db"),
    ("clone", {"resource": "g", "meta.clone-max": "2"}, "", "clone g-clone g meta clone-max=2"),
    ("location", {"rsc": "g", "score": "-INFINITY", "node": "n2"}, "", "location location-g g -inf: n2"),
    ("rule", {"rsc": "g", "term.1.attribute": "site", "term.1.value": "a"}, "", "location rule-g g rule 100: site eq a"),
    ("colocation", {"id": "x", "rsc": "g", "with-rsc": "db"}, "", "colocation x inf: g db"),
    ("order", {"id": "x", "first": "db", "then": "g", "kind": "Optional"}, "", "order x Optional: db:start g:start"),
    ("ticket", {"id": "x", "rsc": "g", "ticket": "t"}, "", "rsc_ticket x t: g"),
]  # fmt: skip


@pytest.mark.parametrize(("form", "values", "old", "new"), CHANGES)
def test_a_form_and_its_commands_change_what_was_entered_and_undo_takes_it_back(
    form: str, values: dict[str, str], old: str, new: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    wanted, then = text(cluster(START.replace(old, new) if old else START + new)), result(entered(form, values))
    assert text(then) == wanted
    assert text(undone(then, cluster(), then)) == text(cluster())

    script, file = same_commands(cluster(), then), tmp_path / "cib.xml"
    assert "SECRET" not in script
    file.write_text(xml.to_text(cluster()))
    monkeypatch.setenv("CIB_file", str(file))
    commands, _, statements = script.partition(" - <<'END'\n")
    (tmp_path / "input").write_text(statements.removesuffix("END"))
    for line in commands.replace("load update", f"load update {tmp_path}/input").splitlines():
        program, *words = shlex.split(line)
        assert (main.start(["--force", *words]) if program == "crm" else crm_attribute.main(words)) == 0
    assert text(xml.load(file)) == wanted


@pytest.mark.parametrize("form", sorted({form for form, _, old, _ in CHANGES if old}))
def test_an_untouched_form_changes_nothing_and_has_no_secret(form: str) -> None:
    entries = entered(form, {})
    assert xml.to_text(result(entries)) == xml.to_text(cluster())
    assert "SECRET" not in repr(entries)


@pytest.mark.parametrize(
    ("form", "values"),
    [("promotable", {"resource": "db"}), ("primitive ocf:vigil:Stateful", {"id": "x", "runs": "promotable"})],
)
def test_a_promotable_clone_watches_both_roles(form: str, values: dict[str, str]) -> None:
    found = examined(entered(form, values))
    assert found.possible
    monitors = found.wanted.findall(".//clone//op[@name='monitor']")
    assert [each.get("role") for each in monitors] == [None, "Promoted"]
    assert len({each.get("interval") for each in monitors}) == 2
    assert "promotable=true" in text(found.wanted)


def test_a_new_resource_joins_a_group_and_a_wrong_address_gets_a_warning() -> None:
    found = examined(entered("primitive ocf:vigil:IPaddr", {"id": "x", "p.ip": "10.77.0.300", "runs": "group g"}))
    assert "group g c d x" in text(found.wanted)
    assert any("expected an address" in each for each in found.warnings)


@pytest.mark.parametrize(
    ("form", "values", "wrong"),
    [
        ("primitive ocf:vigil:IPaddr", {"id": "a", "op.start.timeout": "soon"}, {"id", "p.ip", "op.start.timeout"}),
        ("group", {"id": "two words", "resource": "a a"}, {"id", "resource"}),
        ("group", {"id": "h", "resource": "c"}, {"resource"}),
        ("rule", {"rsc": "a"}, {"term.1.attribute"}),
        ("rule", {"rsc": "a", "term.2.attribute": "site"}, {"term.2.value"}),
        ("edit r", {"term.1.value": "7"}, {"term.1.attribute"}),
        ("edit r", {"period.1.end": "soon", "weekly.1.hours": "22-6"}, {"period.1.end", "weekly.1.hours"}),
        ("edit r", {"period.1.start": "2040-02-01", "period.1.end": "2040-01-01"}, {"period.1.end"}),
        ("order-sets", {}, {"set.1.members"}),
        ("order-sets", {"set.2.members": "a"}, {"set.2.members"}),
        ("edit sets", {"set.sets-0.sequential": "false"}, {"set.sets-0.members"}),
        ("promotable", {"resource": "a"}, {"resource"}),
        ("edit c", {"op.monitor.timeout": "5s"}, {"op.monitor.interval"}),
        ("edit app", {"p.password": "******x", "own.description": "\0"}, {"p.password", "own.description"}),
        ("node n1", {"new-p.name": "site", "new-p.value": "b"}, {"new-p.name"}),
        ("node n1", {"new-p.name": "row"}, {"new-p.value"}),
    ],
)
def test_each_mistake_is_reported_at_its_field(form: str, values: dict[str, str], wrong: set[str]) -> None:
    assert set(examined(entered(form, values)).problems) == wrong


def test_another_field_of_the_same_object_is_no_conflict() -> None:
    theirs = START.replace("timeout=30s", "timeout=45s")
    assert text(result(entered("edit a", {"p.state": "/x"}), theirs)) == text(cluster(theirs.replace("=/a", "=/x")))


def test_a_conflict_stays_until_the_user_has_seen_it() -> None:
    mine, theirs = entered("edit a", {"p.state": "/x"}), START.replace("=/a", "=/y")
    shown_again = mine.in_form(form_for(DocumentTarget(cluster(theirs)), cluster(theirs), mine))
    conflict = examined(shown_again, theirs).conflict
    assert conflict is not None and [(each.mine, each.theirs) for each in conflict.conflicts] == [("/x", "/y")]
    assert 'state="/x"' in text(result(mine.after(conflict), theirs))


@pytest.mark.parametrize("values", [{"p.password": "mine"}, {"p.password": ""}, {"p.url": "https://ann:mine@old/"}])
def test_two_changes_of_one_secret_are_a_conflict(values: dict[str, str]) -> None:
    mine, theirs = entered("edit app", values), START.replace("SECRET", "ROTATED")
    assert examined(mine).conflict is None
    form = form_for(DocumentTarget(cluster(theirs)), cluster(theirs), mine)
    conflict = examined(mine.in_form(form), theirs).conflict
    assert conflict is not None and "ROTATED" not in repr(vars(conflict))
    decided = mine.after(conflict).in_form(form)
    assert text(result(decided, theirs)) == text(result(mine)).replace("SECRET", "ROTATED")
    assert examined(decided, START.replace("SECRET", "AGAIN")).conflict is not None


def test_a_new_host_in_a_url_keeps_the_password_that_a_colleague_has_set() -> None:
    mine = entered("edit app", {"p.url": "https://ann:******@new/"})
    assert "ann:ROTATED@new" in text(result(mine, START.replace("SECRET2", "ROTATED")))


def test_the_entries_for_a_deleted_object_are_a_conflict() -> None:
    conflict = examined(entered("edit l", {"node": "n2"}), START.replace("location l a 50: n1", "")).conflict
    assert conflict is not None and [(each.mine, each.theirs) for each in conflict.conflicts] == [("n2", "")]


@pytest.mark.parametrize("seed", range(3))
def test_any_value_arrives_as_it_was_typed(seed: int) -> None:
    chance, empty = random.Random(seed), entered("edit app", {})
    for _ in range(10):
        value, cover = "".join(chance.choices("ab \"'\\<>&#$={}“集群", k=chance.randint(1, 12))), Cover()
        form = {"own.description": value, "p.password": cover.value("password", value)}
        form["sealed"] = sealed(Draft(entries=empty), cover, "session")
        entries = draft_of(form, sealed_in(form["sealed"])).entries
        assert entries is not None
        assert result(entries).xpath("//*[@id='app']/@description | //*[@name='password']/@value") == [value, value]


def test_every_wizard_is_offered_with_all_its_parameters() -> None:
    listed = [each.name for fencing in (False, True) for each in offers(fencing=fencing)["Wizards"]]
    listed = [each for each in listed if not each.startswith("protect")]  # They have forms of their own.
    assert sorted(listed) == sorted(recipes.every())
    for name, recipe in recipes.every().items():
        assert list(entered(f"wizard {name}", {}).shown) == [f"p.{each.name}" for each in recipe.parameters]


@pytest.mark.parametrize(
    "name", [name for name, each in recipes.every().items() if not (each.is_database or each.is_routed)]
)
def test_the_form_of_a_wizard_adds_what_the_shell_adds(name: str) -> None:
    recipe, own = recipes.named(name), {"id": "new", "node": "n1", "resource": "a"}
    values = {
        x.name: own.get(x.name, x.example.strip('"') or "x") for x in recipe.parameters if x.required or x.name in own
    }
    entries = entered(f"wizard {name}", {f"p.{key}": value for key, value in values.items()})
    recipe = wizards.add_statements(recipe, values, cluster())
    assert text(result(entries)) == text(cluster(START + recipe.fill(values)))
    assert set(examined(entries, START + recipe.fill(values)).problems) in ({"p.id"}, {"p.node"})


def test_the_form_of_a_routed_address_keeps_the_password_out_of_the_configuration() -> None:
    values = {"ip": "203.0.113.10", "routers": "192.0.2.1", "protocol": "ospf", "password": "hidden-word"}
    made = result(entered("wizard routed-ip", {f"p.{key}": value for key, value in values.items()}))
    assert made.xpath("//primitive[@type='Routing']//@value") == ["192.0.2.1", "ospf", "lrm://"]


def test_a_search_for_database_finds_their_wizards() -> None:
    found = {each.name for each in offers(fencing=False)["Wizards"] if each.fits("database")}
    assert found == {"postgresql", "mariadb", "redis"}


def test_agents_are_found_by_their_descriptions() -> None:
    common = offers(fencing=False)["Common agents"]
    assert [each.name for each in common if each.fits("VIGIL address")] == ["IPaddr"]


def test_undo_keeps_later_changes_and_refuses_to_overwrite_them() -> None:
    after = START.replace("=/a", "=/x").replace("g c d", "g d c")

    def later(was: str) -> _Element:
        return cluster(was.replace("timeout=30s", "timeout=45s").replace("priority=1", "priority=2") + "clone z db")

    assert text(undone(later(after), cluster(), cluster(after))) == text(later(START))
    with pytest.raises(ConfigurationError, match=r"state.* was changed again"):
        undone(cluster(after.replace("=/x", "=/y")), cluster(), cluster(after))


def test_the_graph_has_a_legend_and_its_arrows_pass_beside_all_boxes() -> None:
    cib = cluster(START + "order p c a\ncolocation q -inf: g b\nrsc_ticket s t: a")
    picture = etree.fromstring(drawing.svg(Dependencies(cib), only_connected=True))
    words = {each.text for each in picture.iter("{*}text")}
    assert {"group g", "starts after", "never runs with", "needs"} <= words and "db" not in words
    edge = max(int(each.attrib["x"]) + int(each.attrib["width"]) for each in picture.iter("{*}rect"))
    lanes = [int(x) for each in picture.iter("{*}path") for x in re.findall(r"H(\d+)V", each.get("d", ""))]
    assert len(lanes) >= 5 and min(lanes) > edge
