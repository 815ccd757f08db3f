"""No preference, command or advice promotes old data unasked.

Each test is a story in a cluster on paper. The judge is the policy engine: where is the primary when it is idle?
"""

import time
from collections.abc import Callable
from copy import deepcopy
from typing import Any

import pytest
from lxml import etree
from test_replication import cib

from agents.common.ipc.errors import ApiError
from agents.common.version import VERSION
from crm.admin.commands.command import Command
from crm.admin.commands.costs import EVERYTHING, Client, Kind, Refused
from crm.admin.commands.nodes import Online, Standby
from crm.admin.commands.resources import Ban, Clear, Move
from crm.admin.commands.switchover import Switchover
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.replicas import catching_up, replication, switchover
from crm.admin.verbs.resources import locate, state_in
from crm.api.status_answer import StatusAnswer
from crm.console.commands import understand
from crm.console.pages.buttons import resource_buttons
from crm.forecast.review.apply import apply
from crm.forecast.review.command import Review, review
from crm.forecast.review.data_risks import risks
from crm.forecast.why.answer import answer
from crm.health.status.read import read
from crm.policy import inject
from crm.policy.replicas.records import DRBD, MARIADB, PGSQL, REDIS

METER = """primitive delay ocf:vigil:Replication params resource=data service=redis op monitor interval=10s
clone delays delay"""
BAN = "location drbd-fence-by-handler-r0-datas datas rule $role=Master -inf: #uname ne n1"
ADDRESS = "primitive ip ocf:heartbeat:IPaddr2 params ip=192.0.2.1\ncolocation with inf: ip datas:Promoted"


class Paper:
    """A cluster in which n1 is the primary. Each action succeeds when somebody waits for the cluster."""

    def __init__(
        self, agent: str, text: str = "", scores: tuple[str, str | None] = ("100", None), **given: str
    ) -> None:
        self.cib = cib(agent, {}, {}, **given)
        self.on_measure: Callable[[str], object] = lambda node: None
        for node, score in zip(("n1", "n2"), scores, strict=True):
            self.set(node, "master-data", score)
        self.load(text)

    def call(self, method: str, /, **params: Any) -> Any:
        if method == "status":
            return {"releases": {"n1": VERSION, "n2": VERSION}}
        if method == "wait":
            return catching_up.at_rest(self.cib, lambda copy: None)
        if method == "replication.measure":
            return self.on_measure(params["node"])
        return DocumentTarget(self.cib, check=False).call(method, **params)

    def close(self) -> None: ...

    def edited(self, text: str) -> etree._Element:
        configuration = Configuration(self.cib)
        configuration.apply(parse(text), Mode.UPDATE)
        return configuration.root

    def load(self, text: str) -> None:
        self.cib = self.edited(text)
        self.call("wait")

    def set(self, node: str, name: str, value: str | None) -> None:
        self.call("attribute.update", node=node, name=name, value=value, lifetime="reboot")

    def delay(self, node: str, value: str | None) -> None:
        self.set(node, "replication-data", value)

    def do(self, command: Command[object], *, force: bool = False) -> None:
        apply(command, self, EVERYTHING if force else Client.SHELL_IN_SCRIPT.tolerated)
        self.call("wait")

    def roles(self) -> str:
        """Return the nodes that run the data when the cluster is idle. The primary has a star."""
        self.call("wait")
        return " ".join(sorted(each.node + "*" * each.promoted for each in locate(self, "datas")))

    def findings(self) -> dict[str, str]:
        found = read(self.cib, None, int(time.time())).verdict.findings
        return {each.code: f"{each.cause} {each.remedy}" for each in found if each.subject == "datas"}

    def why(self, resource: str = "datas") -> str:
        return "\n".join(answer(self.cib, int(time.time()), resource).lines())


def following(agent: str = MARIADB, text: str = "") -> Paper:
    paper = Paper(agent, f"{METER}\n{text}", ("100", None if agent == MARIADB else "1"))
    paper.delay("n2", "0")
    return paper


# --- preferences ------------------------------------------------------------------------------------------------------

PREFERENCES: dict[str, Callable[[Paper], None]] = {
    "move of the role": lambda paper: paper.do(Move("datas", "n2", "forever", promoted=True)),
    "move": lambda paper: paper.do(Move("datas", "n2", "forever")),
    "move for an hour": lambda paper: paper.do(Move("datas", "n2", "1h", promoted=True)),
    "location": lambda paper: paper.load("location there datas role=Promoted 500: n2"),
}


