"""Finds the copies that are known to be behind, and so are not promoted unasked (spec: Copies that may lack data).

Theory of operation. The agents of Redis, MariaDB and MySQL give a promotion score to any copy. So the engine *bars* a
copy whose last measurement says that it lacks data, whatever its score. `ocf:vigil:Replication` stores that verdict in
the configuration, where it outlasts the primary, the DC and the standby. A standby that has merely lost its primary
gets no such verdict, so an ordinary failover does not wait.

The bar ends when the copy has caught up. A person lifts it with `crm database restore`, or with the consent of a move
(`holds`). The meter's parameter `disposable` switches it off.

A mirror sends the files of a store one by one, so a spare has it whole only after the service has stopped. The
primary's keeper marks the record while its application writes a store that is not text, and its demotion removes that
mark. A mark without a sound primary bars the spares, until a person has accepted a store of that mirror, or has named
the source.
"""

from collections.abc import Iterable

from agents.common.foreign_text import command_line
from agents.common.formats.copy_verdict import Standing
from crm.policy.model import Node
from crm.policy.replicas import folders, holds, records
from crm.policy.replicas.copies import Copies


def barred(of_clone: Iterable[Copies]) -> frozenset[Node]:
    """Return the nodes on which a clone may not be promoted."""
    return frozenset(node for copies in of_clone for node in copies.state.nodes if reason(copies, node))


def reason(copies: Copies, node: Node) -> str:
    """Return why the copy on a node is barred, as the rest of a sentence about the node; empty if it is not."""
    if copies.waits_for_store(node):
        return folders.MAY_BE_DAMAGED
    if not copies.is_measured or node in copies.primaries:
        return ""
    if (named := chosen(copies)) is not None:
        return "" if node is named else f"leaves the promotion to {named.name}, which crm database restore has named"
    lack = copies.known_lack(node)
    return "" if lack is None or copies.is_disposable or holds.is_agreed(copies, node) else lack.text


def only_choices(of_clone: Iterable[Copies]) -> frozenset[Node]:
    """Return the last primary, if it runs unpromoted beside copies that are all barred. It needs no score.

    MariaDB's agent gives its only score to the copy that it has elected, even if that is a barred one.
    """
    return frozenset(
        last
        for copies in of_clone
        if not copies.primaries and (last := copies.last_primary) is not None and len(copies.running) > 1
        if [node for node in copies.running if not reason(copies, node)] == [last]
    )


def chosen(copies: Copies) -> Node | None:
    """Return the node that a person has named, until there is a primary."""
    named = (node for node, each in copies.verdicts.items() if each.standing is Standing.CHOSEN)
    return None if copies.primaries else next(named, None)


def without_primary(copies: Copies) -> str:
    """Return why none of the running copies may be promoted; empty if one may, or if a primary serves."""
    if not copies.is_measured or not copies.running or any(each in copies.running for each in copies.primaries):
        return ""
    reasons = {node: reason(copies, node) or _unscored(copies, node) for node in copies.running}
    if not all(reasons.values()):
        return ""
    return "no copy may serve: " + "; ".join(f"{node.name} {text}" for node, text in reasons.items())


def _unscored(copies: Copies, node: Node) -> str:
    """Return why Redis's agent gives no score to a standby that has started without a primary."""
    last = copies.last_primary
    is_absent = not copies.primaries and last not in (None, *copies.running)
    waits = copies.parameters.get("wait_last_known_master") in records.TRUE and copies.score(node) is None
    return "has started without a primary, and may lack its last writes" if is_absent and waits else ""


def remedies(copies: Copies) -> list[tuple[str, str]]:
    """Return sentence and command of each way out of `without_primary`, the safe one first."""
    if chosen(copies) is not None:
        return [("To take that choice back", command_line(("crm", "database", "restore", copies.name, "--cancel")))]
    last = next(iter(copies.primaries), copies.last_primary)
    name = last.name if last else "the last primary"
    found = [(f"Let {copies.name} run on {name} again. It has the newest data, and then serves by itself.", "")]
    for node in copies.running:
        # Only a meter ends the choice of a restore.
        verb = (
            ("database", "restore", copies.name)
            if copies.meters
            else ("resource", "move", "--promoted", copies.clone.id)
        )
        words = ("crm", *verb, node.name)
        found.append((f"To go on with {node.name} instead, and lose the writes that it lacks", command_line(words)))
    return found
