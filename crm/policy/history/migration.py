"""Finds where a resource is after a live migration that was begun, finished, or has failed.

Theory of operation. A migration leaves two entries: `migrate_to` on the source and `migrate_from` on the target. Later
operations on either node may have changed the result. So each entry is compared with the histories of both nodes. The
methods of `_Migration` are the conditions of the specification. An entry is found by node name and history name, and
only if there is exactly one. The instances of an anonymous clone share their history name. So each node's own history
decides whether an instance is active there, and a migration adds no second node to an instance.

Spec: Migration history.
"""

from crm.cib.history import DONE, PENDING, compare, sorted_entries
from crm.cib.records.reprobes import OCCASION, SOURCE_CHECK
from crm.cib.xml import ORIGIN
from crm.policy.history.activity import add_active_node
from crm.policy.model import HistoryEntry, Node, NodeKind, Primitive, Role
from crm.policy.nodes import find_node
lazy from crm.policy.history.reader import Reader

_MOVES = frozenset(("start", "stop", "migrate_to", "migrate_from"))


def sides(entry: HistoryEntry, node: Node) -> tuple[str, str] | None:
    """Return the names of source and target.

    None if they are missing, or if neither is the node that has the entry.
    """
    source, target = entry.xml.get("migrate_source"), entry.xml.get("migrate_target")
    if not source or not target:
        return None
    own = source if entry.operation == "migrate_to" else target
    return (source, target) if own.lower() == node.name.lower() else None


def _together(one: HistoryEntry, other: HistoryEntry) -> bool:
    """Return whether two entries are in the same history. Their call ids then give their order."""
    return one.xml.getparent() is other.xml.getparent()


def _replaces(entry: HistoryEntry) -> bool:
    """Return whether an entry takes the place of a start or a stop. A history keeps only the last of these results."""
    return (entry.is_probe and entry.status == DONE) or entry.operation in ("promote", "demote")


def _is_running_stop(entry: HistoryEntry) -> bool:
    return entry.operation == "stop" and entry.status == PENDING


class _Migration:
    """The histories of one resource on both sides of a migration."""

    def __init__(self, reader: Reader, rsc: Primitive, entry: HistoryEntry, source: str, target: str) -> None:
        self.reader = reader
        self.rsc = rsc
        history = entry.xml.getparent()
        self.name = rsc.id if history is None else history.get("id", rsc.id)
        self.source = source
        self.target = target
        self.to: HistoryEntry | None = None
        self.came: HistoryEntry | None = None  # migrate_from
        self.source_node = find_node(reader.state, source)
        self.target_node = find_node(reader.state, target)

    def entries(self, node_name: str) -> list[HistoryEntry]:
        return self.reader.history(node_name, self.name)

    def find_partner(self, operation: str) -> HistoryEntry | None:
        """Return the matching entry on the other node of the migration. None unless there is exactly one."""
        side = self.target if operation == "migrate_from" else self.source
        found = [
            entry
            for entry in self.entries(side)
            if entry.operation == operation
            and entry.xml.get("migrate_source") == self.source
            and (operation == "migrate_from" or entry.xml.get("migrate_target") == self.target)
        ]
        return found[0] if len(found) == 1 else None

    def moves_after(self, node_name: str, entry: HistoryEntry) -> list[HistoryEntry]:
        """Return the starts, stops and migrations on that node after this entry.

        A later entry of the same history counts, too, if it has replaced that of a start or a stop.
        """
        later = (other for other in self.entries(node_name) if other.xml is not entry.xml and compare(other, entry) > 0)
        return [other for other in later if other.operation in _MOVES or (_replaces(other) and _together(other, entry))]

    def moved_after(self, node_name: str, entry: HistoryEntry | None) -> bool:
        return entry is not None and bool(self.moves_after(node_name, entry))

    def stopped_after(self, node_name: str, entry: HistoryEntry | None) -> bool:
        """Return whether the only monitor on that node found the resource stopped after this entry."""
        monitors = [other for other in self.entries(node_name) if other.operation == "monitor"]
        if entry is None or len(monitors) != 1:
            return False
        return monitors[0].rc == 7 and monitors[0].status == 0 and compare(monitors[0], entry) > 0

    def newer_state(self, node_name: str) -> bool:
        if node_name == self.source:
            reference = self.to or self.came
        else:
            reference = self.came or self.to
        return self.moved_after(node_name, reference) or self.stopped_after(node_name, reference)

    @property
    def may_be_at_target(self) -> bool:
        """Whether the resource may have moved to a remote node that has sent no status since.

        The history of that node decides.
        """
        target = self.target_node
        return target is not None and target.is_remote and self.reader.is_marked(self.target, self.name)

    def is_found_at_target(self, to: HistoryEntry, since: list[HistoryEntry]) -> bool:
        """Return whether the source is done with a migration, and a later probe has found the resource at the target.

        A clean-up or a restart of the target's crm has then deleted `migrate_from`. Vigil deletes the target's results
        when it begins a migration, so no clocks have to be compared.
        """
        is_over = to.xml.get("crm-debug-origin") == ORIGIN and all(each.status == DONE for each in since)
        probes = (each for each in self.entries(self.target) if each.is_probe and each.status == DONE)
        return is_over and any(each.rc in (0, 190) for each in probes)

    def unknown_on(self, node_name: str) -> bool:
        return all(entry.rc in (193, -1) for entry in self.entries(node_name))

    def add_active(self, node: Node | None, failed: bool) -> None:
        if node is not None and node.online and self.rsc.unique:
            add_active_node(self.reader.state, self.rsc, node, failed)

    def recover(self) -> None:
        """Require a stop and start of a resource that may not be active on any node."""
        self.rsc.failed = self.rsc.stop_required = True
        self.rsc.not_migratable = True


