"""The orders of node steps, as typed records.

Theory of operation. A client builds an order, and sends `to_params`. The daemon that it asks decodes and checks them in
`of_call`, and sends `to_member` on. That member adds what only it knows (`job`), and runs the program.

Clients and members of 0.6.0 take part, so both forms must stay. In the API a list is a text with one value on each
line, and a nested value is a text with JSON.
"""

import ipaddress
import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final, Protocol, Self

from msgspec import structs

from agents.common.formats.step_values import UNIT_NAME
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.databases.setup.job import AGENTS
from agents.services.compose import facts as compose
from agents.services.guests import facts as guests
from agents.storage.drbd import facts as drbd
from crm.api.record import Record
from crm.workflows.steps import table
lazy from agents.services.units.facts import CRON_FILE
lazy from agents.services.units.writes import ledger
lazy from crm.api.calls import Call
lazy from crm.api.client import COMMANDS_FOLDER

Values = dict[str, Any]
Lines = Sequence[str]
_OF_GUEST: Final = (
    *("name", "definition", "migration_uri", "migration_options", "trusted_addresses"),
    *("image", "options", "command"),
)


class Member(Protocol):
    """The folders of the member that runs a step."""

    @property
    def run_dir(self) -> Path: ...

    @property
    def state_dir(self) -> Path: ...


class Order(Record, frozen=True):
    def to_params(self) -> Values:
        return {name: _encode(value) for name, value in structs.asdict(self).items()}

    @classmethod
    def of_call(cls, call: Call) -> Self:
        """Return the order of a client. Raise ApiError (bad-request) with the parameter that is wrong."""
        fields = structs.fields(cls)
        call.only("node", "step", *(each.name for each in fields))
        return cls.decode({each.name: _decode(call, each) for each in fields}, errors.BAD_REQUEST)

    def to_member(self, node: str) -> Values:
        """Return the order for the member that runs it. Raise ApiError if its program must not get a value."""
        return self.to_json()

    @staticmethod
    def job(sent: Values, member: Member) -> Values:
        return sent


class Application(Order, frozen=True):
    """`agents.services.units.facts.Order` explains these fields, and those of `Discovery`."""

    units: Lines = ()
    stop: Lines = ()
    checks: Lines = ()
    cron: Lines = ()
    ip: str = ""

    def to_member(self, node: str) -> Values:
        _check_units(self.units)
        return self.changed(ip=self.ip and address(self.ip)).to_json()


class Discovery(Order, frozen=True):
    units: Lines = ()
    followed: Lines = ()
    foreign: Lines = ()

    def to_member(self, node: str) -> Values:
        _check_units(self.units)
        return self.to_json()

    @staticmethod
    def job(sent: Values, member: Member) -> Values:
        return {**sent, "writes": str(member.state_dir / ledger.FILE)}


class Provisioning(Order, frozen=True):
    """`to`: the node that is to get all. `agents.services.provisioning.manifest.Subject` explains the lists."""

    to: str = ""
    units: Lines = ()
    data: Lines = ()
    left: Lines = ()
    files: Lines = ()
    shared: Lines = ()
    other_versions: int = 0

    def to_member(self, node: str) -> Values:
        _check_units(self.units)
        if not self.units:
            raise ApiError(errors.BAD_REQUEST, "units is empty; expected a name such as shop.service")
        for file in (each for each in self.files if not CRON_FILE.fullmatch(each)):
            raise ApiError(errors.BAD_REQUEST, f"files has {file!r}; expected a file of cron")
        return self.to_json()

    @staticmethod
    def job(sent: Values, member: Member) -> Values:
        return {**sent, "home": str(member.state_dir)}


class Guest(Order, frozen=True):
    """The API has the agent's parameters beside the other values, and blanks between the peers."""

    order: guests.Order

    def to_params(self) -> Values:
        order = self.order
        return {"agent": order.agent, "peers": " ".join(order.peers), "processor": order.processor, **order.parameters}

    @classmethod
    def of_call(cls, call: Call) -> Self:
        call.only("node", "step", "agent", "peers", "processor", *_OF_GUEST)
        if not guests.GUEST_NAME.fullmatch(name := call.need_text("name")):
            raise ApiError(errors.BAD_REQUEST, f"name is {name!r}; expected one such as web1")
        agent = call.need_text("agent", choices=(guests.MACHINE, guests.CONTAINER))
        parameters = {each: value for each in _OF_GUEST if (value := call.text(each))}
        return cls(guests.Order(agent, parameters, (call.text("peers") or "").split(), call.text("processor") or ""))

    def to_member(self, node: str) -> Values:
        return {**self.to_json(), "name": self.order.name}

    @staticmethod
    def job(sent: Values, member: Member) -> Values:
        return dict(sent["order"])


class Name(Order, frozen=True):
    resource: str
    parameters: dict[str, str]
    password: str = ""

    def to_member(self, node: str) -> Values:
        return {**self.to_json(), "member": node}


