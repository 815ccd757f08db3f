"""Every shared command has the same effect and the same costs in all four clients, apart from the table of costs.

All clients talk to one real API server, the network API through a real gateway. The test compares what arrives there.
"""

import contextlib
import html
import io
import re
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace
from functools import cache
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from gateway_standin import Node
from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm import client as network
from crm.admin.commands import nodes, resources
from crm.admin.commands.cluster import BeginMaintenance, ChangeTicket
from crm.admin.commands.command import Command
from crm.admin.commands.costs import Client, Kind, Stance
from crm.admin.commands.risks import codes_of
from crm.admin.commands.values import Configure
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import attributes
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.constraints.bans import read_bans
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.target import Cluster
from crm.api.server import Call
from crm.cib import xml
from crm.config import releases
from crm.console import drafts
from crm.console.commands import understand, understood
from crm.console.html import Html
from crm.console.pages.action import PlanPage
from crm.core.controller import status
from crm.core.controller.transitions import graph
from crm.forecast.review.command import review
from crm.forecast.review.problems import CHECKS, Use, of_edit
from crm.policy import forecast, inject
from crm.policy.schedule import schedule
from crm.policy.simulate import execute
from crm.shell.commandline import tree
from crm.shell.shell import Shell
from messaging.quorum import forecast as votes
from messaging.quorum.votes import Rules

COMMON = """
node 1: n1
node 2: n2
primitive web ocf:vigil:Dummy
order db-web Mandatory: db web
location db-n1 db 100: n1
location web-n2 web 100: n2
property fencing-enabled=false no-quorum-policy=freeze
"""
PLAIN = "primitive db ocf:vigil:Dummy"
STATES = {
    "healthy": PLAIN,
    "one possible node": f"{PLAIN}\nlocation never db -inf: n2",
    "no quorum": PLAIN,
    "failed": PLAIN,
    "standby behind": "primitive data ocf:linbit:drbd\nclone db data meta promotable=true",
    "migrating": f"{PLAIN} meta allow-migrate=true",
    "arriving": f"{PLAIN} meta allow-migrate=true",
    "default lifetime": f"{PLAIN}\nproperty move-lifetime=1h",
}
SITE = """
primitive db ocf:vigil:Dummy params state=/run/db op monitor interval=10s timeout=20s
primitive a ocf:heartbeat:Filesystem params device=/dev/a directory=/mnt/a fstype=ext4
primitive b ocf:heartbeat:Filesystem params device=/dev/b directory=/mnt/b fstype=ext4 meta allow-migrate=false
primitive old ocf:vigil:Dummy params stat=1
primitive tell ocf:vigil:Notify params address=fe80::1
primitive disk ocf:vigil:Volume params volume=disk device=/dev/drbd100 folders=/srv/x
primitive x ocf:vigil:Dummy meta resource-stickiness=1
group pair x meta resource-stickiness=1
primitive pg ocf:vigil:PostgreSQL params pgdata=/srv/pg first_primary=n1 password=sesame listen=cluster,192.0.2.1
clone pg-copies pg meta promotable=true
primitive ip ocf:vigil:IPaddr params ip=192.0.2.1
colocation ip-with-pg inf: ip pg-copies:Promoted
primitive power stonith:fence_vigil_lab op monitor interval=1h
property stop-all-resources=true
"""
"""The state for edits. Nothing runs, so they cost nothing else. `old` has a mistake already."""
MIGRATIONS = {"migrating": "db_migrate_to_0", "arriving": "db_migrate_from_0"}
"""States with a live migration, and the operation that is under way."""


def settle(cib: etree._Element, later_s: int = 0) -> None:
    assert list(forecast.rounds(cib, int(time.time()) + later_s))[-1].at_rest


