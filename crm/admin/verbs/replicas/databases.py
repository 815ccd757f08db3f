"""Look at the copies of `ocf:vigil:PostgreSQL` and `ocf:vigil:MariaDB`, and give orders to their keepers.

An order is a transient node attribute. The keeper deletes it when it has taken effect, or when it can have none.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from lxml import etree

from agents.common.formats import copy_verdict, postgresql_settings, replica_status
from agents.common.formats.copy_verdict import Standing, Verdict
from agents.common.formats.replica_status import ReplicaStatus
from agents.common.formats.replication_record import (
    COPY_ANEW,
    DOUBTFUL,
    PROPERTY,
    REJECTED,
    RESTORE,
    TAKE_OVER,
    Condition,
    parse,
)
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs import unmanaged
from crm.admin.verbs.problems import NOT_SO, VerbError
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.replicas.catching_up import Tell
from crm.admin.verbs.resources import find, find_node, state_in, state_of
from crm.admin.verbs.target import Target, edit, read
from crm.cib import xml
from crm.cib.settings import Reader
from crm.policy.model import INFINITY, ClusterState, Node
from crm.policy.reasons.facts import last_words
from crm.policy.replicas import copies, elections, keepers, lifetime, records
from crm.policy.replicas.copies import Copies

SETTINGS: Final = "settings"
"""The agent's parameter with the settings for all copies."""
LONG_WRITE_S: Final = 3
"""Age of an open write from which a switchover asks."""
ORDER_S: Final = 120.0
"""Time for a keeper to begin a new copy."""
REPORT_S: Final = 30.0
"""Time for a keeper to report the settings of a server that has just started."""


@dataclass(frozen=True, slots=True)
class Row:
    """One copy. `role`: primary, standby or stopped. The lags are in `lag_unit`; None is unknown."""

    node: str
    role: str
    state: str
    timeline: int | None = None
    receive_lag: int | None = None
    replay_lag: int | None = None
    problem: str = ""
    pending_restart: tuple[str, ...] = ()
    rejected: tuple[str, ...] = ()
    lag_unit: str = "bytes"


def every(state: ClusterState) -> list[Copies]:
    return [data for data in copies.read(state) if data.agent in records.KEEPERS]


def one(state: ClusterState, resource: str) -> Copies:
    """Return the database that a primitive or its clone names. Raise VerbError if it is none."""
    for data in copies.read(state, find(state, resource).outermost):
        if data.agent in records.KEEPERS:
            return data
    known = ", ".join(data.name for data in every(state))
    agents = " or ".join(records.KEEPERS)
    raise _not_so(f"{resource} is no promotable {agents}{f'; expected one of {known}' if known else ''}")


def restorable(state: ClusterState, resource: str) -> Copies:
    """Return the database for a restore. A person can also choose among copies that only a meter watches."""
    own = copies.read(state, find(state, resource).outermost)
    return next((data for data in own if data.is_measured and data.meters), None) or one(state, resource)


def sights(target: Target, data: Copies) -> dict[str, ReplicaStatus]:
    """Return what the running copies tell."""
    name = replica_status.ATTRIBUTE.format(data.name)
    values = target.call("attribute.query", name=name, lifetime="reboot", held=True)["values"]
    found = {node.name: replica_status.parse(values.get(node.name, {}).get(name, "")) for node in data.running}
    return {node: each for node, each in found.items() if each is not None}


def rows(data: Copies, seen: Mapping[str, ReplicaStatus]) -> list[Row]:
    record = keepers.record_of(data.state, data.name)
    lead = next((seen[node.name] for node in data.primaries if node.name in seen), ReplicaStatus())
    found = []
    for node in data.state.nodes:
        own = seen.get(node.name, ReplicaStatus())
        if node in data.running:
            if node in data.primaries:
                role, state = "primary", _state_of_primary(data, node)
            else:
                role, state = "standby", data.on(node).text
            receipt, replay = lead.lags.get(node.name, (None, None))
            if replay is None and role == "standby" and own.timeline and own.timeline == lead.timeline:
                replay = max(0, lead.lsn - own.lsn)
            rejected = tuple(node.attributes.get(REJECTED.format(data.name), "").replace(",", " ").split())
            found.append(
                Row(node.name, role, state, own.timeline or None, receipt, replay, own.problem, own.pending, rejected)
            )
        elif (record and node.name in record.entitled) or len(data.running) < data.clone.clone_max:
            named = record is not None and node.name in record.entitled
            state = "is entitled" if named else "is not entitled"
            if lifetime.doubt(data.state.cib, data.name):
                state = "may be entitled" if named else "may have newer data"
            problem = _given_up(data, node) if node.online else "the node is not online"
            found.append(Row(node.name, "stopped", state, problem=problem))
    return [replace(row, lag_unit="transactions") for row in found] if data.agent == records.OWN_MARIADB else found


