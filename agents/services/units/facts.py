"""The values that `crm protect`, the daemon and a machine exchange."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from agents.checks.problem import HostProblem, WithObstacles
from agents.common.formats.step_values import known

ENDLESS_S: Final = 3600
"""Time for a start or stop on which systemd sets no limit."""
DNS_PORT: Final = 53
DNS_CHECK: Final = "dns:"
"""For this check, the step `ask` returns who answers DNS at `Order.ip`."""
TLS_CHECK: Final = "tls://"
"""For this and a port, `ask` returns the SHA-256 of the certificate at `Order.ip`, or "". A node of 0.6.0 fails."""
UNFINISHED: Final = "preparing"
"""The item of the obstacle of a unit whose installation has not ended."""
PORT_CHECK: Final = "port:"
"""For this and a port, `ask` returns how a firewall closes it at `Order.ip`."""
CRON_PREFIX: Final = "cron-of-"
"""The name of the unit that runs a service's cron jobs begins with this (`agents.services.units.cron_jobs`)."""
CRON_FILE: Final = re.compile(
    r"/(etc/cron\.(d|hourly|daily|weekly|monthly|yearly)|var/spool/cron(/crontabs)?)/\w[\w.@-]*", re.ASCII
)
"""The files whose jobs that unit can take over."""


def is_cron_unit(unit: str) -> bool:
    return re.fullmatch(rf"{CRON_PREFIX}[\w.-]+\.service", unit) is not None


@dataclass(frozen=True, slots=True)
class Order:
    """The parameters of a step. `stop`: those of the `units` that must not run on this machine."""

    units: Sequence[str] = ()
    ip: str = ""
    checks: Sequence[str] = ()
    stop: Sequence[str] = ()
    followed: Sequence[str] = ()
    """For the step `discover`: the places that the cluster mirrors or mounts."""
    foreign: Sequence[str] = ()
    """Those of them that other services have. A link in them is not the unit's."""
    writes: str = ""
    """The ledger of the member's observer (`agents.services.units.writes`)."""
    cron: Sequence[str] = ()
    """For the steps `cron` and `take-cron`: the files whose jobs the only one of the `units` is to run."""


@dataclass(frozen=True, slots=True)
class CronFiles:
    """The result of the step `cron`. `present`: the files that the machine has. `is_due`: something is left to do."""

    problems: Sequence[str] = ()
    present: Sequence[str] = ()
    is_due: bool = False


@dataclass(frozen=True, slots=True)
class Unit(WithObstacles):
    """A unit on one machine. `name` is its true name, also if an alias was asked for."""

    name: str
    running: bool = False
    enabled: bool = False
    start_s: int = 0
    stop_s: int = 0
    """The longest time that systemd allows for all phases of a stop."""
    triggers: Sequence[str] = ()
    """The sockets, timers and paths that are in use to start it."""
    wanted_by: Sequence[str] = ()
    """The units that start it even if it is disabled."""
    definition: str = ""
    """A digest of its unit file and drop-ins."""
    files: Mapping[str, str] = frozendict()
    """Digests of the scripts and settings that it names, by path. "": the file is missing."""
    listens: Sequence[tuple[str, int]] = ()
    """Address and port of its TCP sockets. The address "" stands for all."""
    wrapper: bool = False
    """Whether systemd sees no process of the unit itself (`agents.runner.systemd.parts`)."""
    parts: Sequence[str] = ()
    """The units through which a wrapper is watched."""
    loose_parts: Sequence[str] = ()
    """The parts that run on after the wrapper's stop."""
    dead_parts: Sequence[str] = ()
    """The parts that do not run, although the wrapper is active."""
    enabled_parts: Sequence[str] = ()
    """The parts that start at boot without the wrapper."""
    overridden: Sequence[str] = ()
    """The settings with which another drop-in outranks the cluster's."""
    programs: Sequence[str] = ()
    folders: Sequence[str] = ()
    """The places in which it may keep data."""
    optional: Sequence[str] = ()
    """The environment files without which systemd starts it, too."""
    obstacles: Sequence[HostProblem] = ()
    udp: Sequence[tuple[str, int]] | None = None
    """Like `listens`, for UDP. Only `inspection.with_udp` fills it in."""
    guessed: Sequence[str] = ()
    """Missing files that its command line seems to name."""
    containers: Sequence[str] = ()
    """The names of its containers (`agents.runner.containers`)."""
    restarting: Sequence[str] = ()
    """Those with a restart policy that the cluster can switch off."""
    volumes: Sequence[str] = ()
    """The folders and files that its containers may write."""
    forwarded: Sequence[tuple[str, int]] = ()
    """Those of `listens` that its containers publish."""
    container_ids: Sequence[str] = ()
    maybe_own: Sequence[str] = ()
    """Other containers that start at boot, if it starts some whose names its commands do not tell."""
    in_containers: Sequence[str] = ()
    """The places with data outside its `volumes`, each as CONTAINER:PATH."""