class Access(Order, frozen=True):
    """`agents.databases.setup.exposure.inspect` explains these fields."""

    service: str
    parameters: dict[str, str]
    servers: Lines = ()
    addresses: Lines = ()

    def to_member(self, node: str) -> Values:
        if self.service not in (services := (*AGENTS, "nfs")):
            raise ApiError(errors.BAD_REQUEST, f"service is {self.service!r}; expected one of {', '.join(services)}")
        return {**self.changed(addresses=[*map(address, self.addresses)]).to_json(), "node": node}


class Folders(Order, frozen=True):
    paths: Lines = ()
    exclude: Lines = ()
    owners: Lines = ()


class Ledger(Order, frozen=True):
    resource: str
    paths: Lines = ()
    exclude: Lines = ()
    units: Lines = ()

    @staticmethod
    def job(sent: Values, member: Member) -> Values:
        if "/" in (resource := sent["resource"]) or resource.startswith("."):
            raise ApiError(errors.NOT_FOUND, f"the resource is {resource!r}; expected the id of a primitive")
        return {**sent, "home": str(member.state_dir / "folders" / resource)}


class Volume(Order, frozen=True):
    order: drbd.Order
    password: str = ""

    def to_member(self, node: str) -> Values:
        return {**self.to_params(), "name": self.order.name}

    @staticmethod
    def job(sent: Values, member: Member) -> Values:
        return {**sent, "commands": str(member.run_dir / COMMANDS_FOLDER), **_WithSettings.job({}, member)}


class _WithSettings(Order, frozen=True):
    """An order whose program reads the member's settings."""

    @staticmethod
    def job(sent: Values, member: Member) -> Values:
        return {**sent, "resolved": str(member.run_dir / "resolved.json")}


class Compose(_WithSettings, frozen=True):
    order: compose.Order

    def to_member(self, node: str) -> Values:
        return {**self.to_params(), "name": ", ".join(each.name for each in self.order.parts)}


class Fencing(_WithSettings, frozen=True):
    """`use`: what the disk is formatted for, `vote` or `pills`."""

    watchdog: str = ""
    disk: str = ""
    use: str = ""
    arbiter: str = ""
    certificate: str = ""
    timeout_s: int = 0


class Backup(Order, frozen=True):
    """`since`: a backup from this time on is enough. Only the set-up names a repository, with its credentials."""

    service: str = ""
    backup: str = ""
    site: str = ""
    reason: str = "person"
    since: int = 0
    to: str = ""
    paths: Lines = ()
    database: str = ""
    repository: str = ""
    region: str = ""
    password: str = ""
    access_key: str = ""
    secret_key: str = ""

    def to_member(self, node: str) -> Values:
        for path in (each for each in self.paths if not each.startswith("/") or ".." in each.split("/")):
            raise ApiError(errors.BAD_REQUEST, f"paths has {path!r}; expected an absolute path without ..")
        return self.changed(reason=self.reason or "person").to_json()

    @staticmethod
    def job(sent: Values, member: Member) -> Values:
        return {**sent, "run_dir": str(member.run_dir)}


OF_PROGRAM: Final[dict[table.Program, type[Order]]] = {
    table.APPLICATION: Application,
    table.DISCOVERY: Discovery,
    table.PROVISIONING: Provisioning,
    table.GUEST: Guest,
    table.NAME: Name,
    table.ACCESS: Access,
    table.FOLDERS: Folders,
    table.LEDGER: Ledger,
    table.VOLUME: Volume,
    table.COMPOSE: Compose,
    table.FENCING: Fencing,
    **dict.fromkeys((table.BACKUP, table.SAVING, table.PROVING, table.RESTORING), Backup),
}
"""Clients order single steps of these programs. For the others, a method of the daemon leads the members."""


def address(given: str) -> str:
    try:
        return str(ipaddress.ip_address(given))
    except ValueError:
        raise ApiError(errors.BAD_REQUEST, f"ip is {given!r}; expected an address such as 192.0.2.10") from None


def _check_units(units: Lines) -> None:
    for name in units:
        if not UNIT_NAME.fullmatch(name):
            raise ApiError(errors.BAD_REQUEST, f"units has {name!r}; expected a name such as shop.service")


def _encode(value: Any) -> str | int:
    if isinstance(value, str | int):
        return value
    if isinstance(value, Sequence):
        return "\n".join(value)
    return json.dumps(value) if isinstance(value, dict) else value.text()


def _decode(call: Call, field: structs.FieldInfo) -> object:
    if field.type is int:
        return call.integer(field.name, field.default)
    text = call.need_text(field.name) if field.required else call.text(field.name) or ""
    if field.type in (str, Lines):
        return text if field.type is str else text.splitlines()
    if field.type == dict[str, str]:
        try:
            return {name: str(value) for name, value in json.loads(text).items()}
        except ValueError, AttributeError:
            raise ApiError(errors.BAD_REQUEST, f"{field.name}: expected a JSON object") from None
    try:
        return field.type.of(text)  # The program has no msgspec, and reads the text with this method.
    except ValueError as error:
        raise ApiError(errors.BAD_REQUEST, f"{field.name}: {error}") from None
