"""Each kind of work on the nodes, through the shell, with a fault at each of its changes."""

import json
import shlex
import signal
import sys
from dataclasses import asdict, replace

import pytest

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.databases.setup.job import Found
from agents.services.guests import definition
from agents.services.guests.facts import Copy, Fitness
from agents.services.units.facts import Address, Belongings, Machine, Unit
from agents.storage.mirror.inventory import Content, Stock
from crm.admin.editing.configuration import Mode
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.replicas import catching_up
from crm.api.client import Client
from crm.cib import xml
from crm.console import drafts
from crm.console.forms.entries import Entries
from crm.forecast.review import problems
from crm.policy import inject
from crm.shell import main, run_workflow
from crm.shell.session import READING
from crm.shell.shell import Shell
from crm.workflows.driver import driver
from crm.workflows.driver.plan import Action, Report, Work
from crm.workflows.fencing import survey

NODES = ("n1", "n2")
START = 'node 1: n1\nnode 2: n2\nprimitive power stonith:fence_vigil_lab params pcmk_host_list="n1 n2"\n'
DATABASE = "primitive db ocf:vigil:PostgreSQL\nclone dbs db meta promotable=true"
UNIT, MACHINE = "protect shop.service --ip 192.0.2.9", "protect --vm mail"
WIZARD, FENCING = "script run postgresql ip=192.0.2.9", "fencing setup disk --disk /dev/disk/by-id/x --no-test"
ROUTED = "script run routed-ip ip=203.0.113.10 routers=192.0.2.1 local_as=65001 password=sesame"
KINDS = {
    UNIT: "",
    "protect shop.service --folder /srv/shop": "",
    MACHINE: "",
    "protect --container mail --ip=192.0.2.9": "",
    "unprotect shop.service": "primitive shop systemd:shop meta target-role=Stopped",
    WIZARD: "",
    ROUTED: "",
    FENCING: "",
    "database restore db n2": f"{DATABASE} target-role=Stopped",
    "database copy db n2": DATABASE,
}
"""Commands, with the configuration that they need."""


class Cluster:
    """Two nodes. The service runs on n2, and starts there at boot. `fault` replaces the change with the number `at`."""

    def __init__(self, monkeypatch, text="", fault=None, at=0):
        self.cib, self.fault, self.at = xml.empty(), fault, at
        self.cib.set("have-quorum", "1")
        driver.write_statements(START + text, Mode.CREATE, self.cib)
        for node, code in zip(NODES, (8, 0), strict=True):
            inject.node_up(self.cib, node)
            if text == DATABASE:
                inject.operation(self.cib, "db", inject.OperationSpec("db", "monitor", 0, node, code), 1)
        self.running, self.at_boot, self.changes, self.refused, self.secret = {"n2"}, {"n2"}, [], "", None
        self.reachable = True
        monkeypatch.setattr(Client, "call", self.call)

    def call(self, method, /, **params):
        if not self.reachable:
            raise ApiError(errors.UNAVAILABLE, "the connection was lost")
        if method == self.refused:
            raise ApiError(errors.PERMISSION_DENIED, "permission denied")
        if method in READING:
            return self.read(method, params)
        self.changes.append(method)
        if len(self.changes) == self.at and method != "events.request":
            return self.fault(self, lambda: self.change(method, params))
        return self.change(method, params)

    def read(self, method, params):
        runs, enabled = params.get("node") in self.running, params.get("node") in self.at_boot
        match method, params.get("step"):
            case "application.inspect", _:
                unit = Unit("shop.service", running=runs, enabled=enabled, start_s=90, stop_s=90, definition="x")
                return asdict(Machine(dict.fromkeys(params["units"].split(), unit), Address(nic="eth0", prefix=24)))
            case "application.discover", _:
                return {unit: asdict(Belongings(installed=True, running=runs)) for unit in params["units"].split()}
            case "guest.inspect", "find":
                packed = definition.pack("<domain><name>mail</name></domain>")
                own = {"image": "mail"} if params["agent"] == "Container" else {"definition": packed}
                return asdict(Copy(runs, {"name": "mail", **own}, starts_at_boot=enabled))
            case "database.inspect", _:
                settings = {"folder": "/srv/db"}
                return {n: asdict(Found((), settings, n in self.running, n in self.running)) for n in NODES}
        answers = {
            "guest.inspect": asdict(Fitness()),
            "folders.inspect": asdict(Stock({"/srv/shop": Content(True)})),
            "fencing.inspect": {"vote": "", "pills": "", "wait_s": 0, "timeout_s": 0},
            "membership": {"node": "n1", "members": []},
            "status": {"nodes": []},
            "database.room": {},
            "provisioning.compare": {},
            "wait": {},
        }
        return answers[method] if method in answers else DocumentTarget(self.cib).call(method, **params)

    def change(self, method, params):
        step, node = params.get("step"), params.get("node")
        if method in ("cib.apply", "attribute.update"):
            return DocumentTarget(self.cib).call(method, **params)
        if step == "take":
            self.at_boot.discard(node)
        elif step == "autostart" or (step == "give" and self.gives_boot(method, params)):
            self.at_boot.add(node)
        elif method == "secret.put":
            self.secret = params.get("value")
        return {"password": "sesame", "missing": [], "nodes": [], "count": 0}

    def gives_boot(self, method, params):
        return params["node"] in self.running if method == "guest.prepare" else not params["stop"]

    @property
    def starters(self):
        """Those that start the service after a boot."""
        taken = self.cib.xpath("//primitive[@class='systemd' or @type='VirtualMachine']")
        return self.at_boot | ({"cluster"} if taken else set())


