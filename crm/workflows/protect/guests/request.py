"""What a user asks of `crm protect` for a guest."""

import ipaddress
import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from agents.common.net.health_check import url_of
from agents.services.guests import run_line
from agents.services.guests.facts import GUEST_NAME, MACHINE
from crm.workflows.protect.request import NeedsRequest
from crm.workflows.wizards.recipes import WizardError

_FORMS: Final = {
    "publish": (r"(\S+:)?\d+(-\d+)?:\d+(-\d+)?(/(tcp|udp|sctp))?", "the node's port and the container's: 80:8080"),
    "volume": (r"[^:]+:/[^:]*(:[^:]+)?", "the node's folder and the container's: /srv/shop:/data"),
    "env": (r"[^=\s]+=.*", "NAME=VALUE"),
}
MAX_PORT: Final = 65535


@dataclass(frozen=True, slots=True)
class GuestRequest:
    """A value that is left out keeps what the guest has. `options`: those of `podman run`."""

    agent: str
    name: str
    nodes: tuple[str, ...] = ()
    live: bool | None = None
    ip: str = ""
    image: str = ""
    options: tuple[run_line.Option, ...] = ()
    needs: NeedsRequest = field(default_factory=NeedsRequest)
    checks: tuple[str, ...] | None = None
    """(): none."""

    def checked(self) -> GuestRequest:
        """Return the wish with its address in the usual form. Raise WizardError with all mistakes."""
        problems = [
            f"--{name} is {value!r}; expected {_FORMS[name][1]}"
            for name, value in self.options
            if not re.fullmatch(_FORMS[name][0], value)
        ]
        ports = (port for _, port in run_line.tcp_ports(self.options) if not 0 < port <= MAX_PORT)
        problems += [f"the port is {port}; expected one from 1 to {MAX_PORT}" for port in ports]
        if not GUEST_NAME.fullmatch(self.name):
            problems.append(f"the name is {self.name!r}; expected one of letters, digits and _.+- such as web1")
        try:
            ip = self.ip and str(ipaddress.ip_interface(self.ip).ip)
        except ValueError:
            problems.append(f"the address is {self.ip!r}; expected one such as 192.0.2.10")
        for check in self.checks or ():
            try:
                url_of(check)
            except ValueError as error:
                problems.append(str(error))
        if problems:
            raise WizardError("nothing was changed", problems)
        return replace(self, ip=ip, checks=self.checks and tuple(dict.fromkeys(self.checks)))

    @property
    def again(self) -> str:
        """The command that checks the guest again."""
        return f"crm protect --{'vm' if self.agent == MACHINE else 'container'} {self.name}"

    @property
    def line(self) -> str:
        options = (("image", self.image), ("ip", self.ip), *self.options, *(("node", each) for each in self.nodes))
        checks = (
            ["--no-check"] if self.checks == () else [word for each in self.checks or () for word in ("--check", each)]
        )
        live = {None: [], True: ["--live"], False: ["--no-live"]}[self.live]
        return shlex.join(
            (
                *self.again.split(),
                *run_line.words_of(each for each in options if each[1]),
                *live,
                *checks,
                *self.needs.words,
            )
        )

    def applied_to(self, parameters: Mapping[str, str], old_ip: str) -> dict[str, str]:
        """Return the agent's parameters. An option replaces the one for the same port, folder or variable inside."""
        found = {**parameters, "name": self.name, **({"image": self.image} if self.image else {})}
        try:
            present, _ = run_line.parse(shlex.split(found.get("options", "")))
        except ValueError as error:
            raise WizardError(f"the parameter options of {self.name} is wrong: {error}") from None
        old, new = (f"[{ip}]:" if ":" in ip else ip and f"{ip}:" for ip in (old_ip, self.ip or old_ip))
        kept = [(name, value.replace(old, new) if name == "publish" and old else value) for name, value in present]
        # On its own address, a port is free for the other containers.
        asked = [
            (name, new + value if name == "publish" and value.count(":") == 1 and (name, value) not in kept else value)
            for name, value in self.options
        ]
        options = [each for each in kept if each in asked or _subject(each) not in map(_subject, asked)]
        options += [each for each in dict.fromkeys(asked) if each not in options]
        if options != present:
            found["options"] = shlex.join(run_line.words_of(options))
        return {name: value for name, value in found.items() if value}


def _subject(option: run_line.Option) -> run_line.Option:
    name, value = option
    if name == "volume":
        return name, run_line.mounts([option])[0][1]
    return name, value.rpartition(":")[2] if name == "publish" else value.partition("=")[0]
