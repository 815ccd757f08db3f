"""What `crm protect --needs` writes, and what the policy engine makes of it."""

import itertools
from dataclasses import replace

import pytest
from test_protect_plans import IP, Nodes

from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import lifecycle
from crm.admin.verbs.problems import VerbError
from crm.admin.verbs.replicas import switchover
from crm.console.forms.entries import Entries, form_for
from crm.forecast.rehearsal import fault_simulation
from crm.forecast.rehearsal.inputs import of_file
from crm.forecast.rehearsal.outcome import Effect
from crm.forecast.rehearsal.run import rehearse
from crm.forecast.why.answer import answer
from crm.health.alerts.selection import picture_of
from crm.policy import forecast, inject, needs
from crm.policy.simulate import StatusSection
from crm.policy.state import unpack
from crm.workflows.protect import release
from crm.workflows.protect.needs import write
from crm.workflows.protect.request import NeedsRequest
from crm.workflows.wizards.recipes import WizardError

NOW = 1_700_000_000
BARE = "primitive db ocf:heartbeat:redis\nclone db-copies db meta promotable=true\n"
DATABASE = f"""{BARE}primitive db-ip ocf:vigil:IPaddr params ip=192.0.2.1
colocation c inf: db-ip db-copies:Promoted
order o Mandatory: db-copies:promote db-ip:start symmetrical=false
"""
SHOP = """primitive unit systemd:shop op monitor interval=10s
primitive check ocf:vigil:ServiceCheck params check=80 meta container=unit op monitor interval=5s
group shop unit check meta resource-stickiness=1
"""
MIRROR = "primitive files ocf:vigil:Folders\nclone mirror files meta promotable=true\n"
DB = NeedsRequest(("db",))


class Site(Nodes):
    def __init__(self, text=DATABASE + SHOP, **wishes):
        super().__init__(text)
        for name, wish in wishes.items():
            write(self.edit, name, wish)
        self.score(n1=10, n2=5)

    def score(self, name="db", **scores):
        for node, score in scores.items():
            StatusSection(self.edit.root, NOW).set_attributes(node, node[1], {f"master-{name}": str(score)})

    def settle(self, now=NOW):
        done = (action for each in forecast.rounds(self.edit.root, now, hopeful=False) for action in each.executed)
        return [f"{each.task} {each.rsc.id.partition(':')[0]}" for each in done if each.rsc and each.node]

    def fail(self, name, operation, rc, now=NOW):
        text = f"{name}_{operation}@{self.place(name)}={rc}"
        fault_simulation.fail(self.edit.root, inject.parse_spec(text), now)

    def place(self, name):
        return " ".join(node.name for node in unpack(self.edit.root, NOW).by_id[name].active_nodes)

    def needs(self):
        return [(each.service, each.needed, each.restarts) for each in needs.of(self.edit.root)]


@pytest.mark.parametrize("name", ["db", "db-copies", "db-ip"])
def test_each_name_of_a_database_means_its_primary_and_its_address(name):
    site = Site(DATABASE)
    site.settle()
    assert not site.protect("shop", IP, needs=NeedsRequest((name,))).questions
    assert site.needs() == [("shop", "db-copies", False), ("shop", "db-ip", False)]
    for wish in (DB, NeedsRequest()):
        site.protect(needs=wish)
        assert not site.edit.changed


def test_needs_are_added_changed_and_removed_one_by_one():
    site = Site(f"{DATABASE}{SHOP}primitive q systemd:queue")
    before = site.edit.text()
    site.protect(needs=NeedsRequest(("queue",), beside=("db",)))
    assert "--beside db" in site.protect(needs=NeedsRequest(restart_with=("db",))).questions[0]
    assert sorted(site.needs()) == [("shop", "db-copies", True), ("shop", "db-ip", True), ("shop", "q", False)]
    site.protect(needs=NeedsRequest(removed=("db", "q")))
    assert site.edit.text() == before


def test_a_need_replaces_the_order_that_was_written_by_hand():
    site = Site(f"{DATABASE}{SHOP}order mine Mandatory: db-ip shop\norder too Mandatory: db-ip unit", shop=DB)
    assert sorted(site.needs()) == [("shop", "db-copies", False), ("shop", "db-ip", False)]
    assert site.edit.find("too") is None


def test_a_unit_keeps_its_need_when_it_joins_a_group():
    site = Site(f"{BARE}primitive shop systemd:shop", shop=DB)
    site.protect("shop", IP)
    assert site.needs() == [("shop-service", "db-copies", False)]
    assert needs.lacking(unpack(site.edit.root, NOW)) == {"shop-service": ["db-copies"]}