def _state_of_primary(data: Copies, node: Node) -> str:
    word = node.attributes.get(f"{records.MEASURED}{data.name}", "")
    if word != Condition.FAILED and _is_being_promoted(data, node):
        return "is being promoted, and takes no writes yet"
    return keepers.hindrance(data.name, node.attributes) or (
        "takes writes" if word == Condition.ENTITLED else keepers.meaning(word)
    )


def _is_being_promoted(data: Copies, node: Node) -> bool:
    pending = any(each.changing == ("promote", node) for each in data.instances)
    return pending or not keepers.has_opened(data.state, data.name, node)


def encryption(seen: Mapping[str, ReplicaStatus]) -> bool | None:
    """Return whether all connections for replication are encrypted; None if no keeper knows."""
    told = [each.encrypted for each in seen.values() if each.encrypted is not None]
    return all(told) if told else None


def long_writes(target: Target, cib: etree._Element, resource: str) -> Iterator[str]:
    """Yield sentences about the writes that a demotion of this resource would roll back."""
    state = state_in(cib)
    for data in copies.read(state, find(state, resource).outermost):
        seen: Mapping[str, ReplicaStatus] = {}
        with suppress(ApiError):  # A user may switch over without the right to read attributes.
            seen = sights(target, data) if data.agent in records.KEEPERS else {}
        for node in data.primaries:
            if (own := seen.get(node.name, ReplicaStatus())).writing_s >= LONG_WRITE_S:
                what = f" ({own.writer})" if own.writer else ""
                yield (
                    f"{data.name} on {node.name} has had a write open for {own.writing_s} s{what}. "
                    "A switchover ends it, and its work is lost."
                )


def _given_up(data: Copies, node: Node) -> str:
    """Return the failure after which the cluster does not start a copy again; empty if there is none."""
    if node.online and any(each.fail_counts.get(node, 0) >= INFINITY for each in data.instances):
        return last_words(data.state, data.clone, node) or "its start has failed"
    return ""


def check_starts(data: Copies, nodes: Iterable[Node]) -> None:
    """Raise VerbError if the server on one of these nodes does not start. A setting may end the others, too."""
    for node in nodes:
        if reason := _given_up(data, node):
            reset = f" If a setting is the cause:  crm database reset {data.name} NAME."
            raise VerbError(
                errors.FAILED,
                f"{data.name} does not start on {node.name}: {reason}."
                f"{reset if data.agent == records.POSTGRESQL else ''} "
                f"After the repair:  crm resource cleanup {data.clone.id}",
            )


def differences(seen: Mapping[str, ReplicaStatus]) -> dict[str, dict[str, str]]:
    """Return the settings that are not the same on all running servers, with the value of each node."""
    told = {node: each.settings for node, each in seen.items() if each.settings}
    names = sorted({name for each in told.values() for name in each})
    values = {name: {node: each.get(name, "default") for node, each in told.items()} for name in names}
    return {name: each for name, each in values.items() if len(set(each.values())) > 1}


def changed_settings(data: Copies, words: Iterable[str], removed: Iterable[str] = ()) -> str:
    """Return the new value of the parameter `settings`. Raise VerbError for a wrong word."""
    if data.agent != records.POSTGRESQL:
        raise _not_so(
            f"{data.name} has no settings for all copies. Change the option files on each node, and then:  "
            f"crm database restart {data.name}"
        )
    try:
        given = postgresql_settings.of_words(words)
        values = postgresql_settings.parse(data.parameters.get(SETTINGS, "")) | given
    except ValueError as error:
        raise VerbError(errors.INVALID, str(error)) from None
    if reason := postgresql_settings.hindrance(given):
        raise VerbError(errors.INVALID, f"no standby could follow: {reason}")
    for name in removed:
        if values.pop(name.lower(), None) is None:
            raise _not_so(f"{data.name} has no setting {name} for all copies; it has {', '.join(values) or 'none'}")
    return postgresql_settings.text_of(values)


