"""Computes the transitions that a DC would carry out until the cluster is idle, if every action succeeds.

Theory of operation. `rounds` is the only loop of this kind. Plans of commands, rehearsals and the proposals of
`crm why` all use it. After each transition, the CIB gets the attributes and promotion scores that the agents set
(`crm.policy.agent_values`). `doubts.of` and `left_to_agents` name the values that are only assumed. Moves end as
they do on the DC (`crm.policy.constraints.move_ends`).
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Final

from lxml.etree import _Element

from crm.policy.actions.model import PSEUDO, Action
from crm.policy.agent_values.effects import Effects
from crm.policy.decision_limit import MAX_ROUNDS as MAX_ROUNDS
from crm.policy.decision_limit import DecisionLimit
from crm.policy.model import Clone, NodeKind, Primitive
from crm.policy.schedule import Transition, ends_of_moves, schedule
from crm.policy.simulate import StatusSection, execute

LOST_QUORUM: Final = "no-quorum-panic"


@dataclass(frozen=True, slots=True)
class Round:
    """One transition and those of its actions that could run. `at_rest`: they have changed nothing."""

    transition: Transition
    executed: Sequence[Action]
    at_rest: bool


def rounds(
    cib: _Element,
    now: int,
    *,
    first: Transition | None = None,
    masked: bool = True,
    unfenceable: Collection[str] = (),
    earlier: _Element | None = None,
    lost: Collection[str] = (),
    hopeful: bool = True,
) -> Iterator[Round]:
    """Decide and execute until nothing changes, and yield each round. Changes the given CIB.

    The caller may change the CIB between two rounds. `first`: a decision that the caller has made already, perhaps
    before such a change. `masked`: see `schedule`. `unfenceable`: nodes whose fencing never ends. `Effects` explains
    `earlier`, `lost` and `hopeful`.
    """
    limit, agents = DecisionLimit(), None
    while True:
        transition = first or schedule(cib, now, masked=masked)
        agents = agents or Effects(transition.state, earlier, lost, hopeful=hopeful)
        real = (each for each in transition.synapses if not each.flags & PSEUDO or each.task == "stonith")
        plan = frozenset((each.key, each.node and each.node.name) for each in real)
        if plan and not limit.admit(plan):  # The DC would drop this plan, too.
            yield Round(transition, (), at_rest=False)
            return
        over = ends_of_moves(transition, masked=masked).over if first is None and transition.state.quorate else ()
        execution = execute(cib, transition, now, realistic=True, unfenceable=unfenceable)
        _keep_off(cib, execution.executed, now)
        came_late = agents.follow(cib, transition, execution.executed)
        _remove_constraints(cib, {each.constraint for each in over})
        at_rest = first is None and not (execution.had_effect or came_late or over)
        yield Round(transition, execution.executed, at_rest)
        if at_rest:
            return
        first = None


def _remove_constraints(cib: _Element, ids: Collection[str]) -> None:
    for section in cib.iterfind("configuration/constraints") if ids else ():
        section[:] = [each for each in section if each.get("id") not in ids]


def _keep_off(cib: _Element, executed: Iterable[Action], now: int) -> None:
    """Place nothing on a remote machine that was fenced with a healthy connection. Its history still shows that."""
    for node in (each.node for each in executed if each.task == "stonith" and each.get_meta("stonith_action") != "on"):
        connection = node.connection if node is not None and node.kind is NodeKind.REMOTE else None
        if node is not None and connection is not None and connection.active_nodes and not connection.failed:
            StatusSection(cib, now).set_attributes(node.name, node.id, {"standby": "on"})


def until_idle(
    cib: _Element, first: Transition, now: int, *, masked: bool = True, earlier: _Element | None = None
) -> Iterator[Transition]:
    """Yield the transitions with actions that follow the first one. Changes the given CIB."""
    later = islice(rounds(cib, now, first=first, masked=masked, earlier=earlier), 1, None)
    return (each.transition for each in later if each.executed)


def lose_quorum(cib: _Element) -> None:
    """Record the loss of quorum as the DC tells its policy engine. Only then does `no-quorum-policy=fence` act."""
    cib.set("have-quorum", "0")
    cib.set(LOST_QUORUM, "1")


def left_to_agents(actions: Iterable[Action]) -> tuple[str, ...]:
    """Return the promotable primitives that these actions start. Their agents then set new promotion scores."""
    started = (each.rsc for each in actions if each.task == "start" and isinstance(each.rsc, Primitive))
    return tuple(sorted({rsc.config_id for rsc in started if isinstance(rsc.top, Clone) and rsc.top.promotable}))


def fencing_decides(node: str) -> str:
    """Return the sentence for a forecast in which a node is fenced."""
    return f"This assumes that the fencing of {node} succeeds, and that {node} stays off."


def agent_decides(name: str) -> str:
    """Return the sentence for a result of `left_to_agents`."""
    return f"The agent of {name} decides whether an instance that starts can be promoted."