@pytest.mark.parametrize("agent", [MARIADB, REDIS])
@pytest.mark.parametrize("prefer", PREFERENCES.values(), ids=list(PREFERENCES))
def test_a_preferred_node_that_returns_is_promoted_only_when_it_has_caught_up(
    agent: str, prefer: Callable[[Paper], None]
) -> None:
    paper = following(agent)
    prefer(paper)
    assert paper.roles() == "n1 n2*"
    inject.node_down(paper.cib, "n2")
    assert paper.roles() == "n1*"
    inject.node_up(paper.cib, "n2")
    paper.set("n2", "master-data", "1" if agent == REDIS else None)
    for delay in (None, "unknown", "disconnected", "60"):
        paper.delay("n2", delay)
        assert paper.roles() == "n1* n2"
    assert "whatever the preferences: n2 is up to 60 s behind" in paper.why()
    paper.delay("n2", "0")
    assert paper.roles() == "n1 n2*"


@pytest.mark.parametrize("moved", ["datas", "ip"])
def test_the_consent_to_a_loss_counts_once(moved: str) -> None:
    paper = following(REDIS, ADDRESS)
    paper.delay("n2", "600")
    with pytest.raises(Refused, match="n2 is up to 600 s behind"):
        paper.do(Move(moved, "n2"))
    paper.do(Move(moved, "n2"), force=True)
    assert paper.roles() == "n1 n2*"
    paper.do(Standby(("n2",)), force=True)
    paper.do(Online(("n2",)))
    assert paper.roles() == "n1* n2"


def test_after_a_stop_of_all_nodes_the_agent_elects_and_not_the_move() -> None:
    paper = following()
    paper.do(Move("datas", "n2"))
    for node in ("n1", "n2"):
        inject.node_down(paper.cib, node)
        inject.node_up(paper.cib, node)
    assert paper.roles() == "n1 n2"
    paper.set("n1", "master-data", "100")
    assert paper.roles() == "n1* n2"


def test_the_end_of_a_move_does_not_bring_old_data_back() -> None:
    paper = following()
    paper.do(Move("datas", "n2"))
    paper.delay("n1", "disconnected")
    paper.do(Clear("datas"))
    assert paper.roles() == "n1 n2*"


def test_a_preference_still_works_where_only_the_agent_can_judge() -> None:
    assert Paper(REDIS, "location there datas role=Promoted 500: n2", ("100", "1")).roles() == "n1 n2*"


@pytest.mark.parametrize(
    ("command", "roles"),
    [
        (Move("datas", "n2"), "n1 n2*"),
        (Move("data", "n2", force=True), "n1 n2*"),
        (Move("datas", "n2", may_stay=False), "n1 n2*"),
        (Move("datas"), "n1 n2*"),
        (Move("datas", "n1"), "n1* n2"),
        (Ban("datas", "n1", "1h", promoted=True), "n1 n2*"),
    ],
)
def test_a_move_of_a_primary_keeps_both_copies(command: Command[object], roles: str) -> None:
    paper = Paper("ocf:vigil:Stateful", scores=("10", "5"))
    paper.do(command)
    assert paper.roles() == roles


# --- commands and health ----------------------------------------------------------------------------------------------


def test_a_healthy_mariadb_pair_fails_over_and_a_late_one_is_refused_for_its_data() -> None:
    paper = following()
    found = review(Standby(("n1",)), paper)
    assert any(step.change == "Promote" for step in found.steps or ()) and not found.costs()
    assert paper.findings() == {}
    paper.delay("n2", "600")
    assert review(Standby(("n1",)), paper).costs()[0].kind is Kind.NO_SUCCESSOR


@pytest.mark.parametrize(
    "blind",
    [
        lambda paper: paper.delay("n2", "unknown"),
        lambda paper: paper.delay("n2", None),
        lambda paper: paper.do(Ban("delays", "n1")),
        lambda paper: paper.load("clone delays delay meta maintenance=true"),
        lambda paper: paper.load("primitive delay ocf:vigil:Replication params resource=data service=redis"),
    ],
)
def test_a_delay_that_is_not_known_is_unsafe(blind: Callable[[Paper], None]) -> None:
    paper = following(REDIS)
    blind(paper)
    assert "replica-unknown" in paper.findings()
    with pytest.raises(Refused, match="any changes that it lacks are lost"):
        paper.do(Standby(("n1",)))


