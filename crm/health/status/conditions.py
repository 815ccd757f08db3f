"""Reports the conditions that no longer hold (`crm.health.checks.results`), each with the age of its check."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from agents.checks.check import Topic
from agents.checks.problem import HostProblem, Unmet
from agents.common.foreign_text import command_line
from crm.admin.commands.findings import Accept
from crm.health.checks.results import Checked, Found, Results
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.row import Heading, Level
from crm.health.status.steps import CHECK_FENCING, LOG
from crm.policy.reasons.words import listed

MAX_NAMED: Final = 4
_MAY_BE_MEANT: Final = (Unmet.STATE_STAYS, Unmet.HOST_IN_PATH, Unmet.NODES_DIFFER, Unmet.NO_RIGHT)
_BY_META: Final = "by accepted-conditions"
_UNDO: Final = Step("To undo that, take its name out of that meta-attribute.")


def read(results: Results, others: Sequence[Finding] = ()) -> list[Finding]:
    """Return the findings. `others`: those of the status so far, which may be about a fence device already."""
    named, findings = subjects_of(others), []
    disks: dict[tuple[str, str], list[Found]] = {}
    providers: dict[tuple[str, str], list[Found]] = {}
    for found in results.with_accepted():
        if found.check.kind == Topic.ROOM:
            disks.setdefault((found.check.node, found.obstacle.path), []).append(found)
        elif found.obstacle.code is Unmet.PROVIDER_UNUSABLE:
            providers.setdefault((found.check.node, found.obstacle.item), []).append(found)
        elif found.check.subject:
            findings.append(_accepted(_with_provider(results, found, of_resource(found)), [found]))
        elif found.check.kind == Topic.HOLDER:
            node, hint = found.check.node, _remedy(found.obstacle)
            text = _aged(f"On {node}, {found.obstacle.cause}", found.check)
            findings.append(
                Finding(
                    Code.CONDITION_UNMET, Level.WARNING, "keepalived", text, hint, node=node, condition="keepalived"
                )
            )
        elif found.obstacle.about not in named:
            finding = of_cluster(found.obstacle)
            place = f"On {found.check.node}: " if found.check.kind == Topic.NODE else ""
            findings.append(replace(finding, cause=_aged(place + finding.cause, found.check)))
    findings += (_accepted(_of_disk(results, each), each) for each in disks.values())
    findings += (_accepted(_of_provider(results, each), each) for each in providers.values())
    return [*findings, *_overdue(results.overdue())]


def subjects_of(findings: Sequence[Finding]) -> set[str]:
    """Return the nodes and devices whose trouble with fencing these findings explain."""
    return {each.subject for each in findings if each.subject and each.row.heading in (Heading.FENCING, Heading.NODES)}


def of_cluster(obstacle: HostProblem) -> Finding:
    """Return the finding for an obstacle of the cluster's own files, daemons or fencing."""
    if obstacle.code is Unmet.CANNOT_FENCE:  # It stays the same fault when another DC checks.
        text = f"Fencing: {obstacle.cause}."
        return Finding(Code.FENCING_CHECK, Level.ERROR, obstacle.about, text, CHECK_FENCING, condition=obstacle.item)
    hint = Step(obstacle.remedy, obstacle.command, node=obstacle.node)
    if obstacle.code is Unmet.NO_SUPERVISOR:
        return Finding(Code.DAEMON_DOWN, Level.ERROR, "vigild", obstacle.cause, hint, **_identity(obstacle))
    level = Level.NOTICE if obstacle.code is Unmet.NOT_AT_BOOT else Level.WARNING
    return Finding(Code.LOCAL_FILES, level, obstacle.node, obstacle.cause, hint, **_identity(obstacle))


def _identity(obstacle: HostProblem) -> dict[str, str]:
    return {"node": obstacle.node, "condition": str(obstacle.code), "item": obstacle.thing}


def _accepted(finding: Finding, sources: Sequence[Found]) -> Finding:
    if all(each.is_left_out for each in sources):
        return finding.accept("by --leave", Step("To undo that, name it with --no-leave in crm protect."))
    return finding.accept(_BY_META, _UNDO) if all(each.is_accepted for each in sources) else finding


