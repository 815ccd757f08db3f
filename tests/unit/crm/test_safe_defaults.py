"""With its defaults, Vigil loses no data and runs nothing twice.

`VERDICTS` has each cost of a command, and each finding whose row is about data. A new one fails the first test until it
has a verdict. A warning is no verdict: the command refuses, or the cluster waits. Otherwise docs/reliability.md has to
say why nothing can be done.
"""

import io
import re
import time
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass, replace
from pathlib import Path

import pytest
import test_named_risks as named
import test_protect_compose as compose
import test_protect_data as model
from test_all_clients import typed
from test_named_risks import no_waiting, site  # noqa: F401 - fixtures
from test_protect_data import _without_machines, crm  # noqa: F401 - a fixture

from agents.services.guests import definition
from agents.services.guests.facts import LOCAL, Copy, Fitness
from agents.services.provisioning.manifest import Gap, Role, Wanted
from agents.storage.mirror.inventory import Content, Stock
from crm.admin.commands.costs import NAMED, Kind
from crm.admin.commands.risks import RiskCode
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import attributes
from crm.admin.verbs.resources import state_in
from crm.cib import xml
from crm.health.codes import ROWS, Code
from crm.health.row import Heading, Impact
from crm.policy import inject
from crm.policy.forecast import rounds
from crm.workflows.protect.folders import adopt as folders
from crm.workflows.protect.folders.resources import mirror_of
from crm.workflows.protect.guests import adopt as guests

ROOT = Path(__file__).resolve().parents[3]
Prepare = Callable[[pytest.MonkeyPatch], model.Cluster]


@dataclass(frozen=True)
class Refuses:
    """The command changes nothing, also with --force, and prints the name that accepts the risk."""

    code: str
    line: str
    prepare: Prepare

    def show(self, request: pytest.FixtureRequest) -> None:
        cluster, capsys = self.prepare(request.getfixturevalue("monkeypatch")), request.getfixturevalue("capsys")
        cluster.changes = []
        for options in ("", "--force "):
            capsys.readouterr()
            assert crm(options + self.line) == 1 and not cluster.changes
            said = " ".join(capsys.readouterr().err.split())
            assert re.search(f"The safe way: .* To accept the risk: .* --accept {self.code}", said), said


@dataclass(frozen=True)
class RefusesToMove:
    """The same for a case of `test_named_risks`, which also tries it with all other clients."""

    kind: Kind

    @property
    def code(self) -> str:
        return self._case.code

    @property
    def _case(self) -> named.Case:
        return next(each for each in named.CASES if each.kind is self.kind)

    def show(self, request: pytest.FixtureRequest) -> None:
        served = request.getfixturevalue("site")
        untouched = served.prepare(self._case)
        for options in ("", "--force "):
            done, said = typed(served, f"crm {options}{self._case.shared.words}", None)
            assert not done and served.effect() == untouched and f"--accept {self.code}" in said


@dataclass(frozen=True)
class Waits:
    """When n1 is lost, n2 takes `data` over. It does not if the statements of `danger` are there."""

    text: str
    danger: str

    def show(self, _: pytest.FixtureRequest) -> None:
        assert self._serving("") == ["n2"]
        assert "n2" not in self._serving(self.danger)

    def _serving(self, danger: str) -> list[str]:
        edit = Configuration(xml.empty())
        edit.apply(parse(model.START.partition("primitive shop")[0] + self.text), Mode.CREATE)
        edit.root.set("have-quorum", "1")
        for node, score in (("n1", "10000"), ("n2", "1000")):
            inject.node_up(edit.root, node)
            attributes.put(edit.target, attributes.transient(node, "master-data"), score)
        list(rounds(edit.root, int(time.time()), hopeful=False))
        edit.apply(parse(danger), Mode.UPDATE)
        inject.node_fail(edit.root, "n1")
        list(rounds(edit.root, int(time.time()), hopeful=False))
        copies = (leaf for top in state_in(edit.root).resources for leaf in top.leaves() if leaf.config_id == "data")
        return [node.name for each in copies for node in (each.promoted_on if each.parent else each.active_nodes)]