@cache
def cluster_in(state: str) -> etree._Element:
    configuration = Configuration(xml.empty())
    configuration.apply(parse({**STATES, "edited": SITE}[state] + COMMON), Mode.CREATE)
    cib, now = configuration.root, int(time.time())
    for name, score in (("n1", "10000"), ("n2", "1000")):
        inject.node_up(cib, name)
        attributes.put(configuration.target, attributes.transient(name, "master-data"), score)
    cib.set("have-quorum", "1")
    settle(cib)
    if state == "no quorum":
        cib.set("have-quorum", "0")
    elif state == "failed":
        inject.operation(cib, "db", inject.OperationSpec("db", "start", 0, "n1", 1), now)
    elif state in MIGRATIONS:
        moves.move(configuration.target, "db", "n2")
        transition = schedule(cib, now)
        actions = (each.action for each in graph.parse(transition.to_xml()).synapses)
        ordered = next(each for each in actions if each.key == MIGRATIONS[state])
        running = next(each for each in transition.synapses if each.id == ordered.id)
        transition.inputs[running.synapse].append(running)  # It waits for itself, so nothing after it happens.
        execute(cib, transition, now, realistic=True)
        status.apply(cib, [status.pending(ordered, f"{ordered.id}:7:0:00000000-0000-4000-8000-000000000001")])
    return cib


class Site(Node):
    """Also knows its votes, and records the requests that a document cannot carry out."""

    requests: list[tuple[str, dict[str, Any]]]
    certificate: Path
    rules: Rules

    def serve_more(self) -> None:
        async def record(call: Call) -> Any:
            self.requests.append((call.method, dict(call.params)))
            return {}

        async def quorum(call: Call) -> Any:
            standing = votes.standing_document(votes.whole({1: 1, 2: 1}, 2, self.rules))
            quorate = self.document.get("have-quorum") == "1"
            return {"standing": standing, "names": {"1": "n1", "2": "n2"}, "members": [1, 2], "quorate": quorate}

        async def secret(call: Call) -> Any:
            raise ApiError(errors.NOT_FOUND, "there is no such secret")

        self._server.method("secret.get", secret)
        for name, handler in {"resource.cleanup": record, "node.fence": record, "messaging.query": quorum}.items():
            self._server.method(name, handler)
        # The history has whole seconds. A migration ends differently if the next operations fall into its second.
        self.on_wait = lambda cib: settle(cib, later_s=1)
        self.certificate = self.user("alice")
        self._users = deepcopy(self.document.find("configuration/crm_config"))

    def begin(self, state: str) -> None:
        cib = deepcopy(cluster_in(state))
        cib.find("configuration/crm_config").extend(deepcopy(self._users))
        self.document[:] = list(cib)
        self.document.attrib.update(cib.attrib)
        self.requests = []
        self.other_release = "0.6.0" if state == "edited" else "0.7.0"
        self.rules = Rules(two_node=True, wait_for_all=True) if state == "edited" else Rules()

    def effect(self) -> tuple[object, ...]:
        """Return the CIB and the requests, without owners and times."""
        cib = xml.parse(xml.to_text(self.document), comments=False)
        text = xml.configuration_bytes(cib).decode()
        tickets = [(each.get("granted"), each.get("standby")) for each in cib.iter("ticket_state")]
        calls = sorted(each.get("call-id") for each in cib.iter("lrm_rsc_op"))
        return re.sub(r' end="[^"]+"', ' end=""', text), tickets, calls, list(self.requests)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with Site(tmp_path_factory.mktemp("clients")) as made:
        made.serve_more()
        yield made


@dataclass(frozen=True)
class Shared:
    """A command, and its form for `crm` and the console, for the tools, and for the network API."""

    value: Command[object]
    words: str
    tool: str = ""
    call: Callable[[network.Cluster], Any] | None = None


META = "crm_resource -r db --meta -p"
MOVE = Shared(
    resources.Move("db", "n2"), "resource move db n2", "crm_resource -M -r db -N n2", lambda c: c.move("db", "n2")
)
BACK = Shared(
    resources.Move("db", "n1"), "resource move db n1", "crm_resource -M -r db -N n1", lambda c: c.move("db", "n1")
)