def lowers_limit(target: Target, resource: str, limit_s: float, tell: Tell | None = None) -> bool:
    """Return whether the primary has to restart first. Wait until it has seen the last change of the settings."""
    seen: list[ReplicaStatus] = []

    def unseen() -> str:
        data = one(state_of(target), resource)
        told, wanted = sights(target, data), replica_status.checksum(data.parameters.get(SETTINGS, ""))
        seen[:] = [told[node.name] for node in data.primaries if node.name in told]
        return "" if all(each.applied == wanted for each in seen) else "the primary has not yet got the settings."

    if left := catching_up.wait(unseen, limit_s, tell):
        raise VerbError(errors.TIMEOUT, f"after {limit_s:g} s: {left} Nothing was restarted")
    return any(each.lowers for each in seen)


def check_settings(target: Target, resource: str) -> None:
    """Raise VerbError if a keeper has found that its server would not start with the settings in its files."""
    data = one(state_of(target), resource)
    for row in rows(data, sights(target, data)):
        if fatal := [name for name in row.pending_restart if name in row.rejected]:
            raise _not_so(
                f"{data.name} would not start on {row.node} with {', '.join(fatal)}; its log says why. "
                "Nothing was restarted"
            )


def not_in_force(target: Target, resource: str, nodes: Iterable[str], limit_s: float = REPORT_S) -> dict[str, str]:
    """Return a sentence for each of these nodes whose server is not known to use the settings in its files.

    A report may be from before a restart, so this waits for a better one.
    """
    found: dict[str, str] = {}
    names = sorted(nodes)

    def look() -> str:
        data = one(state_of(target), resource)
        told, wanted = sights(target, data), replica_status.checksum(data.parameters.get(SETTINGS, ""))
        found.clear()
        for node in names:
            own = told.get(node, ReplicaStatus())
            if own.applied != wanted:
                found[node] = f"{data.name} on {node} has not reported its settings"
            elif own.pending:
                found[node] = f"{data.name} on {node} still needs a restart for {', '.join(own.pending)}"
            elif own.lowers:
                found[node] = f"{data.name} on {node} keeps a higher limit than its files have, such as max_connections"
        return ", ".join(found)

    catching_up.wait(look, limit_s)
    return found


# --- a new copy -------------------------------------------------------------------------------------------------------


def check_copy(data: Copies, node: str) -> str:
    """Return the node's name as the cluster spells it. Raise VerbError unless it is a standby of a running primary."""
    found = find_node(data.state, node)
    if not data.primaries:
        raise _not_so(f"{data.name} has no primary to copy from. To see why:  crm why {data.clone.id}")
    if found in data.primaries:
        raise _not_so(f"{found.name} is the primary. To swap the roles:  crm resource switchover {data.name}")
    if found not in data.standbys:
        raise _not_so(f"{data.name} does not run on {found.name}. To see why:  crm why {data.clone.id} {found.name}")
    return found.name


def copy_anew(target: Target, resource: str, node: str, tell: Tell | None = None) -> None:
    """Have a standby copied again, and return when that has begun. Raise VerbError if it does not."""
    data = one(state_of(target), resource)
    node, name = check_copy(data, node), COPY_ANEW.format(data.name)

    def waiting() -> str:
        values = target.call("attribute.query", node=node, name=name, lifetime="reboot", held=True)["values"]
        if not values.get(node, {}).get(name):
            return ""
        problem = sights(target, data).get(node, ReplicaStatus()).problem
        return f"{node} has not begun the copy{f' ({problem})' if problem else ''}."

    _order(target, node, name, "true")
    try:
        left = catching_up.wait(waiting, ORDER_S, tell)
    finally:
        _order(target, node, name, None)  # Nobody would expect a copy at some later time.
    if left:
        raise VerbError(errors.TIMEOUT, f"{left} To see why:  crm database status {data.name}")
    check_copy(one(state_of(target), resource), node)  # A keeper drops the order when it is promoted.


def await_standby(target: Target, resource: str, node: str, limit_s: float, tell: Tell | None = None) -> None:
    """Wait until a standby follows its primary. Raise VerbError if it does not start, or after the limit."""

    def lacking() -> str:
        data = one(state_of(target), resource)
        found = find_node(data.state, node)
        check_starts(data, [found])
        reading = data.on(found)
        return "" if reading.progress.is_safe and data.primaries else f"{node} {reading.text}."

    if left := catching_up.wait(lacking, limit_s, tell):
        raise VerbError(errors.TIMEOUT, f"after {limit_s:g} s: {left} To watch it:  crm database status {resource}")


# --- a restore --------------------------------------------------------------------------------------------------------


