"""Checks the parameters of node steps.

An order goes from the daemon that a client asks to the member that runs the step. Members of earlier releases read it,
so its form must stay. That member turns it into the job for its program, and adds what only it knows.

Every `crm` command loads this module. So the functions import what only the daemon needs.
"""

from pathlib import Path
from typing import Any, Final, Protocol
lazy import ipaddress
lazy import json

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
lazy from agents.common.formats.step_values import UNIT_NAME
lazy from agents.services.units.writes import ledger
lazy from crm.api.client import COMMANDS_FOLDER
lazy from crm.api.server import Call

Values = dict[str, Any]
_OF_GUEST: Final = ("name", "definition", "migration_uri", "migration_options", "image", "options", "command")


class Member(Protocol):
    """The folders of the member that runs a step."""

    @property
    def run_dir(self) -> Path: ...

    @property
    def state_dir(self) -> Path: ...


def lists(call: Call, *names: str, beside: tuple[str, ...] = ()) -> Values:
    """Return parameters that have one value on each line. Refuse all but these and those `beside` them."""
    call.only("node", "step", *names, *beside)
    return {name: (call.text(name) or "").splitlines() for name in names}


def address(given: str) -> str:
    try:
        return str(ipaddress.ip_address(given))
    except ValueError:
        raise ApiError(errors.BAD_REQUEST, f"ip is {given!r}; expected an address such as 192.0.2.10") from None


def of_application(call: Call) -> Values:
    order = _with_units(lists(call, "units", "stop", "checks", "cron", beside=("ip",)))
    return {**order, "ip": address(given) if (given := call.text("ip")) else ""}


def of_discovery(call: Call) -> Values:
    return _with_units(lists(call, "units", "followed", "foreign"))


def discovery_job(order: Values, member: Member) -> Values:
    return {**order, "writes": str(member.state_dir / ledger.FILE)}


def _with_units(order: Values) -> Values:
    for name in order["units"]:
        if not UNIT_NAME.fullmatch(name):
            raise ApiError(errors.BAD_REQUEST, f"units has {name!r}; expected a name such as shop.service")
    return order


def of_guest(call: Call) -> Values:
    from agents.services.guests.facts import CONTAINER, GUEST_NAME, MACHINE

    call.only("node", "step", "agent", "peers", "processor", *_OF_GUEST)
    if not GUEST_NAME.fullmatch(name := call.need_text("name")):
        raise ApiError(errors.BAD_REQUEST, f"name is {name!r}; expected one such as web1")
    order = {
        "agent": call.need_text("agent", choices=(MACHINE, CONTAINER)),
        "parameters": {each: value for each in _OF_GUEST if (value := call.text(each))},
        "peers": (call.text("peers") or "").split(),
        "processor": call.text("processor") or "",
    }
    return {"order": order, "name": name}


def guest_job(order: Values, _: Member) -> Values:
    return dict(order["order"])


def of_name(call: Call) -> Values:
    call.only("node", "step", "resource", "parameters", "password")
    try:
        parameters = {name: str(value) for name, value in json.loads(call.need_text("parameters")).items()}
    except ValueError, AttributeError:
        raise ApiError(errors.BAD_REQUEST, "parameters: expected a JSON object") from None
    order = {"resource": call.need_text("resource"), "member": call.need_text("node")}
    return {**order, "parameters": parameters, "password": call.text("password") or ""}


def of_folders(call: Call) -> Values:
    return lists(call, "paths", "exclude", "owners")


def of_ledger(call: Call) -> Values:
    return {**lists(call, "paths", "exclude", "units", beside=("resource",)), "resource": call.need_text("resource")}


def ledger_job(order: Values, member: Member) -> Values:
    if "/" in (resource := order["resource"]) or resource.startswith("."):
        raise ApiError(errors.NOT_FOUND, f"the resource is {resource!r}; expected the id of a primitive")
    return {**order, "home": str(member.state_dir / "folders" / resource)}


def of_volume(call: Call) -> Values:
    from agents.storage.drbd.facts import Order

    call.only("node", "step", "order", "password")
    try:
        order = Order.of(call.need_text("order"))
    except ValueError as error:
        raise ApiError(errors.BAD_REQUEST, f"order: {error}") from None
    return {"order": order.text(), "name": order.name, "password": call.text("password") or ""}


def volume_job(order: Values, member: Member) -> Values:
    return {**order, "commands": str(member.run_dir / COMMANDS_FOLDER)}


def of_compose(call: Call) -> Values:
    from agents.services.compose.facts import Order

    call.only("node", "step", "order")
    try:
        order = Order.of(call.need_text("order"))
    except ValueError as error:
        raise ApiError(errors.BAD_REQUEST, f"order: {error}") from None
    return {"order": order.text(), "name": order.name}


def of_fencing(call: Call) -> Values:
    texts = ("watchdog", "disk", "use", "arbiter", "certificate")
    call.only("node", "step", "timeout_s", *texts)
    return {**{name: call.text(name, "") for name in texts}, "timeout_s": call.integer("timeout_s", 0)}


def resolved_job(order: Values, member: Member) -> Values:
    return {**order, "resolved": str(member.run_dir / "resolved.json")}


def unchanged(order: Values, _: Member) -> Values:
    return order