def forever(move: Shared) -> Shared:
    """Return a move in the form in which all clients agree. Without a lifetime, only that of `crm_resource` lasts."""
    value = replace(move.value, lifetime="forever")
    return Shared(value, f"{move.words} forever", move.tool, lambda c: c.move("db", value.node, lifetime="forever"))


BAN = Shared(
    resources.Ban("db", "n1"), "resource ban db n1", "crm_resource -B -r db -N n1", lambda c: c.ban("db", "n1")
)
RESTART = Shared(resources.Restart("db"), "resource restart db", "crm_resource --restart -r db")
STANDBY = Shared(nodes.Standby(("n1",)), "node standby n1", "crm_standby -N n1 -v on", lambda c: c.standby("n1"))
FENCE = Shared(nodes.Fence("n1"), "node fence n1", "stonith_admin -B n1", lambda c: c.fence("n1"))
UNMANAGE = Shared(
    resources.unmanage("db"), "resource unmanage db", f"{META} is-managed -v false", lambda c: c.unmanage("db")
)
CLEANUP = Shared(resources.Cleanup("db"), "resource cleanup db", "crm_resource -C -r db", lambda c: c.cleanup("db"))
SHARED = (
    *(forever(MOVE), BAN, RESTART, STANDBY, FENCE, UNMANAGE, CLEANUP),
    Shared(
        resources.Ban("db", "n2", "1h"),
        "resource ban db n2 1h",
        "crm_resource -B -r db -N n2 -u PT1H",
        lambda c: c.ban("db", "n2", lifetime="1h"),
    ),
    Shared(resources.Clear("db"), "resource clear db", "crm_resource -U -r db", lambda c: c.clear("db")),
    Shared(resources.start("db"), "resource start db", f"{META} target-role -v Started", lambda c: c.start("db")),
    Shared(resources.stop("db"), "resource stop db", f"{META} target-role -v Stopped", lambda c: c.stop("db")),
    Shared(resources.manage("db"), "resource manage db", f"{META} is-managed -v true", lambda c: c.manage("db")),
    Shared(nodes.Online(("n1",)), "node online n1", "crm_standby -N n1 -D", lambda c: c.online("n1")),
    Shared(
        nodes.Maintain(("n1",)),
        "node maintenance n1",
        "crm_attribute -N n1 -n maintenance -v true",
        lambda c: c.maintenance("n1"),
    ),
    Shared(nodes.Ready(("n1",)), "node ready n1", "crm_attribute -N n1 -n maintenance -v off", lambda c: c.ready("n1")),
    Shared(BeginMaintenance(), "maintenance on", "crm_attribute -n maintenance-mode -v true"),
    Shared(
        ChangeTicket("standby", "t"), "site ticket standby t", "crm_ticket -t t -s", lambda c: c.standby_ticket("t")
    ),
)
ROLES = (
    Shared(
        resources.promote("db"), "resource promote db", f"{META} target-role -v Promoted", lambda c: c.promote("db")
    ),
    Shared(resources.demote("db"), "resource demote db", f"{META} target-role -v Unpromoted", lambda c: c.demote("db")),
)
CASES = [
    *((state, each) for state in STATES if state not in ("default lifetime", "arriving") for each in SHARED),
    *(("standby behind", each) for each in ROLES),
    *((state, forever(BACK)) for state in MIGRATIONS),
]


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