def test_a_need_follows_renames_and_ends_with_a_deletion():
    site = Site(BARE + SHOP, shop=DB)
    site.edit.rename("shop", "store")
    site.edit.rename("db-copies", "sql")
    site.protect("store", needs=DB)
    assert site.needs() == [("store", "sql", False)] and not site.edit.changed
    site.edit.delete(["sql", "db"])
    assert not site.needs() and "start unit" in site.settle()


@pytest.mark.parametrize(
    ("service", "wish", "problem"),
    [
        ("shop", NeedsRequest(("bd",)), "no service 'bd'; expected one of db-copies, a, b"),
        ("shop", NeedsRequest(("",)), "no service ''"),
        ("shop", NeedsRequest(("check",)), "cannot need itself"),
        ("shop", NeedsRequest(("b",)), "wait for each other: b needs a .*, a needs shop"),
        ("shop", NeedsRequest(("db",), removed=("db-ip",)), "both needed and not"),
        ("db", NeedsRequest(("a",)), "runs on several nodes"),
        ("db-ip", DB, "cannot need itself"),
        ("b", NeedsRequest(beside=("a",)), "no node may run both"),
    ],
)
def test_it_refuses(service, wish, problem):
    more = "primitive a systemd:a\nprimitive b systemd:b\nlocation la a -inf: n1\nlocation lb b -inf: n2"
    site = Site(DATABASE + SHOP + more, a=NeedsRequest(("shop",)), b=NeedsRequest(("a",)))
    with pytest.raises(WizardError, match=problem):
        site.protect(service, needs=wish)


@pytest.mark.parametrize("leaving", ["shop", "q"])
def test_either_side_can_be_given_back_after_a_question(leaving):
    site = Site(f"{SHOP}primitive q systemd:queue", shop=NeedsRequest(beside=("q",)))
    edit = Configuration(site.edit.root)
    assert release.plan(site, edit, leaving).questions == ("The cluster will no longer know that shop needs q.",)
    assert not len(edit.root.find("configuration/constraints"))


@pytest.mark.parametrize("database", [BARE, DATABASE], ids=["bare", "address"])
def test_nothing_starts_without_a_primary_and_nothing_stops_for_it(database):
    site = Site(f"{SHOP}{database}primitive web systemd:web", shop=DB, web=NeedsRequest(("shop",)))
    site.configure("location none db-copies rule role=Promoted -inf: defined #uname")
    assert not {"start unit", "start web"} & {*site.settle()}
    site.edit.delete(["none"])
    site.score(n1=10, n2=-1)
    done = site.settle()
    assert done.index("promote db") < done.index("start unit") < done.index("start check") < done.index("start web")
    site.score(n1=-1)
    assert not {"stop unit", "stop check", "stop web"} & {*site.settle()}
    assert needs.lacking(unpack(site.edit.root, NOW))["web"][0] == "db-copies"
    site.fail("web", "start_0", 1)
    assert "start web" not in site.settle()
    site.score(n2=10)
    assert "start web" in site.settle()


def test_a_machine_migrates_live_while_its_database_leaves_the_same_node():
    site = Site(f"{DATABASE}primitive vm ocf:vigil:Dummy meta allow-migrate=true\nlocation l vm 5: n1", vm=DB)
    site.settle()
    site.configure("node 1: n1 attributes standby=on")
    assert {"migrate_from vm", "promote db"} <= {*site.settle()}


@pytest.mark.parametrize(
    ("operation", "rc", "counts"), [("start_0", 1, False), ("start_0", 5, True), ("stop_0", 1, True)]
)
def test_only_failures_that_a_database_can_cause_are_excused(operation, rc, counts):
    site = Site(shop=DB)
    site.settle()
    site.fail("db-ip", "monitor_10000", 7)
    site.fail("unit", operation, rc)
    assert bool(unpack(site.edit.root, NOW).by_id["unit"].fail_counts) is counts


@pytest.mark.parametrize("tie", ["inf: shop db-copies:Promoted", "inf: unit db-ip", "-inf: shop db-copies:Promoted"])
def test_folders_follow_in_any_order_of_the_resources(tie):
    for parts in itertools.permutations((DATABASE, SHOP, MIRROR)):
        ties = (
            f"colocation f inf: shop mirror:Promoted\norder g Mandatory: mirror:promote shop:start\ncolocation t {tie}"
        )
        site = Site("".join(parts) + ties)
        site.score("files", n1=1001, n2=1000)
        for primary, other in (("n1", "n2"), ("n2", "n1")):
            site.score(**{primary: 10, other: -1})
            site.settle()
            assert site.place("check") == (other if tie.startswith("-") else primary), parts


