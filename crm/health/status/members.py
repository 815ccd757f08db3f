"""Turns the facts that only one member can see into findings (`crm.daemon.node.member_facts`).

Each member has the facts of all, and reads them in the same order. So all give the same findings.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final

from crm.api.status_answer import MemberFacts, Risk, StatusAnswer
from crm.health.codes import Code
from crm.health.finding import Finding, Identity
from crm.health.remedy import NOTHING, Remedy, Step
from crm.health.row import LOG, Level

_OF_OTHERS: Final = ("tie-breaker", "unsaved")
"""All members report these risks, and name the nodes that have them."""
_CABLE: Final = Remedy(
    Step("Check the cable, the switch port and the network card. The finding ends after five calm minutes."),
    Step("To see the losses", "crm cluster links"),
)
_MTU: Final = Remedy(
    Step("Give both nodes, and all between them, the same MTU. Until then, replication and clients may hang."),
    Step("To see which sizes pass", "crm cluster doctor"),
)


def read(about: StatusAnswer) -> list[Finding]:
    """Return the findings of all members. A fault that several of them see is one finding."""
    found: dict[Identity, Finding] = {}
    for member, facts in sorted((about.member_facts or _of_restricted(about)).items()):
        for each in (*_risks(member, facts), *_own(member, facts), *_about_others(facts)):
            if each.identity not in found or each.node == member:  # The node itself knows the most.
                found[each.identity] = each
    return list(found.values())


def _of_restricted(about: StatusAnswer) -> dict[str, MemberFacts]:
    """Return the facts for a user who may not read everything. That user gets only this member's, as sentences."""

    def numbered(texts: Iterable[str]) -> tuple[Risk, ...]:
        return tuple(Risk(text, str(number)) for number, text in enumerate(texts))

    risks, links = numbered(about.quorum.risks), numbered(about.silent_links)
    return {about.node: MemberFacts(risks, links, crashing=about.crashing, dlm_awaits=about.dlm_awaits)}


def _risks(member: str, facts: MemberFacts) -> Iterator[Finding]:
    """Yield the problems that would matter at the next fault. Nothing else shows them while everything runs."""
    for risks, code, level, remedy in (
        (facts.risks, Code.NEXT_FAULT_RISK, Level.ERROR, NOTHING),
        (facts.links, Code.LINK_SILENT, Level.WARNING, NOTHING),
        (facts.flapping_links, Code.LINK_FLAPPING, Level.WARNING, _CABLE),
        (facts.narrow_links, Code.LINK_MTU, Level.WARNING, _MTU),
    ):
        for each in risks:
            text, nodes = each.text, each.nodes
            found = Finding(code, level, "", f"On {member}, {text}.", remedy, node=member, condition=each.condition)
            if found.condition in _OF_OTHERS:
                text = text if text.partition(" ")[0] in nodes else text[:1].upper() + text[1:]
                yield from (replace(found, cause=f"{text}.", node=node) for node in nodes)
            else:
                yield from (replace(found, item=node) for node in nodes or ("",))


def _own(member: str, facts: MemberFacts) -> Iterator[Finding]:
    for severity, condition, element, text in facts.reports:
        level, text = Level.NOTICE if severity == "notice" else Level.WARNING, f"CIB on disk of {member}: {text}"
        yield Finding(Code.CIB_ON_DISK, level, "", text, node=member, condition=condition, item=element)
    for path, why in facts.kept_aside:
        text = f"A configuration that the cluster did not take is kept in {path} on {member} ({why})."
        yield Finding(Code.CIB_KEPT_ASIDE, Level.WARNING, "", text, node=member, item=path)
    for daemon in facts.unanswered:
        yield no_answer(daemon, member)
    for daemon in facts.stopped:
        yield daemon_down(daemon, member)


def no_answer(who: str, member: str) -> Finding:
    text = f"This status may be out of date: {who} does not answer {member}."
    return Finding(Code.NO_ANSWER, Level.WARNING, "", text, node=member, item=who)


def daemon_down(daemon: str, member: str) -> Finding:
    return Finding(Code.DAEMON_DOWN, Level.WARNING, daemon, f"The {daemon} of {member} does not run.", node=member)


def _about_others(facts: MemberFacts) -> Iterator[Finding]:
    for node, text in facts.refused.items():
        yield Finding(Code.NODE_REFUSED, Level.ERROR, "", f"Not taken in: {text}.", item=str(node))
    for node in facts.crashing:
        text = f"A crm keeps crashing on {node}, so failures of its services may go unnoticed."
        yield Finding(Code.CRM_CRASHING, Level.ERROR, node, text, Step(f"Look on {node}", LOG, node=node))
    for node in facts.dlm_awaits:
        text = f"DLM waits for the fencing of {node}. Until then, GFS2 and shared volume groups hang."
        hint = Remedy(
            Step("Whether it is fenced", "crm fencing history"),
            Step("", "journalctl -t dlm_controld -t vigil-dlm-fence", condition="If it is, and DLM still waits"),
        )
        yield Finding(Code.DLM_WAITS, Level.ERROR, node, text, hint)
