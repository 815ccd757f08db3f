"""What one member records of a service, story by story. Each step takes a second."""

from functools import partial

import pytest
from lxml import etree

from crm.cib import nvpairs, xml
from crm.core.controller import status
from crm.core.controller.transitions.graph import ResourceDefinition
from crm.health.availability import record
from crm.health.availability.from_events import Kind
from crm.health.availability.observer import AvailabilityObserver, Situation
from crm.health.availability.record import Piece
from crm.health.availability.recorder import PieceRecorder

NOON = 1_800_000_000_000
CIB = """<cib><configuration><crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>
  <group id="g"><primitive id="web"/></group><primitive id="r1"/>
  <clone id="c"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes>
    <primitive id="db"/></clone></resources><rsc_defaults/></configuration><status/></cib>"""
LETTERS = {"up": "U", "down": "D", "unknown": "?", "absent": "-"}


class Member:
    def __init__(self, name: str = "n1") -> None:
        self.cib, self.now_ms, self.group, self.quorate = xml.parse(CIB), NOON, frozenset(("n1", "n2")), True
        self.witness = PieceRecorder(NOON)
        self.fencings: list[dict[str, object]] = []
        self.lookout = AvailabilityObserver(name, 2000, self.witness, self.situation)
        self.step(*(status.NodeState(each[1], each, True, "online", "member", "member") for each in self.group))

    def situation(self) -> Situation:
        history = partial(status.lrm_resource, self.cib)
        return Situation(self.cib, history, frozenset(("r1",)), self.group, self.quorate, True, lambda: self.fencings)

    def step(self, *updates: status.Update) -> Member:
        self.lookout.on_status(status.apply(self.cib, updates))
        list(self.lookout.look(lambda: self.now_ms))
        self.now_ms += 1000
        return self

    def event(self, name: str, **fields: object) -> Member:
        self.lookout.on_record({"event": name, "time_ms": self.now_ms, "cause": "", **fields})
        return self

    def do(self, node: str, task: str, name: str = "web", rc: int = 0, *, pending: bool = False) -> Member:
        key = f"{name}_{task}_0"
        entry = {"id": f"pending-{key}" if pending else f"{name}_last_0", "operation_key": key, "operation": task}
        entry |= {"call-id": "1", "interval": "0", "rc-code": str(rc), "op-status": "-1" if pending else "0"}
        resource = ResourceDefinition(name, None, "ocf", "vigil", "Dummy")
        return self.step(status.Operation(node.removeprefix("n"), node, resource, entry))

    def lose(self, node: str, *, quorate: bool = True) -> Member:
        self.group, self.quorate = self.group - {node}, quorate
        return self.event("peer_late", peer=node, silent_ms=1000).event("peer_lost", peer=node).step()

    def fence(self, node: str) -> Member:
        return self.step(
            status.EraseNode(node[1], node), status.NodeState(node[1], node, False, "offline", "down", "down")
        )

    def put(self, path: str, tag: str, name: str, value: str) -> Member:
        nvpairs.put(self.cib, self.cib.findall(f".//{path}")[0], tag, name, value)
        return self.event("cib_changed", sections=[]).step()

    def pieces(self) -> list[Piece]:
        self.witness.tick(self.now_ms)
        return self.witness.take()

    def story(self, *others: Member, name: str = "web") -> str:
        spans = record.spans(piece for each in (self, *others) for piece in each.pieces())[name]
        seconds = range(NOON, self.now_ms, 1000)
        return "".join(LETTERS[each.state] for at in seconds for each in spans if each.begin_ms <= at < each.end_ms)


def on_n2(name: str = "n1") -> Member:
    return Member(name).do("n2", "start").step()


def test_an_outage_lasts_from_the_order_to_stop_until_the_end_of_the_start() -> None:
    member = on_n2().do("n2", "stop", pending=True).do("n2", "stop").do("n1", "start", pending=True)
    assert member.do("n1", "start").story() == "-UUDDDU"


def test_a_live_migration_is_no_outage() -> None:
    member = on_n2().do("n2", "migrate_to", pending=True).do("n2", "migrate_to").do("n1", "migrate_from")
    assert member.do("n2", "stop").story() == "-UUUUUU"


def test_a_promotable_service_needs_its_primary() -> None:
    member = Member().do("n2", "start", "db").do("n2", "promote", "db", pending=True).do("n2", "promote", "db")
    assert member.do("n2", "demote", "db", pending=True).story(name="db") == "---UD"


