"""The answer of the API's `status`, as typed records. `crm.daemon.node.overview` writes it as JSON.

Theory of operation. Each reader decodes the answer here, and then uses its fields. The decoder ignores the fields of a
later release. A field that is missing gets its default: a user who may not read everything gets only a part, and a CIB
file has no daemon at all. No default says that something is good.
"""

from collections.abc import Mapping
from typing import Any, Final, Protocol, Self

from crm.api.record import Record


class Caller(Protocol):
    def call(self, method: str, /, **params: Any) -> Any: ...


class Member(Record, frozen=True):
    name: str
    id: int = 0
    incarnation: int = 0


class View(Record, frozen=True):
    """`group`: the ids of the members whose crm takes part."""

    id: str = ""
    members: tuple[Member, ...] = ()
    group: tuple[int, ...] = ()
    quorate: bool = False
    reason: str = ""


class LastQuorum(Record, frozen=True):
    """The nodes that had quorum last. `may_be_newer`: the absent ones. `went_on`: they went on after this node left."""

    together: tuple[str, ...] = ()
    since_ms: int = 0
    may_be_newer: tuple[str, ...] = ()
    went_on: bool = False


class Quorum(Record, frozen=True):
    """`shortfall`: a value of `messaging.types.Shortfall`. `risks`: sentences about the next fault."""

    quorate: bool = False
    reason: str = ""
    shortfall: int = 0
    tie_breaker: str = ""
    risks: tuple[str, ...] = ()
    last_quorum: LastQuorum | None = None


class Transition(Record, frozen=True):
    """`in_flight`: such as `web_start_0 on n1`. `aborted`: the reason."""

    number: int = 0
    in_flight: tuple[str, ...] = ()
    aborted: str | None = None


class Controller(Record, frozen=True):
    """The controller of the node that answers. `dc`: a node id. `feature_sets`: by node."""

    state: str = ""
    dc: int | None = None
    synced: bool = False
    without_cib: tuple[str, ...] = ()
    refused: tuple[str, ...] = ()
    feature_sets: Mapping[str, str] = frozendict()
    orders: tuple[str, ...] = ()
    fencing: tuple[str, ...] = ()
    transition: Transition | None = None


class KnownNode(Record, frozen=True):
    """`state`: online, pending, unclean or offline. `member`: it is in the view. `crm`: its crm takes part, too."""

    name: str
    id: str = ""
    state: str = ""
    member: bool = False
    crm: bool = False
    standby: bool = False
    maintenance: bool = False
    shutdown: bool = False
    expected: str | None = None
    attributes: Mapping[str, str] = frozendict()


class DueOn(Record, frozen=True):
    """A reboot that has not got beyond its `off`. `repeated`: the cluster still tries. `back`: the node is back."""

    target: str
    devices: tuple[str, ...] = ()
    repeated: bool = False
    back: bool = False
    failure: str = ""


class FenceRequest(Record, frozen=True):
    """An entry of the fencing history. Times are in seconds since 1970. `outdated`: the target has been back since."""

    target: str
    action: str = ""
    outcome: str = ""
    reason: str = ""
    device: str = ""
    text: str = ""
    began: int = 0
    ended: int = 0
    outdated: bool = False
    origin: str = ""
    by: str = ""
    client: str = ""
    on_due: DueOn | None = None


class WrongDevice(Record, frozen=True):
    """A device that is wrong about a living member. `said`: a value of `fencing.power_reports.Said`."""

    device: str
    target: str
    said: str


class Fencing(Record, frozen=True):
    """`pending`: the nodes that the DC is fencing. `history`: the finished requests, then the current ones."""

    pending: tuple[str, ...] = ()
    history: tuple[FenceRequest, ...] = ()
    on_due: tuple[DueOn, ...] = ()
    wrong_devices: tuple[WrongDevice, ...] = ()


class StoredCib(Record, frozen=True):
    """`kept_aside`: path and reason. `reports`: severity and text. `without`: the members that have lost their CIB."""

    kept_aside: tuple[tuple[str, str], ...] = ()
    reports: tuple[tuple[str, str], ...] = ()
    without: tuple[str, ...] = ()
    folder: str = ""


class Risk(Record, frozen=True):
    """A `messaging.quorum.risk.Risk`."""

    text: str
    condition: str = ""
    nodes: tuple[str, ...] = ()


