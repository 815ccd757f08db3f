"""Holds the unfinished assignment, with the functions that all assignment rules share.

Theory of operation. A `Run` exists for one call of `assign`. It has the `Assignment` that is being filled (tables,
nodes, roles), and data that is needed only meanwhile: which resources are assigned or in progress, how many are on each
node, the remaining capacity, the lists of colocations. The rules are functions in the other modules of this package,
which take a run and a resource. `Run.assign` calls the rule for the kind of a resource.

Changes of scores are explained afterwards: a rule takes `before = run.before(rsc)`, changes the table, and calls
`run.explain(rsc, before, cause)`. If no explanations are wanted, `before` is None and nothing is recorded.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence

from crm.policy.assign.effective import EffectiveColocations
from crm.policy.assign.equal_scores import EqualScores
from crm.policy.assign.neutral_resources import NeutralResources
from crm.policy.constraints.model import Colocation, Location, Locations
from crm.policy.model import (
    INFINITY,
    Assignment,
    Bundle,
    Cause,
    Choice,
    Clone,
    ClusterState,
    Contribution,
    Decision,
    Discovery,
    Kind,
    Needs,
    Node,
    NodeKind,
    Primitive,
    Resource,
    Role,
    Scores,
)
from crm.policy.render.scores import table_lines
from crm.policy.replicas import copies
from crm.policy.tableorder import slot_order
from crm.policy.values import add_scores

Procedure = Callable[["Run", Resource, Node | None, bool], Node | None]

UNAME = "#uname"


def begin(state: ClusterState) -> Assignment:
    """Return the initial assignment, which follows from the state alone."""
    everything = state.all_resources
    return Assignment(
        node=[None] * len(everything),
        assigned_score=[0] * len(everything),
        next_role=[rsc.next_role for rsc in everything],
        managed=[rsc.managed for rsc in everything],
        blocked=[rsc.blocked for rsc in everything],
        tables=[dict(rsc.table) for rsc in everything],
        discovery=[dict(rsc.discovery) for rsc in everything],
        children=[rsc.children for rsc in everything],
        priority=[rsc.priority for rsc in everything],
        promotion={},
        online=[node.online for node in state.nodes],
        unclean=[node.unclean for node in state.nodes],
        shutdown=[node.shutdown for node in state.nodes],
        resource_order=list(state.resources),
        score_lines=[],
        contributions=list(state.contributions),
        role=[rsc.role for rsc in everything],
        exclusive=[rsc.exclusive_discovery for rsc in everything],
    )


class Run:
    """The data of an assignment in progress. Lists are indexed by `Resource.index` or `Node.index`."""

    def __init__(
        self,
        state: ClusterState,
        locations: Locations,
        colocations: Iterable[Colocation],
        procedures: Mapping[Kind, Procedure],
        *,
        final_nodes: Sequence[Node | None] = (),
        explain: bool = False,
        show_scores: bool = False,
        show_utilization: bool = False,
    ) -> None:
        self.state = state
        self.options = state.options
        self.strategy = state.options.placement_strategy
        self.nodes = state.nodes
        self.replicated = copies.read(state)
        self.procedures = procedures
        self.final_nodes = final_nodes  # by resource: its node once no live migration holds anything; see `assign`
        self.explaining = explain
        self.show_scores = show_scores
        self.show_utilization = show_utilization

        self.result = result = begin(state)
        self.node = result.node
        self.assigned_score = result.assigned_score
        self.next_role = result.next_role
        self.role = result.role
        self.managed = result.managed
        self.blocked = result.blocked
        self.tables = result.tables
        self.children = result.children
        self.priority = result.priority
        for _, rsc in locations.exclusive:
            result.exclusive[rsc.index] = True

        count = len(state.all_resources)
        self.settled = [False] * count
        self.following: set[Resource] = set()  # mirrors that have begun to assign what they follow
        self.busy = [False] * count  # being assigned further up the stack
        self.quiet: NeutralResources | None = None  # set as soon as only the assignment itself still changes the tables
        self.uniform = EqualScores(self)
        self.gathering = bytearray(count)  # on the current path of gathering (spec: Gathering)
        self.counts: dict[Resource, dict[Node, int]] = {}  # instances of a collective on a node
        self.over_threshold: dict[Resource, list[Node]] = {}  # where failures ban a leaf (spec: Failure threshold)
        self.unpaired: dict[Resource, Colocation] = {}  # instances for which an interleaved primary has no partner
        self.overload: dict[Node, dict[str, int]] = {}  # see `running_first.reserve_unmanaged`
        self.assigned_count = [0] * len(state.nodes)  # leaves put on a node so far
        self.capacity: list[dict[str, int]] = [dict(node.utilization) for node in state.nodes]
        self.reserved: dict[Primitive, Node] = {}  # already taken from `capacity`; see `running_first`
        self.crowded = False  # a running leaf was banned from a node for lack of capacity
        self.available = [result.available(node) for node in state.nodes]
        self.all_available = all(self.available)

        self.locations = locations.records
        self.locations_of: dict[Resource, list[Location]] = {}  # newest first
        for record in reversed(locations.records):
            self.locations_of.setdefault(record.resource, []).append(record)
        self.effective = EffectiveColocations(self, count)
        for colocation in colocations:
            self.effective.add(colocation)
        result.dependents = self.effective.as_primary

        self.inner_of: dict[Resource, Primitive] = {}  # container -> the instance inside
        for top in state.resources:
            if isinstance(top, Bundle):
                for replica in top.replicas:
                    if replica.inner is not None:
                        self.inner_of[replica.container] = replica.inner
        self._values: dict[str, list[str | None]] = {}
        names = self.values(UNAME)
        self.distinct_names = None not in names and len(set(names)) == len(names)
        self._plain: dict[Resource, bool] = {}

    def changing(self, rsc: Resource) -> None:
        """Record that the scores or the colocations of a resource will change."""
        self.uniform.forget(rsc)
        if self.quiet is not None:
            self.quiet.end(rsc)

    # --- procedures ---------------------------------------------------------------------------------------------------

    def assign(self, rsc: Resource, prefer: Node | None = None, final: bool = True) -> Node | None:
        """Assign a resource of any kind, after the resources on which it depends. Each one is processed once."""
        return self.procedures[rsc.kind](self, rsc, prefer, final)

    # --- nodes --------------------------------------------------------------------------------------------------------

    def refresh_available(self, node: Node) -> None:
        self.available[node.index] = self.result.available(node)
        self.all_available = all(self.available)

    def can_host(self, node: Node) -> bool:
        """Return whether a resource may get a node. A guest need not be up yet, because it may start first."""
        return self.available[node.index] or (node.is_guest and not node.maintenance)

    def migrates_to(self, rsc: Primitive) -> Node | None:
        """Return the target of a live migration that has begun, if the resource is to finish it before it moves again.

        Any other node would mean a stop and a start. The DC decides again after the stop on the source.
        """
        if rsc.failed:
            return None
        return rsc.partial_migration_target or rsc.sent_to or (self.arrived_on(rsc) if self.final_nodes else None)

    def arrived_on(self, rsc: Primitive) -> Node | None:
        """Return the target of a live migration that only lacks the stop on its source."""
        awaits_stop = rsc.dangling_sources and any(
            node.online and not node.maintenance for node in rsc.dangling_sources
        )
        return self.current_node(rsc) if awaits_stop and not rsc.failed else None

    def count(self, rsc: Resource, node: Node, change: int) -> None:
        """Change the number of resources on a node. One that only waits there counts on its final node."""
        final = self.final_nodes[rsc.index] if self.final_nodes else None
        self.assigned_count[(final or node).index] += change

    def current_node(self, rsc: Resource) -> Node | None:
        """Return the node on which a resource is now (spec: Current and assigned node). For a bundle, this is the node
        of its containers.
        """
        nodes = rsc.active_nodes
        if isinstance(rsc, Bundle):
            nodes = [node for replica in rsc.replicas for node in replica.container.active_nodes]
        if not nodes:
            return None
        if isinstance(rsc, Primitive) and rsc.partial_migration_source in nodes:
            return rsc.partial_migration_source
        if rsc.needs is Needs.FENCING or rsc.needs is Needs.UNFENCING:
            return nodes[0]
        online, unclean = self.result.online, self.result.unclean
        for node in nodes:
            if online[node.index] and not unclean[node.index]:
                return node
        return nodes[0]

    def assigned_nodes(self, rsc: Resource) -> list[Node]:
        """Return the nodes to which the primitives of a resource are assigned, each once."""
        if isinstance(rsc, Primitive):
            node = self.node[rsc.index]
            return [] if node is None else [node]
        found: list[Node] = []
        for child in self.children[rsc.index]:
            found += [node for node in self.assigned_nodes(child) if node not in found]
        return found

    def location(self, rsc: Resource) -> Node | None:
        """Return the node of a resource, if all its assigned primitives are on the same one (spec: Current and
        assigned node).
        """
        if isinstance(rsc, Primitive):
            return self.node[rsc.index]
        nodes = self.assigned_nodes(rsc)
        return nodes[0] if len(nodes) == 1 else None

    def host_of(self, node: Node, assigned: bool = True) -> Node | None:
        """Return the node that hosts a guest or bundle node: where its container is assigned or, if not `assigned`,
        active now.
        """
        launcher = node.connection.launcher if isinstance(node.connection, Primitive) else None
        if launcher is None:
            return None
        if assigned:
            return self.location(launcher)
        return launcher.active_nodes[0] if launcher.active_nodes else None

    def promotion_tickets(self, clone: Clone) -> list[str]:
        """Return the tickets that this clone lacks for promotion (spec: Final promotion score)."""
        return self.state.missing_promotion_tickets.get(clone, [])

    # --- roles and marks ----------------------------------------------------------------------------------------------

    def role_of(self, rsc: Resource) -> Role:
        """Return the current role. For groups and clones, this is the highest role of their children (spec: Roles)."""
        return self._highest(rsc, self.role)

    def next_role_of(self, rsc: Resource) -> Role:
        """Return the next role.

        For groups and clones, this is the highest next role of their children (spec: Roles).
        """
        return self._highest(rsc, self.next_role)

    def _highest(self, rsc: Resource, roles: list[Role]) -> Role:
        if isinstance(rsc, Primitive):
            return roles[rsc.index]
        if isinstance(rsc, Bundle):
            return Role.UNKNOWN
        return max((self._highest(child, roles) for child in self.children[rsc.index]), default=Role.UNKNOWN)

    def is_blocked(self, rsc: Resource) -> bool:
        """Return whether the resource or anything inside it is blocked."""
        return self.blocked[rsc.index] or any(self.is_blocked(child) for child in self.children[rsc.index])

    # --- attributes of nodes, as a resource sees them (spec: Attributes in colocations) -------------------------------

    def is_plain(self, rsc: Resource) -> bool:
        """Return whether colocations of a resource use the attributes of each node itself, never those of its host."""
        plain = self._plain.get(rsc)
        if plain is None:
            on_host = rsc.meta.get("container-attribute-target", "").lower() == "host"
            plain = self._plain[rsc] = not on_host and not self._inside_bundle(rsc)
        return plain

    def _inside_bundle(self, rsc: Resource) -> bool:
        top = rsc.top
        return isinstance(top, Clone) and isinstance(top.parent, Bundle)

    def values(self, attribute: str) -> list[str | None]:
        """Return each node's own value of an attribute in lower case, by node index. None if it is not set."""
        found = self._values.get(attribute)
        if found is None:
            # A guest that has never been up has no #uname attribute. Pacemaker treats all such nodes as one, and
            # separates colocated resources. Here, every node has its own name.
            texts = [node.attributes.get(attribute, node.name if attribute == UNAME else None) for node in self.nodes]
            found = self._values[attribute] = [None if text is None else text.lower() for text in texts]
        return found

    def value(self, node: Node | None, attribute: str, rsc: Resource) -> str | None:
        """Return an attribute's value for a comparison in a colocation: in lower case, None if it is not set.

        A resource in a container may use the value of the host.
        """
        if node is None:
            return None
        if not self.is_plain(rsc):
            within = node.kind is NodeKind.BUNDLE and self._inside_bundle(rsc)
            if within or (node.is_guest and rsc.meta.get("container-attribute-target", "").lower() == "host"):
                host = self.host_of(node)
                return None if host is None else self.values(attribute)[host.index]
        return self.values(attribute)[node.index]

    def by_identity(self, attribute: str, *resources: Resource) -> bool:
        """Return whether each node has a different value of this attribute for these resources.

        Then nodes can be compared by identity.
        """
        return attribute == UNAME and self.distinct_names and all(self.is_plain(rsc) for rsc in resources)

    # --- tables -------------------------------------------------------------------------------------------------------

    def in_table_order(self, table: Scores) -> list[Node]:
        """Return the nodes that have a score, in the order of Pacemaker's hash table.

        This order affects comparisons of capacity (spec: Exactness).
        """
        by_id = {node.id: node for node in table}
        return [by_id[key] for key in slot_order(tuple(by_id))]

    def has_room(self, table: Scores) -> bool:
        """Return whether at least one node has a score of 0 or more and is available (spec: Table of nodes)."""
        available = self.available
        for node, score in table.items():  # noqa: SIM110 - asked more often than anything else
            if score >= 0 and available[node.index]:
                return True
        return False

    def ban(self, rsc: Resource, nodes: Iterable[Node], cause: Cause) -> None:
        """Set the score of a resource and everything inside it to minus infinity on these nodes.

        Missing entries are created (spec: Entries before any constraint).
        """
        before = self.before(rsc)
        self.changing(rsc)
        table = self.tables[rsc.index]
        for node in nodes:
            table[node] = -INFINITY
        self.explain(rsc, before, cause)
        for child in self.children[rsc.index]:
            self.ban(child, nodes, cause)

    def ban_everywhere(self, rsc: Resource, cause: Cause) -> None:
        self.ban(rsc, self.nodes, cause)

    def add(self, rsc: Resource, node: Node, score: int, cause: Cause) -> None:
        """Add a score to a resource's own score for a node. If there is none yet, begin with the node's base score."""
        self.changing(rsc)
        table = self.tables[rsc.index]
        result = table[node] = add_scores(table.get(node, node.base_score), score)
        if self.explaining:
            self.result.contributions.append(Contribution(rsc, node, score, result, cause))

    def raise_discovery(self, rsc: Resource, node: Node, discovery: Discovery) -> None:
        modes = self.result.discovery[rsc.index]
        if modes.get(node, Discovery.ALWAYS) < discovery:
            modes[node] = discovery
            if discovery is Discovery.EXCLUSIVE:
                self.result.exclusive[rsc.index] = True

    # --- explanations -------------------------------------------------------------------------------------------------

    def before(self, rsc: Resource) -> Scores | None:
        """Return a copy of a resource's node scores for a later comparison. None if no explanations are wanted."""
        return dict(self.tables[rsc.index]) if self.explaining else None

    def explain(self, rsc: Resource, before: Scores | None, cause: Cause, replaces: bool = False) -> None:
        """Record the difference between the present scores and those `before`, with its cause."""
        if before is None:
            return
        for node, result in self.tables[rsc.index].items():
            old = before.get(node)
            if old == result:
                continue
            whole = replaces or abs(result) >= INFINITY
            change = result if whole else result - (old or 0)
            self.result.contributions.append(Contribution(rsc, node, change, result, cause, replaces))

    def decide(self, rsc: Resource, node: Node | None, choice: Choice) -> None:
        """Record why a primitive got its node, if explanations are wanted."""
        if self.explaining:
            self.result.decisions[rsc] = Decision(node, choice, tuple(self.assigned_count))

    def withdraw(self, rsc: Resource, mark: int) -> None:
        """Delete the explanations that were recorded for a resource and its children since `mark`, because its old
        scores were restored.
        """
        if self.explaining:
            recorded = self.result.contributions
            undone = {rsc, *rsc.leaves()}
            recorded[mark:] = [item for item in recorded[mark:] if item.resource not in undone]

    # --- output -------------------------------------------------------------------------------------------------------

    def show(self, rsc: Resource, label: str) -> None:
        """Print the scores of a resource and its children, if scores are requested (spec: Node scores)."""
        if self.show_scores:
            self.result.score_lines += table_lines(rsc, label, self.nodes, self.tables, self.children)
