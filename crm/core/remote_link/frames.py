"""Messages between a member and a remote machine.

Theory of operation. Each object has a `do`. A member sends:

    take       member, resume: this member holds the connection from now on (`resume`: only if it was the last holder)
    order      one action of the transition, in the form that members use among themselves
    secret     resource, name, value: a secret parameter, before an order that needs it and when it changes
    forget     a clean-up: resource, and the entry if only one is meant
    resources  the configured resources, as far as an executor needs them: ids and agents, no parameters
    tell       a request for another `taken`
    answer     to a `call`: id, and result or error
    ping       expects a pong
    leave      the connection ends on purpose

The remote machine sends:

    taken      its data: history (an `<lrm>` element), active resources, the orders that a restart of vigil-remote has
               interrupted, and whether it was booted since the last member
    refused    reason
    report     the result of an operation
    call       a request of a tool on the machine to the cluster: id, method, params
    left       the answer to `leave`, and the last message
    over       another member, `by`, holds the connection now; it gets the reports of the `open` orders
    pong       the answer to `ping`; also a sign of life while a large object arrives, which either end may send
"""

from collections.abc import Mapping
from dataclasses import fields
from typing import Any, Final

from crm.core.controller.messages import Order, decode_action, encode_action
from crm.core.controller.status import decode_resource, encode_resource
from crm.core.controller.transitions.graph import ResourceDefinition
from crm.core.controller.types import OperationReport

Frame = dict[str, Any]
PING_S: Final = 2.0
"""Time between two pings. Two of them fit into `SILENCE_S`, so a late answer does not end the connection."""
SILENCE_S: Final = 5.0
"""Time without a message after which either end gives the stream up."""
ANSWER_S: Final = 60.0
"""Time for the cluster's answer to a `call` without a time-out of its own."""
ANSWER_MARGIN_S: Final = 5.0
"""Time that an answer may take after the time-out of its call, so that the answer says what was not reached."""
CERTIFICATE: Final = "certificate"
"""Method of a `call` that only the machine itself uses, and no tool: it asks for the certificate of a container to
start.
"""

_REPORT: Final = tuple(field.name for field in fields(OperationReport) if field.name != "resource")


class Unreachable(OSError):
    """The machine does not answer. The text has the known details."""


class NotServing(Unreachable):
    """The machine answers, but the expected vigil-remote does not run there (yet)."""


class TooLarge(ValueError):
    """Raised for an object that is larger than the other end accepts. It was not sent."""


def answer_limit_s(params: Mapping[str, Any]) -> float:
    """Return the time for the answer to a `call`. Both ends give up then, so nobody works for a tool that has gone."""
    own_ms = params.get("timeout_ms")
    if isinstance(own_ms, int | float) and 0 < own_ms < float("inf"):
        return float(own_ms) / 1000 + ANSWER_MARGIN_S
    return ANSWER_S


def order(ordered: Order) -> dict[str, Any]:
    return {"do": "order", "key": ordered.transition_key, "action": encode_action(ordered.action)}


def secret(resource: str, name: str, value: str | None) -> dict[str, Any]:
    return {"do": "secret", "resource": resource, "name": name, "value": value}


def read_order(frame: Mapping[str, Any]) -> Order:
    """Return the order in a frame. Raise ValueError if it is invalid."""
    try:
        return Order(str(frame["key"]), decode_action(frame["action"]))
    except (KeyError, TypeError, ValueError) as error:
        raise ValueError(f"not an order: {error}") from None


def report(ended: OperationReport) -> dict[str, Any]:
    values = {name: getattr(ended, name) for name in _REPORT}
    resource = None if ended.resource is None else encode_resource(ended.resource)
    return {"do": "report", "resource": resource, **values}


def read_report(frame: Mapping[str, Any]) -> OperationReport:
    """Return the report in a frame. Raise ValueError if it is invalid. Fields of newer versions are ignored."""
    try:
        resource: ResourceDefinition | None = None if frame["resource"] is None else decode_resource(frame["resource"])
        values = {name: frame[name] for name in _REPORT if name in frame}
        values["forget"] = tuple(values.get("forget", ()))
        return OperationReport(resource=resource, **values)
    except (KeyError, TypeError, ValueError) as error:
        raise ValueError(f"not a report: {error}") from None