def of_resource(found: Found) -> Finding:
    """Return the finding for an obstacle of a resource, whether it is accepted or not."""
    obstacle, name, node = found.obstacle, found.check.subject, found.check.node
    if obstacle.code is Unmet.NO_ANSWER:
        text = _aged(
            f"{name} runs on {obstacle.about}, but {node} gets no good answer at {obstacle.cause}", found.check
        )
        hint = Step(f"Check the firewall of {obstacle.about}, and where the service listens", "ss -ltnp")
        # It is one fault, whoever asks and wherever the service runs.
        return Finding(Code.SERVICE_UNREACHABLE, Level.WARNING, name, text, hint, item=obstacle.item)
    if obstacle.code is Unmet.MISROUTED:
        text = _aged(f"{name} runs on {node}, but gets no clients: {obstacle.cause}", found.check)
        return Finding(Code.ADDRESS_MISROUTED, Level.ERROR, name, text, _remedy(obstacle), **_identity(obstacle))
    code, head = Code.CONDITION_UNMET, f"{name} on {node}" if node else name
    if found.bars_takeover:
        code, head = Code.SPARE_UNABLE, f"{node} cannot take over {name}"
    elif obstacle.code is Unmet.REPLACED:
        code = Code.PROGRAM_REPLACED
    elif obstacle.code is Unmet.NOT_COPIED:
        code = Code.FILES_NOT_COPIED
    elif obstacle.code in (Unmet.STATE_STAYS, Unmet.HOST_IN_PATH):
        code = Code.STATE_LEFT_BEHIND
    elif obstacle.code in (Unmet.NODES_DIFFER, Unmet.FILES_DIFFER):
        code = Code.NODES_DIFFER
    elif obstacle.code is Unmet.VERSIONS_DIFFER:
        code = Code.VERSIONS_DIFFER
    level = Level.NOTICE if obstacle.code is Unmet.FILES_DIFFER else Level.WARNING
    text = _aged(f"{head}: {obstacle.cause}", found.check, obstacle.code)
    finding = Finding(code, level, name, text, _remedy(obstacle), **_identity(obstacle))
    if obstacle.path and obstacle.code in _MAY_BE_MEANT:
        copy = Step(
            "To use one node's file everywhere, type there", command_line(("crm", "cluster", "copy", obstacle.path))
        )
        more = [copy] if code is Code.NODES_DIFFER else []
        return replace(
            finding, remedy=Remedy(finding.remedy, *more, Step("If it is meant to be so", Accept(finding.id)))
        )
    return finding


def _of_disk(results: Results, alike: Sequence[Found]) -> Finding:
    check, obstacle = alike[0].check, alike[0].obstacle
    subjects = [each.check.subject for each in alike]
    services = results.services_of(list(filter(None, subjects)))
    users = listed(services if all(subjects) else [*services, "the cluster"], MAX_NAMED)
    text = _aged(f"On {check.node}, {obstacle.cause}. It has data of {users}", check)
    code = Code.DISK_FULL if obstacle.code is Unmet.DISK_FULL else Code.DISK_SPACE
    return Finding(
        code,
        Level.WARNING,
        check.node,
        text,
        _remedy(obstacle),
        node=check.node,
        condition=obstacle.item,
        item=obstacle.path,
    )


def _with_provider(results: Results, found: Found, finding: Finding) -> Finding:
    """Name the provider as a cause of silence. Its assignment is read less often than a client asks."""
    if found.obstacle.code is not Unmet.NO_ANSWER or not results.is_moved_by_provider(found.check.subject):
        return finding
    text = (
        "If the provider routes the address elsewhere, the next check of the assignment repairs that. "
        f"Otherwise check the firewalls of the provider and of {found.obstacle.about}, and where the service listens"
    )
    return replace(finding, remedy=Step(text, "ss -ltnp"))


def _of_provider(results: Results, alike: Sequence[Found]) -> Finding:
    """Return one finding for all addresses that a fault of the account concerns on a node."""
    check, obstacle = alike[0].check, alike[0].obstacle
    services = listed(results.services_of([each.check.subject for each in alike]), MAX_NAMED)
    text = _aged(f"A failover of {services} to {check.node} would not work, because {obstacle.cause}", check)
    hint = _remedy(
        obstacle if obstacle.remedy else replace(obstacle, remedy="see", command="crm help provider-unusable")
    )
    return Finding(Code.PROVIDER_UNUSABLE, Level.WARNING, check.node, text, hint, node=check.node, item=obstacle.item)


def _overdue(checks: Sequence[Checked]) -> Iterator[Finding]:
    for node in dict.fromkeys(each.node for each in checks):
        own = [each for each in checks if each.node == node]
        names = listed([f"{each.kind} {each.subject}".strip() for each in own], MAX_NAMED)
        text = f"These checks on {node} have had no result for {age_text(min(each.age_s for each in own))}: {names}."
        hint = Step(f"A disk, a program or the service may hang. See on {node}", LOG, node=node)
        for each in own:
            yield Finding(
                Code.CHECK_OVERDUE, Level.WARNING, node, text, hint, node=node, condition=each.kind, item=each.subject
            )


def _remedy(obstacle: HostProblem) -> Step:
    words = obstacle.remedy or "repair that. The finding then ends by itself"
    words = f"On {obstacle.node}, {words}" if obstacle.node else words[0].upper() + words[1:]
    return Step(words if obstacle.command else f"{words}.", obstacle.command, node=obstacle.node)


def _aged(text: str, check: Checked, *notes: str) -> str:
    return f"{text.rstrip('.')} ({', '.join((*notes, f'checked {age_text(check.age_s)} ago'))})."


def age_text(age_s: int) -> str:
    return f"{age_s} s" if age_s < 120 else f"{age_s // 60} min"