@pytest.mark.parametrize("witness", ["n1", "n2"])
@pytest.mark.parametrize(("condition", "failures"), [("failed", ["its server failed on n2"]), ("entitled", [])])
def test_a_demotion_that_outruns_the_monitor_is_a_failure(witness: str, condition: str, failures: list[str]) -> None:
    member = Member(witness).do("n2", "start", "db").do("n2", "promote", "db")
    member.step(status.Attributes("2", "n2", {"replication-db": condition})).do("n2", "demote", "db", pending=True)
    member.step(status.Attributes("2", "n2", {"replication-db": "recovering"})).do("n2", "demote", "db")
    assert [each.why.text for each in member.pieces() if each.why.kind is Kind.FAILURE] == failures


def test_a_lost_node_is_unknown_until_it_is_fenced() -> None:
    assert on_n2().lose("n2").step().story() == "-U???"
    assert on_n2().lose("n2").fence("n2").do("n1", "start").story() == "-UDDDU"


@pytest.mark.parametrize(
    ("entry", "reason"),
    [
        ({}, "n2 was lost and fenced"),
        ({"device": ""}, "n2 was lost and confirmed to be off"),
        ({"outdated": True}, "n2 was lost"),
        ({"action": "on"}, "n2 was lost"),
    ],
)
def test_only_the_fencing_of_this_absence_is_a_reason(entry: dict[str, object], reason: str) -> None:
    member = on_n2().lose("n2")
    member.fencings = [{"target": "n2", "action": "off", "outcome": "done", "device": "power"} | entry]
    spans = record.spans(member.fence("n2").pieces())["web"]
    assert [each.why.text for each in spans if each.state == "down"] == [reason]


def test_without_fencing_a_lost_node_counts_as_off() -> None:
    member = on_n2().put("crm_config", nvpairs.OPTIONS, "stonith-enabled", "false")
    assert member.lose("n2").do("n1", "start").do("n1", "stop").story() == "-UUDDUD"


def test_a_node_that_was_only_cut_off_knows_better() -> None:
    assert on_n2().lose("n2").fence("n2").story(on_n2("n2").lose("n1", quorate=False)) == "-UUUD"


def test_a_node_without_quorum_does_not_know_what_the_others_run() -> None:
    assert on_n2("n2").lose("n1", quorate=False).do("n2", "stop").story() == "-UUU?"


def test_a_remote_node_counts_while_it_is_connected() -> None:
    member = Member().do("n2", "start", "r1").do("r1", "start").do("n2", "stop", "r1").do("n1", "start", "r1")
    assert member.do("n1", "monitor", "r1", rc=1).step(status.EraseNode("r1", "r1")).story() == "--U?UDD"


@pytest.mark.parametrize(
    "place",
    [
        ("crm_config", nvpairs.OPTIONS, "maintenance-mode"),
        ("node[@id='2']", nvpairs.PARAMETERS, "maintenance"),
        ("group", nvpairs.META, "maintenance"),
        ("rsc_defaults", nvpairs.META, "maintenance"),
    ],
)
def test_maintenance_is_unknown(place: tuple[str, str, str]) -> None:
    assert on_n2().put(*place, "true").put(*place, "false").story() == "-UU?U"


def test_a_process_that_stood_still_has_seen_nothing() -> None:
    member = on_n2()
    member.now_ms += 9000
    assert member.step().story() == "-U" + "?" * 10 + "U"


def test_a_deleted_service_is_not_down() -> None:
    member = on_n2()
    etree.strip_elements(member.cib, "group")
    assert member.event("cib_changed", sections=[]).step().do("n2", "stop").story() == "-UU--"


@pytest.mark.parametrize(("failed", "blamed"), [("db", False), ("g", True)])
def test_only_the_failure_of_a_related_resource_explains_a_stop(failed: str, blamed: bool) -> None:
    member = Member().do("n1", "start").step()
    member.event("action_result", resource=failed, operation="monitor", ok=False, rc=1, status=0, cause="op-n1.1")
    member.event("action", resource="web", operation="stop", cause="op-n1.1").do("n1", "stop")
    (text,) = {piece.why.text for piece in member.pieces() if piece.why.cause}
    assert (f" {failed} " in text) is blamed