def typed(site: Site, line: str, answer: str | None) -> tuple[bool, str]:
    """Run a program, at a terminal if there is an `answer`. Return whether it succeeded, and its output."""
    program, *words = line.split()
    stream = io.StringIO if answer is None else Terminal
    output = stream()
    with pytest.MonkeyPatch.context() as patch, contextlib.closing(Shell()) as shell, contextlib.ExitStack() as opened:
        # A tool leaves its connection to the end of its process.
        patch.setattr("crm.admin.verbs.target.Cluster", lambda **how: opened.enter_context(Cluster(**how)))
        patch.setenv("VIGIL_RUN_DIR", str(site.folder))
        for name, value in (("stdin", stream(f"{answer}\n")), ("stdout", output), ("stderr", output)):
            patch.setattr(sys, name, value)
        code = tree.run(words, shell) if program == "crm" else import_module(f"crm.shell.tools.{program}").main(words)
    return code == 0, output.getvalue()


def send(
    site: Site, client: Client, shared: Shared, *, agrees: bool = True, accept: Sequence[str] = ()
) -> tuple[bool, str]:
    """Send a command through a client. Return whether it succeeded, and what the user was told."""
    answer, options = "y" if agrees else "n", "".join(f" --accept {each}" for each in accept)
    if client in (Client.SHELL, Client.SHELL_IN_SCRIPT):
        return typed(site, f"crm {shared.words}{options}", answer if client is Client.SHELL else None)
    if client in (Client.TOOL, Client.TOOL_IN_SCRIPT):
        return typed(site, shared.tool + options, answer if client is Client.TOOL else None)
    try:
        if client is Client.CAREFUL_API:
            with network.Cluster(site.host, site.certificate, careful=True) as cluster:
                return True, " ".join(each.message for each in shared.call(cluster.accepting(*accept)) or ())
        with Cluster(str(site.folder)) as target:
            button = understand(shared.words)
            page = PlanPage(pages(), button, "").parts(
                SimpleNamespace(may_change=True, writes=None, status=SimpleNamespace(standbys=())), target
            )["plan"]
            button.run(target, "alice", lose=agrees, accept=accept)
            return True, html.unescape(page)
    except ApiError as error:
        return False, error.message


pages = cache(Html)


def clients_of(shared: Shared) -> list[Client]:
    """Return the clients that have a command, and follow the table for it."""
    left_out = {Client.CAREFUL_API} if shared.call is None else set()
    if shared is FENCE:  # `crm` asks about it in any case, and handlers of DRBD are never refused.
        left_out |= {Client.SHELL, Client.SHELL_IN_SCRIPT, Client.TOOL_IN_SCRIPT}
    return [each for each in Client if each not in left_out]


@pytest.mark.long
@pytest.mark.parametrize(("state", "shared"), CASES, ids=[f"{state}: {each.words}" for state, each in CASES])
def test_all_clients_agree(site: Site, state: str, shared: Shared, monkeypatch: pytest.MonkeyPatch) -> None:
    # Only the shell follows a migration, and this site carries out its plan when somebody waits.
    monkeypatch.setattr("crm.shell.migrating.idle_by", lambda *_: True)
    if state == "no quorum":  # A forced restart ends with an error there. This test is about what permits it.
        monkeypatch.setattr("crm.forecast.review.outcome.confirm", lambda *_: None)
    site.begin(state)
    untouched = site.effect()
    with Cluster(str(site.folder)) as target:
        found = review(shared.value, target)
        found.costs()  # Some of them need the connection.
    accept = codes_of(found.risks())  # test_named_risks.py has the refusals.
    words = shared.words + "".join(f" --accept {each}" for each in accept)
    previewed, _ = typed(site, f"crm --preview {words}", None)
    assert site.effect() == untouched
    done, told = typed(site, f"crm --force {words}", None)
    assert done, told
    assert all(each.text in told for each in found.costs(Client.SHELL_IN_SCRIPT.kinds(Stance.REFUSES)))
    changed = site.effect()
    for client in clients_of(shared):
        site.begin(state)
        refused = found.costs(client.kinds(Stance.REFUSES))
        if found.costs(client.kinds(Stance.ASKS)):
            assert not send(site, client, shared, agrees=False, accept=accept)[0], client
            assert site.effect() == untouched, client
        done, told = send(site, client, shared, accept=accept)
        assert done == (not refused), (client, told)
        assert site.effect() == (untouched if refused else changed), client
        for each in refused or found.costs(client.kinds(Stance.WARNS, Stance.ASKS)):
            assert each.text in told, client
        assert not [each for each in found.costs(client.kinds(Stance.SILENT)) if each.text in told], client
        assert client is not Client.SHELL_IN_SCRIPT or previewed == done


