"""Reads what `ocf:vigil:PostgreSQL` and `ocf:vigil:MariaDB` have stored about their copies.

The record says which copies the primary relies on. A node's attribute says whether its copy is in order. Each can be a
moment older than the other, so a copy is good only if both say so.
"""

from collections.abc import Collection, Mapping
from typing import Final

from agents.common.formats.replication_record import (
    HELD,
    LOWERED,
    MEANINGS,
    PROMOTABLE,
    PROPERTY,
    TABLES,
    TAKE_OVER,
    UNSYNCED,
    Condition,
    ReplicationRecord,
    parse,
)
from crm.cib.settings import Reader
from crm.policy.model import ClusterState, Node
from crm.policy.replicas import lifetime
from crm.policy.replicas.records import MEASURED, Progress, Reading

STARVED: Final = "with replication=strict, it acknowledges no write until a standby is back"


def record_of(state: ClusterState, name: str) -> ReplicationRecord | None:
    """Return the record of the primitive with this id."""
    text = Reader(state.cib, state.now).option(PROPERTY.format(name)).given
    return None if text is None else parse(text)


def reading(state: ClusterState, name: str, node: Node) -> Reading:
    record, condition = record_of(state, name), _condition(name, node)
    if record is None:
        return Reading(Progress.UNKNOWN, "waits until the database of first_primary is adopted")
    if condition is Condition.READER:
        return Reading(Progress.FOLLOWS, MEANINGS[condition])
    if condition not in (None, Condition.ENTITLED, Condition.BLOCKED, Condition.WITNESS):
        return Reading(Progress.BEHIND, MEANINGS[condition])
    if not _can_succeed(record, node):
        return Reading(Progress.BEHIND, MEANINGS[Condition.BEHIND])
    if condition is None:
        return Reading(Progress.UNKNOWN, "has not yet checked its copy")
    if node.name != record.primary and (settings := lowered(state, name)):
        return Reading(Progress.FOLLOWS, f"follows the primary; with {settings}, a crash can lose the last rows")
    if node.name != record.primary and (settings := node.attributes.get(UNSYNCED.format(name), "")):
        return Reading(Progress.FOLLOWS, f"follows the primary; with {settings}, it can lose committed rows")
    if record.slack and node.name != record.primary:
        text = f"is one of {len(record.standbys)} standbys that together have every committed row"
        return Reading(Progress.CURRENT, f"{text}, but is never promoted" if condition is Condition.WITNESS else text)
    if record.synchronous or node.name == record.primary:
        return Reading(Progress.CURRENT, MEANINGS[condition if condition is Condition.WITNESS else Condition.ENTITLED])
    return Reading(Progress.FOLLOWS, "follows the primary; a crash of the primary can lose the last rows")


def lowered(state: ClusterState, name: str) -> str:
    """Return the settings with which the primary acknowledges writes that no standby has."""
    if any(TABLES.format(name) in node.attributes for node in state.nodes if node.online):
        return "tables without transactions"
    found = (node.attributes.get(LOWERED.format(name), "") for node in state.nodes if node.online)
    return next(filter(None, found), "")


def is_reserve(state: ClusterState, name: str, node: Node) -> bool:
    """Return whether a copy has every acknowledged write, even if it is not fit for a planned switch."""
    record = record_of(state, name)
    return record is not None and _can_succeed(record, node) and _condition(name, node) in PROMOTABLE


def dropped(state: ClusterState, name: str, primaries: Collection[Node]) -> list[Node]:
    """Return the nodes that the primary has stopped to rely on, whatever their promotion scores still say.

    Without its primary, the record in the CIB may be older than what the agents know. Then their scores decide.
    """
    record = record_of(state, name)
    if record is None or all(node.name != record.primary for node in primaries):
        return []
    unnamed = (node for node in state.nodes if node.name not in record.entitled and node not in primaries)
    return [node for node in unnamed if TAKE_OVER.format(name) not in node.attributes]