@dataclass(frozen=True)
class AgentWaits:
    """An agent holds the service back, or keeps the data. That needs its processes, so another test shows it."""

    file: str
    test: str

    def show(self, _: pytest.FixtureRequest) -> None:
        assert f"\ndef {self.test}(" in (ROOT / "tests" / self.file).read_text()


@dataclass(frozen=True)
class Remains:
    """It is physics, or follows from a choice by name. The page of limits says which."""

    name: str

    def show(self, _: pytest.FixtureRequest) -> None:
        lines = (ROOT / "docs/reliability.md").read_text().splitlines()
        assert any(f"`{self.name}`" in each and re.search(r"\| (physics|choice) \|", each) for each in lines)


def configured(text: str = "") -> Prepare:
    return lambda monkeypatch: model.Cluster(monkeypatch, text)


def edit(text: str, line: str) -> Refuses:
    return Refuses("multiple-active", f"configure {line}", configured(text))


def with_volume(monkeypatch: pytest.MonkeyPatch) -> model.Cluster:
    cluster = model.Cluster(monkeypatch)
    assert crm(model.PROTECT) == 0
    return cluster


def with_node_off(monkeypatch: pytest.MonkeyPatch) -> model.Cluster:
    cluster = Podman(monkeypatch)
    inject.node_down(cluster.cib, "n1")
    return cluster


def with_unmeasured_standby(monkeypatch: pytest.MonkeyPatch) -> model.Cluster:
    cluster = model.Cluster(monkeypatch, f"primitive data ocf:heartbeat:redis\n{COPIES}")
    for node, score in (("n1", "10000"), ("n2", "1000")):
        attributes.put(Configuration(cluster.cib, cluster.cib).target, attributes.transient(node, "master-data"), score)
    cluster.settle()
    return cluster


def with_renaming_in_maintenance(monkeypatch: pytest.MonkeyPatch) -> model.Cluster:
    cluster = model.Cluster(monkeypatch, "primitive old ocf:vigil:Dummy\nlocation here old inf: n1")
    assert crm("--force node maintenance n1") == 0
    text = model.START.replace("node 1: n1", "node 1: n1 attributes maintenance=true")
    monkeypatch.setattr("sys.stdin", Repeating(f"{text}primitive new ocf:heartbeat:Dummy"))
    return cluster


class Repeating(io.StringIO):
    def read(self, size: int | None = -1) -> str:
        return self.getvalue()


def with_bundle(monkeypatch: pytest.MonkeyPatch) -> model.Cluster:
    bundle = "bundle db podman image=db replicas=2 promoted-max=1 network control-port=3121 primitive data"
    cluster = model.Cluster(monkeypatch, f"primitive data ocf:heartbeat:redis\n{bundle}")
    for node in ("db-0", "db-1"):
        attributes.put(Configuration(cluster.cib, cluster.cib).target, attributes.transient(node, "master-data"), "5")
    cluster.settle()
    return cluster


def with_store(monkeypatch: pytest.MonkeyPatch) -> model.Cluster:
    return compose.without_drbd(monkeypatch, stores=["/srv/shop/shop.db"])


def with_layer_of_a_project(monkeypatch: pytest.MonkeyPatch) -> model.Cluster:
    cluster = compose.Cluster(monkeypatch)
    cluster.answers["n2"] = replace(compose.RUNNING, private=["shop-db-1:/var/lib/db"])
    return cluster


class WithoutDocker(compose.Cluster):
    """n1 lacks Docker, and its sources have another version than n2."""

    def call(self, method, /, **params):
        if method == "provisioning.compare":
            return asdict(Gap(packages=(Wanted("docker.io", "20", "26", Role.OWN),), manager="dpkg"))
        answer = super().call(method, **params)
        if (method, params.get("node"), params.get("units")) == ("application.inspect", "n1", "docker.service"):
            answer["units"]["docker.service"]["definition"] = ""
        return answer


