"""What a user asks of `crm protect`."""

import ipaddress
import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from agents.common.foreign_text import command_line
from agents.common.formats.step_values import UNIT_NAME
from agents.common.net.health_check import url_of
from agents.runner.systemd.units import unit_name
from agents.services.units.facts import CRON_FILE
from crm.cib.values import ID
from crm.workflows.protect.access.request import AccessRequest
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.service import Service
from crm.workflows.wizards.recipes import WizardError


@dataclass(frozen=True, slots=True)
class NeedsRequest:
    """Names of other services. Those in `restart_with` and `beside` are needed, too."""

    needs: tuple[str, ...] = ()
    restart_with: tuple[str, ...] = ()
    beside: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()

    @property
    def added(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys((*self.needs, *self.restart_with, *self.beside)))

    @property
    def words(self) -> list[str]:
        options = {
            "--needs": self.needs,
            "--restart-with": self.restart_with,
            "--beside": self.beside,
            "--no-needs": self.removed,
        }
        return [word for option, names in options.items() for name in names for word in (option, name)]


@dataclass(frozen=True, slots=True)
class ProtectRequest:
    """Units in the order of their start. A value that is left out keeps what the service has. `checks` (): none."""

    units: tuple[str, ...]
    ip: str = ""
    checks: tuple[str, ...] | None = None
    name: str = ""
    nodes: tuple[str, ...] = ()
    folders: FolderRequest = field(default_factory=FolderRequest)
    needs: NeedsRequest = field(default_factory=NeedsRequest)
    test: str | None = None
    """The user's test of the settings. "": none."""
    access: AccessRequest = field(default_factory=AccessRequest)
    cron: tuple[str, ...] = ()
    """The files whose jobs are to run only on the service's node."""

    @classmethod
    def of(
        cls,
        units: Sequence[str],
        ip: str = "",
        checks: Sequence[str] | None = None,
        name: str = "",
        nodes: Sequence[str] = (),
        folders: FolderRequest | None = None,
        needs: NeedsRequest | None = None,
        test: str | None = None,
    ) -> ProtectRequest:
        """Return the wish for what a user has typed. Raise WizardError with all mistakes."""
        problems = [text for each in units or [""] if (text := _mistake(each))]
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
        if name and not ID.accepts(name):
            problems.append(f"the name is {name!r}; expected {ID.expected}")
        if test and not test.isprintable():
            problems.append("the test has a control character; expected a command in one line")
        if problems:
            raise WizardError("nothing was changed", problems)
        asked = None if checks is None else tuple(dict.fromkeys(checks))
        names = tuple(dict.fromkeys(map(unit_name, units)))
        made = cls(
            names, ip, asked, name, tuple(dict.fromkeys(nodes)), folders or FolderRequest(), needs or NeedsRequest()
        )
        return replace(made, test=test and test.strip())

    def with_cron(self, files: Sequence[str]) -> ProtectRequest:
        """Return the wish with further files of cron. Raise WizardError with all mistakes."""
        expected = "expected a file in /etc/cron.d, in /etc/cron.daily or the like, or a crontab in /var/spool/cron"
        if problems := [f"--cron is {each!r}; {expected}" for each in files if not CRON_FILE.fullmatch(each)]:
            raise WizardError("nothing was changed", problems)
        return replace(self, cron=tuple(dict.fromkeys((*self.cron, *files))))

    def is_about(self, service: Service) -> bool:
        names = {*service.units, *map(unit_name, (service.name, *service.members))}
        is_named = not names.isdisjoint(self.units) or service.name == self.name
        return is_named or (bool(service.units) and self.ip in service.addresses)

    @property
    def line(self) -> str:
        """The command as people type it."""
        options = {"--ip": [self.ip], "--check": self.checks or (), "--name": [self.name], "--node": self.nodes}
        words = [word for option, values in options.items() for value in values if value for word in (option, value)]
        words += self.access.words
        words += [word for each in self.cron for word in ("--cron", each)]
        words += [*self.folders.words, *self.needs.words, *(() if self.test is None else ("--test", self.test))]
        return command_line(("crm", "protect", *self.units, *words, *(["--no-check"] if self.checks == () else [])))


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