def check_restore(target: Target, resource: str, node: str) -> str:
    """Return the node's name as the cluster spells it. Raise VerbError if its data cannot become the database now."""
    data = restorable(state_of(target), resource)
    found = find_node(data.state, node)
    if data.primaries:
        raise _not_so(
            f"{data.name} has a primary on {data.primaries[0].name}. "
            f"Stop it before you restore the files:  crm resource stop {data.clone.id}"
        )
    if not found.online or found.standby:
        raise _not_so(f"{found.name} is not online. To see why:  crm why {found.name}")
    if reason := unmanaged.reason(read(target), data.clone.id, found.name):
        raise _not_so(f"{reason}: the cluster does not start it")
    return found.name


def name_restored(target: Target, resource: str, node: str | None) -> None:
    """Let no copy be promoted but that on a node, whatever it lacks. None takes this back."""
    data = restorable(state_of(target), resource)
    if data.is_measured:
        _name_measured(target, data, node)
        return
    for each in data.state.nodes:
        if each.online:
            _order(target, each.name, TAKE_OVER.format(data.name), RESTORE if each.name == node else None)


def _name_measured(target: Target, data: Copies, node: str | None) -> None:
    """Store the choice as a verdict, which the meter of the next primary replaces."""
    named = {each.name: verdict for each, verdict in data.verdicts.items() if verdict.standing is Standing.CHOSEN}
    wanted = {name: verdict._replace(standing=Standing.BEHIND) for name, verdict in named.items()}
    if node is not None:
        former = data.verdicts.get(find_node(data.state, node))
        wanted[node] = Verdict(Standing.CHOSEN, former.since_s if former else 0)

    def store(cib: etree._Element) -> None:
        for name, verdict in wanted.items():
            lifetime.write(cib, data.name, f"{copy_verdict.PREFIX.format(data.name)}{name}", verdict.text())

    edit(target, store, "crm")
    if node is not None:
        # Redis's agent gives no score to a standby that has started without a primary, and never raises one.
        _order(target, node, f"master-{data.name}", str(elections.ELECTED))


def await_restored(target: Target, resource: str, node: str, limit_s: float, tell: Tell | None = None) -> None:
    """Wait until a node is the primary. Raise VerbError if its instance fails, or after the limit."""
    rest = f"No other copy is promoted. To allow that again:  crm database restore {resource} --cancel"

    def unfinished() -> str:
        data = restorable(state_of(target), resource)
        found = find_node(data.state, node)
        if any(each.fail_counts.get(found) for each in data.instances):
            raise VerbError(errors.FAILED, f"{data.name} has failed on {node}; crm status says why. {rest}")
        if data.primaries and found not in data.primaries:
            raise VerbError(errors.FAILED, f"the cluster has promoted {data.primaries[0].name}, and not {node}")
        if found not in data.running:
            return f"{data.name} does not yet run on {node}."
        if data.is_measured:
            is_promoted = data.primaries and not data.running[found].changing
            return "" if is_promoted else f"{node} waits for its promotion."
        if not data.primaries and found.attributes.get(f"{records.MEASURED}{data.name}") == "entitled":
            return f"{node} has ended its recovery, and waits for its promotion."
        problem = sights(target, data).get(node, ReplicaStatus()).problem
        if data.primaries and not _is_being_promoted(data, found):
            return ""
        text = _state_of_primary(data, found) if data.primaries else data.on(found).text
        return f"{node} {text}{f' ({problem})' if problem else ''}."

    if left := catching_up.wait(unfinished, limit_s, tell):
        raise VerbError(errors.TIMEOUT, f"after {limit_s:g} s: {left} The restore goes on. {rest}")


def doubted(cib: str) -> str:
    """Return the CIB of a backup with a mark on each record of copies. The agent then asks all that it names."""
    root = xml.parse(cib)
    reader = Reader.agreed(root)
    records_of = (reader.option(PROPERTY.format(each.get("id"))) for each in root.iter("primitive"))
    texts = {each.pair: each.text for each in records_of if parse(each.given or "") and DOUBTFUL not in each.text}
    for pair, text in texts.items():
        if pair is not None:
            pair.set("value", f"{text} {DOUBTFUL}")
    return etree.tostring(root, encoding="unicode") if texts else cib


def _order(target: Target, node: str, name: str, value: str | None) -> None:
    target.call("attribute.update", node=node, name=name, value=value, lifetime="reboot")


def _not_so(text: str) -> VerbError:
    return VerbError(NOT_SO, text, subject="resource")
