"""Convert the executor's state of a resource to text and back, so that it survives a restart of the daemon.

Theory of operation. Each resource is one JSON object. After an upgrade, a newer version may read it. So unknown fields
are ignored, and a text with missing fields is not used. The resource is then unknown and will be probed, which is
always safe. The text is only valid until the machine restarts. `statefiles` ensures that.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from agents.types import AgentError, AgentId, ExecStatus
from crm.core.executor.types import AgentTraits, Order

FORMAT: Final = 1


@dataclass(frozen=True, slots=True)
class SavedRepeat:
    """Recurring operation with its last reported (rc, status)."""

    order: Order
    call_id: int
    last: tuple[int, ExecStatus]


@dataclass(frozen=True, slots=True)
class Saved:
    """Saved state of a resource.

    `definition`: an order with the parameters for checking the resource. `role_rc`: the exit code that a monitor should
    return. `left`: the node has left the cluster while the resource was active. `proven`: see `Resource.proven`.
    `former`: the definition of the active resource, while `definition` is that of a running operation.
    `expected`: see `Resource.expected`.
    """

    resource: str
    agent: AgentId
    entries: Mapping[str, Mapping[str, str]]
    repeats: tuple[SavedRepeat, ...]
    active: bool
    role_rc: int
    in_flight: bool
    last_call: int
    definition: Order | None
    left: bool = False
    unfinished: Mapping[str, int] = frozendict()
    proven: bool = False
    former: Order | None = None
    blind: bool = False
    doubted: bool = False
    expected: Order | None = None


def dump(saved: Saved) -> str:
    data = {
        "format": FORMAT,
        "resource": saved.resource,
        "agent": str(saved.agent),
        "entries": {name: dict(entry) for name, entry in saved.entries.items()},
        "repeats": [[_order(repeat.order), repeat.call_id, *map(int, repeat.last)] for repeat in saved.repeats],
        "active": saved.active,
        "role_rc": saved.role_rc,
        "in_flight": saved.in_flight,
        "last_call": saved.last_call,
        "definition": None if saved.definition is None else _order(saved.definition),
        **({"left": True} if saved.left else {}),
        **({"proven": True} if saved.proven else {}),
        **({"blind": True} if saved.blind else {}),
        **({"doubted": True} if saved.doubted else {}),
        **({"former": _order(saved.former)} if saved.former else {}),
        **({"expected": _order(saved.expected)} if saved.expected else {}),
        **({"unfinished": dict(saved.unfinished)} if saved.unfinished else {}),
    }
    return json.dumps(data, separators=(",", ":"))


def load(text: str) -> Saved | None:
    """Return the state in a text. None if the text is incomplete or has another format."""
    try:
        data = json.loads(text)
        if data["format"] != FORMAT:
            return None
        return Saved(
            resource=data["resource"],
            agent=AgentId.parse(data["agent"]),
            entries={name: dict(entry) for name, entry in data["entries"].items()},
            repeats=tuple(
                SavedRepeat(_read_order(order), call_id, (rc, ExecStatus(status)))
                for order, call_id, rc, status in data["repeats"]
            ),
            active=bool(data["active"]),
            role_rc=int(data["role_rc"]),
            in_flight=bool(data["in_flight"]),
            last_call=int(data["last_call"]),
            definition=None if data["definition"] is None else _read_order(data["definition"]),
            left=bool(data.get("left")),
            proven=bool(data.get("proven")),
            blind=bool(data.get("blind")),
            doubted=bool(data.get("doubted")),
            former=_read_order(data["former"]) if "former" in data else None,
            expected=_read_order(data["expected"]) if "expected" in data else None,
            unfinished={action: int(count) for action, count in data.get("unfinished", {}).items()},
        )
    except ValueError, KeyError, TypeError, AttributeError, AgentError:
        return None


def _order(order: Order) -> dict[str, Any]:
    return {
        "resource": order.resource,
        "agent": str(order.agent),
        "action": order.action,
        "key": order.transition_key,
        "interval_ms": order.interval_ms,
        "target_rc": order.target_rc,
        "parameters": dict(order.parameters),
        "restart": order.traits.restart,
        "private": order.traits.private,
    }


def _read_order(data: Mapping[str, Any]) -> Order:
    restart = data["restart"]
    return Order(
        resource=data["resource"],
        agent=AgentId.parse(data["agent"]),
        action=data["action"],
        transition_key=data["key"],
        interval_ms=int(data["interval_ms"]),
        target_rc=int(data["target_rc"]),
        parameters=dict(data["parameters"]),
        traits=AgentTraits(None if restart is None else tuple(restart), tuple(data["private"])),
    )
