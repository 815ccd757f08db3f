"""Applies to findings what only the whole status knows: which are accepted, and which follow from a bad disk."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import PurePath

from agents.checks.disk_space import FAILED
from crm.admin.commands.findings import Unaccept
from crm.cib.records.acceptances import FOREVER
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.row import After, Heading, Level
from crm.health.status.model import ClusterStatus
from crm.health.status.services import owners
from crm.policy.reasons.words import listed


def assessed(status: ClusterStatus, findings: Iterable[Finding]) -> list[Finding]:
    """Return the findings with their acceptances and causes. A second call changes nothing."""
    full = [each for each in status.found if each.code is Code.DISK_FULL]
    dead = filter(_is_dead_disk, status.found)
    disks = [each for each in (*full, *dead) if not _accepted(status, each).accepted]
    found = [_accepted(status, each) for each in findings]
    return list(_after_disks(status, disks, found)) if disks else found


def _accepted(status: ClusterStatus, finding: Finding) -> Finding:
    if not (status.acceptances and finding.is_acceptable and (end := status.acceptances.get(finding.id))):
        return finding
    return finding.accept("for good" if end == FOREVER else f"until {end}", Step("To undo that", Unaccept(finding.id)))


def _after_disks(status: ClusterStatus, disks: Sequence[Finding], findings: Iterable[Finding]) -> Iterator[Finding]:
    """Yield the findings. Those that a disk explains get its remedy, because their own would mislead."""
    service_of = owners(status)
    # The service "" is the cluster, with its own files.
    stored = {(each.node, service_of.get(each.subject, "")) for each in status.checks if each.lacks_room}
    for each in findings:
        near = (disk for disk in disks if _can_cause(disk, each))
        service = service_of.get(each.subject, "")
        # A disk that hangs gives the checks of room no result.
        disk = next((one for one in near if (one.node, service) in stored or _is_dead_beside(one, each)), None)
        is_effect = After.DISK in each.row.after
        if _has_failed(each):  # The check of room has met the same fault.
            disk, is_effect = _dead_disk_of(each, disks), True
        elif disk is not None and _has_failed(disk):
            disk = _dead_disk_of(disk, disks) or disk
        if disk is None or not is_effect or each.severity is Level.NOTICE:
            yield each
        else:
            first = Step(f"The disk of {disk.item} on {disk.node} is the likely cause.")
            yield replace(each, explained_by=disk.id, remedy=Remedy(first, disk.remedy))


def _is_dead_disk(finding: Finding) -> bool:
    return finding.code is Code.NODE_UNFIT and finding.row.heading is Heading.DISKS


def _has_failed(finding: Finding) -> bool:
    """Return whether a check of room has met a dead disk. Several of them have a checksum after the condition."""
    return finding.code is Code.DISK_FULL and finding.condition.partition("#")[0] == FAILED


def _dead_disk_of(finding: Finding, disks: Sequence[Finding]) -> Finding | None:
    """Return the probe's finding about the same disk. It may know the file system under another mount point."""
    dead = [each for each in disks if _is_dead_beside(each, finding)]
    return max(dead, key=lambda each: len(each.item) * PurePath(finding.item).is_relative_to(each.item), default=None)


def without_effects(findings: Sequence[Finding]) -> list[Finding]:
    """Return the findings for a person to read. A dead disk stands for its effects, except those on resources."""
    effects: dict[str, list[Finding]] = {each.id: [] for each in findings if _is_dead_disk(each)}
    shown = []
    for each in findings:
        if each.explained_by in effects and each.row.heading is not Heading.RESOURCES:
            effects[each.explained_by].append(each)
        else:
            shown.append(each)
    return [_with_effects(each, effects.get(each.id, ())) for each in shown] if effects else shown


def _with_effects(disk: Finding, effects: Sequence[Finding]) -> Finding:
    if not effects:
        return disk
    codes = listed(list(dict.fromkeys(each.code for each in effects)), len(effects))
    more = Step(f"It also causes {codes}. For their details", "crm cluster health --json")
    worst = min((each.severity for each in (disk, *effects)), key=list(Level).index)
    return replace(disk, severity=worst, remedy=Remedy(disk.remedy, more))


def _is_dead_beside(disk: Finding, finding: Finding) -> bool:
    return disk.code is Code.NODE_UNFIT and disk.node in (finding.node, finding.subject, finding.item)


def _can_cause(disk: Finding, finding: Finding) -> bool:
    """Return False for a fault on another node, and for a lack of something that this disk cannot have taken away."""
    if finding.node not in ("", disk.node):
        return False
    if finding.row.heading is Heading.FAILOVER and finding.item:
        return _has_failed(disk) and PurePath(finding.item).is_relative_to(disk.item)
    return True
