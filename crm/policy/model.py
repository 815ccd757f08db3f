"""Data types that the stages of the policy engine pass to each other.

Theory of operation. Scheduling is a chain of stages (`crm.policy.schedule` is the table of contents)::

    CIB, now --unpack--> ClusterState --constraints--> Constraints --assign--> Assignment
             --plan--> Plan --graph--> Transition

Each stage builds its own result and only reads the earlier ones. `ClusterState` has the nodes, the resource tree and
the history. It is complete when unpacking ends. `Assignment` has everything that placing resources changes (tables,
nodes, next roles, availability), in lists that are indexed by `Resource.index` and `Node.index`. They begin as copies
of the state's values. `Plan` has the actions. While unpacking, necessary actions (fence a node, clear a fail count,
...) are recorded in `ClusterState.requests`, in order. They become actions when the plan begins.

Nodes and resources compare and hash by identity, and have an index for lists. Scores are plain ints in [-INFINITY,
INFINITY] (`crm.policy.values`). A table maps nodes to scores. A node without an entry is not allowed (opt-in clusters).
"spec" names a section of docs/internals/policy-engine/.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import IntEnum, StrEnum
from typing import TYPE_CHECKING

from crm.cib.history import HistoryEntry as HistoryEntry
from crm.cib.lenient import INFINITY as INFINITY

if TYPE_CHECKING:
    from lxml.etree import _Element

    from crm.policy.configuration import Configuration
    from crm.policy.constraints.model import Colocation
    from crm.policy.digests import DigestStore
    from crm.policy.opconfig import Operations


class Role(IntEnum):
    """The role of a resource. A change to a higher value needs a start or promote, to a lower one a stop or demote."""

    UNKNOWN = 0
    STOPPED = 1
    STARTED = 2
    UNPROMOTED = 3
    PROMOTED = 4


class NodeKind(StrEnum):
    CLUSTER = "cluster"
    REMOTE = "remote"
    GUEST = "guest"  # a guest of a resource with `remote-node`
    BUNDLE = "bundle"  # the inside of a bundle's container


class Discovery(IntEnum):
    """The value of `resource-discovery` for a node. Later constraints can only make it stricter."""

    ALWAYS = 0
    NEVER = 1
    EXCLUSIVE = 2


class Kind(IntEnum):
    """Resource kinds in ascending rank (spec: Tree of resources)."""

    PRIMITIVE = 0
    GROUP = 1
    CLONE = 2
    BUNDLE = 3


class Needs(StrEnum):
    """The condition for a start, from the `requires` meta-attribute (spec: Requires)."""

    NOTHING = "nothing"
    QUORUM = "quorum"
    FENCING = "fencing"
    UNFENCING = "unfencing"


class MultipleActive(StrEnum):
    STOP_START = "stop_start"
    STOP_ONLY = "stop_only"
    BLOCK = "block"
    STOP_UNEXPECTED = "stop_unexpected"


class OnFail(IntEnum):
    """The reactions to a failure, in order of severity (spec: Interpreting an entry)."""

    IGNORE = 0
    DEMOTE = 1
    RESTART = 2
    RESET_REMOTE = 3
    RESTART_CONTAINER = 4
    BAN = 5
    BLOCK = 6
    STOP = 7
    STANDBY = 8
    FENCE = 9


# --- nodes ------------------------------------------------------------------------------------------------------------


@dataclass(slots=True, eq=False)
class Node:
    """A cluster, remote, guest or bundle node, with its data from the status section (spec: Nodes; Status of nodes)."""

    id: str
    name: str
    kind: NodeKind
    base_score: int = 0
    index: int = -1  # position in ClusterState.nodes (name order), set when unpacking ends
    attributes: dict[str, str] = field(default_factory=dict)  # permanent and transient merged (spec: Node attributes)
    utilization: dict[str, int] = field(default_factory=dict)
    online: bool = False
    unclean: bool = False
    pending: bool = False
    standby: bool = False
    standby_on_fail: bool = False
    standby_cause: str = ""  # the resource whose failure has put the node in standby
    maintenance: bool = False
    shutdown: bool = False
    expected_up: bool = False
    seen: bool = False
    remote_reset: bool = False  # guest or remote node that must be recovered
    remote_fenced: bool = False  # `node_fenced` of its node_state
    let_go: bool = False  # remote node whose node_state says that it is no member
    remote_maintenance: bool = False  # `node_in_maintenance` of its node_state
    probes_allowed: bool = True
    is_dc: bool = False
    base_discovery: Discovery = Discovery.ALWAYS
    connection: Resource | None = None  # remote, guest, bundle: the ocf:pacemaker:remote primitive
    priority: int = 0  # sum of the priorities of what is active here (spec: Sums of priorities)
    running: list[Resource] = field(default_factory=list)  # primitives active here, in the order found
    health: int = 0

    @property
    def is_remote(self) -> bool:
        """Whether this is a Pacemaker Remote node of any kind (remote, guest, bundle)."""
        return self.kind is not NodeKind.CLUSTER

    @property
    def is_guest(self) -> bool:
        """Whether this is a guest or bundle node, which runs inside a resource."""
        return self.kind is NodeKind.GUEST or self.kind is NodeKind.BUNDLE

    @property
    def is_lost(self) -> bool:
        """Whether nothing is known about this node: it is lost, or the member that was connected to it is."""
        holders = [] if self.connection is None else self.connection.active_nodes
        return any(nodes and all(each.unclean and not each.online for each in nodes) for nodes in ([self], holders))

    def __repr__(self) -> str:
        return f"<Node {self.name}>"


type Scores = dict[Node, int]


# --- configuration of operations and history --------------------------------------------------------------------------


@dataclass(slots=True, frozen=True, eq=False)
class OpConfig:
    """One `op` element of a primitive, or of its template."""

    id: str
    name: str
    interval_ms: int
    enabled: bool
    xml: _Element


@dataclass(slots=True, eq=False)
class LrmResource:
    """The history of one resource on one node: an `lrm_resource` and its primitive (spec: Mapping history to
    resources).

    Its entries are read on first use. For most resources on most nodes, it is enough to know that they do not run
    there.
    """

    id: str
    node: Node
    xml: _Element
    read: Callable[
        [_Element], list[HistoryEntry]
    ]  # the entries of `xml`, oldest first (spec: Order of history entries)
    resource: Primitive | None = None
    start_index: int = -1  # the active-operation window (spec: After all entries of a resource on a node)
    stop_index: int = -1
    _entries: list[HistoryEntry] | None = None

    @property
    def entries(self) -> list[HistoryEntry]:
        """The history entries, oldest first (spec: Order of history entries)."""
        if self._entries is None:
            self._entries = self.read(self.xml)
        return self._entries


@dataclass(slots=True, frozen=True, eq=False)
class FailedOp:
    """A history entry that was recorded as failed, degraded, masked or ignored, for display (spec: From CIB to
    state).
    """

    resource: Primitive
    node: Node
    entry: HistoryEntry
    expected_rc: int
    ignored: bool = False


# --- resources --------------------------------------------------------------------------------------------------------


@dataclass(slots=True, eq=False)
class Resource:
    """The common part of all kinds of resources. Subclasses: Primitive, Group, Clone, Bundle."""

    id: str
    xml: _Element  # template-expanded
    parent: Resource | None = None
    index: int = -1  # position in ClusterState.all_resources (depth first), set when unpacking ends
    meta: dict[str, str] = field(default_factory=dict)  # effective meta-attributes (spec: Layers of meta-attributes)
    children: list[Resource] = field(default_factory=list)
    priority: int = 0
    managed: bool = True
    blocked: bool = False
    is_held: bool = False  # blocked only for a live migration, see `refused_migrations`
    maintenance: bool = False
    failed: bool = False
    stop_required: bool = False  # with `failed`: recover by stop and start
    failure_ignored: bool = False
    removed: bool = False  # known from history only ("orphan"), or a clone instance too many
    critical: bool = True
    unique: bool = True  # false inside an anonymous clone
    notify: bool = False
    exclusive_discovery: bool = False
    stickiness: int = 0
    migration_threshold: int = INFINITY
    failure_timeout_s: int = 0  # 0: off
    failures_expire_singly: bool = False
    multiple_active: MultipleActive = MultipleActive.STOP_START
    needs: Needs = Needs.FENCING
    role: Role = Role.STOPPED  # current role
    # As far as state alone decides it (spec: Target role; Failure; After all entries of a resource on a node);
    # assignment begins from it.
    next_role: Role = Role.UNKNOWN
    active_nodes: list[Node] = field(
        default_factory=list
    )  # in the order found; a collective has a node again for each unmanaged member (spec: Adding an active node)
    known_on: set[Node] = field(
        default_factory=set
    )  # probed or with history there (spec: After all entries of a resource on a node)
    table: Scores = field(
        default_factory=dict
    )  # default placement, bans and freezes from history (spec: Default placement; Entries before any constraint)
    discovery: dict[Node, Discovery] = field(default_factory=dict)  # only entries that differ from ALWAYS

    @property
    def kind(self) -> Kind:
        raise NotImplementedError

    @property
    def top(self) -> Resource:
        """The outermost ancestor, not counting a bundle."""
        rsc = self
        while rsc.parent is not None and rsc.parent.kind is not Kind.BUNDLE:
            rsc = rsc.parent
        return rsc

    @property
    def outermost(self) -> Resource:
        rsc = self
        while rsc.parent is not None:
            rsc = rsc.parent
        return rsc

    def leaves(self) -> list[Primitive]:
        """Return all primitives below this resource, depth first. A primitive returns itself."""
        found: list[Primitive] = []
        for child in self.children:
            found.extend(child.leaves())
        return found

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.id}>"


@dataclass(slots=True, eq=False, repr=False)
class Primitive(Resource):
    standard: str = ""  # class: ocf, lsb, systemd, service, stonith
    provider: str | None = None
    type: str = ""
    config_id: str = ""  # the id in the configuration: the instance's id without its number
    history_name: str | None = None  # the name under which history knows an instance (spec: History name)
    instance: int | None = None  # number of the clone instance it belongs to
    ops: list[OpConfig] = field(default_factory=list)
    launcher: Resource | None = None  # the container of a guest or bundle connection, or meta `container`
    launched: list[Resource] = field(default_factory=list)  # "fillers": what has this as launcher
    remote_node: Node | None = None  # the node that this connection provides
    is_connection: bool = False  # ocf:pacemaker:remote
    is_internal: bool = False  # implicit: guest connection, or part of a bundle
    leftover_container: str | None = (
        None  # removed connection: what history says it was launched by (spec: Removed resources)
    )
    spared_on: tuple[Node, ...] = ()  # a deleted resource: where it runs on (in maintenance, or see `renamed_services`)
    reconnect_interval_ms: int = 0
    allow_migrate: bool = False
    start_pending: bool = False
    promoted_on: tuple[Node, ...] = ()  # `role` is the highest role on any node
    demotion_failed: bool = False  # and no later result says that the instance has left the promoted role
    not_migratable: bool = False  # set by a half-done migration (spec: Success of migrate_to)
    pending_operation: str | None = None  # first pending operation, and where (spec: Pending operation)
    pending_node: Node | None = None
    changing: tuple[str, Node] | None = None  # a pending start, stop, demote or promote, and where
    partial_migration_source: Node | None = None
    partial_migration_target: Node | None = None
    sent_to: Node | None = None  # the target of a `migrate_to` that is still running
    dangling_sources: list[Node] = field(default_factory=list)
    lock_node: Node | None = None  # shutdown lock (spec: Shutdown locks)
    lock_time: int = 0
    utilization: dict[str, int] = field(default_factory=dict)
    fail_counts: dict[Node, int] = field(
        default_factory=dict
    )  # effective, only nodes with a count > 0 (spec: Fail counts)
    history: dict[Node, LrmResource] = field(default_factory=dict)

    @property
    def kind(self) -> Kind:
        return Kind.PRIMITIVE

    def leaves(self) -> list[Primitive]:
        return [self]

    @property
    def is_deleted(self) -> bool:
        """Whether only the history knows this resource. It then stands for all instances of a deleted clone.

        A surplus instance of a configured clone is `removed`, too. But it has a parent.
        """
        return self.removed and self.parent is None

    def is_spared_on(self, node: Node | None) -> bool:
        """Return whether a deleted resource stays on this node, while the cluster stops it on others."""
        return self.managed and node in self.spared_on

    @property
    def agent(self) -> str:
        return ":".join(part for part in (self.standard, self.provider, self.type) if part)


@dataclass(slots=True, eq=False, repr=False)
class Group(Resource):
    ordered: bool = True
    colocated: bool = True
    instance: int | None = None

    @property
    def kind(self) -> Kind:
        return Kind.GROUP


@dataclass(slots=True, eq=False, repr=False)
class Clone(Resource):
    clone_max: int = 1
    clone_node_max: int = 1
    clone_min: int = 0
    ordered: bool = False
    interleave: bool = False
    promotable: bool = False
    promoted_max: int = 0
    promoted_node_max: int = 0
    child_name: str = ""  # id of the primitive or group that is cloned

    @property
    def kind(self) -> Kind:
        return Kind.CLONE


@dataclass(slots=True, eq=False)
class Replica:
    """One copy of a bundle's container with its address, connection and inner resource."""

    number: int
    container: Primitive
    ip: Primitive | None = None
    connection: Primitive | None = None
    node: Node | None = None  # the bundle node
    inner: Primitive | None = None  # the instance of the inner clone
    ip_address: str | None = None


