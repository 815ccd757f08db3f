"""What `crm protect` finds, and how that follows, is left out, or is refused."""

from dataclasses import asdict, replace

import pytest
from test_protect_folder_plans import WithFiles
from test_protect_plans import IP

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.version import VERSION
from agents.services.units.facts import Belongings, CronFiles, Place
from crm.admin.editing.configuration import Configuration
from crm.cib.records import acceptances
from crm.console.drafts import Draft, examine
from crm.console.forms.entries import Entries, form_for
from crm.console.html import Html
from crm.console.pages.action import DISTURBING, WORDS, place
from crm.health.finding import Identity
from crm.policy import inject
from crm.workflows.protect import following, neighbours, proposal, release
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.request import LeaveRequest, ProtectRequest
from crm.workflows.wizards.recipes import WizardError

FENCED = "property stonith-enabled=true\nprimitive power stonith:fence_vigil_lab params pcmk_host_list='n1 n2'"
STATE = Place("/srv/shop", "it is declared", firm=True, written=True)


class Discovering(WithFiles):
    def __init__(self, **companions):
        super().__init__(FENCED)
        self.companions, self.lacking, self.places = companions, (), {}

    def call(self, method, /, **params):
        if method == "status":
            return {"node": "n1", "releases": {"n1": VERSION, "n2": VERSION}}
        if method != "application.discover":
            return super().call(method, **params)
        return {unit: asdict(self.of(unit, params["node"])) for unit in params["units"].split()}

    def of(self, unit, node):
        companions = self.companions.get(unit.partition(".")[0], ())
        installed, places = (node, unit) not in self.lacking, self.places.get(node, ())
        return Belongings(places, companions=companions, installed=installed, running=node == "n2")

    def propose(self, unit="shop", *, leave=(), no_leave=(), **options):
        self.edit = Configuration(self.edit.root)
        wish = ProtectRequest.of([unit], IP, **options)
        return following.plan(self, self.edit, wish, leave=LeaveRequest.of(leave, no_leave))

    def switch_off(self, node):
        inject.node_down(self.edit.root, node)


def with_state(**more):
    nodes = Discovering()
    nodes.places = {"n2": [STATE], **more}
    return nodes


def test_companions_and_their_timers_join_the_service():
    nodes = Discovering(shop=["worker.service", "mariadb.service", "here.timer"], worker=["shop.service", "w.timer"])
    nodes.lacking = [("n1", "here.timer")]
    assert nodes.propose().line == f"crm protect shop.service worker.service w.timer --ip {IP}"
    assert "group shop shop-ip shop.service worker.service w.timer" in nodes.edit.text()
    nodes.propose()
    assert not nodes.edit.changed
    (told,) = proposal.propose(nodes, nodes.edit.root, ProtectRequest.of(["shop"], IP)).left
    assert "here.timer stays on n2" in told


@pytest.mark.parametrize(("units", "asks"), [(["worker"], True), (["shop"], False), (["shop", "worker"], False)])
def test_an_address_for_a_companion_replaces_that_of_its_service_only_after_a_question(units, asks):
    nodes = Discovering(shop=["worker.service"])
    nodes.propose()
    work = following.plan(nodes, Configuration(nodes.edit.root), ProtectRequest.of(units, "192.0.2.222"))
    asked = f"lose its address {IP}. For a service of its own, first:  crm unprotect worker.service"
    assert any(asked in each for each in work.questions) is asks


@pytest.mark.parametrize("name", ["", "store"])
def test_the_remedy_for_a_later_place_works_with_files_on_both_nodes(name):
    nodes = Discovering()
    nodes.propose(name=name)
    nodes.places = {"n1": [STATE], "n2": [STATE]}
    nodes.files["n1"] = {"/srv/shop/b": "2"}
    wish = replace(ProtectRequest.of([name or "shop"]), folders=FolderRequest(source="n2"))
    assert "--folder /srv/shop --source n2" in following.plan(nodes, Configuration(nodes.edit.root), wish).line


