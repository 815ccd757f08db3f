"""Wait until standbys have the data of their primary: before a planned switch, and after it.

Theory of operation. The last monitor can be older than a burst of writes. So each look first lets
`ocf:vigil:Replication` measure anew, on the primary and then on the standbys. Nothing here changes the configuration,
and nothing waits for a standby whose delay nobody measures.
"""

import time
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from copy import deepcopy
from typing import Final

from lxml.etree import _Element

from agents.common.formats import replication_lag
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.process.waiting import poll
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.replicas.data_loss import replicated
from crm.admin.verbs.target import Target, read
from crm.api.status_answer import StatusAnswer
from crm.policy.forecast import rounds
from crm.policy.model import ClusterState, Node
from crm.policy.replicas import bars, copies, keepers, records
from crm.policy.replicas.copies import Copies

Change = Callable[[DocumentTarget], object]
Tell = Callable[[str], object]

LOOK_AGAIN_S: Final = 0.5


def wait(obstacle: Callable[[], str], limit_s: float, tell: Tell | None = None) -> str:
    """Look until there is no obstacle, at least once. Return the one that is left after the limit, else "".

    `tell` gets a sentence for each new obstacle.
    """
    told = ""
    for left_s in poll(limit_s, LOOK_AGAIN_S):
        if not (found := obstacle()):
            break
        if tell is not None and found != told and left_s > 0:
            tell(f"Waiting up to {left_s:.0f} s: {found}")
        told = found
    return found


def matters(cib: _Element, change: Change) -> bool:
    """Return whether a new measurement or some patience could alter what a change costs."""
    # Most clusters need no forecast for this answer.
    unsettled = any(
        data.meters or data.agent == records.FOLDERS or lacking([(data, data.standbys)]) for data in replicated(cib)
    )
    return unsettled and bool(successors(cib, change))


def before(target: Target, change: Change) -> str:
    """Return sentences about the standbys that have to catch up before a change replaces their primary."""
    found = successors(read(target), change)
    if _measure(target, (data for data, _ in found)):
        found = successors(read(target), change)
    return lacking(found) or _unconfirmed(target, [each for each in found if each[0].agent == records.FOLDERS])


def _unconfirmed(target: Target, spares: Collection[tuple[Copies, list[Node]]]) -> str:
    """Wait until spares of folders have the files of this moment. Return sentences about those that do not get them.

    A connection that has just stalled still counts as following. The service would stop, and wait for it in vain.
    """
    asked: dict[tuple[str, str], int] = {}
    questions: dict[tuple[str, str], int | None] = {}

    def has_confirmed(place: tuple[str, str], last: replication_lag.ReplicationLag) -> bool:
        if last.answer is not None:
            try:
                question = questions[place] = questions[place] if place in questions else _ask(target, *place)
            except ApiError:
                return False
            if question is not None:
                return last.answer >= question
        # Before 0.6.0, a keeper measures each second. A file that stays open is sent when the service has stopped.
        lag_s = last.lag_s if last.flow_s is None else last.flow_s
        # Both times are from the spare's clock.
        return lag_s is not None and last.at_s - lag_s >= asked.setdefault(place, last.at_s)

    def silent() -> str:
        measured, texts = StatusAnswer.ask(target).measurements, []
        for data, node in ((data, node.name) for data, nodes in spares for node in nodes):
            last = replication_lag.parse(measured.get(data.name, {}).get(node, ""))
            if not last or not has_confirmed((data.name, node), last):
                texts.append(f"{data.clone.id}: {node} has not confirmed the latest files.")
        return " ".join(texts)

    return wait(silent, records.MAX_DELAY_S + 2) if spares and not isinstance(target, DocumentTarget) else ""


def _ask(target: Target, resource: str, node: str) -> int | None:
    """Ask a keeper of folders to measure. Return the number of the question; None if its daemon is too old for that."""
    try:
        return int(target.call("replication.measure", resource=resource, node=node)["question"])
    except ApiError as error:
        if error.code != errors.NOT_FOUND:
            raise
        return None


