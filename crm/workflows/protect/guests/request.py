"""What a user asks of `crm protect` for a guest."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Annotated, Final, Self
lazy import shlex

from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.options import Kind, Option, Request
from crm.workflows.protect.request import (
    Address,
    Checks,
    NeedsRequest,
    Nodes,
    TrustedNetwork,
    read_address_and_checks,
    read_trusted_network,
)
lazy from agents.services.guests import run_line
lazy from agents.services.guests.facts import GUEST_NAME, MACHINE
lazy from crm.workflows.wizards.recipes import WizardError

_FORMS: Final = {
    "publish": (r"(\S+:)?\d+(-\d+)?:\d+(-\d+)?(/(tcp|udp|sctp))?", "the node's port and the container's: 80:8080"),
    "volume": (r"[^:]+:/[^:]*(:[^:]+)?", "the node's folder and the container's: /srv/shop:/data"),
    "env": (r"[^=\s]+=.*", "NAME=VALUE"),
}
MAX_PORT: Final = 65535
_JOINED: Final = ("image", "ip", "node", *_FORMS)
"""The printed command spells these as podman does: `--image=IMAGE`."""
_option = partial(Option, kinds=Kind.CONTAINERS, usual=True)


@dataclass(frozen=True, slots=True)
class GuestRequest(Request):
    """A value that is left out keeps what the guest has. `checks` (): none."""

    agent: str
    name: str
    image: Annotated[str, _option(
        "--image IMAGE", "The container's image.", "Image", note="For a new container. Each node must have it",
    )] = ""  # fmt: skip
    ip: Address = ""
    publish: Annotated[tuple[str, ...], _option(
        "--publish PORT:INSIDE", "A port of the container. Repeatable.", "Ports", hint="such as 80:8080 443:8443",
    )] = ()  # fmt: skip
    volume: Annotated[tuple[str, ...], _option(
        "--volume FOLDER:INSIDE", "A folder for it. Repeatable.", "Mounts", hint="such as /srv/shop:/data",
    )] = ()  # fmt: skip
    env: Annotated[tuple[str, ...], _option(
        "--env NAME=VALUE", "A variable for it. Repeatable.", "Variables", hint="such as MODE=live",
    )] = ()  # fmt: skip
    nodes: Nodes = ()
    live: Annotated[bool | None, Option(
        "--live/--no-live", "Whether the machine moves by live migration.", "Live migration", Kind.MACHINES,
        choices=("default: as before, or yes for a new one", "yes", "no"),
    )] = None  # fmt: skip
    checks: Checks = None
    folders: FolderRequest = field(default_factory=FolderRequest)
    needs: NeedsRequest = field(default_factory=NeedsRequest)
    trusted: TrustedNetwork = ""

    @property
    def options(self) -> list[run_line.Option]:
        """Those of `podman run`."""
        return [(name, value) for name in _FORMS for value in getattr(self, name)]

    def checked(self) -> Self:
        problems = [
            f"--{name} is {value!r}; expected {_FORMS[name][1]}"
            for name, value in self.options
            if not re.fullmatch(_FORMS[name][0], value)
        ]
        ports = (port for _, port in run_line.tcp_ports(self.options) if not 0 < port <= MAX_PORT)
        problems += [f"the port is {port}; expected one from 1 to {MAX_PORT}" for port in ports]
        if not GUEST_NAME.fullmatch(self.name):
            problems.append(f"the name is {self.name!r}; expected one of letters, digits and _.+- such as web1")
        ip, checks = read_address_and_checks(self.ip, self.checks, problems)
        trusted = read_trusted_network(self.trusted, problems)
        if problems:
            raise WizardError("nothing was changed", problems)
        return replace(self, ip=ip, checks=checks, folders=self.folders.checked(), trusted=trusted)

    @property
    def again(self) -> str:
        """The command that checks the guest again."""
        return f"crm protect --{'vm' if self.agent == MACHINE else 'container'} {self.name}"

    @property
    def line(self) -> str:
        uses = (["=".join(each)] if each[0][2:] in _JOINED else each for each in self.uses)
        return shlex.join((*self.again.split(), *(word for each in uses for word in each)))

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