def test_a_companion_that_was_given_back_joins_again_only_by_its_name():
    nodes = Discovering(shop=["worker.service"])
    nodes.propose()
    nodes.edit = Configuration(nodes.edit.root)
    release.plan(nodes, nodes.edit, "worker")
    assert "Left out by name: worker.service." in nodes.propose().facts and not nodes.edit.changed
    nodes.propose("worker")
    assert "group shop shop-ip shop.service worker.service" in nodes.edit.text()


def test_the_question_about_a_companion_says_how_to_leave_it_out():
    nodes = Discovering(shop=["worker.service"])
    nodes.units["n1"] = replace(nodes.units["n1"], running=True)
    assert f"crm protect shop.service --ip {IP} --leave worker.service" in nodes.propose().questions[-1]


def test_found_data_follow_without_a_question():
    work = with_state().propose()
    assert work.line.endswith("--folder /srv/shop") and not (work.questions or work.risks)
    assert "--data would lose no flushed write, but n1: it has no DRBD" in " ".join(work.facts)


@pytest.mark.parametrize("name", ["/srv/shop", "/srv//", "worker"])
def test_what_is_left_out_stays_so_until_that_is_withdrawn(name):
    nodes = with_state()
    nodes.companions = {"shop": ["worker.service"]}
    absent = "worker.service" if name == "worker" else "/srv/shop"
    assert absent not in nodes.propose(leave=[name]).line.partition("--leave")[0]
    assert absent not in nodes.propose().line and not nodes.edit.changed
    assert absent in nodes.propose(no_leave=[name]).line and "left-out" not in nodes.edit.text()


def test_a_refusal_does_not_take_a_place_in_and_leave_it_out_in_one_command():
    nodes = with_state()
    nodes.propose(leave=["/srv/shop"])
    fail_over_without_the_data(nodes)
    with pytest.raises(WizardError, match="/srv/shop cannot follow") as refused:
        nodes.propose(no_leave=["/srv/shop"])
    assert refused.value.problems[-1].endswith(f"--ip {IP} --leave /srv/shop")


def test_a_folder_that_is_no_longer_copied_does_not_return_until_it_is_named():
    nodes = with_state()
    nodes.propose()
    nodes.propose(folders=FolderRequest(removed=("/srv/shop",)))
    nodes.propose()
    assert "Folders" not in nodes.edit.text()
    nodes.propose(folders=FolderRequest(("/srv/shop",)))
    assert "Folders" in nodes.edit.text() and "left-out" not in nodes.edit.text()


def test_a_place_whose_finding_is_accepted_is_not_added():
    nodes = Discovering()
    nodes.propose()
    nodes.places = {"n2": [STATE]}
    finding = Identity("state-left-behind", "shop.service", "", "state-stays", STATE.path)
    acceptances.put(nodes.edit.root, finding.id, acceptances.FOREVER, 0)
    assert "--folder" not in nodes.propose().line


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"leave": ["srv/shop"]}, "expected the whole path"),
        ({"leave": ["/"]}, "expected the whole path"),
        ({"leave": ["shop"]}, "belongs to the service"),
        ({"leave": ["/srv/shop/cache"]}, "--exclude /srv/shop/cache"),
        ({"leave": ["/a"], "no_leave": ["/a"]}, "both name /a"),
        ({"no_leave": ["/a"]}, "/a is not left out"),
    ],
)
def test_a_name_that_cannot_be_left_out_is_refused(options, expected):
    with pytest.raises(WizardError, match=expected):
        with_state().propose(**options)


def lack_rsync(nodes):
    nodes.more = {"problems": ["the program rsync is not installed"]}


def have_data_only_on_the_spare(nodes):
    nodes.places = {"n1": [STATE], "n2": [replace(STATE, written=False)]}


def run_twice_with_other_files(nodes):
    nodes.of = lambda *_: Belongings([STATE], installed=True, running=True)
    nodes.files["n1"] = {"/srv/shop/b": "2"}


def fail_over_without_the_data(nodes):
    nodes.places = {}
    nodes.propose()
    nodes.places = {"n1": [STATE], "n2": [STATE]}


