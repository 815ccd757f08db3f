"""Says which node attributes of a forecast are assumed or unknown, if a resource depends on them."""

import ipaddress
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from crm.policy.actions.model import Action
from crm.policy.agent_values import setters
from crm.policy.agent_values.effects import BEGINNING, operations
from crm.policy.agent_values.readers import Readers
from crm.policy.model import ClusterState, Group, Node, Primitive
from crm.policy.reasons.words import listed
from crm.policy.schedule import Transition

MAX_NAMED: Final = 4


@dataclass(frozen=True, slots=True)
class Doubt:
    """An attribute whose value a forecast cannot know. `dependents`: the top-level resources that read it."""

    attribute: str
    resource: str
    dependents: tuple[str, ...]
    known: bool
    """Whether the agent of `resource` is known to set the attribute."""
    stops: bool = False
    """Whether an agent that is not known stops, and may take the value along."""
    again: bool = False
    """Whether a known agent only measures again where it has measured before."""

    def __str__(self) -> str:
        who = f"{listed(self.dependents, MAX_NAMED)} {'depends' if len(self.dependents) == 1 else 'depend'}"
        if self.known:
            return f"{who} on the attribute {self.attribute}. It is not known what {self.resource} will measure."
        return f"{who} on the attribute {self.attribute}. It is not known whether {self.resource} changes it."


def of(played: Iterable[tuple[Transition, Sequence[Action]]]) -> tuple[Doubt, ...]:
    """Return the doubts about the actions of some transitions."""
    return tuple(dict.fromkeys(doubt for transition, actions in played for doubt in _of_one(transition, actions)))


def _of_one(transition: Transition, actions: Sequence[Action]) -> Iterator[Doubt]:
    state, readers = transition.state, Readers(transition.state, transition.constraints)
    for task, rsc, node in operations(actions):
        for setting in setters.of(state, rsc, node) if task in BEGINNING else ():
            if setting.measured and (dependents := _dependents(readers, setting.name, rsc)):
                again = node in rsc.active_nodes and setting.name in node.attributes
                yield Doubt(setting.name, rsc.config_id, dependents, known=True, again=again)
        # What an agent leaves on a node that may run nothing has no effect.
        for name in readers.unexplained if _stays_usable(node) else ():
            may_change = (task == "start" or name in node.attributes) and setters.may_set(state, rsc, name)
            if may_change and (dependents := _dependents(readers, name, rsc)):
                yield Doubt(name, rsc.config_id, dependents, known=False, stops=task == "stop")


def change_node_by_node(transition: Transition) -> bool:
    """Return whether an attribute that other resources read comes or goes on several nodes.

    A forecast changes all values at once. The cluster decides after each of them, and may move services in between.
    """
    state, readers = transition.state, Readers(transition.state, transition.constraints)
    nodes: dict[str, set[Node]] = {}
    for task, rsc, node in operations(transition.synapses):
        for setting in setters.of(state, rsc, node) if _stays_usable(node) else ():
            changes = task in BEGINNING or (task == "stop" and not setting.stays)
            if changes and _dependents(readers, setting.name, rsc):
                nodes.setdefault(setting.name, set()).add(node)
    return any(len(each) > 1 for each in nodes.values())


def _stays_usable(node: Node) -> bool:
    return not (node.standby or node.shutdown or node.unclean)


def _dependents(readers: Readers, name: str, rsc: Primitive) -> tuple[str, ...]:
    """Return the other resources that read an attribute. For a group, its other members count, too."""
    own = () if isinstance(rsc.outermost, Group) else (rsc.outermost.id,)
    return tuple(sorted(readers.of(name).difference(own)))


def after_loss(state: ClusterState, readers: Readers, lost: Collection[str]) -> Iterator[Doubt]:
    """Yield the attributes that may change when these hosts answer no more, apart from those that are known to.

    A command may mention such a host. A ping list may have it under another name: a forecast resolves no names.
    """
    for rsc, name in readers.sources() if lost else ():
        words = {
            word for text in state.operations.parameters(rsc, None).values() for word in re.findall(r"[\w.-]+", text)
        }
        own = next((each for each in setters.of(state, rsc) if each.name == name), None)
        if own is not None and own.each:
            others = [host for host in own.subject if host not in lost]
            unmatched = [host for host in lost if host not in own.subject and not host.startswith("/")]
            doubtful = bool(others and unmatched) and not all(map(_is_address, (*others, *unmatched)))
        else:
            doubtful = not words.isdisjoint(lost)
        if doubtful and rsc.active_nodes and (dependents := _dependents(readers, name, rsc)):
            yield Doubt(name, rsc.config_id, dependents, known=own is not None)


def _is_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
