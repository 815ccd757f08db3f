"""Defines what alerts know of the verdict of health. The policy worker makes it, and the daemon gets it as JSON."""

import json
from dataclasses import asdict, dataclass
from typing import NamedTuple

from crm.health.checks.silences import Silence
from crm.health.finding import Identity


@dataclass(frozen=True, slots=True)
class Service:
    """A top-level resource. `state`: up, down, busy, or off if a person has stopped it or works on it.

    `parts`: its primitives, separated by blanks. `failure` and `failed_s`: its last failure, and when that was.
    """

    id: str
    state: str
    parts: str
    nodes: str = ""
    reason: str = ""
    remedy: str = ""
    failure: str = ""
    failed_s: int = 0
    needs: str = ""
    """The services that it needs, separated by blanks."""
    needs_met_s: int | None = 0
    """Since when all of them work. None: one does not."""
    awaited: bool = False
    """Whether the DC waits for an operation of a part that serves clients."""
    loss: str = ""
    """What its last failover may have lost, and `loss_s` when that was."""
    loss_s: int = 0
    is_connection: bool = False
    """Whether it connects a remote node. That node works on while another member takes the connection over."""
    units: str = ""
    """Those of its `parts` that are services of systemd, in the order of their start."""
    unfit: bool = False
    """Whether the disk with its data, or the interface with its address, has failed on a node where it runs."""

    @property
    def place(self) -> str:
        return self.nodes if self.state == "up" else ""


@dataclass(frozen=True, slots=True)
class Problem:
    """Any other finding. `expected`: planned work, or a finding that has its own message, explains it for a while."""

    code: str
    subject: str
    severity: str
    cause: str
    remedy: str = ""
    expected: bool = False
    service: str = ""
    """The service to which its subject belongs."""
    node: str = ""
    condition: str = ""
    item: str = ""
    absent: str = ""
    """The nodes whose votes are missing, separated by blanks."""

    @property
    def identity(self) -> Identity:
        return Identity(self.code, self.subject, self.node, self.condition, self.item)


class Fate(NamedTuple):
    """How an incident ends if its finding is gone. `unrepaired`: why it ends without a repair."""

    identity: Identity
    unrepaired: str = ""


@dataclass(frozen=True, slots=True)
class HealthSnapshot:
    """The health at one moment. `idle`: the cluster has done all that it can do."""

    services: tuple[Service, ...] = ()
    problems: tuple[Problem, ...] = ()
    quorate: bool = True
    idle: bool = True
    fates: tuple[Fate, ...] = ()
    """One for each open incident or awaited finding whose fault the cluster would see now. The others cannot end."""
    some_away: bool = False
    """Whether a node is off or in standby."""
    some_leave: bool = False
    """Whether a node gives up its services for a standby or a shutdown."""
    silences: tuple[tuple[str, Silence], ...] = ()
    """The last silence that each member has met, with the subject of its check."""

    def encode(self) -> bytes:
        return json.dumps(asdict(self)).encode()

    @classmethod
    def decode(cls, text: bytes) -> HealthSnapshot:
        found = json.loads(text)
        services = tuple(Service(**each) for each in found["services"])
        problems = tuple(Problem(**each) for each in found["problems"])
        fates = tuple(Fate(Identity(*identity), why) for identity, why in found["fates"])
        silences = tuple((subject, Silence(*each)) for subject, each in found["silences"])
        return cls(**found | {"services": services, "problems": problems, "fates": fates, "silences": silences})
