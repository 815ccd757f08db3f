"""What a user asks of `crm protect`."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Annotated, Self
lazy import ipaddress
lazy import os

from crm.workflows.protect.access.request import AccessRequest
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.options import Kind, Option, Request
lazy from agents.common.foreign_text import command_line, written_path
lazy from agents.common.formats.step_values import UNIT_NAME
lazy from agents.common.net import trusted
lazy from agents.common.net.health_check import url_of
lazy from agents.runner.systemd.units import unit_name
lazy from agents.services.units.facts import CRON_FILE
lazy from crm.cib.values import ID
lazy from crm.workflows.protect.service import Service
lazy from crm.workflows.wizards.recipes import WizardError

Address = Annotated[str, Option(
    "--ip ADDRESS", "An unused address that moves with them.", "Address", Kind.WITH_ADDRESS, hint="such as 192.0.2.10",
    note="An unused IP address, or a provider's floating IP, that moves with it", usual=True,
    elsewhere="A virtual machine sets its own address",
    twice="--ip is given twice; expected one address. More can be added with:  crm script run virtual-ip",
)]  # fmt: skip
Checks = Annotated[tuple[str, ...] | None, Option(
    "--check CHECK", "Finds a hang: http://localhost:8080/health, tcp://localhost:8080 or a command. Repeatable.",
    "Check", Kind.WITH_ADDRESS, hint="such as http://localhost:8080/health",
    note="It finds a hang: a URL with http, https or tcp, or a command that runs as root. UDP needs a command",
    usual=True, empty="--no-check",
)]  # fmt: skip
Nodes = Annotated[tuple[str, ...], Option(
    "--node NODE", "Use only this node. Repeatable. Default: all.", "Nodes", note="Only these may run it. Default: all",
    key="nodes",
)]  # fmt: skip
TrustedNetwork = Annotated[str, Option(
    "--trusted-network NETWORK", "Send a volume or live migrations unencrypted in it. none: encrypt them again.",
    "Trusted network", hint="such as 10.0.2.0/24",
    note="A network that nobody else can read, such as a direct cable. Without one, the data travel encrypted",
)]  # fmt: skip


@dataclass(frozen=True, slots=True)
class NeedsRequest(Request):
    """Names of other services. Those in `restart_with` and `beside` are needed, too."""

    needs: Annotated[tuple[str, ...], Option(
        "--needs SERVICE", "Start after this database or service. Repeatable.", "Needs",
        note="It starts after these, and runs on during their failover", usual=True,
    )] = ()  # fmt: skip
    restart_with: Annotated[tuple[str, ...], Option(
        "--restart-with SERVICE", "Need it, and restart when it does. Repeatable.", "Restart with",
        note="It needs these, and cannot connect again by itself",
    )] = ()  # fmt: skip
    beside: Annotated[tuple[str, ...], Option(
        "--beside SERVICE", "Need it, and run on its primary's node. Repeatable.", "Run beside",
        note="It needs these on its own node, as for localhost",
    )] = ()  # fmt: skip
    removed: Annotated[
        tuple[str, ...], Option("--no-needs SERVICE", "No longer need it. Repeatable.", "No longer needs")
    ] = ()

    @property
    def added(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys((*self.needs, *self.restart_with, *self.beside)))


@dataclass(frozen=True, slots=True)
class LeaveRequest(Request):
    """Places, units and files of cron that do not follow the service, although the command finds them."""

    added: Annotated[tuple[str, ...], Option(
        "--leave NAME", "This place, unit or cron file need not follow. Repeatable.", "Leave behind", Kind.UNITS,
        hint="such as /srv/thumbnails shop-report.timer", usual=True,
        note="Places, units or files of cron that the plan finds, and that the service does not need elsewhere",
    )] = ()  # fmt: skip
    removed: Annotated[tuple[str, ...], Option(
        "--no-leave NAME", "Let it follow after all. Repeatable.", "No longer leave behind", Kind.UNITS,
    )] = ()  # fmt: skip

    def checked(self) -> Self:
        names = {each: _left_name(each) for each in (*self.added, *self.removed)}
        expected = "expected the whole path of a place or of a cron file, or a unit such as shop.timer"
        problems = [f"{each!r} cannot be left out; {expected}" for each, name in names.items() if not name]
        added, removed = (tuple(dict.fromkeys(map(names.__getitem__, each))) for each in (self.added, self.removed))
        problems += [f"--leave and --no-leave both name {each}" for each in added if each and each in removed]
        if problems:
            raise WizardError("nothing was changed", problems)
        return replace(self, added=added, removed=removed)


def _left_name(typed: str) -> str:
    """Return the usual spelling of a path or of a unit, or ""."""
    if typed.startswith("/"):
        return written_path(os.path.normpath(f"/{typed.lstrip('/')}")).rstrip("/")
    return unit_name(typed) if UNIT_NAME.fullmatch(typed) else ""


@dataclass(frozen=True, slots=True)
class ProtectRequest(Request):
    """Units in the order of their start. A value that is left out keeps what the service has. `checks` (): none."""

    units: tuple[str, ...]
    ip: Address = ""
    checks: Checks = None
    name: Annotated[str, Option(
        "--name NAME", "The service's name. Default: that of the first unit.", "Name", Kind.SERVICES,
        note="Default: that of the first unit, or of the project",
    )] = ""  # fmt: skip
    nodes: Nodes = ()
    access: AccessRequest = field(default_factory=AccessRequest)
    cron: Annotated[tuple[str, ...], Option(
        "--cron FILE", "Run its cron jobs only on the active node. Repeatable.", "Cron jobs", Kind.SERVICES,
        hint="such as /etc/cron.d/shop", note="Files whose jobs run only on the active node",
    )] = ()  # fmt: skip
    folders: FolderRequest = field(default_factory=FolderRequest)
    needs: NeedsRequest = field(default_factory=NeedsRequest)
    test: Annotated[str | None, Option(
        "--test COMMAND", "Each node tests changed settings with it. '': none.", "Test of settings", Kind.SERVICES,
        hint="such as shop --check",
    )] = None  # fmt: skip
    ids: Mapping[str, str] = frozendict()
    """The ids that a wizard has for the primitives of its units. No option sets them."""

    def checked(self) -> Self:
        problems = [text for each in self.units or [""] if (text := _mistake(each))]
        ip, checks = read_address_and_checks(self.ip, self.checks, problems)
        if self.name and not ID.accepts(self.name):
            problems.append(f"the name is {self.name!r}; expected {ID.expected}")
        if self.test and not self.test.isprintable():
            problems.append("the test has a control character; expected a command in one line")
        expected = "expected a file in /etc/cron.d, in /etc/cron.daily or the like, or a crontab in /var/spool/cron"
        problems += [f"--cron is {each!r}; {expected}" for each in self.cron if not CRON_FILE.fullmatch(each)]
        if problems:
            raise WizardError("nothing was changed", problems)
        units, nodes, cron = (
            tuple(dict.fromkeys(each)) for each in (map(unit_name, self.units), self.nodes, self.cron)
        )
        made = replace(self, units=units, ip=ip, checks=checks, nodes=nodes, cron=cron)
        return replace(
            made, access=self.access.checked(), folders=self.folders.checked(), test=self.test and self.test.strip()
        )

    def is_about(self, service: Service) -> bool:
        names = {*service.units, *map(unit_name, (service.name, *service.members))}
        is_named = not names.isdisjoint(self.units) or service.name == self.name
        return is_named or (bool(service.units) and self.ip in service.addresses)

    @property
    def line(self) -> str:
        """The command as people type it."""
        uses = sorted(self.uses, key=lambda each: each == ("--no-check",))
        return command_line(("crm", "protect", *self.units, *(word for each in uses for word in each)))


def read_address_and_checks(ip: str, checks: Checks, problems: list[str]) -> tuple[str, Checks]:
    """Return both in their usual form. Add their mistakes to `problems`."""
    try:
        # The prefix length is always that of the node's network.
        ip = ip and str(ipaddress.ip_interface(ip).ip)
    except ValueError:
        problems.append(f"the address is {ip!r}; expected one such as 192.0.2.10")
    for check in checks or ():
        try:
            url_of(check)
        except ValueError as error:
            problems.append(str(error))
    return ip, None if checks is None else tuple(dict.fromkeys(checks))


def read_trusted_network(typed: str, problems: list[str]) -> str:
    """Return it in its usual form. Add its mistake to `problems`."""
    try:
        return trusted.spell(typed)
    except ValueError as error:
        problems.append(str(error))
    return typed


def _mistake(unit: str) -> str:
    if not UNIT_NAME.fullmatch(unit):
        return f"the unit is {unit!r}; expected a name such as shop.service"
    if re.search(r"@(\.\w+)?$", unit):
        return f"{unit} is a template; expected an instance such as {unit.replace('@', '@main')}"
    if re.fullmatch(
        r"(vigild|vigil-.*|corosync|dbus|networking|NetworkManager|systemd-(networkd|journald|udevd))\.\w+",
        unit_name(unit),
    ):
        return f"each node needs its own {unit}; expected the unit of an application"
    return ""
