"""Changes of the configuration that are tried before they are committed."""

from lxml import etree

from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml
from crm.console.drafts import Draft, changed, examine
from crm.console.pages.configuration import draft_of
from crm.console.pages.what_if import worsened
from crm.forecast.rehearsal import assumed
from crm.forecast.rehearsal.fault_simulation import Times
from crm.forecast.rehearsal.outcome import Effect
from crm.forecast.rehearsal.run import Question, Rehearsal, rehearse
from crm.forecast.rehearsal.votes import Votes

SESSION = "session.1"
NOW = 1_800_000_000
CIB = """<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.9"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/><node id="3" uname="n3"/></nodes>
<resources><primitive id="db" class="ocf" provider="vigil" type="Dummy"><instance_attributes id="db-p">
<nvpair id="db-s" name="state" value="/run/a"/><nvpair id="db-w" name="password" value="old"/></instance_attributes>
<operations><op id="db-m" name="monitor" interval="10s"/></operations></primitive></resources><constraints/></configuration><status/></cib>"""


def cib() -> etree._Element:
    found = xml.parse(CIB)
    assumed.all_is_well(found)
    return found


def test_a_changed_password_is_shown_as_a_change_without_its_value() -> None:
    draft = Draft('primitive db ocf:vigil:Dummy params state=/run/a password="much newer" op monitor interval=10s')
    found = examine(DocumentTarget(cib()), cib(), draft)
    assert found.lines == ("+password of db gets a new value, which stays hidden",)


def rehearsed(root: etree._Element) -> Rehearsal:
    return rehearse(Question(root, NOW, Votes({"n1": 1, "n2": 2, "n3": 3}), Times()))


def test_a_rehearsal_names_what_a_draft_worsens() -> None:
    before = rehearsed(cib())
    target = DocumentTarget(cib())
    (home,) = {fault.node for each in before.results for fault in each.faults if fault.kind == "resource"}
    others = [name for name in ("n1", "n2", "n3") if name != home]
    bans = "".join(f"location l{name} db -inf: {name}\n" for name in others)
    then = rehearsed(changed(target, cib(), Draft(bans)).root)
    found = {(str(faults[0]), service): effect for (faults, service), effect in worsened(before, then).items()}
    assert found[f"node {home} dies", "db"] is Effect.MOVED
    assert worsened(then, then) == {}


def test_a_deleted_resource_takes_its_constraints_along() -> None:
    root = cib()
    target = DocumentTarget(root)
    there = changed(target, root, Draft("location l db inf: n1\n")).root
    then = changed(target, there, draft_of({"delete": "db"}, SESSION)).root
    assert not list(then.iter("primitive", "rsc_location"))
