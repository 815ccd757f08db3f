"""What `crm protect` proposes, and who accepts it."""

import sys
from dataclasses import asdict, replace
from types import SimpleNamespace

import pytest
from test_protect_plans import IP, Nodes

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.version import VERSION
from agents.services.units.facts import Belongings, CronFiles, Place
from crm.admin.editing.configuration import Configuration
from crm.console.drafts import Draft, examine
from crm.console.forms.entries import Entries, form_for
from crm.console.html import Html
from crm.console.pages.action import DISTURBING, WORDS, place
from crm.shell.run_workflow import Dialog
from crm.workflows.driver.plan import Offer, Work
from crm.workflows.protect import neighbours, proposal, release
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.request import ProtectRequest
from crm.workflows.wizards.recipes import WizardError


class Discovering(Nodes):
    def __init__(self, **companions):
        super().__init__()
        self.companions, self.lacking, self.is_old = companions, (), False

    def call(self, method, /, **params):
        if method == "status":
            return {"node": "n1", "releases": {"n1": VERSION, "n2": VERSION}}
        if method != "application.discover":
            return super().call(method, **params)
        if self.is_old:
            raise ApiError(errors.UNKNOWN_METHOD, method)
        return {unit: asdict(self.of(unit, params["node"])) for unit in params["units"].split()}

    def of(self, unit, node):
        companions = self.companions.get(unit.partition(".")[0], ())
        return Belongings(companions=companions, installed=(node, unit) not in self.lacking, running=node == "n2")

    def propose(self, unit="shop", *, accepted=False, **options):
        self.edit = Configuration(self.edit.root)
        return proposal.plan(self, self.edit, ProtectRequest.of([unit], IP, **options), accepted=accepted)


def test_a_call_sets_up_what_it_names_until_the_proposal_is_accepted():
    nodes = Discovering(shop=["worker.service", "mariadb.service", "here.timer"], worker=["shop.service", "w.timer"])
    nodes.lacking = [("n1", "here.timer")]
    assert nodes.propose().offer.line == f"crm protect shop.service worker.service w.timer --ip {IP}"
    assert "worker" not in nodes.edit.text()
    assert nodes.propose(accepted=True).offer is None
    assert "group shop shop-ip shop.service worker.service w.timer" in nodes.edit.text()
    assert nodes.propose().offer is None and not nodes.edit.changed


def test_an_older_node_only_prevents_the_proposal():
    nodes = Discovering()
    nodes.is_old = True
    with pytest.raises(WizardError, match="earlier version"):
        nodes.propose(accepted=True)
    assert nodes.propose().offer is None and "shop.service" in nodes.edit.text()


def test_the_plan_itself_says_that_the_discovery_has_failed():
    def late(*_):
        raise ApiError(errors.FAILED, "the step discover did not end")

    nodes = Discovering()
    nodes.of = late
    (warning,) = (each for each in nodes.propose().warnings if "could not look for state" in each)
    assert warning.endswith("n1: the step discover did not end")


def test_a_test_stays_text_and_can_be_removed():
    nodes, test = Discovering(), """shop --check "$X" '#ü'"""
    nodes.propose(test=test)
    nodes.propose()
    assert nodes.edit.root.xpath("//group/meta_attributes/nvpair[@name='settings-test']/@value") == [test]
    assert nodes.protect(test="").line == "crm protect shop --test ''" and "settings-test" not in nodes.edit.text()


def proposed(active, spare=(), typed=(), unit="shop.service", **more):
    found = {"n1": {unit: Belongings(active, running=True, **more)}, "n2": {unit: Belongings(spare)}}
    return proposal.judge(ProtectRequest((unit,), folders=FolderRequest.of(typed)), found, "n1", (), has_address=True)


@pytest.mark.parametrize(
    ("place", "spare", "is_proposed"),
    [
        ({"firm": True}, "", True),
        ({"writable": True}, "", True),
        ({"digest": "a"}, "b", True),
        ({"digest": "a", "written": True}, "a", False),
        ({"digest": "a", "has_code": True}, "b", False),
    ],
)
def test_state_is_proposed_and_deployed_code_is_not(place, spare, is_proposed):
    found = proposed([Place("/srv/a", "", **place)], [Place("/srv/a", "", digest=spare)])
    assert found.wish.folders.words == ["--folder", "/srv/a", "--source", "n1"] * is_proposed