@dataclass(frozen=True, slots=True)
class Address(WithObstacles):
    """The service's address, seen from one machine. `nic` and `prefix` belong to its network there."""

    nic: str = ""
    prefix: int = 0
    here: bool = False
    owner: str = ""
    """The hardware address of another machine that answers for it, or the tunnel behind which it is."""
    named_in: Sequence[str] = ()
    """Files of other programs that may set it."""
    obstacles: Sequence[HostProblem] = ()
    own: str = ""
    """The machine's own address in that network."""
    provider: str = ""
    """The provider whose API moves it. `owner` is then a server outside the cluster."""
    public: bool = False
    translated: bool = False
    """The provider translates it to the machine's own address, so no interface has it."""
    assigned_to: str = ""
    """The node to which the provider routes it."""


@dataclass(frozen=True, slots=True)
class Machine:
    """The result of an inspection. `units` are under the names that were asked for."""

    units: Mapping[str, Unit]
    address: Address = field(default_factory=Address)

    @classmethod
    def of(cls, answer: Mapping[str, Any]) -> Machine:
        return cls(
            {name: known(Unit, each) for name, each in answer["units"].items()}, known(Address, answer["address"])
        )


@dataclass(frozen=True, slots=True)
class Place:
    """A folder or file that may have state, and does not follow (`agents.services.units.state_folders`)."""

    path: str
    why: str
    firm: bool = False
    """Whether it is meant for state."""
    written: bool = False
    """Whether a firm place has data, or another one has changed while the unit ran."""
    digest: str = ""
    """It stands for the files in a place that is not firm. "": it has none."""
    writable: bool = False
    """Whether it belongs to the application's user, and has none of its code."""
    has_code: bool = False
    stores: Sequence[str] = ()
    is_file: bool = False
    chosen_by: Sequence[str] = ()
    """The users whose link, settings or open file has led to it. None of them is root."""
    observed: bool = False
    """Whether the unit was seen to write a file that is still there."""


@dataclass(frozen=True, slots=True)
class Belongings:
    """What an application has on one machine, beside its unit."""

    places: Sequence[Place] = ()
    settings: Mapping[str, str] = frozendict()
    """Marks by path, as `agents.checks.node_comparison` takes them."""
    test: str = ""
    with_host_name: Sequence[str] = ()
    companions: Sequence[str] = ()
    cron_jobs: Sequence[str] = ()
    """The files that have them."""
    ports: Sequence[str] = ()
    """Such as `TCP 80`."""
    installed: bool = False
    running: bool = False
    has_more: bool = False
    """It has more places than one answer names."""
    refused: Sequence[Place] = ()
    """The places that it has chosen and seems to use, although its user may not write there."""
    writers: Mapping[str, Sequence[str]] | None = None
    """The users who may write in each followed place that exists. None: the unit was not examined."""
    has_cron: bool = False
    cron_files: Mapping[str, str] = frozendict()
    """The files that have only its jobs, each with the unit to which it has moved, or ""."""
    neighbours: Mapping[str, Mapping[str, bool]] = frozendict()
    """Those of `agents.services.units.neighbours`. Each has its folders in the `places`, and if they have data."""
    generated: Sequence[str] = ()
    """The settings that a package has generated on this machine."""

    @classmethod
    def of(cls, answer: Mapping[str, Any]) -> Belongings:
        places = {name: [known(Place, each) for each in answer.get(name, ())] for name in ("places", "refused")}
        found: Belongings = known(cls, {**answer, **places})
        return found
