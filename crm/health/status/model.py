"""Data classes and texts for the content of `crm status`."""

from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Any, Final

from crm.admin.verbs.constraints.bans import Ban as Ban
from crm.admin.verbs.replicas.replication import Standby
from crm.api.status_answer import FenceRequest
from crm.cib.records.updates import Update
from crm.health.checks.results import Checked
from crm.health.codes import Code
from crm.health.finding import Finding, Verdict
from crm.health.remedy import Remedy, Step
from crm.health.row import Effect, Health, Level

ON_LOST_NODE: Final = "on a lost node"
"""Flag of a resource on a lost node, where it may still run."""
NONE_PROMOTED: Final = "no primary"
"""Flag of a clone or bundle that should have a promoted instance, and has only others."""
STALLED: Final = "serves nobody"
"""Flag of a resource that passes its monitors while its node waits for something else (`crm.policy.history.stalls`)."""
SEVERAL_NODES: Final = "active on several nodes"
SINCE: Final = "since "
"""Beginning of the flag that tells when the current operation of a resource began."""

WAITS: Final = "The cluster waits: "
"""Beginning of a notice about a wait that only a person can end. The waiting resources or nodes follow."""

BETWEEN: Final = Step(
    "a cable, the network or a firewall is the cause. To find it", "crm cluster doctor", condition="If all nodes are on"
)
"""Advice for nodes that are on, but have lost the connection to each other."""
REJOINING: Final = Step(
    "When the nodes hear each other again, the cluster may switch the lost ones off and on: do not work on them then."
)
REPAIR_FENCING: Final = Step(
    "do that: the cluster tries again by itself.",
    condition="If you can repair the fence device (the power switch, or whatever else switches the node off)",
)
"""First advice after failed fencing. The last one is to declare the node off."""
MAKE_SURE: Final = Step(
    "To make sure that a machine is off, go there or ask somebody there. A ping without answer proves nothing."
)
"""Advice before a command that tells the cluster that a node is off. If that is wrong, data are damaged."""

_NOT_JUDGED: Final = Verdict(Health.UNKNOWN)

_OF_A_FENCING: Final = ("target", "action", "outcome", "reason", "device", "text", "began", "ended", "outdated")
"""The keys of a fencing in the JSON of the status."""


class ToStart(str):
    """The reason of a resource that the cluster can start, but has not started yet. Outputs show it as plain text."""

    __slots__ = ()


class RepeatsFailure(str):
    """A reason that only repeats a failed operation. Outputs show it as plain text."""

    __slots__ = ()


class State(StrEnum):
    """The state of a resource. The order of the values has no meaning."""

    STARTED = "Started"
    PROMOTED = "Promoted"
    UNPROMOTED = "Unpromoted"
    STOPPED = "Stopped"
    FAILED = "FAILED"
    WAITING = "Waiting"
    """It counts as started, but it is `STALLED`. A primary keeps its state."""
    STARTING = "Starting"
    STOPPING = "Stopping"
    MIGRATING = "Migrating"
    PROMOTING = "Promoting"
    DEMOTING = "Demoting"
    MIXED = ""
    """State of a group or clone. Each of its members has its own state."""


@dataclass(frozen=True, slots=True)
class Notice:
    """The findings that share a sentence, as `crm status` and the APIs show them. `about`: their subjects."""

    level: Level
    text: str
    hint: Remedy
    effect: Effect
    about: tuple[str, ...]
    reason: str
    code: Code


def as_notices(findings: Iterable[Finding]) -> tuple[Notice, ...]:
    alike: dict[Notice, list[str]] = {}
    for each in findings:
        notice = Notice(each.severity, each.cause, each.remedy, each.effect, (), each.reason, each.code)
        alike.setdefault(notice, []).append(each.subject)
    return tuple(replace(each, about=tuple(dict.fromkeys(filter(None, names)))) for each, names in alike.items())


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """The status of a node.

    `state`: online, offline, pending, UNCLEAN, standby or maintenance. `notes`: reasons and further facts.
    """

    name: str
    id: str
    kind: str
    state: str
    dc: bool = False
    here: bool = False
    running: int = 0
    notes: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ResourceStatus:
    """The status of a resource.

    `kind`: primitive, group, clone or bundle. `flags`: disabled, unmanaged, blocked and so on.
    `reason`: why it does not run.
    """

    id: str
    kind: str
    agent: str
    state: State
    nodes: tuple[str, ...] = ()
    flags: tuple[str, ...] = ()
    reason: str = ""
    children: tuple[ResourceStatus, ...] = ()
    since: int = 0
    """When a stopped resource was stopped, in seconds since 1970; 0 if unknown."""
    part_of: str = ""
    """The service of a top-level resource that is only a part of it, such as the mirror of its folders."""
    accessory: bool = False
    """Whether that service is only degraded without this part."""