@pytest.mark.parametrize(
    ("state", "shared", "kinds"),
    [
        ("healthy", CLEANUP, set()),
        ("healthy", RESTART, {Kind.OTHERS}),
        ("healthy", UNMANAGE, {Kind.UNPROTECTED}),
        ("failed", UNMANAGE, {Kind.UNRECOVERED}),
        ("one possible node", BAN, {Kind.NO_NODE, Kind.OTHERS, Kind.OTHERS_DOWN}),
        ("one possible node", MOVE, {Kind.NO_MOVE}),
        ("one possible node", STANDBY, {Kind.STRANDED, Kind.OTHERS}),
        ("standby behind", STANDBY, {Kind.DATA}),
        ("standby behind", FENCE, {Kind.DATA, Kind.QUORUM}),
    ],
)
def test_the_states_have_these_costs(site: Site, state: str, shared: Shared, kinds: set[Kind]) -> None:
    site.begin(state)
    with Cluster(str(site.folder)) as target:
        assert {each.kind for each in review(shared.value, target).costs()} == kinds


def test_a_move_that_cannot_happen_fails_with_its_reason(site: Site) -> None:
    site.begin("one possible node")
    untouched = site.effect()
    done, told = typed(site, "crm resource move db n2", None)
    assert not done and "never bans it from n2" in told and site.effect() == untouched


def test_a_move_to_a_node_in_standby_cannot_happen() -> None:
    cluster = DocumentTarget(cib := deepcopy(cluster_in("healthy")), check=False)
    nodes.Standby(("n2",)).assume(cluster)
    settle(cib)
    (cost,) = review(MOVE.value, cluster).costs()
    assert cost.kind is Kind.NO_MOVE and "stays on n1. n2 is in standby" in cost.text


@pytest.mark.parametrize("before", ["crm resource stop db", "crm resource unmanage db", "crm maintenance on"])
def test_a_move_may_wait_for_a_start_or_for_the_end_of_a_maintenance(site: Site, before: str) -> None:
    site.begin("healthy")
    assert typed(site, before, None)[0]
    assert typed(site, "crm resource move db n2", None)[0]


def test_the_plan_of_a_restart_has_both_halves_for_dependents_too() -> None:
    steps = review(RESTART.value, DocumentTarget(cluster_in("healthy"))).steps
    assert [(each.change, each.what, each.origin, each.destination) for each in steps] == [
        ("Stop", "db", "n1", ""),
        ("Stop", "web", "n2", ""),
        ("Start", "db", "", "n1"),
        ("Start", "web", "", "n2"),
    ]


def test_a_move_back_migrates_live() -> None:
    steps = review(BACK.value, DocumentTarget(cluster_in("migrating"))).steps
    assert [(each.change, each.origin, each.destination) for each in steps if each.what == "db"] == [
        ("Migrate", "n2", "n1")
    ]


@pytest.mark.parametrize("client", [Client.SHELL_IN_SCRIPT, Client.CONSOLE, Client.CAREFUL_API])
def test_a_move_to_the_present_node_has_the_default_lifetime_and_an_owner(site: Site, client: Client) -> None:
    site.begin("default lifetime")
    assert send(site, client, BACK)[0]
    (now,), (later,) = (read_bans(site.document, int(time.time()) + ahead_s) for ahead_s in (0, 3700))
    assert (bool(now.owner), now.expired, later.expired) == (True, False, True)


