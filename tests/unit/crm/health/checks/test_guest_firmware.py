"""Where a machine keeps its UEFI settings and its TPM, and what the status makes of that."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from xml.etree import ElementTree

import pytest
from test_condition_findings import NOW, cluster, overview
from test_held_back import Member, findings, settled

from agents.checks.check import Check, Topic
from agents.checks.problem import HostProblem, Unmet
from agents.services.guests import checks, firmware, machines, storage
from agents.services.guests.facts import LOCAL, Fitness
from crm.admin.commands.costs import Kind
from crm.admin.commands.findings import Accept
from crm.admin.commands.nodes import Leave
from crm.admin.commands.resources import Move
from crm.admin.verbs.documents import DocumentTarget
from crm.api.status_answer import StatusAnswer
from crm.cib.records import acceptances, left_out, local_data
from crm.daemon.observers.local_data import LocalDataRecords, key_of
from crm.forecast.review.command import review
from crm.health.checks.check_schedule import CheckSchedule
from crm.health.checks.required_checks import checks_of
from crm.health.status.read import read

TPM = "<devices><tpm><backend type='{}'>{}</backend></tpm></devices>"


def state_of(text):
    return firmware.state_of(ElementTree.fromstring(f"<domain><name>mail</name><uuid>1</uuid>{text}</domain>"))


@pytest.mark.parametrize(
    ("text", "places"),
    [
        ("<os><type>hvm</type></os>", []),
        ("<os><nvram template='/t.fd'>/srv/a.fd</nvram></os>", ["/srv/a.fd"]),
        ("<os><nvram type='file'> <source file='/srv/a.fd'/></nvram></os>", ["/srv/a.fd"]),
        ("<os firmware='efi'><nvram type='network'><source protocol='iscsi' name='a'/></nvram></os>", []),
        ("<os firmware='efi'/>", [f"{firmware.NVRAM}/mail_VARS.fd"]),
        ("<os firmware='efi'><loader stateless='yes'/></os>", []),
        (TPM.format("emulator", ""), [f"{firmware.SWTPM}/1"]),
        (TPM.format("emulator", "<source type='dir' path='/srv/tpm'/>"), ["/srv/tpm"]),
        (TPM.format("passthrough", "<device path='/dev/tpmrm0'/>"), ["/dev/tpmrm0"]),
    ],
)
def test_the_places_of_a_definition(text, places, monkeypatch):
    monkeypatch.setattr(firmware, "_behind", lambda _: LOCAL)  # Only root may look into libvirt's folders.
    assert list(state_of(text)) == places


def test_a_missing_place_counts_as_its_folder_and_a_chip_is_always_local(tmp_path, monkeypatch):
    monkeypatch.setattr(storage, "behind", lambda path: f"shared {path}")
    text = f"<os><nvram>{tmp_path}/new/a.fd</nvram></os>{TPM.format('passthrough', '')}"
    assert state_of(text) == {f"{tmp_path}/new/a.fd": f"shared {tmp_path}", "/dev/tpm0": LOCAL}


def test_the_status_has_the_finding_that_the_set_up_accepts(monkeypatch):
    places = {"/own/tpm": LOCAL, "/mounted/a.fd": LOCAL, "/nfs/b.fd": "inode 7 of nfs"}
    monkeypatch.setattr(machines, "check", lambda _: Fitness(firmware=places))
    given = {"parameters": {"name": "mail", "definition": "x"}, "peers": [], "live": False, "active": True}
    result = checks.machine(Check(Topic.MACHINE, "mail", given | {"provided": ["/mounted"]}))
    cib = cluster("property fencing-enabled=false\nprimitive mail ocf:vigil:VirtualMachine params name=mail")
    about = StatusAnswer.decode(overview(cib, (Topic.MACHINE, "mail"), n1=result))
    (found,) = (each for each in read(cib, about, NOW).verdict.findings if each.code == "state-left-behind")
    assert found.id == left_out.finding_of("mail", "/own/tpm") and "shared storage" in found.remedy


MAIL = """property fencing-enabled=false
primitive mail ocf:vigil:VirtualMachine params name=mail definition=x meta allow-migrate=true
location home mail 100: n1
"""
WITH_TPM = Fitness(firmware={"/own/tpm": LOCAL})


@pytest.fixture
def check_on_n1(monkeypatch):
    """Return a function that lets n1 check the machine. It returns the result, and the CIB with the record."""
    monkeypatch.setattr(machines, "closed_ways", lambda _: [])

    def run(cib, fitness, active=True):
        monkeypatch.setattr(machines, "check", lambda _: fitness)
        rounds, member = CheckSchedule(), Member(cib, "n1")
        rounds.use(checks_of(cib, "n1"), 300_000, 0)
        entry = rounds.entries[Topic.MACHINE, "mail"]
        result = checks.machine(replace(entry.check, given={**entry.check.given, "active": active, "peers": []}))
        rounds.on_result(entry, result, 0)
        asyncio.run(LocalDataRecords(member, lambda _: ["n1"] * active).store({key_of(entry.check): entry}))
        return result, member.document

    return run


def test_a_machine_waits_for_the_host_with_its_tpm_until_a_person_decides(check_on_n1):
    _, cib = check_on_n1(cluster(MAIL), WITH_TPM)
    assert settled(cib, Leave(("n1",))) == {}
    (waiting,) = findings(cib)
    assert "/own/tpm" in waiting.cause and settled(cib, Accept(waiting.id)) == {"mail": "n2"}


def test_what_the_set_up_has_accepted_holds_nothing_back(check_on_n1):
    acceptances.put(cib := cluster(MAIL), left_out.finding_of("mail", "/own/tpm"), acceptances.FOREVER, NOW)
    assert settled(check_on_n1(cib, WITH_TPM)[1], Leave(("n1",))) == {"mail": "n2"}


@pytest.mark.parametrize(
    ("fitness", "active", "is_held"),
    [
        (WITH_TPM, False, True),
        (Fitness(obstacles=[HostProblem(Unmet.HOST_UNFIT, "libvirt does not answer")]), True, True),
        (Fitness(firmware={"/own/tpm": "inode 7 of nfs"}), True, False),
        (Fitness(), True, False),
    ],
    ids=["stopped", "no answer", "shared", "removed"],
)
def test_only_a_check_of_the_running_machine_ends_the_hold(check_on_n1, fitness, active, is_held):
    _, cib = check_on_n1(check_on_n1(cluster(MAIL), WITH_TPM)[1], fitness, active)
    assert bool(local_data.read(cib)) == is_held


def test_a_move_is_refused_for_the_tpm_and_its_acceptance_ends_the_hold(check_on_n1):
    result, cib = check_on_n1(cluster(MAIL), WITH_TPM)
    live = SimpleNamespace(call=lambda *_, **__: overview(cib, (Topic.MACHINE, "mail"), n1=result))
    (cost,) = replace(review(Move("mail", "n2"), DocumentTarget(cib)), cluster=live).costs(
        frozenset((Kind.LEFT_BEHIND, Kind.NO_MOVE, Kind.UNOBSERVED))
    )
    assert cost.kind is Kind.LEFT_BEHIND and cost.risk.findings == (left_out.finding_of("mail", "/own/tpm"),)
