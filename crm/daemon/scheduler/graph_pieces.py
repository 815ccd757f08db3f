"""Transfers a transition graph from the policy worker to the daemon, in pieces.

Theory of operation. A first decision about 10,000 resources has 30,000 actions. Parsing its XML takes two seconds, and
nothing may block the daemon's event loop for that long: the crm would miss its sign of life and be removed from the
group. So the worker parses the graph and sends its values as tuples, which `marshal` reads fast. The daemon builds
`PIECE` synapses at a time and lets its event loop run in between. Both ends use the same Python version, which
`marshal` needs.
"""

import marshal
import struct
from collections.abc import Awaitable, Callable
from dataclasses import fields
from operator import attrgetter
from typing import Any, Final

from crm.core.controller.transitions.graph import Action, ActionKind, Graph, ResourceDefinition, Synapse

PIECE: Final = 500
"""Number of synapses that are built without a pause. This takes some milliseconds."""

_LENGTH: Final = struct.Struct("!I")


def _names(kind: type) -> list[str]:
    return [each.name for each in fields(kind)]


_HEAD: Final = [name for name in _names(Graph) if name != "synapses"]
_ACTION: Final = _names(Action)
_KIND, _RESOURCE = _ACTION.index("kind"), _ACTION.index("resource")
_action_values: Final = attrgetter(*_ACTION)
_resource_values: Final = attrgetter(*_names(ResourceDefinition))


def dump(graph: Graph) -> bytes:
    """Return the graph as bytes: its head, then its synapses in pieces. The length of each piece precedes it."""
    head = {name: getattr(graph, name) for name in _HEAD}
    pieces = [marshal.dumps(head)]
    for start in range(0, len(graph.synapses), PIECE):
        pieces.append(marshal.dumps([_flat(synapse) for synapse in graph.synapses[start : start + PIECE]]))
    return b"".join(part for piece in pieces for part in (_LENGTH.pack(len(piece)), piece))


def _flat(synapse: Synapse) -> tuple[Any, ...]:
    action = list(_action_values(synapse.action))
    action[_KIND] = str(action[_KIND].value)
    if action[_RESOURCE] is not None:
        action[_RESOURCE] = _resource_values(action[_RESOURCE])
    return synapse.id, synapse.priority, action, synapse.inputs


async def load(data: bytes, pause: Callable[[], Awaitable[None]]) -> Graph:
    """Build the graph, and await `pause` after each piece.

    The caller supplies the pause, so that the worker need not load asyncio.
    """
    head: dict[str, Any] = {}
    synapses: list[Synapse] = []
    at = 0
    while at < len(data):
        start = at + _LENGTH.size
        at = start + _LENGTH.unpack_from(data, start - _LENGTH.size)[0]
        piece = marshal.loads(memoryview(data)[start:at])
        if head:
            synapses += map(_built, piece)
            await pause()
        else:
            head = piece
    return Graph(synapses=tuple(synapses), **head)


def _built(values: tuple[Any, ...]) -> Synapse:
    identity, priority, action, inputs = values
    action[_KIND] = ActionKind(action[_KIND])
    if action[_RESOURCE] is not None:
        action[_RESOURCE] = ResourceDefinition(*action[_RESOURCE])
    return Synapse(identity, priority, Action(*action), inputs)