class MemberFacts(Record, frozen=True):
    """The faults that only one member can see (`crm.daemon.node.member_facts`)."""

    risks: tuple[Risk, ...] = ()
    links: tuple[Risk, ...] = ()
    flapping_links: tuple[Risk, ...] = ()
    narrow_links: tuple[Risk, ...] = ()
    unanswered: tuple[str, ...] = ()
    """Its daemons that do not answer."""
    stopped: tuple[str, ...] = ()
    """Its daemons that do not run."""
    dlm_awaits: tuple[str, ...] = ()
    crashing: tuple[str, ...] = ()
    refused: Mapping[str, str] = frozendict()
    """Why it does not take a node in, by node."""
    reports: tuple[tuple[str, str, str, str], ...] = ()
    """The problems of its CIB on disk: severity, code, element and text."""
    kept_aside: tuple[tuple[str, str], ...] = ()


class GivenReason(Record, frozen=True):
    """What a person has said with `--reason`. `on`: the node."""

    text: str
    on: str
    time_ms: int
    by: str = ""


class NetworkTrouble(Record, frozen=True):
    """A problem of this node's network. `text`: a fact that the user can check. `command`: repairs or shows it."""

    text: str
    command: str


class StatusAnswer(Record, frozen=True):
    """The cluster as one node sees it."""

    node: str = ""
    """The node that answers."""
    cluster: str = ""
    version: str = ""
    """That of the CIB."""
    restricted: bool = False
    """Whether the user may not read everything."""
    dc: str | None = None
    dc_state: str | None = None
    controller: Controller = Controller()
    transition: Transition | None = None
    """That of the DC."""
    busy: bool = False
    pending: tuple[str, ...] = ()
    """The operations that have begun, such as `web_start_0 on n1`."""
    view: View | None = None
    quorum: Quorum = Quorum()
    nodes: tuple[KnownNode, ...] = ()
    fencing: Fencing = Fencing()
    cib: StoredCib = StoredCib()
    stays_out: bool = False
    """Whether this node cannot join because of its disk."""
    unsafe: str = ""
    """Why this cluster must not run without fencing, if it does."""
    policy_worker: int | None = None
    """Its process id."""
    crashing: tuple[str, ...] = ()
    """The nodes whose crm keeps crashing."""
    unanswered: tuple[str, ...] = ()
    """The members and daemons that did not answer this node."""
    silent_links: tuple[str, ...] = ()
    dlm_awaits: tuple[str, ...] = ()
    member_facts: Mapping[str, MemberFacts] = frozendict()
    releases: Mapping[str, str] = frozendict()
    """By member."""
    last_releases: Mapping[str, str] = frozendict()
    """By node, also if it is off."""
    older_keepers: Mapping[str, Mapping[str, str]] = frozendict()
    """The releases of keepers that have outlived an upgrade, by resource and node."""
    measurements: Mapping[str, Mapping[str, str]] = frozendict()
    """The records of `agents.common.formats.replication_lag`, by resource and node."""
    alert_failures: Mapping[str, Mapping[str, str]] = frozendict()
    """By alert and node."""
    update_heartbeats: Mapping[str, int] | None = None
    """When `crm cluster update` was last alive on each node, in seconds since 1970. None: unknown."""
    conditions: Mapping[str, tuple[Mapping[str, Any], ...]] = frozendict()
    """The checks of each member. Agents write them, so `agents.checks.check.Result` reads them without msgspec."""
    served: Mapping[str, Mapping[str, Any]] | None = None
    """For `crm.health.availability.last_served`. None: unknown."""
    reasons: tuple[GivenReason, ...] = ()
    own_network: NetworkTrouble | None = None
    """The shell adds this on a node that is alone (`crm.health.status.own_network`)."""

    @classmethod
    def ask(cls, daemon: Caller) -> Self:
        return cls.decode(daemon.call("status"))

    @property
    def members(self) -> list[str]:
        """The names of the nodes in the view."""
        return [each.name for each in self.view.members] if self.view else []

    def find_incarnation(self, node: str) -> int | None:
        """Return the number that tells one life of a member from the next; None if it is not in the view."""
        return next((each.incarnation for each in self.view.members if each.name == node), None) if self.view else None

    @property
    def online(self) -> set[str]:
        return {each.name for each in self.nodes if each.state == "online"}

    @property
    def in_flight(self) -> tuple[str, ...]:
        """The actions for which the DC waits."""
        return self.transition.in_flight if self.transition else ()


NO_DAEMON: Final = StatusAnswer()
"""Stands for the answer where there is only a CIB file."""
