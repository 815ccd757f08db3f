"""An edit or an order passes only if each node that needs it knows it."""

import asyncio
import json
from types import SimpleNamespace

import pytest

from agents.common.version import OLDEST, VERSION
from agents.keeper import facts
from crm.admin.commands.costs import Kind
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar import statements
from crm.admin.verbs import version_gate
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.problems import VerbError
from crm.admin.verbs.resources import state_in
from crm.api.client import Client
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.config import releases
from crm.daemon.base.peers import Peers
from crm.daemon.controller import member_releases
from crm.forecast.review import problems
from crm.health.finding import Level
from crm.health.status import notices
from crm.shell import main

PLAIN = "primitive db ocf:vigil:PostgreSQL params port=5432"
SET = f'{PLAIN} settings="work_mem=9MB"'
MARIA = "primitive db ocf:vigil:MariaDB params certificate_names=n1=a"
BAN = "location ban db -inf: n1"
CHECK = next(each for each in problems.CHECKS if each.name == "versions")
COPY = "crm database copy"


@pytest.fixture(autouse=True)
def made_up_rows(monkeypatch):
    """Pretend that these features are new, so that the tests do not change with the real table."""
    scoped = "ocf:vigil:Notify address=ADDRESS%INTERFACE"
    rows = {
        "0.6.1": ("ocf:vigil:PostgreSQL settings", "ocf:vigil:MariaDB", "ocf:vigil:IPaddr vmac", COPY),
        "0.6.2": (
            *("ocf:vigil:MariaDB certificate_names", "stonith:fence_vigil_libvirt", scoped),
            *("property spare-check-action", "meta await-needs"),
        ),
    }
    monkeypatch.setattr(releases, "SINCE", {each: release for release, added in rows.items() for each in added})
    monkeypatch.setattr(releases, "NEW_VALUES", {"ocf:vigil:Notify address": ("%", scoped)})


def cluster(n1=None, **more):
    status = {"node": "n2", "releases": {"n2": VERSION} | ({} if n1 is None else {"n1": n1}), **more}
    return SimpleNamespace(call=lambda method: status)


def configured(text):
    edit = Configuration(xml.empty("c"))
    edit.apply(statements.parse(f"node 1: n1\nnode 2: n2\n{text}"), Mode.UPDATE)
    return edit.root


def judged(before, after, target):
    edit = Configuration(configured(before), configured(after))
    return list(CHECK.find(edit.root, problems.Scope(target, edit)))


@pytest.mark.parametrize(
    ("release", "before", "after"),
    [
        ("0.6.0", PLAIN, SET),
        ("0.6.0", SET, SET.replace("9MB", "8MB")),
        ("0.6.0", "", MARIA),
        ("0.6.1", "", MARIA),
        ("0.6.1", "", f"{MARIA}\nclone copies db meta promotable=true\nlocation l copies role=Promoted -inf: n1"),
        ("0.6.1", "", f"{MARIA}\nlocation l db rule -inf: not_defined pingd"),
        ("0.6.1", f"{MARIA}\n{BAN}", MARIA),
        ("0.6.1", "", "rsc_template t ocf:vigil:MariaDB params certificate_names=n1=a\nprimitive db @t"),
        ("0.6.1", "", "primitive f stonith:fence_vigil_libvirt params hosts=a"),
        ("0.6.1", "", "primitive n ocf:vigil:Notify params address=fe80::1%eth0"),
        ("0.6.0", "", "primitive ip ocf:vigil:IPaddr\ngroup g ip params vmac=1"),
        ("0.6.0", "", "property spare-check-action=recover"),
        ("0.6.1", PLAIN, f"{PLAIN} meta await-needs=true"),
    ],
)
def test_what_a_node_does_not_know_is_one_mistake(release, before, after):
    (found,) = judged(before, after, cluster(release))
    assert found.kind is Kind.MISTAKE and f"n1 has {release}" in found.text
    (off,) = judged(before, after, cluster(last_releases={"n1": release}))
    assert off.kind is Kind.MISTAKE and "when it last answered" in off.text
    assert not judged(before, after, cluster(VERSION, last_releases={"n1": release}))


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("", PLAIN),
        (SET, PLAIN),
        (SET, f"{SET}\nlocation l db 5: n2"),
        ("", f"{SET}\n{BAN}"),
        ("", f"{SET}\nclone copies db\nlocation l copies rule -inf: #uname ne n2"),
        ("", f"{SET}\nproperty symmetric-cluster=false\nlocation l db 0: n2"),
        ("", "primitive n ocf:vigil:Notify params address=fe80::1"),
    ],
)
def test_an_edit_passes_if_it_asks_nothing_new_of_the_older_node(before, after):
    assert not judged(before, after, cluster("0.6.0"))


def test_an_unknown_release_is_a_warning():
    assert [each.kind for each in judged(PLAIN, SET, cluster())] == [Kind.DOUBT]


def test_an_ordinary_edit_does_not_ask_the_cluster():
    assert not judged(SET, f"{SET} meta target-role=Stopped", object())