def refusal(cluster, change):
    raise ApiError(errors.INVALID, "refused")


def interruption(cluster, change):
    answer = change()
    signal.raise_signal(signal.SIGTERM)
    return answer


def lost_answer(cluster, change):
    change()
    raise ApiError(errors.UNCERTAIN, "no answer")


def lost_client(cluster, change):
    cluster.reachable = False
    lost_answer(cluster, change)


def crm(line):
    return main.start(["--run-dir", "/nonexistent", *shlex.split(line)])


@pytest.fixture(autouse=True)
def _without_machines(monkeypatch):
    """Leave out the proofs, the waits and the installed agents. The labs test those."""
    perform, machine = driver.perform, survey.Machine(("fence_vigil_sbd",), watchdog="/dev/watchdog", softdog=True)
    monkeypatch.setattr(driver, "perform", lambda work, run: perform(replace(work, proof=work.proof and proven), run))
    monkeypatch.setattr(catching_up, "wait", lambda *_: "")
    monkeypatch.setattr(problems, "CHECKS", [each for each in problems.CHECKS if each.name == "grammar"])
    monkeypatch.setattr(survey, "look", lambda *_: survey.Site("c", "n1", dict.fromkeys(NODES, machine), False, False))


def proven(run):
    return Report(("It works.",))


def answering(monkeypatch, answer):
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    monkeypatch.setattr("builtins.input", answer)


@pytest.mark.parametrize("fault", [refusal, interruption, lost_answer, lost_client])
@pytest.mark.parametrize("line", KINDS)
def test_after_a_fault_the_output_names_the_command_that_goes_on(monkeypatch, capsys, line, fault):
    calm = Cluster(monkeypatch, KINDS[line])
    assert crm(f"--force {line}") == 0 and calm.changes
    for at in (number for number, method in enumerate(calm.changes, 1) if method != "events.request"):
        capsys.readouterr()
        cluster = Cluster(monkeypatch, KINDS[line], fault, at)
        assert crm(f"--force {line}") == (130 if fault is interruption else 1)
        said, shown = capsys.readouterr().err, line.replace("sesame", "******")
        assert f"repeat it:  crm {shown}\n" in said.replace("'", "") and "To go on:  crm " in said
        assert "sesame" not in said
        if line.startswith("protect"):
            assert len(cluster.starters) in ((0, 1) if fault is lost_client else (1,)), said
        if at < len(calm.changes) or fault is refusal:
            cluster.reachable = True
            assert crm(f"--force {line}") == 0
            assert cluster.starters == calm.starters


@pytest.mark.parametrize("line", [UNIT, MACHINE])
@pytest.mark.parametrize(
    ("running", "before", "after"),
    [("n2", "n2", "n2"), ("", "n1", "n1"), ("n2", "", ""), ("n2", "n1 n2", "n2")],
)
def test_a_refused_commit_restores_the_start_at_boot_but_no_second_copy(monkeypatch, line, running, before, after):
    cluster = Cluster(monkeypatch)
    cluster.running, cluster.at_boot, cluster.refused = set(running.split()), set(before.split()), "cib.apply"
    assert crm(line) == 1 and cluster.changes
    assert cluster.starters == set(after.split())


@pytest.mark.parametrize("line", [ROUTED, "database restore db n2"])
def test_a_refused_commit_leaves_no_password_and_no_choice_of_a_primary(monkeypatch, capsys, line):
    cluster = Cluster(monkeypatch, KINDS[line])
    cluster.refused = "cib.apply"
    assert crm(f"--force {line}") == 1 and "Undone:" in capsys.readouterr().err
    assert cluster.secret is None and not cluster.cib.xpath("//transient_attributes//nvpair")


