"""The columns of the table of codes. Other code asks a row, and keeps no set of codes."""

from dataclasses import KW_ONLY, dataclass
from enum import Enum, Flag, StrEnum, auto
from typing import Final

from crm.health.remedy import Remedy, Step

LOG: Final = "journalctl -u vigild"
_READ_THE_LOG: Final = Step("The log has the details", LOG)


class Level(StrEnum):
    """The severity of a finding, worst first. Errors and warnings need attention."""

    ERROR = "error"
    WARNING = "warning"
    NOTICE = "notice"

    def is_worse_than(self, other: str) -> bool:
        levels = list(Level)
        return other in levels[levels.index(self) + 1 :]


class Health(StrEnum):
    """The health of a service or of the cluster. `off`: an operator has stopped the service."""

    GOOD = "good"
    BUSY = "busy"
    WARNING = "warning"
    UNKNOWN = "unknown"
    DOWN = "down"
    OFF = "off"


class Impact(StrEnum):
    """What a finding costs, worst first."""

    CLIENTS = "clients-not-served"
    DATA = "data-at-risk"
    FAILOVER = "no-failover"
    OTHER = "other"


class Heading(StrEnum):
    """The line of `crm cluster health` that shows a finding."""

    DAEMONS = "daemons"
    LINKS = "links"
    QUORUM = "quorum"
    DC = "DC"
    NODES = "nodes"
    RESOURCES = "resources"
    FILES = "files"
    CLIENTS = "clients"
    DATA = "data"
    FAILOVER = "failover"
    FENCING = "fencing"
    DISKS = "disks"
    NETWORK = "network"
    PROCESSES = "processes"
    ROUTES = "routes"
    CHECKS = "checks"
    CONFIGURATION = "configuration"
    WORK = "planned work"
    ALERTS = "alerts"


class Effect(StrEnum):
    """The effect of a finding on the whole cluster."""

    NONE = ""
    NOTHING_STARTS = "nothing starts"
    WAITS = "waits for a person"
    ALL_STOPPED = "all resources are stopped on purpose"


class Evidence(Enum):
    """What must be observed before a finding that has vanished counts as repaired (`crm.health.alerts.resolution`)."""

    CLUSTER = auto()
    """Nothing: configuration and membership are always known."""
    NODE = auto()
    """Its node is online."""
    MEMBER = auto()
    """Its node has posted its own facts."""
    CHECK = auto()
    """Its check has a new result."""
    ANSWER = auto()
    """A client gets an answer."""
    RESOURCE = auto()
    """The cluster watches its resource."""
    PROBE = auto()
    """Its resource is probed on its node in each round of checks."""
    SPARE = auto()
    """Its node has left the standby, or two others take services."""
    SESSIONS = auto()
    """Its node reports its sessions with routers."""
    INSTANCE = auto()
    """Its resource runs on its node, so the agent reports there."""
    COPY = auto()
    """Its node is a standby beside a primary."""
    STANDBY = auto()
    """Any standby runs beside a primary."""
    SERVICE = auto()
    """Its resource serves."""
    OPERATION = auto()
    """Its resource works on the node where it has failed."""


class Patience(Enum):
    """When a finding becomes an alert."""

    USUAL = auto()
    LONG = auto()
    """It is normal for a while."""
    NEVER = auto()
    """A person has ordered it, or the story of its service tells it."""


class After(Flag):
    """The causes from which a finding follows. While one of them stands, the finding needs no message of its own."""

    NOTHING = 0
    ABSENCE = auto()
    """A node is off or in standby."""
    DISK = auto()
    """A disk with its files is full, read-only or dead."""
    NEED = auto()
    """A service that its own service needs is down."""
    START = auto()
    """Its copy has just been started, and catches up."""
    CATCHING_UP = auto()
    """Some copy catches up."""
    STALL = auto()
    """Its service is down for the wait that it describes (`crm.policy.history.stalls`)."""


class InUpdate(Enum):
    """What a rolling update does about a finding."""

    BY_SEVERITY = auto()
    """It stops at an error."""
    STOPS = auto()
    WAITS = auto()
    """The finding is normal for a moment after a step. The update stops if it stays."""
    GOES_ON = auto()


@dataclass(frozen=True, slots=True)
class Row:
    """All that a code means."""

    impact: Impact
    heading: Heading
    evidence: Evidence = Evidence.CLUSTER
    after: After = After.NOTHING
    _: KW_ONLY
    health: Health = Health.WARNING
    """The verdict that it leads to. `DOWN` needs an error."""
    effect: Effect = Effect.NONE
    """`NOTHING_STARTS` needs an error."""
    check: str = ""
    """The kind of the checks that find it, if they are not those of its subject."""
    patience: Patience = Patience.USUAL
    update: InUpdate = InUpdate.BY_SEVERITY
    remedy: Remedy = _READ_THE_LOG
    """For a finding without one of its own."""
    acceptable: Level = Level.WARNING
    """The worst severity that a person can accept."""
    told_as: str = ""
    """The code of its alert, if it is a phase of that one's incident."""
    becomes: tuple[str, ...] = ()
    """The codes into which the same fault can turn. That is no repair."""
    without_quorum: bool = False
    """Whether a part of the cluster without quorum tells it."""
    incidental: bool = False
    """Whether it says nothing about why its subject is down."""
    own_display: bool = False
    """Whether the console's overview shows it outside the list of findings."""
    listed_as: str = ""
    """Scripts read the subjects behind these words in `crm cluster health`: `not online: n2, n3`."""
