"""Finds the state of a resource on a node from its whole history.

A live migration may have moved a resource to a node that has sent no status since (`crm.cib.records.live_migrations`).
If the node can be reached, the resource is probed there. Otherwise, the resource counts as active there, so that it
starts on no other node.

A history may also say nothing about the state: a refresh has emptied it, its only monitor has no result yet, or its
only result is a failure that has expired. The resource may run there unseen, and `crm.policy.actions.probes` keeps it
from starting elsewhere. An absent member cannot be probed, and may have left in maintenance. So after an expired
failure, the resource still counts as active there. A deleted resource has no parameters for a probe. So it counts as
active with an empty history, and is stopped. So is an unseen instance of an anonymous clone beside another one, because
such a clone gets only one probe on a node.

Theory of operation. `read_resources` interprets the entries. Then it decides which recurring operations are running,
whether the node must be fenced because the resource may be active there, what the reaction to a failure requires, and
whether the resource is active on the node. The steps and their order are those of the specification.

Spec: After all entries of a resource on a node.
"""

from collections.abc import Sequence

from lxml.etree import _Element

from crm.cib import connections
from crm.cib.history import PENDING, active_window, is_plain_probe, pending_entries, sorted_entries
from crm.cib.records.live_migrations import SOURCE
from crm.cib.states import State, last_known_state, state_of
from crm.policy.history.activity import add_active_node
from crm.policy.history.bans import ban
from crm.policy.history.fencing import request_fencing
from crm.policy.history.guests import await_connection
from crm.policy.history.instances import add_removed, find_resource, is_deleted
from crm.policy.history.interpret import Interpreter, in_bundle
from crm.policy.model import (
    Cause,
    ClusterState,
    DeleteHistory,
    ForceDemote,
    HistoryEntry,
    KnownRecurring,
    LrmResource,
    Node,
    NodeKind,
    OnFail,
    Primitive,
    Resource,
    Role,
)
from crm.policy.resources.meta import target_role
from crm.policy.values import parse_integer
lazy from crm.policy.history.reader import Reader


def read_resources(reader: Reader, node: Node, element: _Element) -> None:
    """Read all resource histories of a `node_state`.

    In a large cluster nearly all of them are single probes of resources that are not clones. Their number is that of
    the nodes times that of the resources, so a faster path reads them.
    """
    locks = reader.state.options.shutdown_lock
    own_names = reader.own_names
    found = reader.lrm.setdefault(node, [])
    for history in element.iterfind("lrm/lrm_resources/lrm_resource"):
        name = history.get("id", "")
        rsc = own_names.get(name)
        if rsc is None or locks or rsc.failure_timeout_s or not is_plain_probe(history) or SOURCE in history.attrib:
            _read_resource(reader, node, history)
        else:
            rsc.history[node] = record = LrmResource(name, node, history, sorted_entries, rsc)
            found.append(record)
            _take_plain_probe(reader, rsc, node)


def _read_resource(reader: Reader, node: Node, element: _Element) -> None:
    """Read one `lrm_resource`."""
    name = element.get("id")
    if not name:
        return
    state = reader.state
    beside = reader.states_beside(element) if node.online else []
    if State.UNSEEN in beside and state_of(element) is State.STOPPED:
        return  # The clone would count as known on this node, and the unseen instance would get no probe.
    crowded = bool(beside) and any(each.may_be_active for each in beside) and _is_unseen(element)
    arrived = reader.may_have_arrived(element)
    plain = not arrived and is_plain_probe(element)
    empty = not arrived and not plain and element.find("lrm_rsc_op") is None
    if arrived or empty:  # A shutdown lock proves nothing: it is set when the stop is ordered.
        _note_unseen(state, node, name)
    lost = crowded or (empty and element.get("shutdown-lock") is None and _is_stopped_unseen(reader, node, element))
    if empty and not lost and not state.options.shutdown_lock:
        return
    rsc = find_resource(reader, node, name)
    if rsc is None:
        if (empty and not lost) or (arrived and not node.online):
            return
        rsc = add_removed(reader, element)
        if rsc is None:
            return
    history = LrmResource(name, node, element, pending_entries if arrived else sorted_entries, rsc)
    rsc.history[node] = history
    reader.lrm[node].append(history)
    if state.options.shutdown_lock:
        _read_lock(reader, rsc, node, element)
    if plain and not rsc.failure_timeout_s:
        _take_plain_probe(reader, rsc, node)
    else:
        # Only configured resources are probed, and only on nodes that can be reached.
        unprobed = arrived and (rsc.removed if node.online else node.is_remote)
        _take_entries(reader, rsc, history, active=unprobed or (lost and rsc.managed))
    if crowded and rsc.managed:
        rsc.failed = rsc.stop_required = True


