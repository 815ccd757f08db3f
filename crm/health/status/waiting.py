"""Finds what the cluster waits for, since when, and which command ends it.

Theory of operation. A cluster waits if only a person can solve the problem: no device can fence a lost node, quorum
needs a node that never came, a ticket is not granted. The facts come from the CIB and from the daemon's report
(`about`, the answer of the API's `status`; empty for a CIB file). Some commands are dangerous if an assumption is
wrong. They have a `condition`, which the person must check first.
"""

import re
from collections.abc import Iterator, Sequence
from copy import deepcopy
from dataclasses import dataclass
from typing import Final

from lxml import etree

from crm.admin.commands.cluster import ChangeTicket, UnblockQuorum
from crm.admin.commands.command import Command
from crm.admin.commands.nodes import ConfirmOff
from crm.admin.commands.resources import start
from crm.admin.verbs import lifecycle
from crm.admin.verbs.fence.fence_reach import devices_in_words
from crm.admin.verbs.tickets import tickets_in
from crm.api.status_answer import FenceRequest, StatusAnswer
from crm.core.fencing.configuration import FenceConfiguration, read_configuration
from crm.core.fencing.review import PERSON, out_of_reach
from crm.health.absence import requests_for
from crm.health.remedy import line_of
from crm.policy.history.fencing import awaits_member
from crm.policy.model import ClusterState, Node, Primitive
from messaging.types import Shortfall

FAILED: Final = "failed"
PENDING: Final = "pending"
DONE: Final = "done"
_PROGRAM_ERROR: Final = re.compile(
    r"\b(?:Key|Type|Value|Attribute|Index|Name|JSONDecode|Assertion)Error\b.*", re.DOTALL
)
START_NODE: Final = "crm cluster start"
SURE: Final = "have made sure"
"""Words in each condition about a node that must be off."""
QUORUM: Final = "quorum"
TICKET: Final = "ticket"


@dataclass(frozen=True, slots=True)
class Waiting:
    """A condition for which the cluster waits. `text` names it, and why it is not met. `nodes`: the nodes concerned.

    `since` is in seconds since 1970; 0 if unknown.
    """

    kind: str
    text: str
    does: Command[object] | str
    """The command that ends the wait, as in a `Step`."""
    condition: str = ""
    nodes: tuple[str, ...] = ()
    since: int = 0
    device: str = ""
    """Fence device that fails."""
    resources: tuple[str, ...] = ()
    """Resources that wait for a ticket."""
    reason: str = ""
    """State of this ticket."""
    typed_on: str = ""
    """The nodes on which the command must be typed, if that matters."""

    @property
    def command(self) -> str:
        return line_of(self.does)


def read(cib: etree._Element, state: ClusterState, about: StatusAnswer, *, quorate: bool) -> tuple[Waiting, ...]:
    """Return all conditions for which the cluster waits, and which only a person can end."""
    found = [*fencing(cib, state, about)]
    if not quorate and state.options.no_quorum_policy != "ignore":
        found += _quorum(state, about)
    found += _tickets(cib)
    return tuple(found)


# --- fencing ----------------------------------------------------------------------------------------------------------


def fencing(cib: etree._Element, state: ClusterState, about: StatusAnswer) -> Iterator[Waiting]:
    """Yield a wait for each node that must be fenced but cannot be."""
    lost = [node for node in state.nodes if node.unclean and not node.is_guest and not awaits_member(state, node)]
    if not lost or not state.options.fencing_enabled or not state.has_fence_device:
        return
    configuration = read_configuration(cib, {}, state.now)
    away = [node.name for node in state.nodes if not node.online]
    unreachable = out_of_reach(configuration, away)
    history = about.fencing.history
    for node in lost:
        if node.name in unreachable and (device := stopped_device(cib, state, node.name)):
            text = f"{node.name} must be fenced, and its device {device} is stopped (target-role)"
            yield Waiting("fencing", text, start(device), "", (node.name,))
            continue
        wait = _fencing_of(node, state, configuration, history, possible=node.name not in unreachable)
        if wait is not None:
            yield wait


def stopped_device(cib: etree._Element, state: ClusterState, node: str) -> str:
    """Return a fence device that is stopped and could fence the node; "" if there is none."""
    for device in state.all_resources:
        if isinstance(device, Primitive) and device.standard == "stonith" and not device.removed:
            if device.meta.get("target-role", "").lower() != "stopped":
                continue
            copy = deepcopy(cib)
            lifecycle.set_one(copy, device.config_id, lifecycle.TARGET_ROLE, "Started")
            away = [each.name for each in state.nodes if not each.online]
            if node not in out_of_reach(read_configuration(copy, {}, state.now), away):
                return device.config_id
    return ""