@dataclass(slots=True, eq=False, repr=False)
class Bundle(Resource):
    """A bundle.

    `children` has the container, address and connection of each replica, if they exist, and then the inner clone.
    """

    container_type: str = "docker"
    image: str = ""
    replicas: list[Replica] = field(default_factory=list)
    replicas_configured: int = 1
    replicas_per_host: int = 1
    promoted_max: int = 0
    inner_clone: Clone | None = None
    interleave: bool = False

    @property
    def kind(self) -> Kind:
        return Kind.BUNDLE


# --- what unpacking asks for ------------------------------------------------------------------------------------------


@dataclass(slots=True, frozen=True, eq=False)
class FenceNode:
    """Request to fence a node (spec: Requesting fencing).

    The node is already marked unclean, or `remote_reset` for a guest.
    """

    node: Node
    reason: str
    priority_delay: bool = False  # attach priority-fencing-delay (spec: Status of a cluster node)
    # false: fencing is not possible now (spec: Whether a node can be fenced), the op exists but stays optional.
    required: bool = True
    failure: HistoryEntry | None = None  # the failed operation that demands the fencing


@dataclass(slots=True, frozen=True, eq=False)
class ClearFailCount:
    resource: Primitive
    node: Node
    reason: str
    after_fencing: bool = False  # reconnect_interval and fencing enabled (spec: Expired failures)