def _is_unseen(history: _Element) -> bool:
    return state_of(history) is not State.ARRIVING and last_known_state(history) is State.UNSEEN


def _is_stopped_unseen(reader: Reader, node: Node, element: _Element) -> bool:
    """Return whether a history is that of a deleted service, which the cluster can stop on this node."""
    options = reader.state.options
    if not node.online or node.maintenance or options.maintenance_mode or not options.stop_removed_resources:
        return False
    is_service = element.get("class") not in (None, "stonith") and not connections.is_remote(element)
    return is_service and is_deleted(reader, node, element.get("id", ""))


def _note_unseen(state: ClusterState, node: Node, name: str) -> None:
    """Record that a resource may run on a node although no result says so.

    A machine that is off or was let go runs nothing. A guest runs as long as its container does.
    """
    if node.online or node.is_guest or (node.is_remote and not node.let_go):
        state.unseen.setdefault(node, {})[name.partition(":")[0]] = name


def _take_entries(reader: Reader, rsc: Primitive, history: LrmResource, active: bool = False) -> None:
    """Interpret all entries of a history. `active`: the resource may be active there, independent of the entries."""
    node, entries = history.node, history.entries
    history.start_index, history.stop_index = active_window(entries)
    role_before = rsc.role
    rsc.role = Role.UNKNOWN
    interpreter = Interpreter(reader, rsc, node)
    for entry in entries:
        interpreter.take(entry)
    if active or (interpreter.ends_with_expired and not node.online and not node.is_remote):
        rsc.role = max(rsc.role, Role.STARTED)
    if entries and rsc.role is Role.UNKNOWN and _leaves_open(entries):
        _note_unseen(reader.state, node, history.id)
        if rsc.managed and _is_stopped_unseen(reader, node, history.xml):
            rsc.role = Role.STARTED
    _note_recurring(reader, history)
    _Outcome(reader, rsc, node, interpreter.reaction, interpreter.fences_for).settle()
    role = target_role(reader.state, rsc)
    if role is not Role.UNKNOWN and (rsc.next_role is Role.UNKNOWN or rsc.next_role > role):
        rsc.next_role = role
    if rsc.role is Role.PROMOTED:
        rsc.promoted_on += (node,)
    rsc.role = max(role_before, rsc.role)


def _leaves_open(entries: Sequence[HistoryEntry]) -> bool:
    """Return whether entries that give no role leave open if their resource runs.

    Usually an operation under way decides that. The DC waits for it only if a result has shown the resource.
    """
    running = [entry.operation for entry in entries if entry.status == PENDING]
    return set(running) <= {"monitor"} or len(running) == len(entries)


def _take_plain_probe(reader: Reader, rsc: Primitive, node: Node) -> None:
    """Apply a history that has only a probe of a stopped resource.

    The result is the same as that of `_take_entries`.
    """
    if rsc.unique:
        rsc.known_on.add(node)
    else:
        _note_known(rsc, node)
    rsc.next_role = target_role(reader.state, rsc) if "target-role" in rsc.meta else Role.UNKNOWN
    if rsc.history_name is not None or reader.demands_stops:
        _settle_inactive(reader, rsc, node)
    if rsc.role is Role.UNKNOWN:
        rsc.role = Role.STOPPED


def _note_known(rsc: Resource, node: Node) -> None:
    """Record that the state of a resource on a node is known. This also applies to the groups and clones around it."""
    rsc.known_on.add(node)
    current = rsc
    while not current.unique and current.parent is not None:
        current = current.parent
        current.known_on.add(node)


def _settle_inactive(reader: Reader, rsc: Primitive, node: Node) -> None:
    if rsc.history_name is not None and ":" in rsc.history_name:
        reader.set_history_name(rsc, None)
    reader.relax_stops(rsc, node)


def _read_lock(reader: Reader, rsc: Primitive, node: Node, element: _Element) -> None:
    """Read a shutdown lock from history, unless it has expired (spec: Shutdown locks)."""
    locked_at = parse_integer(element.get("shutdown-lock"))
    if locked_at is None or locked_at <= 0:
        return
    state = reader.state
    limit = state.options.shutdown_lock_limit_ms // 1000
    if limit > 0 and state.now > locked_at + limit:
        state.requests.append(DeleteHistory(rsc, node))
        return
    rsc.lock_node = node
    rsc.lock_time = locked_at


def _note_recurring(reader: Reader, history: LrmResource) -> None:
    """Store the recurring operations that run on an online node."""
    rsc, node = history.resource, history.node
    if rsc is None or not node.online:
        return
    start, stop = history.start_index, history.stop_index
    for index, entry in enumerate(history.entries):
        if entry.interval_ms <= 0 or index < start or (start < stop and index <= stop):
            continue
        if entry.status == PENDING and not entry.is_postponed:
            continue
        reader.state.requests.append(KnownRecurring(rsc, node, entry))