def _can_succeed(record: ReplicationRecord, node: Node) -> bool:
    """Return whether the record lets a copy be promoted without the help of the last primary."""
    return node.name == record.primary or (node.name in record.standbys and record.slack < len(record.standbys))


def is_never_promoted(name: str, node: Node) -> bool:
    return _condition(name, node) in (Condition.WITNESS, Condition.READER)


def meaning(word: str) -> str:
    """Return the text for a value of the attribute `replication-RESOURCE`."""
    return next((text for each, text in MEANINGS.items() if each == word), "has not yet checked its copy")


def hindrance(name: str, attributes: Mapping[str, str]) -> str:
    """Return why the clients of a promoted node cannot write, as the rest of a sentence; empty if they can."""
    if attributes.get(f"{MEASURED}{name}") == Condition.BLOCKED:
        return MEANINGS[Condition.BLOCKED]
    held = attributes.get(HELD.format(name))
    return f"takes no writes, because {held}" if held else ""


def blockade(name: str, primaries: Collection[Node]) -> str:
    """Return a sentence about a primary whose clients cannot write; empty if there is none."""
    found = ((node.name, hindrance(name, node.attributes)) for node in primaries if node.online)
    return next((f"{node} {text}" for node, text in found if text), "")


def is_waiting_for_standby(name: str, primaries: Collection[Node]) -> bool:
    return any(_condition(name, node) is Condition.BLOCKED for node in primaries)


def has_opened(state: ClusterState, name: str, node: Node) -> bool:
    """Return whether the promotion of a node has got as far as its record. A long replay comes before that."""
    record = record_of(state, name)
    return record is not None and record.primary == node.name


def without_primary(state: ClusterState, name: str, running: Collection[Node]) -> str:
    """Return sentences about the copies that could be promoted, if none of those that run can."""
    record = record_of(state, name)
    if record is None or not running or any(is_reserve(state, name, node) for node in running):
        return ""
    absent = " or ".join(sorted(set(record.entitled) - {node.name for node in running}))
    needed = f"only the data of {' or '.join(record.entitled)} may be promoted. "
    if record.slack >= len(record.standbys) > 0:
        needed = f"a promotion needs the data of {record.primary}. "
    elif record.slack:
        needed = (
            f"a promotion needs the data of {record.primary}, or {record.slack + 1} of {', '.join(record.standbys)}. "
        )
    doubt = lifetime.doubt(state.cib, name)
    for node in running:
        condition = _condition(name, node)
        if condition and (node.name in record.entitled or condition is Condition.STRANGER):
            needed += f"{node.name} {MEANINGS[condition]}. "
        if condition is Condition.STRANGER:
            needed += f"crm database restore {name} {node.name} would go on with them. "
    if not (absent or doubt) and (choice := _choice(name, record, running)):
        return needed + choice
    if doubt:
        needed = f"{doubt}According to its old record, {needed}To choose a copy: crm database restore {name} NODE. "
    return (
        needed
        + (f"Let {name} run on {absent} again. " if absent else "")
        + "If these data are gone for good, see crm help database restore."
    )


def _choice(name: str, record: ReplicationRecord, running: Collection[Node]) -> str:
    """Return the advice if the last primary has lost rows, and no standby can prove that it has them all."""
    conditions = {node.name: _condition(name, node) for node in running}
    newer = [node for node in record.standbys if conditions[node] is Condition.UNCONFIRMED]
    if not newer or conditions[record.primary] not in (Condition.OLD, Condition.UNUSABLE):
        return ""
    warning = f"Do not choose {record.primary}, because that would lose rows."
    if len(newer) == 1:
        return f"{warning} {newer[0]} is the copy to choose: crm database restore {name} {newer[0]}"
    return (
        f"{warning} crm database status {name} shows whether {' or '.join(newer)} has more. "
        f"To choose that copy: crm database restore {name} NODE"
    )


def _condition(name: str, node: Node) -> Condition | None:
    word = node.attributes.get(f"{MEASURED}{name}")
    return next((each for each in Condition if each == word), None)
