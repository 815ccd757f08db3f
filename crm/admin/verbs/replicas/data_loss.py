"""Say which data a change would lose, because it promotes a copy that may lack changes, or ends DRBD's protection.

Theory of operation. `of_promotion` is the rule, for the review of commands and for the advice of `crm why`. Beside a
primary, only a standby that is known to follow is safe, or one that gets the rest when the service stops. Without a
primary, the last one has the newest data.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from typing import Final, Protocol

from lxml.etree import _Element

from crm.admin.verbs.resources import state_in
from crm.cib import claims
from crm.cib.settings import Reader
from crm.policy.model import Clone, ClusterState, Node, Primitive
from crm.policy.replicas import copies, drbd_bans, holds, records
from crm.policy.replicas.copies import Copies
from crm.policy.replicas.records import Progress

_PROMOTED: Final = re.compile(r"-> Promoted (\S+)$|-> (\S+) Promoted$")
"""Pattern for the node on which a step promotes an instance. Several kinds of steps do this: Promote, Move..."""
_PRIMARY: Final = re.compile(r"Promoted |\S+ -> \S+ Promoted$")
"""Pattern for a step that stops or demotes a promoted instance: `Promoted n1`, `Promoted -> Unpromoted n1`."""


class Step(Protocol):
    """One change of a plan. `where` has the format of `crm_simulate`: `Unpromoted -> Promoted n2`."""

    @property
    def what(self) -> str: ...

    @property
    def where(self) -> str: ...


def replicated(cib: _Element) -> list[Copies]:
    """Return the replicated primitives of a CIB."""
    if cib.find(".//master") is None and cib.find(".//nvpair[@name='promotable']") is None:
        return []  # Only promotable clones have standbys. Most clusters need no policy engine to know this.
    return copies.read(state_in(cib))


def is_possible(cib: _Element) -> bool:
    """Return whether the promotion of some copy could lose data."""
    return any(
        of_promotion(data, node)
        for data in replicated(cib)
        for node in (data.state.nodes if len(data.running) < data.clone.clone_max else data.running)
    )


def of_promotion(data: Copies, node: Node) -> str:
    """Return sentences about what is lost if a node becomes the only primary; empty if nothing."""
    if node in data.primaries:
        return ""
    reading, last = data.on(node), data.last_primary
    state = f"{data.clone.id}: {node.name} {reading.text}"
    if data.primaries:
        lacks = "the changes that it lacks" if reading.progress is Progress.BEHIND else "any changes that it lacks"
        primaries = ", ".join(each.name for each in data.primaries)
        safe = reading.progress.is_safe or reading.movable
        return "" if safe else f"{state}. If it replaces {primaries}, {lacks} are lost."
    lost = "If it is promoted, the changes that it lacks are lost."
    if data.bans:
        return f"{state}. {lost}" if data.ban_of(node) else ""
    if node is last or (data.agent != records.DRBD and holds.is_switching(data, node)):
        return ""
    if last is not None:
        return f"{data.clone.id}: {last.name} was the last primary, and {node.name} may have older data. {lost}"
    # Before the first promotion every standby is disconnected. A stopped instance has no score that could tell more.
    judged = data.agent == records.PGSQL or (node in data.running and data.agent not in records.SILENT)
    return f"{state}. {lost}" if judged and reading.progress is Progress.BEHIND else ""


def unprotected(base: _Element, root: _Element) -> str:
    """Return sentences about the bans by DRBD that an edit removes or weakens, while it keeps their resource."""
    if not drbd_bans.constraints_in(base):
        return ""
    after = state_in(root)
    return " ".join(
        f"{ban}. Without this constraint the old data can be promoted, and these writes are lost then. "
        + (
            "The cluster removes it after the comparison."
            if ban.is_doubt
            else "DRBD removes it by itself after the resync."
        )
        for data in replicated(base)
        for ban in data.bans
        if _promotable_on(after, _device(data.state, data.instances[0])).intersection(ban.banned)
    )


def _promotable_on(state: ClusterState, device: str) -> set[str]:
    """Return the nodes on which no ban by DRBD keeps a device from being promoted."""
    clones = (rsc for rsc in state.resources if isinstance(rsc, Clone))
    names = {clone.id for clone in clones if any(_device(state, leaf) == device for leaf in clone.leaves())}
    banned = {(ban.resource, node) for ban in drbd_bans.read(state) for node in ban.banned}
    return {node.name for node in state.nodes for name in names if (name, node.name) not in banned}


def _device(state: ClusterState, leaf: Primitive) -> str:
    """Return a name of the data that stays the same when their resource is renamed."""
    return state.operations.parameters(leaf, None).get("drbd_resource", leaf.config_id)


def in_bundles(base: _Element, steps: Callable[[], Iterable[Step]]) -> Iterator[str]:
    """Yield sentences about each database in a bundle whose primary is replaced. Nothing measures its standbys.

    `steps` is only called if there is such a database, because a plan takes time.
    """
    settings = Reader(base)
    for primitive in base.iterfind("configuration/resources/bundle/primitive"):
        if claims.row_of(settings, primitive).name in records.DATABASES:
            name = primitive.get("id")
            own = [step.where for step in steps() if step.what.partition(":")[0] == name]
            if any(map(_PRIMARY.match, own)) and any(map(_PROMOTED.search, own)):
                yield f"{name} is in a bundle, so its delay is unknown. Changes that the new primary lacks are lost."


def promotions(base: _Element, steps: Iterable[Step]) -> list[tuple[Copies, Node]]:
    """Return the copies that these steps promote in the place of the primary, or where there is none."""
    known = [(step.what.partition(":")[0], step.where) for step in steps]
    promoted = {(what, found[1] or found[2]) for what, where in known if (found := _PROMOTED.search(where))}
    if not promoted:
        return []
    ended = {what for what, where in known if _PRIMARY.match(where)}
    return [
        (data, node)
        for data in replicated(base)
        if data.name in ended or not any(node in data.running for node in data.primaries)
        for node in data.state.nodes
        if (data.name, node.name) in promoted
    ]
