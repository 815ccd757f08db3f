"""Show the votes, change them, say when nodes cannot be spared, and send other questions to the messaging daemon.

Theory of operation. The daemon reports the votes, the rules, and which nodes it has seen. From this,
`messaging.quorum.forecast` computes what would happen in a split, with the arithmetic of the daemons. The members
decide about changes together, and the answer comes when a change is in force.
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

lazy from lxml.etree import _Element

from crm.cib.settings import Reader
from messaging.quorum import forecast
from messaging.quorum.forecast import Standing
lazy from crm.admin.verbs.target import Target

_WITHOUT_QUORUM: Final = {
    "stop": "stops all its resources",
    "freeze": "goes on with what runs there and starts nothing else",
    "demote": "demotes what is promoted and goes on with the rest",
    "fence": "is fenced, by itself if need be",
    "suicide": "is fenced, by itself if need be",
    "ignore": "goes on all the same, and so may the other side: shared data can be destroyed",
}
"""Descriptions of the behaviour of a part without quorum, by its `no-quorum-policy`."""


@dataclass(frozen=True, slots=True)
class Quorum:
    """State of quorum. `reason` explains it.

    `configured_votes` are those of all nodes, `expected_votes` those that count now. `answer` is the complete answer of
    messaging.
    """

    quorate: bool
    reason: str
    present_votes: int
    expected_votes: int
    configured_votes: int
    members: frozenset[int]
    answer: Mapping[str, Any]

    @property
    def needed_votes(self) -> int:
        return forecast.needed_votes(self.answer)


def messaging(target: Target, name: str, **parameters: Any) -> dict[str, Any]:
    """Return the messaging daemon's answer to a question: `quorum`, `links`, `keys`, `watchdog`, `doctor`..."""
    answer: dict[str, Any] = target.call("messaging.query", name=name, **parameters)
    return answer


def state(target: Target) -> Quorum:
    return _read(messaging(target, "quorum"))


def expect_votes(target: Target, votes: int, *, force: bool = False) -> Quorum:
    """Change the expected votes of all members. `force`: even if this part has no quorum."""
    return _read(target.call("quorum.change", action="expected-votes", votes=votes, force=force))


def unblock(target: Target) -> Quorum:
    """Stop waiting for nodes that were never seen (`wait_for_all`)."""
    return _read(target.call("quorum.change", action="unblock"))


def _read(answer: Mapping[str, Any]) -> Quorum:
    return Quorum(
        quorate=bool(answer.get("quorate")),
        reason=str(answer.get("reason", "")),
        present_votes=int(answer.get("present_votes") or 0),
        expected_votes=int(answer.get("expected_votes") or 0),
        configured_votes=int(answer.get("configured_votes") or 0),
        members=frozenset(int(each) for each in answer.get("members") or ()),
        answer=answer,
    )


def standing(answer: Mapping[str, Any]) -> tuple[Standing, dict[int, str]]:
    """Return the state of the votes for a forecast, and the names of the nodes."""
    found = forecast.read_standing(answer["standing"])
    names = {int(node_id): str(name) for node_id, name in answer["names"].items()}
    detail = answer.get("evidence_detail") or {}
    holders = [node_id for node_id, name in names.items() if name == detail.get("master")]
    vote = frozenset(int(node_id) for node_id in detail.get("granted_to") or ())
    return replace(found, holder=next(iter(holders), None), vote=vote), names


def tie_hosts(answer: Mapping[str, Any]) -> frozenset[str]:
    """Return the ping targets, the arbiter's host, or the quorum disk."""
    detail = answer.get("evidence_detail") or {}
    address = str(detail.get("address") or "")
    with_port = re.fullmatch(r"\[(.+)\](?::\d+)?|([^:]+):\d+", address)
    arbiter = with_port[1] or with_port[2] if with_port else address
    return frozenset(filter(None, (*(detail.get("targets") or ()), arbiter, detail.get("device"))))


def policy_of(cib: _Element) -> str:
    """Return the `no-quorum-policy` of a CIB, or its default."""
    return Reader(cib).option("no-quorum-policy").text.lower()


def without_quorum(policy: str) -> str:
    """Return what a part of the cluster without quorum does with this `no-quorum-policy`."""
    return _WITHOUT_QUORUM.get(policy, f"does what no-quorum-policy={policy} says")


def lost_without(answer: Mapping[str, Any], cib: _Element, leaving: Collection[str], *, cleanly: bool = True) -> str:
    """Return a sentence if the members would have no quorum without these nodes, else an empty text.

    `answer`: from `messaging.query quorum`. Members that are shutting down already count as gone, too.
    `cleanly`: they say goodbye. A fencing may be confirmed only after the quorum has ended.
    """
    votes, names = standing(answer)
    going = {*leaving, *_shutting_down(cib)}
    members = frozenset(int(node_id) for node_id in answer.get("members") or ())
    staying = frozenset(node_id for node_id in members if names[node_id] not in going)
    if not answer.get("quorate") or not staying or not any(names[node_id] in leaving for node_id in members):
        return ""
    seeing = frozenset(node_id for node_id, name in names.items() if name in (answer.get("evidence_at") or ()))
    (side,) = forecast.forecast(votes.after_departure(members - staying) if cleanly else votes, [staying], seeing)
    if side.quorate:
        return ""
    who = ", ".join(names[node_id] for node_id in sorted(staying))
    effect = without_quorum(policy_of(cib))
    return f"Without {', '.join(sorted(going))} the rest ({who}) has no quorum ({side.reason}): it {effect}."


def _shutting_down(cib: _Element) -> list[str]:
    """Return the members that wait for their resources to move, and leave then."""
    settings = Reader(cib)
    return [
        str(state.get("uname"))
        for state in cib.iterfind("status/node_state[@crmd='online']")
        if settings.transient(state).get("shutdown", "0") != "0"
    ]