BESIDE = NeedsRequest(beside=("db",))
WITH_MIRROR = f"{MIRROR}colocation f inf: shop mirror:Promoted\norder g Mandatory: mirror:promote shop:start\n"


def beside_with_folders():
    site = Site(DATABASE + SHOP + WITH_MIRROR, shop=BESIDE)
    site.score("files", n1=1001, n2=1000)
    site.settle()
    assert site.place("check") == "n1"
    return site


@pytest.mark.parametrize(
    ("broken", "database", "shop"), [(["n1"], "n2", "n2"), (["n2"], "n1", "n1"), (["n1", "n2"], "n1", "")]
)
def test_the_database_leaves_a_node_whose_mirror_is_broken(broken, database, shop):
    site = beside_with_folders()
    for node in broken:
        StatusSection(site.edit.root, NOW).set_attributes(node, node[1], {"fail-count-files#start_0": "INFINITY"})
    site.settle()
    assert (site.place("db-ip"), site.place("check")) == (database, shop)


def test_a_switchover_of_a_bound_service_names_the_command_that_moves_it():
    site = beside_with_folders()
    with pytest.raises(VerbError, match=r"beside db-copies\. To move both:  crm resource move shop n2"):
        switchover.planned(site.edit.root, "shop", None)


@pytest.mark.parametrize("at_once", [False, True])
def test_a_service_runs_beside_two_others_only_if_those_stay_together(at_once):
    text = f"{DATABASE}{SHOP}primitive q systemd:queue"
    earlier, wish = (
        ({}, NeedsRequest(beside=("db", "q"))) if at_once else ({"shop": BESIDE}, NeedsRequest(beside=("q",)))
    )
    with pytest.raises(WizardError, match="db-copies and q can run on different nodes"):
        Site(text, **earlier).protect(needs=wish)
    site = Site(text, q=BESIDE, **earlier)
    site.protect(needs=wish)
    assert "start check" in site.settle()


@pytest.mark.parametrize(("member", "starts"), [("check", True), ("unit", False), ("shop", False)])
def test_a_need_is_met_although_its_check_is_switched_off(member, starts):
    site = Site(f"{SHOP}primitive web systemd:web", web=NeedsRequest(("shop",)))
    lifecycle.set_one(site.edit.root, member, "target-role", "Stopped")
    assert [each for each in site.settle() if each.startswith("start")] == ["start unit", "start web"] * starts
    assert bool(needs.lacking(unpack(site.edit.root, NOW))) is not starts


def without_database(name, operation, rc):
    site = Site(shop=DB)
    site.settle(NOW - 999)
    site.score(n1=-1, n2=-1)
    site.settle()
    site.fail(name, operation, rc)
    site.settle()
    return site


@pytest.mark.parametrize("failure", [("check", "monitor_5000", 1), ("unit", "monitor_10000", 7)])
def test_status_and_why_name_the_database(failure):
    cib = without_database(*failure).edit.root
    picture = picture_of(cib, None, NOW)
    shop = next(each for each in picture.services if each.id == "shop")
    assert (shop.state, shop.needs, shop.needs_met_s) == ("down", "db-copies", None)
    assert shop.reason == "it needs db-copies, which is down"
    assert not [each for each in picture.problems if each.code == "operation-failed"]
    assert "shop needs db-copies, which does not work now" in "".join(answer(cib, NOW, "shop").lines())
    assert "db-copies is needed by shop." in answer(cib, NOW, "db").lines()


@pytest.mark.parametrize(("spare", "effect"), [(5, Effect.WAITS), (-1, Effect.DOWN)])
def test_the_rehearsal_passes_the_loss_of_the_database_on(spare, effect):
    site = Site(f"{DATABASE}{SHOP}location l shop 9: n2\nproperty no-quorum-policy=ignore", shop=DB)
    site.score(n2=spare)
    site.settle()
    question = replace(of_file(site.edit.root), now=NOW)
    results = {(each.faults[0].kind, each.faults[0].what): each for each in rehearse(question).results}
    assert results["node", "n1"].outcomes["shop"].effect is effect
    assert ("shop needs db-copies, which stays down" in results["node", "n1"].reasons.values()) is (spare < 0)
    assert results["resource", "check"].outcomes["shop"].effect is Effect.RESTARTED


def test_the_form_of_the_console_gives_the_same_command():
    site = Site()
    edit = Configuration(site.edit.root)
    form = form_for(site, edit.base, Entries("protect"))
    assert form.write(edit, {"units": "shop", "beside": "db-copies"}).line == "crm protect shop --beside db-copies"
    assert "inf: shop db-copies:Promoted" in edit.text()