class Podman(model.Cluster):
    """Each node has its own /srv/wiki. `copy` is the container on n2."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, text: str = "", copy: Copy | None = None) -> None:
        self.copy = copy
        super().__init__(monkeypatch, text)

    def read(self, method, params):
        if method == "folders.inspect":
            return asdict(Stock(dict.fromkeys(params["paths"].splitlines(), Content(exists=True))))
        if method != "guest.inspect":
            return super().read(method, params)
        if params["step"] == "find":
            return asdict(self.copy if self.copy and params["node"] == "n2" else Copy())
        return asdict(Fitness(storage={} if self.copy else {"/srv/wiki": LOCAL}))


def with_data_in_a_layer(monkeypatch: pytest.MonkeyPatch) -> model.Cluster:
    return Podman(monkeypatch, copy=Copy(True, {"name": "wiki", "image": "wiki"}, private=["wiki:/pages"]))


class Libvirt(model.Cluster):
    """The machine mail runs on n2. `behind`: the storage of its TPM."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, text: str = "", behind: str = LOCAL) -> None:
        self.firmware = {"/var/lib/libvirt/swtpm/1": behind}
        super().__init__(monkeypatch, text)

    def read(self, method, params):
        if method != "guest.inspect":
            return super().read(method, params)
        if params["step"] == "find":
            parameters = {"name": "mail", "definition": definition.pack("<domain><name>mail</name></domain>")}
            return asdict(Copy(True, parameters) if params["node"] == "n2" else Copy())
        return asdict(Fitness(firmware=self.firmware))


def without_fencing(monkeypatch: pytest.MonkeyPatch) -> model.Cluster:
    return Podman(monkeypatch, "property fencing-enabled=false")


MOUNT = "ocf:heartbeat:Filesystem params device=/dev/sdb fstype=ext4"
DISK = f"primitive disk {MOUNT} directory=/a"
VIP = "ocf:vigil:IPaddr params ip=192.0.2.77"
MYSQL = "primitive db ocf:heartbeat:mysql"
CONTAINER = "protect --container wiki --image wiki --volume /srv/wiki:/data"
COPIES = "clone db data meta promotable=true notify=true"
BEHIND = Waits(
    f"primitive data ocf:heartbeat:redis\n{COPIES}\n"
    "primitive delay ocf:vigil:Replication params resource=data op monitor interval=10s\nclone delays delay",
    "property data-copy-on-n2=behind",
)
BANNED = Waits(
    f"primitive data ocf:linbit:drbd\n{COPIES}",
    "location drbd-fence-by-handler-r0-db db rule role=Promoted -inf: #uname ne n1",
)
LOCAL_DATA = Waits(
    "primitive data systemd:notes\nlocation home data 9: n1",
    'property local-data_replication: local-data-notes.service="n1 /srv/notes"',
)
MIRROR = "unit/agents/storage/mirror/test_folder_choice.py"
TRANSFERS = "integration/folders/test_folder_transfers.py"