@pytest.mark.parametrize(
    ("prepare", "safe"),
    [
        (lack_rsync, "repeat"),
        (lambda nodes: nodes.switch_off("n1"), "start n1"),
        (have_data_only_on_the_spare, "--source NODE"),
        (run_twice_with_other_files, "--source NODE"),
        (fail_over_without_the_data, "--source NODE"),
    ],
)
def test_data_that_cannot_follow_are_refused_until_they_are_left_out(prepare, safe):
    prepare(nodes := with_state())
    with pytest.raises(WizardError, match="/srv/shop cannot follow") as refused:
        nodes.propose()
    first, second = refused.value.problems[-2:]
    assert safe in first and second.endswith(f"crm protect shop.service --ip {IP} --leave /srv/shop")
    assert "--folder" not in nodes.propose(leave=["/srv/shop"]).line


def test_other_files_of_the_spare_are_set_aside_only_after_a_question():
    nodes = with_state(n1=[STATE])
    nodes.files["n1"] = {"/srv/shop/b": "2"}
    work = nodes.propose()
    assert "set theirs aside" in work.questions[0] and any("/srv/shop/b" in each for each in work.steps)


def test_the_choice_of_a_source_adds_nothing():
    nodes = with_state()
    nodes.propose()
    nodes.places["n2"] = [replace(STATE, path="/srv/later")]
    wish = ProtectRequest.of(["shop"], folders=FolderRequest(source="n2"))
    assert "later" not in following.plan(nodes, Configuration(nodes.edit.root), wish).line


def test_a_search_that_fails_is_a_risk():
    def late(*_):
        raise ApiError(errors.FAILED, "the step discover did not end")

    nodes = Discovering()
    nodes.of = late
    (risk,) = nodes.propose().risks
    assert risk.code == "state-left-behind" and "n1: the step discover did not end" in risk.text


def test_a_node_that_is_off_may_have_the_data_of_a_unit_that_runs_nowhere():
    nodes = Discovering()
    nodes.switch_off("n2")
    twice, risk = nodes.propose().risks
    assert (twice.code, risk.code) == ("multiple-active", "state-left-behind")
    assert "n2 is offline" in risk.text


def test_data_without_fencing_are_a_risk_also_if_they_come_later():
    nodes = Discovering()
    nodes.configure("property stonith-enabled=false")
    assert not nodes.propose().risks
    nodes.places = {"n2": [STATE]}
    (risk,) = nodes.propose().risks
    assert (risk.code, risk.safe) == ("fencing-disabled", "crm fencing setup")


def test_without_drbd_a_found_store_is_a_risk_that_says_what_can_be_lost():
    nodes = with_state()
    nodes.more = {"stores": ["/srv/shop/a"]}
    (risk,) = nodes.propose().risks
    assert (risk.code, risk.safe) == ("store-in-mirror", "") and "a few seconds" in risk.text


def test_with_drbd_the_safe_command_for_a_store_keeps_the_address():
    nodes = Discovering()
    nodes.more, nodes.against_drbd = {"stores": ["/srv/shop/a"]}, []
    (risk,) = nodes.propose(folders=FolderRequest.of(["/srv/shop"])).risks
    assert risk.safe == f"crm protect shop.service --data /srv/shop --ip {IP}"


@pytest.mark.parametrize(
    ("unit", "wizard"), [("mariadb", "mariadb"), ("postgresql@15-main", "postgresql"), ("redis-server", "redis")]
)
def test_the_unit_of_a_database_is_refused_with_its_wizard(unit, wizard):
    with pytest.raises(WizardError, match=f"crm script run {wizard} ip={IP}"):
        with_state().propose(unit)


def test_the_places_of_a_database_are_only_for_a_volume():
    nodes, wish = with_state(), ProtectRequest.of(["mariadb"], IP)
    assert not proposal.propose(nodes, nodes.edit.root, wish).places
    assert proposal.propose(nodes, nodes.edit.root, wish, ["/srv/other"]).places == (STATE,)
    with pytest.raises(WizardError, match="crm script run mariadb"):
        following.plan(nodes, nodes.edit, ProtectRequest.of(["shop", "mariadb"], IP))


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
    assert found.wish.folders.words == ["--folder", "/srv/a"] * is_proposed