@dataclass(slots=True, frozen=True, eq=False)
class KnownRecurring:
    """A recurring action that history shows running on an online node (spec: After all entries of a resource on a
    node).
    """

    resource: Primitive
    node: Node
    entry: HistoryEntry


@dataclass(slots=True, frozen=True, eq=False)
class ForceStop:
    """Request for a stop after a failure (spec: After all entries of a resource on a node; Pending operation).

    `required` becomes False if the stop turns out to be optional.
    """

    resource: Primitive
    node: Node | None
    reason: str | None = None
    required: bool = True


@dataclass(slots=True, frozen=True, eq=False)
class ForceDemote:
    resource: Primitive
    node: Node


@dataclass(slots=True, frozen=True, eq=False)
class DeleteHistory:
    """Request to delete the history of a resource (lrm_delete), because its shutdown lock has expired or was
    cancelled (spec: Shutdown locks).
    """

    resource: Primitive
    node: Node


@dataclass(slots=True, frozen=True, eq=False)
class CheckDefinition:
    """Request to check a failed history entry after the assignment.

    Only then are its parameters known, because the address of the connection is `#uname`.
    """

    resource: Primitive
    node: Node
    entry: HistoryEntry


type Request = FenceNode | ClearFailCount | KnownRecurring | ForceStop | ForceDemote | DeleteHistory | CheckDefinition