def _fencing_of(
    node: Node,
    state: ClusterState,
    configuration: FenceConfiguration,
    history: Sequence[FenceRequest],
    *,
    possible: bool,
) -> Waiting | None:
    name = node.name
    command, condition = ConfirmOff(name), f"only if you {SURE} that {name} is off"
    # A living node that has to be fenced is in no absence, and each new member sees it join.
    own = [each for each in history if each.target == name] if node.online else requests_for(history, name)
    attempts = _since_success(own)
    failed = [each for each in attempts if each.outcome == FAILED]
    since = attempts[0].began if attempts else 0
    if not possible:
        devices = devices_in_words(configuration)
        return Waiting(
            "fencing", f"{name} must be fenced, and no device can fence {name} ({devices})", command, condition, (name,)
        )
    people = [device.id for device in configuration.devices if device.agent.type == PERSON]
    if people and len(people) == len(configuration.devices):
        text = f"{name} must be fenced, and {people[0]} waits for a person to switch it off"
        return Waiting("manual fencing", text, command, condition, (name,), since)
    if not failed:
        return None
    last = failed[-1]
    device, words = last.device, _plain((last.text or "no reason given").strip())
    times = f"{len(failed)} attempts have failed" if len(failed) > 1 else "the first attempt has failed"
    text = f"{name} must be fenced, and {times}: {f'{device}: ' if device else ''}{words}"
    return Waiting("fencing", text, command, condition, (name,), since, device)


def _plain(words: str) -> str:
    """Return a device's message in plain words.

    A Python error in the message usually means that the switch refused the login.
    """
    found = _PROGRAM_ERROR.search(words)
    if found is None:
        return words
    return (
        f"its switch gave an answer that the agent does not understand ({found[0]}): are its address, "
        f"user and password right?"
    )


def _since_success(events: Sequence[FenceRequest]) -> list[FenceRequest]:
    """Return the requests after the last one that succeeded."""
    done = [place for place, each in enumerate(events) if each.outcome == DONE]
    return list(events[done[-1] + 1 :] if done else events)


# --- quorum and tickets -----------------------------------------------------------------------------------------------


def _quorum(state: ClusterState, about: StatusAnswer) -> Iterator[Waiting]:
    quorum = about.quorum
    lacks = Shortfall(quorum.shortfall)
    away = tuple(node.name for node in state.nodes if not node.online and not node.is_remote)
    if not away:
        return
    names = " and ".join(away)
    if trouble := about.own_network:
        # The other nodes look lost, but this node is the one that is cut off.
        here = about.node
        text = f"{here} has no network: {trouble.text}"
        yield Waiting(QUORUM, text, trouble.command, f"on {here}", (here,), typed_on=here)
        return
    if lacks in (Shortfall.UNSEEN_NODES, Shortfall.NETWORK):
        unseen = lacks is Shortfall.UNSEEN_NODES
        why = "not seen since this node has started (wait_for_all)" if unseen else "which may still run"
        text = f"quorum needs {names}, {why}"
        condition = f"only if you {SURE} that {names} {'is' if len(away) == 1 else 'are'} off"
        yield Waiting(QUORUM, text, UnblockQuorum(), condition + _newest_state(about), away)
    else:
        one = len(away) == 1
        words = "is off, switch it on; if it does" if one else "are off, switch them on; if they do"
        if not one and lacks is Shortfall.ONE_VOTE:
            words = "are off, switch one of them on, which is enough; if it does"
        yield Waiting(
            QUORUM,
            f"quorum is lost: {names} {'is' if one else 'are'} away",
            START_NODE,
            f"if {names} {words} not join within a minute, type there",
            away,
            typed_on=names,
        )


def _newest_state(about: StatusAnswer) -> str:
    """Return the nodes with the newest state of the cluster, as the end of a condition. Empty if they are unknown."""
    last = about.quorum.last_quorum
    if not last:
        return ""
    newer = last.may_be_newer
    if not newer:
        return "; the newest state is here"
    return f"; {' and '.join(newer)} may have newer data, so better start {'it' if len(newer) == 1 else 'them'} first"


def grant_condition(ticket: str) -> str:
    """Return what a person must make sure of before granting a ticket, and how."""
    return f"only if no other site holds {ticket} (type there: crm site ticket show {ticket})"


def _tickets(cib: etree._Element) -> Iterator[Waiting]:
    needed: dict[str, list[str]] = {}
    for constraint in cib.iterfind("configuration/constraints/rsc_ticket"):
        names = [constraint.get("rsc", ""), *(each.get("id", "") for each in constraint.iter("resource_ref"))]
        needed.setdefault(constraint.get("ticket", ""), []).extend(filter(None, names))
    for ticket in tickets_in(cib):
        resources = tuple(dict.fromkeys(needed.get(ticket.id, ())))
        if not resources:
            continue
        if not ticket.granted:
            condition = grant_condition(ticket.id)
            text = f"ticket {ticket.id} is not granted to this site"
            if ticket.attributes.get("booth-cfg-name"):
                # booth would undo a grant by hand.
                condition = "only if it is to run here and not elsewhere"
                yield _for_ticket(resources, text, f"booth grant -w {ticket.id}", condition)
                continue
            yield _for_ticket(resources, text, ChangeTicket("grant", ticket.id), condition)
        elif ticket.standby:
            text = f"ticket {ticket.id} is in standby"
            yield _for_ticket(resources, text, ChangeTicket("activate", ticket.id))


def _for_ticket(
    resources: tuple[str, ...], reason: str, command: Command[object] | str, condition: str = ""
) -> Waiting:
    return Waiting(TICKET, f"{', '.join(resources)}: {reason}", command, condition, resources=resources, reason=reason)


def rests_on_a_word(command: object) -> bool:
    """Return whether a command is safe only if a person has made sure that a node is off."""
    return isinstance(command, ConfirmOff | UnblockQuorum)