class _Outcome:
    """The state of one resource on one node after all its history entries."""

    def __init__(
        self, reader: Reader, rsc: Primitive, node: Node, reaction: OnFail, failure: HistoryEntry | None
    ) -> None:
        self.failure = failure
        self.reader = reader
        self.state = reader.state
        self.rsc = rsc
        self.node = node
        # The fencing budget spares a living node: the resource is blocked there, so that nothing else waits for the
        # fencing.
        spared = reaction is OnFail.FENCE and node.online and node.name in reader.state.options.fencing_refused
        self.reaction = OnFail.BLOCK if spared else reaction
        self.active = rsc.role > Role.STOPPED

    def settle(self) -> None:
        rsc, node = self.rsc, self.node
        if rsc.role is not Role.UNKNOWN:
            _note_known(rsc, node)
        if self.active and not node.online and not node.maintenance and rsc.managed:
            self._fence_lost_node()
        failed_result = self.reaction is not OnFail.IGNORE
        if node.unclean:
            self.reaction = OnFail.IGNORE
        self._apply_reaction()
        remote = rsc.remote_node
        if rsc.failed and remote is not None and remote.kind is NodeKind.REMOTE and remote.unclean:
            remote.seen = True
        if self.active:
            add_active_node(self.state, rsc, node, failed=failed_result)
            if self.reaction in (OnFail.DEMOTE, OnFail.BLOCK):
                rsc.failed = True
            elif self.reaction is not OnFail.IGNORE:
                self._recover(rsc)
        else:
            _settle_inactive(self.reader, rsc, node)
        if rsc.role is Role.STOPPED and rsc.active_nodes and rsc.partial_migration_source is node:
            rsc.role = Role.STARTED

    @staticmethod
    def _recover(rsc: Resource) -> None:
        rsc.failed = rsc.stop_required = True

    def _fence_lost_node(self) -> None:
        rsc, node, state = self.rsc, self.node, self.state
        reason = f"{rsc.id} is thought to be active there"
        if node.is_guest:
            if await_connection(state, node):
                return
            self._recover(rsc)
            request_fencing(state, node, reason)
        elif state.options.fencing_enabled:
            connection = node.connection
            if node.kind is NodeKind.REMOTE and connection is not None and not connection.failed:
                node.seen = False
                reason = (
                    f"{rsc.id} is active there (fencing will be revoked if remote connection can "
                    "be re-established elsewhere)"
                )
            request_fencing(state, node, reason)

    def _apply_reaction(self) -> None:
        rsc, node, state, reaction = self.rsc, self.node, self.state, self.reaction
        if reaction is OnFail.IGNORE:
            return
        if reaction is OnFail.FENCE:
            request_fencing(state, node, f"{rsc.id} failed there", failure=self.failure)
        elif reaction is OnFail.DEMOTE:
            rsc.failed = True
            state.requests.append(ForceDemote(rsc, node))
        elif reaction is OnFail.STANDBY:
            node.standby = node.standby_on_fail = True
            node.standby_cause = rsc.config_id
        elif reaction is OnFail.BLOCK:
            rsc.managed = False
            rsc.blocked = True
        elif reaction is OnFail.BAN:
            ban(state, rsc, node, Cause("on-fail", rsc.id, f"failed on {node.name}"))
        elif reaction is OnFail.STOP:
            rsc.next_role = Role.STOPPED
        elif reaction is OnFail.RESTART:
            if self.active:
                self._recover(rsc)
                self.reader.force_stop(rsc, node)
        elif reaction is OnFail.RESTART_CONTAINER:
            self._restart_container()
        else:
            self._reset_remote()

    def _restart_container(self) -> None:
        rsc = self.rsc
        self._recover(rsc)
        launcher = rsc.launcher
        if isinstance(launcher, Primitive):
            if in_bundle(launcher):
                self.reader.deferred_stops.append(launcher)
            else:
                self.reader.force_stop(launcher, self.node)
        elif self.active:
            self.reader.force_stop(rsc, self.node)

    def _reset_remote(self) -> None:
        rsc = self.rsc
        self._recover(rsc)
        remote = rsc.remote_node
        if (
            self.state.options.fencing_enabled
            and remote is not None
            and remote.kind is NodeKind.REMOTE
            and not remote.remote_fenced
        ):
            request_fencing(self.state, remote, "remote connection is unrecoverable")
        if self.active:
            self.reader.force_stop(rsc, self.node)
        if rsc.reconnect_interval_ms:
            rsc.next_role = Role.STOPPED