def stays_connected(rsc: Primitive, entry: HistoryEntry) -> bool:
    """Return whether an entry belongs to a connection that Vigil has moved, and that leads to a remote machine.

    Its source gives nothing up in a migration. So if the target does not take over, a start on the source finds the
    connection or takes it back. A recovery would fence the healthy machine.
    """
    remote = rsc.remote_node
    return remote is not None and remote.kind is NodeKind.REMOTE and entry.xml.get("crm-debug-origin") == ORIGIN


def has_stayed(entry: HistoryEntry) -> bool:
    """Return whether an entry is a failed `migrate_to`, after which a look has found the resource still running."""
    history = entry.xml.getparent()
    if entry.operation != "migrate_to" or history is None or not entry.failed:
        return False
    later = (each for each in sorted_entries(history) if each.call_id > entry.call_id)
    return any(each.xml.get(OCCASION) == SOURCE_CHECK and each.rc in (0, 190) for each in later)


def migrated_to(reader: Reader, rsc: Primitive, node: Node, entry: HistoryEntry) -> None:
    """Apply a `migrate_to` that succeeded on this node (spec: Success of migrate_to)."""
    names = sides(entry, node)
    if names is None:
        return
    move = _Migration(reader, rsc, entry, *names)
    move.to = entry
    move.came = came = move.find_partner("migrate_from")
    since = move.moves_after(move.source, entry)
    # The stop on the source is the last step of the migration. Until it has a result, it changes nothing.
    if came is not None and came.succeeded and all(_is_running_stop(each) for each in since):
        rsc.role = Role.STOPPED
        rsc.dangling_sources.append(node)
        return
    source_newer = bool(since)
    if came is not None and source_newer:
        return
    target_newer = move.newer_state(move.target)
    if source_newer and (target_newer or move.is_found_at_target(entry, since)):
        return
    rsc.role = Role.STARTED
    target = move.target_node
    target_online = target is not None and target.online
    active_on_target = target_online and not target_newer
    if came is not None and came.status != PENDING:
        if stays_connected(rsc, entry):
            rsc.start_pending = True
        elif active_on_target:
            move.add_active(target, failed=True)
        else:
            move.recover()
        return
    # The target has no results, because the migration has outdated them. The resource has left its source nevertheless.
    has_arrived = target_online and not source_newer and reader.has_arrived_from(move.source, move.target, move.name)
    if (target_online or move.may_be_at_target) and move.unknown_on(move.target) and not has_arrived:
        return
    if active_on_target:
        move.add_active(target, failed=False)
        if rsc.unique and move.source_node is not None and move.source_node.online:
            rsc.partial_migration_source = move.source_node
            rsc.partial_migration_target = target
    elif not source_newer and stays_connected(rsc, entry):
        rsc.start_pending = True
    elif not source_newer:
        move.recover()


def migrate_to_failed(reader: Reader, rsc: Primitive, node: Node, entry: HistoryEntry) -> None:
    """Apply a `migrate_to` that failed on this node (spec: Failure of migrate_to)."""
    names = sides(entry, node)
    if names is None:
        return
    rsc.role = Role.STARTED
    move = _Migration(reader, rsc, entry, *names)
    move.to = entry
    move.came = move.find_partner("migrate_from")
    if not move.unknown_on(move.target) and not move.newer_state(move.target):
        move.add_active(move.target_node, failed=False)
    elif not move.moved_after(move.source, entry):
        rsc.dangling_sources.append(node)


def migrate_from_failed(reader: Reader, rsc: Primitive, node: Node, entry: HistoryEntry) -> None:
    """Apply a `migrate_from` that failed on this node (spec: Failure of migrate_from)."""
    names = sides(entry, node)
    if names is None:
        return
    rsc.role = Role.STARTED
    move = _Migration(reader, rsc, entry, *names)
    move.came = entry
    move.to = move.find_partner("migrate_to")
    if not move.unknown_on(move.source) and not move.newer_state(move.source):
        move.add_active(move.source_node, failed=True)
