"""Data that only one node has: their record, the hold, and what commands and the status make of it."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest
from test_condition_findings import NOW, SHOP, cluster, overview
from test_observed_writes import CLEAN, WROTE, Live

from agents.checks.check import Topic
from agents.storage.mirror.inventory import Content, Stock
from crm.admin.commands.command import Edit
from crm.admin.commands.costs import Client, Kind
from crm.admin.commands.findings import Accept
from crm.admin.commands.nodes import Leave, Standby
from crm.admin.commands.resources import Move
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import edit
from crm.api.status_answer import StatusAnswer
from crm.cib import nvpairs, operations, ownership
from crm.cib.records import acceptances, left_out, local_data
from crm.cib.records.local_data import LocalData
from crm.daemon.observers.local_data import LocalDataRecords
from crm.forecast.review.command import review
from crm.forecast.why.answer import answer
from crm.health.checks.check_schedule import CheckSchedule
from crm.health.checks.required_checks import checks_of
from crm.health.status.read import read
from crm.policy import forecast
from crm.workflows.protect import later_places
from crm.workflows.protect.proposal import Proposal

PLACE = WROTE.written[0]
MIRRORED = """primitive files ocf:vigil:Folders params paths=/srv/shop service=shop
clone folders files meta promotable=true
colocation with-folders inf: shop folders:Promoted
order after-folders Mandatory: folders:promote shop:start
"""


def stored(cib, node="n1", *places, unit="shop.service"):
    return operations.trial(cib, local_data.change(unit, LocalData(node, places or (PLACE,))))


def settled(cib, *commands):
    for each in commands:
        each.assume(DocumentTarget(cib, check=False))
    list(forecast.rounds(cib, NOW, masked=False, hopeful=False))
    return {
        leaf.id: node.name for top in state_in(cib).resources for leaf in top.leaves() for node in leaf.active_nodes
    }


def with_statement(text):
    def write(cib):
        (configuration := Configuration(cib)).apply(parse(text), Mode.CREATE)
        cib[:] = list(configuration.root)

    return write


def findings(cib, code="state-left-behind", **more):
    about = StatusAnswer.decode({**overview(cib), **more})
    return [each for each in read(cib, about, NOW).verdict.findings if each.code == code]


def test_the_record_keeps_any_path_and_each_unit_by_itself():
    cib = stored(stored(cluster(), "n1", "/srv/it's", "/srv/geb\\xfchren"), "n2", "web:/a b", unit="a@b\\x2d.service")
    assert local_data.read(cib) == {
        "shop.service": ("n1", ("/srv/it's", "/srv/geb\\xfchren")),
        "a@b\\x2d.service": ("n2", ("web:/a b",)),
    }
    ownership.carry_over(cib, older := cluster())
    assert local_data.read(older) == local_data.read(cib)
    cib = operations.trial(cib, local_data.change("shop.service", None))
    assert list(local_data.read(cib)) == ["a@b\\x2d.service"]
    assert not operations.trial(cib, local_data.change("a@b\\x2d.service", None)).xpath("//*[contains(@id, 'local')]")


@pytest.mark.parametrize("command", [Standby(("n1",)), Leave(("n1",))])
def test_no_part_of_the_service_runs_on_another_node(command):
    assert settled(cluster(), command) == {"ip": "n2", "app": "n2"}
    assert settled(stored(cluster()), command) == {}


def test_a_stronger_preference_does_not_move_it():
    with_statement("location away shop inf: n2")(cib := stored(cluster()))
    assert settled(cib) == {"ip": "n1", "app": "n1"}


@pytest.mark.parametrize("words", ["left-out=/home/a", "accepted-conditions=state-stays", ""])
def test_each_decision_of_a_person_ends_the_hold(words):
    cib = stored(cluster(SHOP.replace("group shop ip app", f"group shop ip app meta a=1 {words}")))
    if not words:
        acceptances.put(cib, left_out.finding_of("app", PLACE), acceptances.FOREVER, NOW)
    assert settled(cib, Standby(("n1",))) == {"ip": "n2", "app": "n2"}


def test_a_hold_lasts_until_each_place_is_decided():
    cib = stored(cluster(), "n1", "/srv/a", "/srv/b")
    acceptances.put(cib, left_out.finding_of("app", "/srv/a"), acceptances.FOREVER, NOW)
    assert settled(cib, Leave(("n1",))) == {}
    (waiting,) = findings(cib)
    assert "/srv/b" in waiting.cause and "/srv/a" not in waiting.cause
    assert waiting.remedy.startswith("To let it run on n1 again") and waiting.remedy.endswith(f"accept {waiting.id}")


def test_the_end_of_a_wait_gives_up_nothing_that_the_service_writes_later():
    cib = stored(cluster())
    assert settled(cib, Standby(("n1",))) == {}
    (waiting,) = findings(cib)
    assert waiting.is_acceptable and settled(cib, Accept(waiting.id)) == {"ip": "n2", "app": "n2"}
    assert not acceptances.read(cib, NOW)
    assert after_check(cib, "n1", WROTE, ["n2"]) is None
    assert after_check(cib, "n2", WROTE, ["n2"]) == ("n2", (PLACE,))


def test_an_outdated_record_stops_nothing():
    assert settled(stored(cluster(), "n2")) == {"ip": "n1", "app": "n1"}
    assert settled(stored(cluster(), "gone")) == {"ip": "n1", "app": "n1"}


def test_the_mirror_of_a_waiting_service_gets_no_new_primary():
    def primaries(cib):
        settled(cib, Leave(("n1",)))
        return [node.name for each in state_in(cib).resources for leaf in each.leaves() for node in leaf.promoted_on]

    def scored():
        cib = cluster(SHOP + MIRRORED)
        for node, score in (("n1", "1001"), ("n2", "1000")):
            DocumentTarget(cib, check=False).call("attribute.update", node=node, name="master-files", value=score)
        assert settled(cib)["app"] == "n1"
        return cib

    assert primaries(scored()) == ["n2"]
    assert primaries(stored(scored())) == []


def costs(command):
    live = Live(stored(cluster()), n1=WROTE, n2=CLEAN)
    return replace(review(command, DocumentTarget(live.cib)), cluster=live).costs()


@pytest.mark.parametrize(
    "command",
    [
        Move("shop", "n2"),
        Standby(("n1",)),
        Edit(lambda target: edit(target, with_statement("location away shop -inf: n1"), "crm"), ("shop",)),
    ],
)
def test_a_command_is_refused_for_the_data_and_not_for_their_hold(command):
    kinds = {each.kind for each in costs(command)}
    assert Kind.LEFT_BEHIND in kinds and kinds.isdisjoint((Kind.NO_MOVE, Kind.NO_NODE, Kind.STRANDED))


def test_a_shutdown_says_that_the_service_will_wait():
    (cost,) = (each for each in costs(Leave(("n1",))) if each.kind is Kind.LEFT_AT_SHUTDOWN)
    assert "shop stays down until n1 is back" in cost.text and PLACE in cost.text
    assert all(cost.kind in each.tolerated for each in Client)


@pytest.mark.parametrize(("release", "named"), [("0.6.0", ["app"]), ("0.7.0", [])])
def test_during_an_upgrade_the_status_names_the_services_that_it_holds_back(release, named):
    cib = cluster()
    found = findings(
        cib, "mixed-versions", **overview(cib, n1=WROTE, n2=CLEAN), releases={"n1": release, "n2": "0.7.0"}
    )
    assert [each.subject for each in found if each.subject] == named


class Member:
    def __init__(self, cib, name, quorate=True):
        self.document, self.settings = cib, SimpleNamespace(node_name=name)
        self.cib, self.controller = self, SimpleNamespace(view=SimpleNamespace(quorate=quorate))

    async def request(self, operation, automatic):
        self.document = operations.trial(self.document, operation)


def after_check(cib, node, result, running, stopped="", quorate=True):
    rounds, member = CheckSchedule(), Member(cib, node, quorate)
    rounds.use(checks_of(cib, node), 300_000, 0)
    entries = {each.check.given["unit"]: each for key, each in rounds.entries.items() if key[0] == Topic.UNIT}
    for each in entries.values() if result else ():
        rounds.on_result(each, result, 0)
    asyncio.run(LocalDataRecords(member, lambda _: running).store(entries, stopped))
    return local_data.read(member.document).get("shop.service")


@pytest.mark.parametrize(
    ("holder", "result", "running", "stopped", "wanted"),
    [
        ("", WROTE, ["n1"], "", "n1"),
        ("", replace(WROTE, contents={PLACE: "1 1"}), ["n1"], "", None),  # It is only named, and may have code.
        ("", WROTE, ["n2"], "", None),
        ("", WROTE, [], "", None),
        ("", WROTE, [], "shop.service", "n1"),
        ("n2", WROTE, [], "shop.service", "n2"),  # A stray copy has ended.
        ("n2", WROTE, ["n1", "n2"], "", "n2"),
        ("n2", WROTE, ["n1"], "", "n1"),
        ("n2", CLEAN, ["n1"], "", None),
        ("n2", CLEAN, [], "", "n2"),
        ("n1", CLEAN, [], "", None),
        ("n1", None, [], "", "n1"),  # It has just booted.
    ],
)
def test_the_node_that_has_run_a_unit_last_keeps_its_record(holder, result, running, stopped, wanted):
    cib = stored(cluster(), holder) if holder else cluster()
    assert after_check(cib, "n1", result, running, stopped) == (wanted and (wanted, (PLACE,)))


def test_a_record_needs_quorum_and_ends_with_its_unit_but_not_with_its_name():
    assert after_check(cluster(), "n1", WROTE, ["n1"], quorate=False) is None
    assert after_check(stored(cluster(SHOP.replace("systemd:shop", "systemd:other"))), "n2", CLEAN, []) is None
    assert settled(stored(cluster(SHOP.replace("app", "renamed"))), Standby(("n1",))) == {}


def test_a_place_counts_as_mirrored_only_when_its_mirror_is_bound_to_the_service():
    def mirrored(lines):
        checks = checks_of(cluster(SHOP + "\n".join(MIRRORED.splitlines()[:lines])), "n1")
        return next(each.given["mirrored"] for each in checks if each.kind == Topic.UNIT)

    assert (mirrored(2), mirrored(4)) == ([], ["/srv/shop"])


@pytest.mark.parametrize(
    ("path", "proposed", "home", "spare", "reason"),
    [
        ("/srv/a", {}, {}, Content(exists=True), ""),
        ("/srv/a", {}, {}, Content(exists=True, files=1), "there are files on n2"),
        ("/srv/a", {}, {"stores": ["/srv/a/rows.db"]}, Content(), "embedded database"),
        ("/srv/a", {}, {"contents": {"/srv/a": Content(size=later_places.MAX_BYTES + 1)}}, Content(), "more than"),
        ("/srv/a", {"absent": ("n2",)}, {}, Content(), "n2 may have other files"),
        ("/srv/a", {"unconfirmed": ("/srv/a",)}, {}, Content(), "another user"),
        ("/srv/a", {"places": ()}, {}, Content(), "another user or service"),
        ("/etc/cron.d", {}, {}, Content(), "its own settings"),
        ("/root/.ssh", {}, {}, Content(), "its own settings"),
        ("web:/data", {}, {}, Content(), "inside a container"),
    ],
)
def test_only_a_certainly_harmless_place_follows_unasked(monkeypatch, path, proposed, home, spare, reason):
    proposal = replace(Proposal(None, places=(SimpleNamespace(path=path),), hosts=("n1", "n2")), **proposed)
    stocks = {"n1": replace(Stock({path: Content(files=1)}), **home), "n2": Stock({path: spare})}
    monkeypatch.setattr(later_places, "propose", lambda *_, **__: proposal)
    monkeypatch.setattr(later_places.inventory, "ask", lambda *_: stocks)
    (service,) = later_places.services(cib := cluster())
    found = later_places.judge(None, state_in(cib), service, "n1", [path]).get(path, "")
    assert reason in found and bool(reason) == bool(found)


@pytest.mark.parametrize("asked", ["shop", "app", "ip"])
def test_why_offers_the_way_back_and_then_the_end_of_the_wait(asked):
    settled(cib := stored(cluster()), Standby(("n1",)))
    (wait,) = findings(cib)
    said = "\n".join(answer(cib, NOW, asked).lines())
    assert said.index("crm node online n1") < said.index(f"crm cluster accept {wait.id}")


REMOTE = "primitive r1 ocf:pacemaker:remote\nlocation far shop 1000: r1\n"


def test_a_remote_node_gets_a_protected_unit_only_by_name():
    def place(meta):
        cib = cluster(SHOP.replace("systemd:shop", f"systemd:shop meta a=1 {meta}") + REMOTE)
        return {node for name, node in settled(cib).items() if name != "r1"}

    assert place("check-timeouts=true") == {"n1"}
    assert place("check-timeouts=true accepted-conditions=unobserved") == place("") == {"r1"}


def test_a_protected_unit_that_runs_on_a_remote_node_is_not_moved_away_from_its_data():
    cib = cluster(SHOP + REMOTE)
    nvpairs.put(cib, cib.find(".//primitive[@id='app']"), nvpairs.META, "check-timeouts", "true")
    assert settled(cib)["app"] == "r1"