# --- cluster ----------------------------------------------------------------------------------------------------------


@dataclass(slots=True, frozen=True)
class ClusterOptions:
    """Cluster properties after aliases, validation and defaults (spec: Cluster options).

    Interval options are kept as text where the graph copies them.
    """

    fencing_refused: frozenset[str]  # living nodes that the fencing budget spares
    never_quorate: frozenset[str]  # members that a part with quorum may take for off
    no_quorum_policy: str  # effective: fence already degraded where it must (spec: Without quorum)
    symmetric: bool
    maintenance_mode: bool
    stop_all_resources: bool
    start_failure_is_fatal: bool
    enable_startup_probes: bool
    fencing_enabled: bool
    fencing_action: str
    fencing_timeout: str
    have_watchdog: bool
    concurrent_fencing: bool
    startup_fencing: bool
    priority_fencing_delay_ms: int
    node_pending_timeout_ms: int
    fence_remote_without_quorum: bool
    cluster_delay: str
    batch_limit: str
    migration_limit: str
    stop_removed_resources: bool
    cancel_removed_actions: bool
    shutdown_lock: bool
    shutdown_lock_limit_ms: int
    placement_strategy: str
    health_strategy: str
    health_base: int
    health_green: int
    health_yellow: int
    health_red: int
    cluster_name: str | None