@pytest.mark.parametrize("client", [Client.SHELL_IN_SCRIPT, Client.CONSOLE, Client.CAREFUL_API])
def test_a_move_without_a_lifetime_ends_by_itself(site: Site, client: Client) -> None:
    site.begin("healthy")
    assert send(site, client, BACK)[0]
    assert [(each.passing, each.until) for each in read_bans(site.document, 0)] == [(True, "")]


def test_crm_resource_moves_as_in_pacemaker(site: Site) -> None:
    site.begin("default lifetime")
    assert not send(site, Client.TOOL_IN_SCRIPT, BACK)[0]
    assert send(site, Client.TOOL_IN_SCRIPT, MOVE)[0]
    assert len(site.document.find(".//rsc_location[@id='cli-prefer-db']")) == 0, "it has neither an end nor an owner"


def test_a_cost_that_appears_during_the_question_is_not_accepted(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    site.begin("healthy")
    monkeypatch.setattr("builtins.input", lambda _: site.begin("standby behind") or "y")
    done, told = send(site, Client.SHELL, STANDBY)
    assert not done
    assert "n2 is not connected" in told
    assert site.document.find(".//nvpair[@name='standby']") is None


# --- the problems of an edit ------------------------------------------------------------------------------------------

PARAM = "crm_resource -r {} -p {} -v {}"
EDITS = {
    "grammar": (Kind.INVALID, "configure property no-quorum-policy=never", ""),
    "overlooked": (Kind.DOUBT, "configure property cluster_delay=5s", "crm_attribute -n cluster_delay -v 5s"),
    "relations": (Kind.DOUBT, "configure order back Mandatory: web db", ""),
    "agents": (Kind.MISTAKE, "resource param db set stat 1", PARAM.format("db", "stat", 1)),
    "roles": (Kind.MISTAKE, "resource param pg set never_promoted n9", PARAM.format("pg", "never_promoted", "n9")),
    "volumes": (Kind.MISTAKE, "resource param disk set folders /srv/y", PARAM.format("disk", "folders", "/srv/y")),
    "unserved addresses": (Kind.MISTAKE, "resource param ip set ip 192.0.2.2", PARAM.format("ip", "ip", "192.0.2.2")),
    "versions": (
        Kind.MISTAKE,
        "resource param tell set address fe80::1%a",
        PARAM.format("tell", "address", "fe80::1%a"),
    ),
    "named resources": (Kind.DOUBT, "resource param tell set checks gone", PARAM.format("tell", "checks", "gone")),
    "without effect": (Kind.NO_EFFECT, "configure set pair.resource-stickiness 9", ""),
    "risks": (Kind.RISK, "configure set b.allow-migrate true", "crm_resource -r b -m -p allow-migrate -v true"),
    "duels": (Kind.RISK, "configure property fencing-enabled=true", "crm_attribute -n fencing-enabled -v true"),
    "secrets": (Kind.RISK, "resource param db set state lrm://", PARAM.format("db", "state", "lrm://")),
}
"""For each check: the kind of its problem, and an edit that has it, for `crm` and the console and for the tools."""
FORM = "the console's form"


@dataclass(frozen=True)
class Statement(Configure[None]):
    """An edit for which the console has no button."""

    text: str

    def edit(self, configuration: Configuration) -> None:
        configuration.apply(parse(self.text), Mode.CREATE)


def replacing(wanted: etree._Element) -> Callable[[network.Cluster], Any]:
    text = xml.to_text(wanted.find("configuration"))
    return lambda cluster: cluster.change("replace", xml=text, scope="configuration").items


def send_form(site: Site, wanted: etree._Element) -> tuple[bool, str]:
    with Cluster(str(site.folder)) as target:
        cib, draft = drafts.current(target), drafts.Draft(Configuration(wanted).text(), whole=True)
        found = drafts.examine(target, cib, draft)
        try:
            drafts.commit(target, cib, draft, found.digest)
        except ApiError as error:
            return False, error.message
    return True, " ".join(found.warnings)


def test_each_check_of_an_edit_has_an_example() -> None:
    assert {each.name for each in CHECKS if Use.EDIT in each.uses} == {*EDITS, "emptied"}


@pytest.mark.parametrize(
    "check",
    [
        pytest.param(each, marks=pytest.mark.needs("ocf:heartbeat:Filesystem")) if each == "risks" else each
        for each in EDITS
    ],
)
def test_all_clients_find_the_problem_of_an_edit(site: Site, check: str, monkeypatch: pytest.MonkeyPatch) -> None:
    # The real table of releases may be empty, so this pretends that a form of a value is new.
    monkeypatch.setattr(releases, "SINCE", {"a scoped address": "0.7.0"})
    monkeypatch.setattr(releases, "NEW_VALUES", {"ocf:vigil:Notify address": ("%", "a scoped address")})
    kind, words, tool = EDITS[check]
    site.begin("edited")
    untouched = site.effect()
    button = understood(words)
    command = button.value if button else Statement(words.removeprefix("configure "))
    with Cluster(str(site.folder)) as target:
        found = review(command, target)
        (problem,) = found.problems()
    assert problem.kind is kind
    shared = Shared(command, words, tool, replacing(found.after))
    left_out = {*(() if tool else (Client.TOOL, Client.TOOL_IN_SCRIPT)), *(() if button else (Client.CONSOLE,))}
    if kind is Kind.INVALID:  # The network API leaves this to the daemon, whose stand-in checks nothing.
        left_out.add(Client.CAREFUL_API)
    if check == "versions":  # The gateway is another process, which has the real table.
        left_out.add(Client.CAREFUL_API)
    for client in (*(each for each in Client if each not in left_out), FORM):
        site.begin("edited")
        column = Client.CONSOLE if client is FORM else client
        done, told = send_form(site, found.after) if client is FORM else send(site, client, shared)
        refused = kind in column.kinds(Stance.REFUSES)
        assert (done, site.effect() == untouched) == (not refused, refused), (client, told)
        assert told.count(problem.message) == (refused or kind in column.kinds(Stance.WARNS)), (client, told)


def test_a_button_is_refused_without_a_look_at_its_plan(site: Site) -> None:
    site.begin("edited")
    with Cluster(str(site.folder)) as target, pytest.raises(ApiError, match="crm --force resource param db set stat 1"):
        understand(EDITS["agents"][1]).run(target, "alice", lose=True)
    assert typed(site, f"crm --force {EDITS['agents'][1]}", None)[0]


def test_all_clients_find_that_an_edit_removes_all_resources(site: Site, tmp_path: Path) -> None:
    site.begin("healthy")
    edit = Configuration(site.document)
    edit.delete(["db", "web"])
    edit.erased = False
    (problem,) = of_edit(edit)
    (tmp_path / "empty.crm").write_text(edit.text())
    for done, told in (
        typed(site, f"crm -F configure load replace {tmp_path}/empty.crm", None),
        send_form(site, edit.root),
    ):
        assert not done
        assert problem.text in told
    attributes.put(DocumentTarget(edit.root), attributes.option("stop-all-resources"), "true")
    assert typed(site, "crm configure property stop-all-resources=true", None)[0]
    settle(site.document)  # Otherwise the stops are a cost, which the network API refuses.
    done, told = send(site, Client.CAREFUL_API, Shared(STANDBY.value, "", call=replacing(edit.root)))
    assert (done, told) == (True, "the change removes all 2 resources (db, web)")


@pytest.mark.parametrize("client", [Client.SHELL_IN_SCRIPT, Client.CONSOLE, Client.CAREFUL_API])
def test_an_earlier_mistake_keeps_nobody_from_stopping_a_resource(site: Site, client: Client) -> None:
    site.begin("edited")
    done, told = send(site, client, Shared(resources.stop("old"), "resource stop old", call=lambda c: c.stop("old")))
    assert done, told
    assert "'stat'" not in told