@dataclass(frozen=True, slots=True)
class Failure:
    """A failed operation. `when` is in seconds since 1970; 0 if unknown."""

    resource: str
    node: str
    operation: str
    interval_ms: int
    rc: int
    text: str
    reason: str
    when: int
    ignored: bool = False
    hint: str = ""
    """Probable repair."""
    service: str = ""
    """The top-level resource that `resource` belongs to."""


@dataclass(frozen=True, slots=True)
class Cause:
    """What keeps a service down: it would run with these absent `nodes`, or after a repair of these `services`."""

    service: str
    nodes: tuple[str, ...] = ()
    services: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class FailCount:
    """The fail count of a resource on a node.

    `banned`: it has reached the threshold, so the resource may not run there.
    """

    resource: str
    node: str
    count: str
    threshold: str
    banned: bool
    until: int = 0
    """When the ban ends by itself, in seconds since 1970; 0: it does not."""


@dataclass(frozen=True, slots=True)
class ContainerStatus:
    """A container of a Compose project. `state` has the words that follow its name."""

    service: str
    node: str
    name: str
    state: str
    log: tuple[str, ...] = ()
    """Its last lines. Only `crm status --full` asks for them."""


@dataclass(frozen=True, slots=True)
class Spare:
    """A node that is meant to take a service over. The times are in seconds since 1970.

    `served`: when it has last served it. If that is 0, it has not since `not_since`; or never, if that is 0, too.
    `failed_drill`: when it has failed a drill, unless it has served since. `served` may be the time of that drill.
    """

    service: str
    node: str
    served: int
    not_since: int = 0
    failed_drill: int = 0


@dataclass(frozen=True, slots=True)
class Daemon:
    name: str
    running: bool
    detail: str = ""


@dataclass(frozen=True, slots=True)
class ClusterStatus:
    """The status of the cluster. `activity`: its present work; "" if it is idle or this is unknown.

    `live`: the data are from a daemon, not from a file.
    """

    name: str
    here: str
    live: bool
    dc: str
    quorate: bool
    quorum_reason: str
    activity: str
    version: str
    written: str
    now: int
    found: tuple[Finding, ...] = ()
    """The findings that the other fields do not show. The verdict has all."""
    nodes: tuple[NodeStatus, ...] = ()
    resources: tuple[ResourceStatus, ...] = ()
    bans: tuple[Ban, ...] = ()
    failures: tuple[Failure, ...] = ()
    fail_counts: tuple[FailCount, ...] = ()
    fencing: tuple[FenceRequest, ...] = ()
    daemons: tuple[Daemon, ...] = ()
    standbys: tuple[Standby, ...] = ()
    verdict: Verdict = _NOT_JUDGED
    update: Update | None = None
    causes: tuple[Cause, ...] = ()
    checks: tuple[Checked, ...] = ()
    acceptances: Mapping[str, str] = field(default_factory=dict, hash=False)
    """See `crm.cib.records.acceptances`."""
    spares: tuple[Spare, ...] = ()
    containers: tuple[ContainerStatus, ...] = ()

    @property
    def notices(self) -> tuple[Notice, ...]:
        return as_notices(self.found)

    @property
    def good(self) -> bool:
        """True if nothing needs attention."""
        return self.verdict.health is Health.GOOD

    def to_json(self) -> dict[str, Any]:
        fields = asdict(self)
        del fields["verdict"], fields["found"]
        fields["fencing"] = tuple({name: getattr(each, name) for name in _OF_A_FENCING} for each in self.fencing)
        return {**self.verdict.to_json(), "notices": tuple(map(asdict, self.notices)), **fields}