def test_proposed_folders_never_contain_each_other():
    places = [Place(each, "", firm=True) for each in ("/srv/a/b", "/srv/a", "/srv/a-2", "/opt/c/d")]
    assert proposed(places, typed=["/srv/a/x", "/opt/c"]).wish.folders.added == ("/opt/c", "/srv/a", "/srv/a-2")


def test_cron_jobs_and_names_of_hosts_are_left_to_the_user():
    host, job = proposed([], with_host_name=["/var/lib/q/q@n1"], cron_jobs=["/etc/cron.d/shop"]).left
    assert "/var/lib/q/q@n1" in host and "/etc/cron.d/shop" in job and "is-active shop.service &&" in job


def test_the_console_shows_the_proposal_as_text_and_its_field_leaves_something_out():
    nodes = Discovering(shop=["worker.service"])
    cib = nodes.edit.root

    def page(**values):
        entries = Entries("protect")
        entries = entries.in_form(form_for(nodes, cib, entries))
        typed = entries.with_values({**entries.shown, "units": "shop", "check": "test 1 '<' 2", **values})
        found = examine(nodes, cib, Draft(entries=typed))
        return found.work.line, Html().parts("draft.parts.html").findings(found, WORDS, place, DISTURBING)

    line, text = page()
    assert "worker" in line and "crm protect shop.service worker.service" in text and "&lt;" in text
    assert "worker" not in page(leave="worker")[0].partition("--leave")[0]


@pytest.mark.parametrize(
    ("writers", "is_proposed"),
    [({}, True), ({"/srv/a": ["shop"]}, True), ({"/srv/a": ["root"]}, False), (None, False)],
)
def test_a_place_that_the_application_has_chosen_replaces_no_files_of_others_on_another_node(writers, is_proposed):
    nodes, chosen = Discovering(), Place("/srv/a", "a link leads there", firm=True, chosen_by=["shop"])
    answers = {"n1": Belongings(writers=writers), "n2": Belongings([chosen], running=True)}
    nodes.of = lambda _, node: answers[node]
    found = proposal.propose(nodes, nodes.edit.root, ProtectRequest.of(["shop"], IP))
    assert found.unconfirmed == ("/srv/a",) * (not is_proposed)
    if not is_proposed:
        with pytest.raises(WizardError, match="/srv/a cannot follow"):
            nodes.propose()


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
    work = nodes.propose()
    assert work.line == f"crm protect shop.service --ip {IP} --cron {JOBS}"
    assert "group shop shop-ip shop.service cron-of-shop.service" in nodes.edit.text()
    assert [each.text for each in work.actions][-2:] == [f"Take {JOBS} over from cron on n{each}." for each in (1, 2)]
    nodes.moved = "cron-of-shop.service"
    assert "--cron" not in nodes.propose().line and not nodes.edit.changed
    nodes.units["n2"] = replace(nodes.units["n2"], running=False)
    release.plan(nodes, edit := Configuration(nodes.edit.root), "shop.service")
    assert "shop" not in edit.text()


def test_jobs_that_an_interrupted_command_has_moved_are_proposed_again():
    nodes = WithCron()
    nodes.moved = "cron-of-shop.service"
    assert f"--cron {JOBS}" in nodes.propose().line


@pytest.mark.parametrize("spare", [{"has_cron": False}, {"cron_files": {}, "cron_jobs": [JOBS]}])
def test_jobs_stay_if_a_node_has_no_cron_or_has_jobs_of_others_in_the_file(spare):
    assert "--cron" not in WithCron(**spare).propose().line


def test_jobs_cannot_follow_while_a_node_is_off():
    nodes = WithCron()
    nodes.switch_off("n1")
    with pytest.raises(WizardError, match=f"{JOBS} cannot follow"):
        nodes.propose()
    assert "--cron" not in nodes.propose(leave=[JOBS]).line


@pytest.mark.parametrize("file", ["/etc/crontab", "/etc/cron.d/../shadow", "/etc/cron.d/a\n", "shop", "/etc/cron.d/.a"])
def test_only_files_of_cron_can_be_named(file):
    with pytest.raises(WizardError, match="nothing was changed"):
        ProtectRequest.of(["shop"], cron=[file])