def test_proposed_folders_never_contain_each_other():
    places = [Place(each, "", firm=True) for each in ("/srv/a/b", "/srv/a", "/srv/a-2", "/opt/c/d")]
    assert proposed(places, typed=["/srv/a/x", "/opt/c"]).wish.folders.added == ("/opt/c", "/srv/a", "/srv/a-2")


def test_the_files_of_a_database_are_left_to_its_wizard():
    assert not proposed([Place("/var/lib/mysql", "", firm=True)], unit="mariadb.service").gaps


def test_cron_jobs_and_names_of_hosts_are_left_to_the_user():
    host, job = proposed([], with_host_name=["/var/lib/q/q@n1"], cron_jobs=["/etc/cron.d/shop"]).left
    assert "/var/lib/q/q@n1" in host and "/etc/cron.d/shop" in job and "is-active shop.service &&" in job


@pytest.mark.parametrize(
    ("terminal", "force", "answer", "is_taken"),
    [(True, False, "yes", True), (True, False, "", False), (True, True, "y", False), (False, False, "y", False)],
)
def test_only_the_yes_of_a_person_takes_an_offer(monkeypatch, terminal, force, answer, is_taken):
    for stream in (sys.stdin, sys.stdout):
        monkeypatch.setattr(stream, "isatty", lambda: terminal)
    said = []
    shell = SimpleNamespace(warn=said.append, ask=lambda _: answer, force=force, preview=False)
    taken = Dialog(shell).propose(Work("shop", "", offer=Offer("crm protect shop worker", print)))
    assert (taken is print, said) == (is_taken, ["Proposed command:  crm protect shop worker"])


def test_the_console_shows_the_proposal_as_text_and_its_field_accepts_it():
    nodes = Discovering(shop=["worker.service"])
    cib = nodes.edit.root

    def page(**values):
        entries = Entries("protect")
        entries = entries.in_form(form_for(nodes, cib, entries))
        typed = entries.with_values({**entries.shown, "units": "shop", "check": "test 1 '<' 2", **values})
        found = examine(nodes, cib, Draft(entries=typed))
        return found.work.line, Html().parts("draft.parts.html").findings(found, WORDS, place, DISTURBING)

    line, text = page()
    assert "worker" not in line and "<code>crm protect shop.service worker.service" in text and "&lt;" in text
    assert "worker" in page(proposal="yes")[0]


@pytest.mark.parametrize(
    ("writers", "is_proposed"),
    [({}, True), ({"/srv/a": ["shop"]}, True), ({"/srv/a": ["root"]}, False), (None, False)],
)
def test_a_place_that_the_application_has_chosen_replaces_no_files_of_others_on_another_node(writers, is_proposed):
    nodes, chosen = Discovering(), Place("/srv/a", "a link leads there", firm=True, chosen_by=["shop"])
    answers = {"n1": Belongings(writers=writers), "n2": Belongings([chosen], running=True)}
    nodes.of = lambda _, node: answers[node]
    found = proposal.propose(nodes, nodes.edit.root, ProtectRequest.of(["shop"], IP))
    assert found.wish.folders.added == ("/srv/a",) * is_proposed
    assert any("/srv/a is left out" in each and "n1" in each for each in found.facts) is not is_proposed


def test_a_node_that_is_off_confirms_no_place_that_the_application_has_chosen():
    nodes, chosen = Discovering(), Place("/srv/a", "a link leads there", firm=True, chosen_by=["shop"])
    nodes.of = lambda *_: Belongings([chosen, Place("/srv/b", "it is declared", firm=True)], running=True, writers={})
    cib = nodes.edit.root
    for each in cib.iterfind("status/node_state[@uname='n1']"):
        each.getparent().remove(each)
    found = proposal.propose(nodes, cib, ProtectRequest.of(["shop"], IP))
    assert found.wish.folders.added == ("/srv/b",)
    assert any("/srv/a is left out" in each and "not confirmed by n1" in each for each in found.facts)


def answering(**answers):
    """Return nodes whose answers are given by node, and then by the stem of the unit."""
    nodes = Discovering()
    nodes.of = lambda unit, node: replace(answers[node].get(unit.partition(".")[0], Belongings()), installed=True)
    return nodes


