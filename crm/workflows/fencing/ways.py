"""The ways to fence that the set-up knows, and what a person has to say for each."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from agents.common.ipc import errors
from agents.providers.table import FENCE_AGENT, PROVIDERS
from crm.admin.verbs.problems import VerbError
from fencing.libvirt_hosts import NAME as ROAMING

MAX_PORT: Final = 65_535
_PLACE: Final = re.compile(
    r"(?:https?://)?(?:\[(?P<six>[0-9a-fA-F:.]+)\]|(?P<host>\w[\w.-]*))(?::(?P<port>\d{1,5}))?(?:/(?P<part>.*))?",
    re.ASCII,
)
SYSTEM: Final = "systems_uri"
"""The parameter of `fence_redfish` for one of a controller's systems. Without it, the agent takes the last one."""
_SYSTEMS: Final = "redfish/v1/Systems/"
_PARTS: Final = {"": "", "outlet": "([1-9][0-9]?)?", "plug": r"\S.*", SYSTEM: rf"(({_SYSTEMS})?[\w.:-]+/?)?"}


class NotPossible(VerbError):
    """Raised if the set-up cannot go on. The message has one line for each problem."""

    def __init__(self, title: str, problems: Iterable[str] = ()) -> None:
        self.title, self.problems = title, tuple(dict.fromkeys(problems))
        super().__init__(errors.REFUSED, "\n".join((title, *(f"  {each}" for each in self.problems))))


@dataclass(frozen=True, slots=True)
class Way:
    """A way to fence.

    `place`: how a person names the device of one node. `part`: the agent's parameter for what follows the slash in it.
    `takes`: the fields of `Request` that it uses. `roaming`: the agent for a place with several hosts.
    `https`: the agent pastes the address into a URL, and checks a certificate.
    """

    name: str
    title: str
    agent: str = ""
    place: str = ""
    part: str = ""
    fixed: Mapping[str, str] = frozendict()
    takes: tuple[str, ...] = ("user", "password", "options")
    roaming: str = ""
    https: bool = False

    @property
    def has_devices(self) -> bool:
        """Whether each node has a device of its own."""
        return bool(self.place)

    @property
    def is_rented(self) -> bool:
        """Whether a provider switches the nodes."""
        return self.name in PROVIDERS

    @property
    def uses_watchdogs(self) -> bool:
        return not self.has_devices and not self.is_rented

    def agent_for(self, parameters: Mapping[str, str]) -> str:
        return self.roaming if self.roaming and "hosts" in parameters else self.agent

    def parameters(self, place: str) -> dict[str, str]:
        """Return the agent's parameters for a place. Raise ValueError with the expected form."""
        hosts, slash, guest = place.partition("/")
        if self.roaming and "," in hosts:
            each = [self.parameters(host + slash + guest) for host in hosts.split(",")]
            names = ",".join(dict.fromkeys(hosts.lower().split(",")))
            return {"hosts": names, self.part: each[0][self.part]}
        found = _PLACE.fullmatch(place) if place.isprintable() else None
        part = (found and found["part"]) or ""
        fits = re.fullmatch(_PARTS[self.part], part)
        if not found or not fits or not 0 < int(found["port"] or 1) <= MAX_PORT:
            six = ". An IPv6 address needs [brackets]" if hosts.count(":") > 1 and "[" not in hosts else ""
            raise ValueError(f"{place!r} is not usable; expected {self.place}, where the address may have a :PORT{six}")
        address = found["host"] or (f"[{found['six']}]" if self.https else found["six"])
        if part and self.part == SYSTEM:
            part = f"/{_SYSTEMS}{part.removeprefix(_SYSTEMS).rstrip('/')}"
        given = {"ip": address.lower(), "ipport": found["port"], self.part: part}
        return {**{name: value for name, value in given.items() if value}, **self.fixed}


PLUG: Final = Way(
    "plug", "A switched plug for each node (Tasmota, Shelly)", "fence_vigil_plug", "ADDRESS[/OUTLET]", "outlet"
)
WATCHDOG: Final = Way(
    "watchdog", "A watchdog in each node, and a third vote", takes=("arbiter", "certificate", "disk", "timeout_s")
)
DISK: Final = Way("disk", "Poison pills on a shared disk", "fence_vigil_sbd", takes=("disk", "timeout_s"))
CONTROLLERS: Final = (
    Way("ipmi", "Management controllers, by IPMI", "fence_ipmilan", "ADDRESS", fixed={"lanplus": "1"}),
    Way("redfish", "Management controllers, by Redfish", "fence_redfish", "ADDRESS[/SYSTEM]", SYSTEM, https=True),
)
HYPERVISORS: Final = (
    Way("libvirt", "Virtual machines of libvirt", "fence_virsh", "HOST[,HOST...]/GUEST", "plug", roaming=ROAMING),
    # fence_pve(8): with pve_node_auto, the agent finds the host on which the machine runs now.
    Way("proxmox", "Virtual machines of Proxmox", "fence_pve", "HOST/VMID", "plug", {"pve_node_auto": "1"}, https=True),
    Way(
        "vmware",
        "Virtual machines of VMware vCenter",
        "fence_vmware_rest",
        "HOST/GUEST",
        "plug",
        {"ssl": "1"},
        https=True,
    ),
)
RENTED: Final = tuple(
    Way(each.name, f"Rented servers of {each.title}", FENCE_AGENT, takes=("password", "options", "deadtime_s"))
    for each in PROVIDERS.values()
)
WAYS: Final = {way.name: way for way in (PLUG, WATCHDOG, *CONTROLLERS, *HYPERVISORS, DISK, *RENTED)}


def named(name: str) -> Way:
    if name not in WAYS:
        raise NotPossible(f"there is no way {name!r}; expected one of {', '.join(WAYS)}")
    return WAYS[name]


def pairs(words: Iterable[str], expected: str) -> dict[str, str]:
    """Return the values of words such as `alpha=10.0.0.11` by their names."""
    found: dict[str, str] = {}
    for word in words:
        name, _, value = word.partition("=")
        if not name or not value:
            raise NotPossible(f"{word!r} is not usable; expected {expected}")
        if found.setdefault(name, value) != value:
            raise NotPossible(f"{name} is given twice; expected one {expected} for it")
    return found


@dataclass(frozen=True, slots=True)
class Request:
    """What a person asks for.

    `places`: by node, its fence device, its rented server, or else its watchdog. `options`: more parameters of the
    agent. `certificate`: the text of the arbiter's file. `timeout_s`: that of the watchdogs. For it and for
    `deadtime_s`, 0 lets the set-up choose.
    """

    way: Way
    places: Mapping[str, str] = frozendict()
    user: str = ""
    password: str = field(default="", repr=False)
    options: Mapping[str, str] = frozendict()
    arbiter: str = ""
    certificate: str = field(default="", repr=False)
    disk: str = ""
    timeout_s: int = 0
    deadtime_s: int = 0