@pytest.mark.parametrize("line", ["configure verify", "configure verify --json", "verify"])
@pytest.mark.parametrize(("release", "code"), [("0.6.0", 1), (VERSION, 0)])
def test_verify_names_what_a_returned_node_lacks(monkeypatch, capsys, line, release, code):
    def call(_, method, /, **params):
        return (cluster(release) if method == "status" else DocumentTarget(configured(SET))).call(method, **params)

    monkeypatch.setattr(Client, "call", call)
    monkeypatch.setattr(problems, "CHECKS", [CHECK])
    assert main.start(["--run-dir", "/nonexistent", *line.split()]) == code
    assert ("settings needs Vigil 0.6.1" in capsys.readouterr().out) is bool(code)


def test_an_order_needs_a_node_and_a_keeper_that_know_it():
    with pytest.raises(VerbError, match="Upgrade n1"):
        version_gate.require(cluster("0.6.0"), COPY, "db", ["n1"])
    upgraded = cluster(VERSION, older_keepers={"db": {"n1": "0.6.0", "n2": "0.6.1"}})
    with pytest.raises(VerbError, match="renew-keepers"):
        version_gate.require(upgraded, COPY, "db", ["n1"])
    version_gate.require(upgraded, COPY, "db", ["n2"])
    version_gate.require(upgraded, COPY, "other", ["n1"])


def test_each_running_keeper_has_a_release():
    attributes = {
        "new-report": facts.text_of(facts.Report(running=True)),
        "stopped-report": facts.text_of(facts.Report()),
        "unnamed-report": json.dumps({"running": True}),
        "a-report": "weekly",
        "b-report": "[1]",
        "c-report": None,
    }
    assert dict(member_releases.keepers(attributes)) == {"new": VERSION, "unnamed": "0"}


def peers_with(call):
    peers = Peers(lambda member, payload: None)
    peers.call = call
    return peers


def controller_with(processes):
    """Return a synchronised controller whose members have these ids of crm processes."""
    facts = {member: SimpleNamespace(crm_id=crm_id) for member, crm_id in processes.items()}
    return SimpleNamespace(view=SimpleNamespace(group=frozenset(facts)), synced=True, facts=lambda: facts)


def test_only_a_new_process_is_asked_for_its_release():
    running, asked = {2: "0.6.0", 3: "0.6.0", 4: "0.6.0"}, []

    async def describe(member, *_):
        asked.append(member)
        return {"release": running[member]}

    node = SimpleNamespace(settings=SimpleNamespace(node_id=1), peers=peers_with(describe), name_of="n{}".format)
    known = member_releases.MemberReleases(node)
    node.controller = controller_with({1: "a", 2: "b", 3: "c", 4: "d"})
    asyncio.run(known.present())
    running[3] = "0.6.1"
    node.controller = controller_with({1: "a", 2: "b", 3: "upgraded"})
    assert asyncio.run(known.present()) == {"n1": VERSION, "n2": "0.6.0", "n3": "0.6.1"}
    assert asked == [2, 3, 4, 3]


def test_a_restarted_daemon_knows_the_release_of_a_node_that_is_off(tmp_path, monkeypatch):
    class Idle(asyncio.Condition):
        async def wait(self):
            raise EOFError

    async def describe(*_):
        return {"release": "0.6.1"}

    def known_with(*group):
        known = member_releases.MemberReleases(
            SimpleNamespace(
                settings=SimpleNamespace(node_id=2, state_dir=tmp_path),
                controller=controller_with(dict.fromkeys(group, "first")),
                peers=peers_with(describe),
                name_of="n{}".format,
                changed=Idle(),
            )
        )
        with pytest.raises(EOFError):
            asyncio.run(known.remember())
        return known.last

    monkeypatch.setattr(member_releases, "PAUSE_S", 0)
    assert known_with(1, 2) == known_with(2) == {"n1": "0.6.1", "n2": VERSION}


def test_an_older_keeper_has_one_finding():
    about = {"releases": {"n1": VERSION}, "older_keepers": {"db": {"n1": "0.6.0"}}}
    found = notices.read(
        state_in(xml.parse(b"<cib><configuration/><status/></cib>")),
        StatusAnswer.decode(about),
        quorate=True,
        live=True,
    )
    assert [(each.subject, each.item) for each in found if each.code == "older-keeper"] == [("n1", "db")]


def test_a_member_or_a_keeper_before_the_oldest_release_is_an_error():
    about = {
        "releases": {"n1": VERSION, "n2": OLDEST, "n3": "0.5.0"},
        "last_releases": {"off": "0.5.0"},
        "older_keepers": {"db": {"n1": OLDEST, "n2": "0.5.0"}},
    }
    found = notices.read(
        state_in(xml.parse(b"<cib><configuration/><status/></cib>")),
        StatusAnswer.decode(about),
        quorate=True,
        live=True,
    )
    told = {(each.subject, each.item, each.severity) for each in found if each.code == "unsupported-version"}
    assert told == {("n3", "", Level.ERROR), ("n2", "db", Level.ERROR)}