@pytest.mark.parametrize(
    ("is_neighbour", "runs_everywhere", "ports", "is_proposed"),
    [
        (True, False, [], False),
        (True, True, ["TCP 9100"], False),
        (True, True, [], True),
        (False, False, ["TCP 1"], True),
    ],
)
def test_what_runs_on_each_node_for_itself_is_no_companion(is_neighbour, runs_everywhere, ports, is_proposed):
    shop = Belongings(companions=["x.service"], neighbours={"x.service": {}} if is_neighbour else {}, running=True)
    other = Belongings(running=True, ports=ports)
    nodes = answering(n1={"shop": replace(shop, running=runs_everywhere), "x": other}, n2={"shop": shop, "x": other})
    found = proposal.propose(nodes, nodes.edit.root, ProtectRequest.of(["shop"], IP))
    assert ("x.service" in found.wish.units) is is_proposed
    assert any("x.service is left out" in each for each in found.facts) is not is_proposed


@pytest.mark.parametrize(
    ("home", "spare", "is_left_out"),
    [(True, {"/a": True}, True), (False, {"/a": False}, True), (True, {"/a": False}, False), (False, {}, False)],
)
def test_the_folder_of_a_neighbour_is_left_out_unless_only_the_active_node_has_its_data(home, spare, is_left_out):
    found = {
        node: {"shop.service": Belongings(neighbours={"x.service": folders})}
        for node, folders in (("n1", {"/a": home}), ("n2", spare))
    }
    assert neighbours.folders(found, "n1") == ({"/a": "x.service"} if is_left_out else {})


def test_a_file_that_packages_generate_is_not_named_as_a_difference():
    found = {
        node: {"shop.service": Belongings(settings={"/etc/a": node, "/etc/key": node}, generated=["/etc/key"])}
        for node in ("n1", "n2")
    }
    (left,) = proposal.judge(ProtectRequest(("shop.service",)), found, "n1", (), has_address=True).left
    assert left.startswith("/etc/a differs")


JOBS = "/etc/cron.d/shop"


class WithCron(Discovering):
    def __init__(self, **spare):
        super().__init__()
        self.spare, self.moved = spare, ""

    def of(self, unit, node):
        found = Belongings(installed=True, running=node == "n2", has_cron=True, cron_files={JOBS: self.moved})
        return replace(found, **self.spare) if node == "n1" else found

    def call(self, method, /, **params):
        if params.get("step") == "cron":
            return asdict(CronFiles(present=[JOBS], is_due=not self.moved))
        return super().call(method, **params)


def test_cron_jobs_become_the_last_unit_of_the_service_and_leave_with_it():
    nodes = WithCron()
    assert nodes.propose().offer.line == f"crm protect shop.service --ip {IP} --cron {JOBS}"
    work = nodes.propose(accepted=True)
    assert "group shop shop-ip shop.service cron-of-shop.service" in nodes.edit.text()
    assert [each.text for each in work.actions][-2:] == [f"Take {JOBS} over from cron on n{each}." for each in (1, 2)]
    nodes.moved = "cron-of-shop.service"
    assert nodes.propose().offer is None and not nodes.edit.changed
    nodes.units["n2"] = replace(nodes.units["n2"], running=False)
    release.plan(nodes, edit := Configuration(nodes.edit.root), "shop.service")
    assert "primitive" not in edit.text()


def test_jobs_that_an_interrupted_command_has_moved_are_proposed_again():
    nodes = WithCron()
    nodes.moved = "cron-of-shop.service"
    assert f"--cron {JOBS}" in nodes.propose().offer.line


@pytest.mark.parametrize("spare", [{"has_cron": False}, {"cron_files": {}, "cron_jobs": [JOBS]}])
def test_jobs_stay_if_a_node_has_no_cron_or_has_jobs_of_others_in_the_file(spare):
    assert WithCron(**spare).propose().offer is None


@pytest.mark.parametrize("file", ["/etc/crontab", "/etc/cron.d/../shadow", "/etc/cron.d/a\n", "shop", "/etc/cron.d/.a"])
def test_only_files_of_cron_can_be_named(file):
    with pytest.raises(WizardError, match="nothing was changed"):
        ProtectRequest.of(["shop"], cron=[file])


def test_a_preview_says_whose_plan_it_shows():
    said = []
    shell = SimpleNamespace(warn=said.append, force=False, preview=True)
    assert Dialog(shell).propose(Work("shop", "", offer=Offer("crm protect shop worker", print))) is None
    assert "that of your command" in said[-1] and "--as-proposed" in said[-1]