@pytest.mark.parametrize(("kind", "typed"), [("protect", {"units": "shop"}), ("protect-vm", {"name": "mail"})])
def test_the_console_undoes_a_refused_commit_too(monkeypatch, kind, typed):
    cluster, draft = Cluster(monkeypatch), drafts.Draft(entries=Entries(kind, typed=typed))
    cluster.refused, cib = "cib.apply", drafts.current(cluster)
    with pytest.raises(ApiError, match=r"Undone: Take .* on n2.\nTo go on:  crm protect"):
        drafts.commit(cluster, cib, draft, xml.configuration_digest(cib))
    assert cluster.starters == {"n2"}


def test_console_and_shell_ask_again_for_a_new_action_or_cost_but_not_for_grown_data():
    copy, stop = (Action(text, print, "") for text in ("Copy /srv/shop on n1.", "Stop shop."))
    agreed = Work("shop", "crm protect shop", steps=("n1 copies /srv/shop (41.0 MB).",), actions=(copy,))
    shown = drafts.Examined((), (), (), None, "", xml.empty(), work=agreed)
    for change, asks in (
        ({"steps": ("n1 copies /srv/shop (41.1 MB).",)}, False),
        ({"actions": (copy, stop)}, True),
        ({"questions": ("shop will stop.",)}, True),
    ):
        later = replace(agreed, **change)
        assert later.exceeds(agreed) is asks
        assert bool(replace(shown, work=later).effects - shown.effects) is asks


def test_nothing_is_undone_if_somebody_else_has_made_the_same_edit(monkeypatch):
    def overtaken(cluster, change):
        assert crm(MACHINE) == 0
        raise ApiError(errors.TIMEOUT, "too late")

    cluster = Cluster(monkeypatch, "", overtaken, 2)
    assert crm(MACHINE) == 1 and cluster.starters == {"cluster"}


@pytest.mark.parametrize("line", [each for each in KINDS if " copy " not in each])
def test_no_node_changes_if_the_daemon_would_refuse_the_edit(monkeypatch, capsys, line):
    cluster = Cluster(monkeypatch, KINDS[line])
    cluster.refused = "cib.check"
    assert crm(f"--force {line}") == 1 and not cluster.changes
    assert "permission denied" in capsys.readouterr().err


def with_bans_that_end(monkeypatch, count):
    """Return a cluster that deletes one of the service's bans just before each check of an edit, as DRBD's are."""
    bans = (f"\nlocation ban{number} shop -inf: n1" for number in range(count))
    cluster = Cluster(monkeypatch, KINDS["unprotect shop.service"] + "".join(bans))
    answer = cluster.read

    def read(method, params):
        if method == "cib.check" and cluster.cib.xpath("//rsc_location"):
            DocumentTarget(cluster.cib).call("cib.apply", operation="delete", xpath="//rsc_location[1]")
        return answer(method, params)

    cluster.read = read
    return cluster


@pytest.mark.parametrize("count", [1, run_workflow.PLANS - 1])
def test_a_plan_is_made_again_if_the_cluster_edits_the_configuration_meanwhile(monkeypatch, count):
    cluster = with_bans_that_end(monkeypatch, count)
    assert crm("--force unprotect shop.service") == 0
    assert not cluster.cib.xpath("//primitive[@id='shop']")


def test_no_node_changes_while_the_configuration_keeps_changing(monkeypatch, capsys):
    cluster = with_bans_that_end(monkeypatch, run_workflow.PLANS)
    assert crm("--force unprotect shop.service") == 1 and not cluster.changes
    assert "the configuration has changed meanwhile" in capsys.readouterr().err


@pytest.mark.parametrize("line", ["--preview configure delete ban0", "configure apply --plan --exactly --file {}"])
def test_a_dry_run_says_that_the_configuration_has_changed_meanwhile(monkeypatch, capsys, tmp_path, line):
    (wanted := tmp_path / "wanted.crm").write_text(START + KINDS["unprotect shop.service"])
    with_bans_that_end(monkeypatch, 1)
    assert crm(line.format(wanted)) == 1
    assert "the configuration has changed meanwhile" in capsys.readouterr().err