def test_a_command_does_not_rely_on_the_last_monitor() -> None:
    paper = following(REDIS)
    paper.on_measure = lambda node: paper.delay(node, "60")
    with pytest.raises(Refused, match="60 s behind"):
        paper.do(Standby(("n1",)))


def test_the_status_has_amount_and_age() -> None:
    state = state_in(following().cib)
    record = f"at_s={state.now - 7}&primary=False&file=0&offset=1&lag_bytes=17200000"
    (standby,) = replication.read(state, StatusAnswer.decode({"measurements": {"data": {"n2": record}}}))
    assert standby.in_full.endswith("(lacked 17.2 MB 7 s ago)")


def test_health_names_the_last_copy_and_a_standby_that_may_not_take_over() -> None:
    paper = following(REDIS)
    paper.do(Ban("datas", "n2", promoted=True))
    assert set(paper.findings()) == {"no-spare-node"}
    paper.do(Ban("datas", "n2"))
    assert "only one copy is left, on n1" in paper.findings()["last-copy"]
    assert "crm resource clear datas" in paper.findings()["no-spare-node"]


def test_a_copy_that_was_stopped_before_the_primary_died_is_neither_advised_nor_started_unasked() -> None:
    paper = following(REDIS, "property redis_replication: data_REPL_INFO=n1")
    paper.do(Standby(("n2",)))
    paper.set("n2", "master-data", None)
    inject.node_down(paper.cib, "n1")
    assert "n1 was the last primary" in paper.why() and "node online n2" not in paper.why()
    with pytest.raises(Refused, match="n1 was the last primary"):
        paper.do(Online(("n2",)))


# --- DRBD -------------------------------------------------------------------------------------------------------------


def banned() -> Paper:
    return Paper(DRBD, f"{BAN}\n{ADDRESS}", ("10000", "10000"), drbd_resource="r0")


def test_a_ban_by_drbd_outranks_the_last_score() -> None:
    paper = banned()
    assert [each.progress for each in replication.read(state_in(paper.cib))] == ["behind"]
    assert "because n2 lacks writes that n1 has" in paper.findings()["replica-banned"]


@pytest.mark.parametrize("resource", ["datas", "ip"])
def test_the_advice_is_to_bring_the_data_back(resource: str) -> None:
    paper = banned()
    inject.node_down(paper.cib, "n1")
    said = paper.why(resource)
    assert "n2 lacks writes that n1 has" in said and "crm cluster start" in said and "delete" not in said


@pytest.mark.parametrize("primary_lives", [True, False])
def test_each_edit_that_weakens_the_ban_costs_data(primary_lives: bool) -> None:
    paper = banned()
    if not primary_lives:
        inject.node_down(paper.cib, "n1")
    removed = deepcopy(paper.cib)
    etree.strip_elements(removed, "rsc_location")
    without_drbd = deepcopy(removed)
    etree.strip_elements(without_drbd, "clone", "rsc_colocation")

    def costs(after: etree._Element) -> str:
        return " ".join(each.text for each in Review(paper.cib, after).costs(frozenset((Kind.DATA,))))

    for after in (removed, paper.edited(BAN.replace("-inf", "-5")), paper.edited(BAN.replace("ne n1", "ne n2"))):
        assert "DRBD has set drbd-fence-by-handler-r0-datas" in costs(after)
    assert costs(without_drbd) == costs(paper.edited("primitive other ocf:vigil:Dummy")) == ""


def test_a_preference_waits_for_drbd_also_with_numbered_scores() -> None:
    paper = Paper(DRBD, "location there datas role=Promoted inf: n2", ("10000", "1000"))
    assert paper.roles() == "n1* n2"
    for history in paper.cib.iterfind("status/node_state[@uname='n2']//lrm_resource"):
        history.set("id", "data:1")
    paper.set("n2", "master-data:1", "10000")
    assert paper.roles() == "n1 n2*"


def test_with_three_nodes_of_drbd_a_low_score_proves_nothing() -> None:
    paper = Paper(DRBD, "clone datas data meta promotable=true clone-max=3", ("10000", "1000"))
    assert [each.progress for each in replication.read(state_in(paper.cib))] == ["unknown"]