@dataclass(slots=True, frozen=True)
class ReportItem:
    """A problem in the input for which a default was used."""

    severity: str  # error, warning
    code: str
    element: str  # tag of the element
    id: str
    attribute: str
    message: str


@dataclass(slots=True, eq=False)
class Ticket:
    id: str
    granted: bool = False
    standby: bool = False
    last_granted: str | None = None


@dataclass(slots=True, eq=False)
class ClusterState:
    """The interpreted content of the CIB. It is read-only after `unpack` has returned it."""

    cib: _Element
    now: int  # epoch seconds, UTC
    options: ClusterOptions
    quorate: bool
    nodes: list[Node]  # in name order (spec: Versions, names, roles, ranges)
    resources: list[
        Resource
    ]  # top level, by priority (spec: Order of work; Tags, templates and sets in constraints), removed ones last
    all_resources: list[Resource]  # every resource, depth first over `resources`; `index` is the position here
    tags: Mapping[str, list[str]]
    templates: Mapping[str, list[str]]  # template id -> ids of the resources derived from it
    tickets: dict[str, Ticket]
    requests: list[Request]
    failed_ops: list[FailedOp]
    lrm: list[LrmResource]  # all histories, by node in name order, then document order
    problems: list[ReportItem]
    config: Configuration  # the document with its defaults
    operations: Operations  # configured operations and parameters of every resource (spec: Operations)
    digests: DigestStore = field(init=False)  # comparison of history with definitions (spec: Changed definitions)
    expired_recurring: set[HistoryEntry] = field(
        default_factory=set
    )  # failures that have expired (spec: Expired entries)
    has_fence_device: bool = (
        False  # a stonith-class resource exists (one that was removed counts while history knows it), or have-watchdog
    )
    unfencing_in_use: bool = False  # 5
    dc_node: Node | None = None
    before_tickets: ClusterState | None = None  # what listings show: the state without what lost tickets demand
    given_up: frozenset[str] = frozenset()  # remote nodes that the DC must not spare
    tolerated: Mapping[str, int] = frozendict()  # see `history.excuses.tolerated_checks`
    postponed: frozenset[tuple[str, str]] = frozenset()  # see `history.excuses.postponed_retries`
    excused: set[HistoryEntry] = field(default_factory=set)  # failures that the outage of a need explains
    spared_remotes: list[Node] = field(default_factory=list)  # see `history.guests` and `history.removed_remotes`
    unseen: dict[Node, dict[str, str]] = field(default_factory=dict)
    """The resources that may run on a node: its history names them, but has no result that counts.

    The keys are their ids in the configuration, the values their names in the history.
    """
    contributions: list[Contribution] = field(default_factory=list)  # bans and freezes that history caused
    missing_promotion_tickets: dict[Resource, list[str]] = field(
        default_factory=dict
    )  # rsc_ticket with role Promoted on a clone, not granted or standby
    recheck_candidates: list[int] = field(default_factory=list)  # epoch seconds (spec: Next evaluation time)
    nodes_by_id: dict[str, Node] = field(default_factory=dict)  # keys lower-cased
    nodes_by_name: dict[str, Node] = field(default_factory=dict)  # keys lower-cased
    by_id: dict[str, Resource] = field(default_factory=dict)  # internal ids


# --- reasons ----------------------------------------------------------------------------------------------------------