TWICE = (
    RefusesToMove(Kind.TWO_WRITERS),
    edit(DISK, "clone all disk"),
    edit(DISK, f"primitive again {MOUNT} directory=/b"),
    edit("primitive vm ocf:heartbeat:VirtualDomain params config=/vm.xml", "clone all vm"),
    edit(DISK, "primitive again ocf:heartbeat:Filesystem params device=/dev/sdc fstype=ext4 directory=/a/"),
    edit(f"primitive one {VIP}", f"primitive again {VIP}"),
    edit(f"primitive one {VIP}", "clone all one"),
    edit("", "primitive again systemd:shop"),
    edit(MYSQL, "primitive again ocf:heartbeat:mysql"),
    edit(MYSQL, "clone all db"),
    Refuses("multiple-active", "configure load replace -", with_renaming_in_maintenance),
    Refuses("multiple-active", CONTAINER, with_node_off),
)
LEFT_BEHIND = (
    RefusesToMove(Kind.LEFT_BEHIND),
    LOCAL_DATA,
    Refuses("state-left-behind", "configure delete shop-with-data", with_volume),
    Refuses("state-left-behind", CONTAINER, Podman),
    Refuses("state-left-behind", "protect --container wiki", with_data_in_a_layer),
    Refuses("state-left-behind", "protect --vm mail", Libvirt),
    Refuses("state-left-behind", "protect --compose /srv/shop", with_layer_of_a_project),
)
VERDICTS = {
    Kind.TWO_WRITERS: TWICE,
    Kind.DATA: (RefusesToMove(Kind.DATA), Refuses("versions-differ", "protect --compose /srv/shop", WithoutDocker)),
    Kind.DATA_BY_CLEANUP: (RefusesToMove(Kind.DATA_BY_CLEANUP),),
    Kind.UNLOGGED: (RefusesToMove(Kind.UNLOGGED),),
    Kind.LEFT_BEHIND: LEFT_BEHIND,
    Kind.LEFT_AT_SHUTDOWN: (LOCAL_DATA, Remains("left-at-shutdown")),
    Kind.UNOBSERVED: (Remains("unobserved"),),
    Kind.NO_SUCCESSOR: (BEHIND,),
    Kind.UNPROTECTED: (Remains("unprotected"),),
    Kind.UNWATCHED: (Remains("unwatched"),),
    Kind.LEFT_RUNNING: (Remains("left-running"),),
    Code.MULTIPLE_ACTIVE: TWICE,
    Code.UNEXPECTED_COPY: (Remains("unexpected-copy"),),
    Code.TICKET_RISK: (Remains("ticket-risk"),),
    Code.FENCING_DISABLED: (Refuses("fencing-disabled", f"{CONTAINER} --folder /srv/wiki", without_fencing),),
    Code.REPLICA_BEHIND: (
        RefusesToMove(Kind.DATA),
        BEHIND,
        Refuses("replica-behind", "configure clone dbs db meta promotable=true", configured(MYSQL)),
    ),
    Code.REPLICA_UNKNOWN: (
        Refuses("replica-unknown", "resource move db n2", with_unmeasured_standby),
        Refuses("replica-unknown", "node standby n1", with_bundle),
    ),
    Code.REPLICA_BANNED: (
        BANNED,
        Refuses(
            "replica-banned",
            f"configure delete {BANNED.danger.split()[1]}",
            configured(f"{BANNED.text}\n{BANNED.danger}"),
        ),
    ),
    Code.SPLIT_BRAIN: (
        AgentWaits(
            "storage/test_drbd.py", "test_the_advice_of_status_ends_a_split_brain_and_keeps_the_writes_of_the_clients"
        ),
    ),
    Code.LAST_COPY: (Remains("last-copy"),),
    Code.DURABILITY_LOWERED: (RefusesToMove(Kind.UNLOGGED), Remains("durability-lowered")),
    Code.DATA_KEPT_ASIDE: (AgentWaits(TRANSFERS, "test_what_a_new_source_has_never_seen_is_set_aside_on_all_nodes"),),
    Code.FOLDER_EMPTIED: (AgentWaits(MIRROR, "test_an_emptied_copy_does_not_serve"),),
    Code.FILES_NOT_COPIED: (Remains("files-not-copied"),),
    Code.STATE_LEFT_BEHIND: LEFT_BEHIND,
    Code.STORE_IN_MIRROR: (Refuses("store-in-mirror", "protect --compose /srv/shop", with_store),),
    Code.WAL_UNARCHIVED: (Remains("wal-unarchived"),),
    Code.SLOTS_NOT_COPIED: (Remains("slots-not-copied"),),
    **{each: (Remains(each),) for each in Code if each.startswith("backup-")},
    Code.DISK_FULL: (Remains("disk-full"),),
    Code.DATABASE_DISK: (Remains("database-disk"),),
}
WITHOUT_LOSS = {
    *(Kind.QUORUM, Kind.STRANDED, Kind.FENCING, Kind.NO_RESTART, Kind.NO_MOVE, Kind.MOVES_BACK, Kind.UNRECOVERED),
    *(Kind.NO_NODE, Kind.OTHERS, Kind.OTHERS_DOWN, Kind.RISK),  # These cost availability.
    *(Kind.LONG_WRITE, Kind.PROVISIONAL),  # Nobody has been told that the write or the change is safe.
    *(Kind.INVALID, Kind.EMPTIED, Kind.MISTAKE, Kind.DOUBT, Kind.NO_EFFECT),  # These are mistakes of an edit.
}