@pytest.mark.parametrize("line", [*KINDS, "database restart db", "database restore db --cancel"])
def test_a_preview_asks_nothing_and_changes_nothing(monkeypatch, capsys, line):
    cluster = Cluster(monkeypatch, KINDS.get(line, DATABASE))
    assert crm(f"{line} --preview") == 0 and not cluster.changes
    assert "sesame" not in (said := "".join(capsys.readouterr())) and said


@pytest.mark.parametrize("line", [UNIT, MACHINE, FENCING, "unprotect shop.service"])
def test_programs_get_one_json_object(monkeypatch, capsys, line):
    Cluster(monkeypatch, KINDS[line])
    assert crm(f"{line} --json --preview") == 0
    before = json.loads(capsys.readouterr().out)
    assert before["changed"] and before["steps"] and before["difference"] and before["good"] is None
    assert crm(f"{line} --json") == 0
    assert json.loads(capsys.readouterr().out) == before | {"preview": False, "good": True, "done": ["It works."]}


@pytest.mark.parametrize(("line", "code"), [(WIZARD, 1), ("database copy db n2", 0), ("database restore db n2", 0)])
def test_the_answer_no_has_the_released_exit_code(monkeypatch, line, code):
    cluster = Cluster(monkeypatch, KINDS[line])
    answering(monkeypatch, lambda _: "n")
    assert crm(line) == code and not cluster.changes


def test_a_wizard_does_not_act_on_what_it_saw_before_its_question(monkeypatch, capsys):
    def answer(_):
        cluster.running = {"n1"}
        return "y"

    cluster = Cluster(monkeypatch)
    answering(monkeypatch, answer)
    assert crm(WIZARD) == 1 and not cluster.changes
    assert "changed meanwhile" in capsys.readouterr().err


def test_a_hangup_does_not_stop_a_command_under_nohup(monkeypatch):
    cluster = Cluster(monkeypatch, "", lambda _, change: signal.raise_signal(signal.SIGHUP) or change(), 1)
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        assert crm(UNIT) == 0 and cluster.starters == {"cluster"}
    finally:
        signal.signal(signal.SIGHUP, before)


def test_a_new_kind_needs_only_a_plan(monkeypatch):
    def plan(target, configuration):
        def write(cib):
            driver.write_statements("primitive jail ocf:vigil:Dummy", Mode.UPDATE, cib)

        write(configuration.root)
        take = Action("Take it.", lambda run: run.target.call("jail.take"), lambda run: run.target.call("jail.give"))
        return Work("jail", "crm protect --jail www", actions=(take,), edit=write)

    cluster = Cluster(monkeypatch, "", refusal, 2)
    with pytest.raises(ApiError, match="To go on:  crm protect --jail www"):
        run_workflow.carry_out(run_workflow.Dialog(Shell()), plan)
    assert cluster.changes == ["jail.take", "cib.apply", "jail.give"]


def overtaken_by(statements):
    def fault(cluster, change):
        driver.write_statements(statements, Mode.CREATE, cluster.cib)
        refusal(cluster, change)

    return fault


@pytest.mark.parametrize(
    ("line", "statements"),
    [
        (UNIT, "primitive store systemd:shop"),
        (UNIT, "primitive store service:shop.service\ngroup all store"),
        (UNIT, "primitive store lsb:shop"),
        (MACHINE, "primitive post ocf:vigil:VirtualMachine params name=mail"),
        (MACHINE, "primitive post ocf:heartbeat:VirtualDomain params config=/vm/mail.xml"),
    ],
)
def test_a_machine_does_not_get_back_what_another_edit_has_given_to_the_cluster(monkeypatch, capsys, line, statements):
    calm = Cluster(monkeypatch)
    assert crm(line) == 0
    cluster = Cluster(monkeypatch, "", overtaken_by(statements), len(calm.changes))
    assert crm(line) == 1 and not cluster.at_boot
    assert "Not undone: Take" in capsys.readouterr().err


def test_an_address_stays_if_a_resource_has_got_it_meanwhile(monkeypatch, capsys):
    cluster = Cluster(monkeypatch, "", overtaken_by("primitive ip ocf:vigil:IPaddr params ip=192.0.2.9"), 3)
    assert crm(UNIT) == 1 and cluster.starters == {"n2"}
    assert "Not undone: Add the address" in capsys.readouterr().err


def test_nothing_goes_back_while_the_configuration_cannot_be_read(monkeypatch, capsys):
    def blind(cluster, change):
        cluster.refused = "cib.query"
        refusal(cluster, change)

    cluster = Cluster(monkeypatch, "", blind, 3)
    assert crm(UNIT) == 1 and not cluster.at_boot
    assert "Not undone: Take" in capsys.readouterr().err