@dataclass(slots=True, frozen=True)
class Cause:
    """The cause of a changed score, or of a forced or blocked action."""

    # Location, colocation, stickiness, fail-count, health, ban, ticket, shutdown-lock, exclusive-discovery, .
    kind: str
    id: str = ""  # constraint id, attribute name, history entry id, resource id
    detail: str = ""  # a few words for people: "monitor failed with rc 5 (not installed)"


@dataclass(slots=True, frozen=True, eq=False)
class Contribution:
    """One change of a resource's score on a node. Contributions are stored in the order in which they were applied."""

    resource: Resource
    node: Node
    change: int  # added; or, when `replaces`, the new value
    result: int
    cause: Cause
    replaces: bool = False


# --- assignment -------------------------------------------------------------------------------------------------------


class Choice(StrEnum):
    """The criterion that decided between the possible nodes of a resource.

    See spec: Procedure for a primitive; Comparing two nodes; Choosing a node.
    """

    NONE_USABLE = "none-usable"
    ONLY_USABLE = "only-usable"
    BEST_SCORE = "best-score"
    STAYS = "stays"  # equal to the best, and it is there already
    WANTED = "wanted"  # an instance kept on its node, an unfinished migration, the most capable node
    CAPACITY = "capacity"
    LOAD = "load"  # fewer resources assigned to it
    NAME = "name"
    UNMANAGED = "unmanaged"  # stays as it is
    STOP_ALL = "stop-all"


@dataclass(slots=True, frozen=True, eq=False)
class Decision:
    """The way in which a resource got its node. It is recorded only if explanations are wanted."""

    node: Node | None
    choice: Choice
    load: tuple[int, ...]  # resources assigned so far, by `Node.index`


@dataclass(slots=True, eq=False)
class Assignment:
    """The planned node and role of each resource (docs/internals/policy-engine/assignment.md).

    Lists are indexed by `Resource.index` or `Node.index`. It begins as a copy of the state and is complete when
    `assign` returns. The state itself does not change.
    """

    node: list[Node | None]  # leaves only; None: nowhere
    assigned_score: list[int]  # the entry's score when the leaf was assigned (spec: Colocation with a collective)
    next_role: list[Role]  # UNKNOWN: follows from the assignment (spec: Next role and special states)
    managed: list[bool]
    blocked: list[bool]
    tables: list[Scores]
    discovery: list[dict[Node, Discovery]]
    children: list[list[Resource]]  # instances as left by sorting; others in configuration order
    priority: list[int]  # promotion ranking changes it for instances (spec: Promotable clones)
    promotion: dict[Resource, int]  # final promotion scores
    online: list[bool]  # by node; connections that are assigned bring their nodes up (spec: Assigning connections)
    unclean: list[bool]
    shutdown: list[bool]
    resource_order: list[Resource]  # top level; re-sorted when a placement strategy is set
    score_lines: list[str]  # what `crm_simulate -s` prints
    utilization_lines: list[str] = field(default_factory=list)
    contributions: list[Contribution] = field(default_factory=list)  # only when asked to explain
    decisions: dict[Resource, Decision] = field(default_factory=dict)  # only when asked to explain
    candidates: dict[Resource, frozenset[Node]] = field(default_factory=dict)  # nodes in the table before assigning
    nowhere: set[int] = field(
        default_factory=set
    )  # leaves that finally got no node, by index (spec: Procedure for a primitive)
    role: list[Role] = field(
        default_factory=list
    )  # current roles; promotion turns Started instances into Unpromoted (spec: Priority of instances)
    locks: dict[Resource, tuple[Node, int]] = field(
        default_factory=dict
    )  # shutdown locks in force, with their time (spec: Shutdown locks)
    exclusive: list[bool] = field(
        default_factory=list
    )  # exclusive discovery, from the state and from constraints (spec: Reading locations)
    dependents: list[list[Colocation]] = field(
        default_factory=list
    )  # colocations with the resource as primary, implicit ones too

    def available(self, node: Node) -> bool:
        """Return whether a node can run resources (spec: Table of nodes).

        It is online, and neither shutting down nor unclean, in standby or in maintenance.
        """
        i = node.index
        return self.online[i] and not (self.shutdown[i] or self.unclean[i] or node.standby or node.maintenance)