def list_proofs() -> Iterator[object]:
    """Yield each proof once, under the first name that has it."""
    seen = set()
    for name, proofs in VERDICTS.items():
        for number, each in enumerate(proofs):
            if each not in seen:
                seen.add(each)
                yield pytest.param(each, id=f"{name}-{number}")


def test_each_cost_and_each_finding_about_data_has_a_verdict() -> None:
    findings = {code for code, row in ROWS.items() if row.impact is Impact.DATA or row.heading is Heading.DATA}
    assert {*VERDICTS} == {*Kind, *findings} - WITHOUT_LOSS
    assert all(VERDICTS.values()) and NAMED.isdisjoint(WITHOUT_LOSS)
    refusals = (each for proofs in VERDICTS.values() for each in proofs if isinstance(each, Refuses | RefusesToMove))
    assert {each.code for each in refusals} == {*RiskCode}


@pytest.mark.parametrize("proof", list(list_proofs()))
def test_the_default_is_safe(proof, request: pytest.FixtureRequest) -> None:
    proof.show(request)


def test_a_container_gets_its_mirror_in_the_same_command(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Podman(monkeypatch)
    monkeypatch.setattr(
        folders.Arrangement, "prepare", lambda self, *_: self._write(Configuration(cluster.cib, cluster.cib))
    )
    monkeypatch.setattr(guests.Takeover, "prove", lambda *_: model.Report(()))
    assert crm(f"{CONTAINER} --folder /srv/wiki") == 0
    assert mirror_of(cluster.cib, "wiki").listed("paths") == ("/srv/wiki",)
    assert crm("protect --container wiki --image wiki:2 --force") == 0


def test_an_earlier_collision_does_not_block_its_repair(monkeypatch: pytest.MonkeyPatch) -> None:
    model.Cluster(monkeypatch, "\n".join(f"primitive {name} {MOUNT} directory=/{name}" for name in "abc"))
    for line in ("resource stop c", "configure rename c d", "configure delete d"):
        assert crm(f"--force {line}") == 0


@pytest.mark.parametrize(
    ("text", "behind", "options"),
    [
        ("", "inode 7 of nfs", ""),
        (f"primitive keys {MOUNT} directory=/var/lib/libvirt/swtpm", LOCAL, ""),
        ("", LOCAL, "--node n2"),
        ("", LOCAL, "--accept state-left-behind"),
    ],
)
def test_a_machine_is_refused_only_for_a_place_that_stays_and_is_undecided(monkeypatch, text, behind, options) -> None:
    cluster = Libvirt(monkeypatch, text, behind)
    monkeypatch.setattr(guests.Takeover, "prove", lambda *_: model.Report(()))
    assert crm(f"--force protect --vm mail {options}") == 0
    assert crm("--force protect --vm mail") == 0
    cluster.firmware["/var/lib/libvirt/qemu/nvram/mail_VARS.fd"] = LOCAL
    assert crm("--force protect --vm mail") == (0 if "--node" in options else 1)


def test_a_container_with_later_data_is_replaced_only_after_a_decision(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Podman(monkeypatch, copy=Copy(True, {"name": "wiki", "image": "wiki"}))
    monkeypatch.setattr(guests.Takeover, "prove", lambda *_: model.Report(()))
    assert crm("--force protect --container wiki") == 0
    cluster.copy = replace(cluster.copy, private=["wiki:/pages"])
    assert crm("--force protect --container wiki") == 0
    assert crm("--force protect --container wiki --image wiki:2") == 1
    assert crm("--force protect --container wiki --volume /srv/pages:/pages") == 0