# --- switchover -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("agent", [MARIADB, REDIS])
def test_a_switchover_waits_for_both_sides_and_leaves_no_constraint(agent: str) -> None:
    paper, seen = following(agent), []
    paper.delay("n2", "60")

    def catch_up(text: str) -> None:
        seen.append(paper.roles())
        paper.delay("n2" if "n2 is" in text else "n1", "0")

    paper.do(Switchover("datas", tell=catch_up))
    assert seen == ["n1* n2", "n1 n2*"]
    assert paper.roles() == "n1 n2*" and paper.cib.find(".//rsc_location") is None


@pytest.mark.parametrize(
    ("prepare", "words", "reason"),
    [
        (lambda paper: paper.delay("n2", "600"), ("datas",), "n2 is up to 600 s behind .* nothing was changed"),
        (lambda paper: paper.load(BAN), ("datas",), "n2 lacks writes"),
        (lambda paper: paper.load("location l datas role=Promoted 50: n1"), ("datas",), "back from n2 at once"),
        (lambda paper: paper.load("location l datas role=Promoted -inf: n2"), ("datas",), "would not promote"),
        (lambda paper: paper.load("property maintenance-mode=true"), ("datas",), "does not change its roles"),
        (lambda paper: paper.do(Ban("datas", "n2", promoted=True)), ("datas",), "banned from n2"),
        (lambda paper: paper.do(Standby(("n2",))), ("datas", "n2"), "no standby on n2"),
        (lambda paper: None, ("data", "n1"), "n1 is the primary of datas already"),
        (lambda paper: None, ("datas", "n9"), "n9"),
        (lambda paper: None, ("delays",), "no promotable clone"),
    ],
)
def test_a_switchover_that_cannot_work_changes_nothing_even_with_force(
    prepare: Callable[[Paper], None], words: tuple[str, ...], reason: str
) -> None:
    paper = following(REDIS)
    prepare(paper)
    before = etree.tostring(paper.cib)
    with pytest.raises(ApiError, match=reason):
        paper.do(Switchover(*words, limit_s=0), force=True)
    assert etree.tostring(paper.cib) == before


def test_a_switchover_without_a_meter_needs_consent() -> None:
    paper = Paper(MARIADB)
    with pytest.raises(Refused, match="ocf:vigil:Replication"):
        paper.do(Switchover("datas"))
    paper.do(Switchover("datas"), force=True)
    assert paper.roles() == "n1 n2*"


def test_the_console_has_a_button_that_switches_the_primary() -> None:
    paper = Paper(DRBD, scores=("10000", "10000"))
    status = read(paper.cib, None, int(time.time()))
    (button,) = (each for each in resource_buttons(status, status.resources[0]) if "switchover" in each.command)
    understand(button.command).run(paper, "alice")
    assert paper.roles() == "n1 n2*"


def test_the_cluster_finishes_a_switchover_whose_client_has_died() -> None:
    paper = Paper(DRBD, scores=("10000", "10000"))
    switchover.planned(paper.cib, "datas", None).begin(paper)
    assert paper.roles() == "n1 n2*"
    assert [ban.expired for ban in read(paper.cib, None, int(time.time() + switchover.SWAP_S) + 1).bans] == [True]


def test_a_switchover_ends_when_the_new_primary_fails() -> None:
    paper = following(REDIS)
    with pytest.raises(ApiError, match="datas failed on n2"):
        paper.do(Switchover("datas", tell=lambda text: paper.set("n2", "fail-count-data#promote_0", "1")))
    assert paper.cib.find(".//rsc_location") is None and paper.roles().count("*") == 1


# --- PostgreSQL's address ---------------------------------------------------------------------------------------------

UP, DOWN = "order up Mandatory: datas:promote ip:start", "order down Mandatory: datas:demote ip:stop symmetrical=false"


@pytest.mark.parametrize(
    ("orders", "advice"),
    [
        (UP, "set symmetrical=false in up, and add: order ip-stays Optional: datas:demote ip:stop symmetrical=false"),
        (f"{UP}\n{DOWN}", "set symmetrical=false in up"),
        ("group ips ip", "add: order ips-stays Optional: datas:demote ips:stop symmetrical=false"),
        (f"{UP} symmetrical=false\n{DOWN}", ""),
        ("order up Mandatory: ip:start datas:promote", ""),
    ],
)
def test_the_address_of_the_replication_has_to_outlast_the_primary(orders: str, advice: str) -> None:
    found = risks(Paper(PGSQL, master_ip="192.0.2.1").edited(f"{ADDRESS}\n{orders}"))
    texts = [each.message.rpartition("; ")[2] for each in found if each.code == "address-before-demotion"]
    assert "".join(texts) == advice
