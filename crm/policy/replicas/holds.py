"""Finds the copies that no preference may promote, because they may lack data (spec: Copies that may lack data).

Theory of operation. A location constraint is older than the state of the data. Pacemaker lets it promote an instance
that has just returned, or that its agent has not chosen. Here such a copy is *held*: preferences for the promoted role
do not count for it, and all other candidates come first. A hold forbids nothing. If the primary has to go, the agent's
promotion scores decide as usual.

An operator can accept the loss. The move then has a *consent* in the id of its rule. The consent names the standby's
last start or demotion, so it ends with the promotion or with the next stop.
"""

import zlib
from collections.abc import Iterable

from crm.policy.model import ClusterState, HistoryEntry, Node, Resource
from crm.policy.replicas import records
from crm.policy.replicas.copies import Copies, read
from crm.policy.replicas.records import Progress


def held(of_clone: Iterable[Copies]) -> frozenset[Node]:
    """Return the nodes on which a clone is held."""
    return frozenset(
        node
        for copies in of_clone
        for node in copies.state.nodes
        if doubted(copies, node) and not is_agreed(copies, node)
    )


def reason(state: ClusterState, clone: Resource, node: Node) -> str:
    """Return why a clone is held on a node; empty if it is not."""
    for copies in read(state, clone):
        if node in held([copies]):
            judged = copies.primaries or copies.agent in records.KEEPERS
            return f"{node.name} {copies.on(node).text}" if judged else "its agent has not chosen this copy"
    return ""


def doubted(copies: Copies, node: Node) -> bool:
    """Return whether a preference needs a consent to promote the copy on a node."""
    if node in copies.primaries:
        return False
    if copies.known_lack(node) is not None:
        return True
    score = copies.score(node)
    eligible = score is not None and score >= 0
    if healthy := [each for each in copies.primaries if each in copies.running and not copies.running[each].failed]:
        reading = copies.on(node)
        if eligible and node in copies.running and copies.agent in records.SCORING:
            worse = all((score or 0) < (copies.score(each) or 0) for each in healthy)
            return reading.progress is Progress.BEHIND and worse
        return not (reading.progress.is_safe or (reading.unmeasured and eligible))
    # Without a primary, the agent of a database finds the newest copy. DRBD refuses old data by itself.
    return copies.agent in records.DATABASES and not eligible and not is_switching(copies, node)


def consent(copies: Copies, node: Node) -> str:
    """Return the word with which a move accepts the present state of a standby. Empty if no standby runs there."""
    entry = _last_change(copies, node)
    if entry is None:
        return ""
    identity = f"{copies.name} {node.name} {entry.call_id} {entry.xml.get('transition-key')}"
    return f"accepts-{zlib.crc32(identity.encode()):08x}"


def is_agreed(copies: Copies, node: Node) -> bool:
    """Return whether a move has the consent to promote the copy on a node."""
    word = consent(copies, node)
    rules = copies.state.cib.iterfind("configuration/constraints/rsc_location/rule")
    return bool(word) and any(word in rule.get("id", "") for rule in rules)


def is_switching(copies: Copies, node: Node) -> bool:
    """Return whether a planned switch is half done: the last primary is demoted, and this standby still runs."""
    former = [copies.last_primary] if copies.last_primary is not None else list(copies.running)
    changes = (_last_change(copies, each) for each in former)
    return node in copies.running and any(each is not None and each.operation == "demote" for each in changes)


def _last_change(copies: Copies, node: Node) -> HistoryEntry | None:
    """Return the operation that gave a running instance its role, or that found it in this role."""
    history = copies.running[node].history.get(node) if node in copies.running else None
    entries = reversed(history.entries) if history is not None else ()
    return next((each for each in entries if not each.interval_ms and each.operation != "notify"), None)