def on_node(target: Target, node: str, clone: str | None = None) -> str:
    """Return sentences about the standbys on a node that do not follow their primary. `clone`: only those of it."""

    def standbys() -> list[tuple[Copies, list[Node]]]:
        wanted = (data for data in replicated(read(target)) if data.primaries and clone in (None, data.clone.id))
        return [(data, [each]) for data in wanted for each in data.standbys if each.name == node]

    found = standbys()
    return lacking(standbys() if _measure(target, (data for data, _ in found)) else found)


def promoted_on(target: Target, node: str) -> set[str]:
    """Return the replicated primitives whose primary is on a node."""
    return {data.name for data in replicated(read(target)) if any(each.name == node for each in data.primaries)}


def electing(target: Target, names: Collection[str]) -> str:
    """Return sentences about those of these primitives that run without a primary. Agents elect it in a monitor."""
    waiting = (data for data in replicated(read(target)) if data.name in names and data.running and not data.primaries)
    return " ".join(f"{data.clone.id}: its agent has not chosen a primary." for data in waiting)


def successors(cib: _Element, change: Change) -> list[tuple[Copies, list[Node]]]:
    """Return the data whose primary a change ends, with the standbys that would replace it.

    If none would, return all that run on. Some agents give no promotion score to a standby before it has caught up.
    """
    present = {data.name: data for data in replicated(cib) if data.primaries and data.standbys}
    found = []
    for later in copies.read(at_rest(deepcopy(cib), change)) if present else ():
        data, promoted = present.get(later.name), {node.name for node in later.primaries}
        if data is not None and any(node.name not in promoted for node in data.primaries):
            names = promoted or {node.name for node in later.running}
            found.append((data, [node for node in data.standbys if node.name in names]))
    return [(data, nodes) for data, nodes in found if nodes]


def at_rest(cib: _Element, change: Change) -> ClusterState:
    """Return the state in which the cluster is idle after a change. Changes the given CIB.

    Its callers guard data, so they count on no promotion score that an agent only may give.
    """
    change(DocumentTarget(cib, check=False))
    *_, last = rounds(cib, int(time.time()), masked=False, hopeful=False)
    return last.transition.state


def starved(base: _Element, root: _Element) -> str:
    """Return sentences about the primaries that lose their last standby by a change, and cannot go on without one."""
    fed = {data.name for data in replicated(base) if data.needs_standby and data.standbys}
    later = copies.read(at_rest(deepcopy(root), lambda _: None)) if fed else ()
    lonely = (data for data in later if data.name in fed and data.is_starved)
    return " ".join(f"{data.clone.id} loses its last standby: {keepers.STARVED}." for data in lonely)


def without_successor(base: _Element, root: _Element) -> str:
    """Return sentences about the primaries that a change ends while their standbys are behind."""
    served = (data for data in replicated(base) if data.is_measured and any(n in data.running for n in data.primaries))
    lacks = {data.name: lacking([(data, data.standbys)]) for data in served}
    later = copies.read(at_rest(deepcopy(root), lambda _: None)) if any(lacks.values()) else ()
    waiting = (data for data in later if lacks.get(data.name) and bars.without_primary(data))
    return " ".join(f"{lacks[data.name]} It would not be promoted. Wait until it has caught up." for data in waiting)


def _measure(target: Target, wanted: Iterable[Copies]) -> bool:
    """Let the meters of these data measure now. Return whether there are any."""
    places = [(data.meter_on(node), node) for data in wanted for node in (*data.primaries, *data.standbys)]
    meters = [(meter.history_name or meter.id, node.name) for meter, node in places if meter is not None]
    for resource, node in meters:
        # A remote node cannot do it, so its last monitor counts. A monitor that fails is in the CIB.
        with suppress(ApiError):
            target.call("replication.measure", resource=resource, node=node)
    return bool(meters)


def lacking(standbys: Iterable[tuple[Copies, list[Node]]]) -> str:
    """Return a sentence for each of these standbys that has yet to catch up."""
    readings = ((data, node, data.on(node)) for data, nodes in standbys for node in nodes)
    return " ".join(
        f"{data.clone.id}: {node.name} {reading.text}." for data, node, reading in readings if reading.may_catch_up
    )
