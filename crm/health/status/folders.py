"""Translates the node attributes of `ocf:vigil:Folders` into findings and remedies."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from agents.checks.check import Result
from agents.common.foreign_text import command_line
from agents.common.formats import mirror_attributes
from agents.common.formats.mirror_attributes import Condition, Loss
from crm.admin.commands.findings import Accept
from crm.admin.commands.switchover import Switchover
from crm.api.status_answer import StatusAnswer
from crm.cib import claims
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.status.copy_findings import finding
from crm.policy.model import ClusterState, Node
from crm.policy.reasons.words import listed
from crm.policy.replicas import copies, folders, lifetime, records
from crm.policy.replicas.copies import Copies
from crm.policy.replicas.keepers import record_of

_CORRECT: Final = Step("Correct that. The files are tried again by themselves.")
"""It does not advise --exclude, because any such file may be a part of a store."""
_CALM: Final = Step(
    "Correct the primary's cause. A moment needs room for a copy, and a large, busy SQLite file needs a WAL",
    "crm help reference/folders",
)
_OF_BUSY_STORES: Final = (mirror_attributes.MOVABLE, mirror_attributes.NO_MOMENT)
MAX_NAMED: Final = 3


def warnings(data: Copies, about: StatusAnswer) -> Iterator[Finding]:
    if data.agent != records.FOLDERS:
        return
    if reason := without_source(data):
        yield finding(data, Code.REPLICA_BEHIND, reason, choice(data), condition="no-source")
    stores = folders.stores(data.name, data.running)
    move = _move(data, stores[0], about) if stores else None
    if stores:
        yield _of_stores(data, stores, move)
    primary = next((node.name for node in data.primaries), "NODE")
    for node in data.running:
        names = (
            mirror_attributes.ASIDE,
            mirror_attributes.WITHHELD,
            mirror_attributes.TROUBLE,
            mirror_attributes.RELOAD,
        )
        aside, withheld, trouble, reload = (node.attributes.get(each.format(data.name)) for each in names)
        if aside:
            reason = f"{node.name} had files that the primary lacks, or other versions. They are kept in {aside}"
            for path in aside.split(", "):
                yield finding(data, Code.DATA_KEPT_ASIDE, reason, _deciding(data, node.name), node=node.name, item=path)
        if withheld:
            remedy = Remedy(
                Step("To get them back", Switchover(data.clone.id, node.name)),
                Step("To accept the loss", _choose(data, primary)),
            )
            for path in withheld.split(", "):
                reason = f"{path} is gone on {primary}. {node.name} keeps its files"
                yield finding(data, Code.FOLDER_EMPTIED, reason, remedy, node=node.name, item=path)
        if trouble:
            role = "primary" if node in data.primaries else "spare"
            is_busy = any(node.attributes.get(each.format(data.name)) for each in _OF_BUSY_STORES)
            cure = Remedy(*filter(None, (move, _CALM))) if stores and is_busy else _CORRECT
            yield finding(data, Code.FILES_NOT_COPIED, f"{node.name} {trouble}", cure, node=node.name, condition=role)
        if reload:
            remedy = Step("Correct the changed file. That reloads the service again.")
            yield finding(
                data, Code.RELOAD_FAILED, f"the reload on {node.name} has failed: {reload}", remedy, node=node.name
            )


def _of_stores(data: Copies, stores: Sequence[str], move: Step | None) -> Finding:
    """Return one finding without a node or a file, so that an acceptance outlasts a failover and each new file."""
    reason = f"the mirror carries embedded databases: {listed(stores, MAX_NAMED)}. {mirror_attributes.STORE_RISK}"
    if data.store_holder:
        reason += ". A spare has no whole copy of them yet, so no spare takes over after a crash"
    accept = Step("To accept that", Accept(folders.store_finding(data.clone.id)))
    found = finding(data, Code.STORE_IN_MIRROR, reason, Remedy(*filter(None, (move, accept))))
    return replace(found, other_names="\n".join((*stores, *map(mirror_attributes.name_store, stores))))


def _move(data: Copies, store: str, about: StatusAnswer) -> Step | None:
    """Return the step onto a volume; None unless there are two nodes, and each is known to have DRBD."""
    rows = (about.conditions.get(node.name, ()) for node in data.running)
    if len(data.running) != 2 or not all(any(Result.of(row).has_drbd for row in each) for each in rows):
        return None
    roots, units = (claims.words(data.parameters.get(each, "")) for each in ("paths", "units"))
    return Step("To lose no flushed write, use a volume", mirror_attributes.move_of(store, roots, units))


def losses(state: ClusterState) -> dict[str, Loss]:
    """Return what the last failover may have lost, by the ids of the service and of its mirror."""
    found = {}
    for data in (each for each in copies.read(state) if each.agent == records.FOLDERS):
        for loss in filter(None, (folders.loss(data.name, node) for node in data.primaries)):
            found[_service(data)] = found[data.clone.id] = loss
    return found


def remedy_for(data: Copies, node: Node) -> Step | Remedy:
    """Return what helps a spare that is behind."""
    if node in _waiting_for_store(data):
        return Remedy(Step("Repair the primary. It has the whole database."), _going_on(data, node))
    match folders.condition(data.name, node):
        case Condition.FULL:
            return Step(f"Make room on {node.name}. It catches up by itself.")
        case Condition.UNWRITABLE:
            return Step(f"Repair that file system on {node.name}, or mount it for writing. It catches up by itself.")
        case Condition.UNMOUNTED:
            text = f"Mount it on {node.name}. If it is gone for good, also from /etc/fstab"
            return Step(text, _choose(data, data.primaries[0].name))
        case Condition.IN_USE:
            return Step(
                f"What {node.name} writes will be set aside. To go on with its files instead", _choose(data, node.name)
            )
    if difference := folders.difference(data.name, node):
        return Step(f"{node.name} {difference}. Another finding has the cause.")
    port = data.parameters.get("port", mirror_attributes.PORT)
    network = Step(
        f"check that {node.name} reaches TCP port {port} of the primary.", condition="If it does not catch up"
    )
    if any(each.maintenance for each in data.instances):
        return Remedy(
            Step("End the maintenance. Until then, nothing replaces a keeper that has hung or ended."), network
        )
    return network


def without_source(data: Copies) -> str:
    """Return why no running copy may serve; "" if one may."""
    hopeful = (None, Condition.CHECKING, Condition.ENTITLED)
    free = (node for node in data.running if not data.waits_for_store(node))
    if data.primaries or not data.running or any(folders.condition(data.name, node) in hopeful for node in free):
        return ""
    reasons = "; ".join(f"{node.name} {data.on(node).text}" for node in data.running)
    differences = (node.attributes.get(mirror_attributes.DIFFERENCES.format(data.name)) for node in data.running)
    return ". ".join((f"no copy may serve: {reasons}", *dict.fromkeys(filter(None, differences)), _last_primary(data)))


def _last_primary(data: Copies) -> str:
    if doubt := lifetime.doubt(data.state.cib, data.name):
        return doubt.rstrip(". ")
    record = record_of(data.state, data.name)
    return f"{record.primary} was the last primary" if record else "None is chosen"


def outlook(data: Copies) -> Iterator[Step]:
    """Yield why the spares of a sound primary would not replace it after a crash."""
    if data.store_holder and data.can_hand_over:
        yield Step(f"{data.clone.id}: no spare takes over after a crash, because it {folders.MAY_BE_DAMAGED}.")


def choice(data: Copies) -> Remedy:
    if held := _waiting_for_store(data):
        back = Step(f"Let {data.clone.id} run on {data.store_holder} again. It then serves its own database by itself.")
        if any(node.name == data.store_holder for node in data.running):  # It has lost files.
            back = Step("To go on with the last primary's own database", _choose(data, data.store_holder))
        return Remedy(back, _going_on(data, held[0]))
    text = "Bring the newest copy back. Or choose one: the command shows the differences first, and they are set aside"
    return Remedy(Step(text, _choose(data, "NODE")))


def _waiting_for_store(data: Copies) -> list[Node]:
    """Return the spares that only the lack of a moment keeps from serving."""
    entitled = (node for node in data.running if folders.condition(data.name, node) is Condition.ENTITLED)
    return [node for node in entitled if data.waits_for_store(node)]


def _going_on(data: Copies, node: Node) -> Step:
    return Step(f"To go on with the copy of {node.name}", _choose(data, node.name))


def _deciding(data: Copies, node: str) -> Remedy:
    service = _service(data)
    return Remedy(
        Step("To see them", f"crm files list {service}"),
        Step("To put them back", f"crm files restore {service} --aside --node {node}"),
        Step("To delete them", f"crm files discard {service} --aside --node {node}") if data.primaries else "",
    )


def _choose(data: Copies, node: str) -> str:
    return command_line(("crm", "protect", _service(data), "--source", node))


def _service(data: Copies) -> str:
    return folders.service_of(data.state.cib, data.clone.id) or data.parameters.get("service", "SERVICE")
