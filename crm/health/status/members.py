"""Turns the facts that only one member can see into findings (`crm.daemon.node.member_facts`).

Each member has the facts of all, and reads them in the same order. So all give the same findings.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any, Final

from crm.health.codes import Code
from crm.health.finding import Finding, Identity
from crm.health.remedy import NOTHING, Remedy, Step
from crm.health.row import LOG, Level

_Facts = Mapping[str, Any]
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
_RISKS: Final = (
    ("risks", Code.NEXT_FAULT_RISK, Level.ERROR, NOTHING),
    ("links", Code.LINK_SILENT, Level.WARNING, NOTHING),
    ("flapping_links", Code.LINK_FLAPPING, Level.WARNING, _CABLE),
    ("narrow_links", Code.LINK_MTU, Level.WARNING, _MTU),
)


def read(about: Mapping[str, Any]) -> list[Finding]:
    """Return the findings of all members. A fault that several of them see is one finding."""
    found: dict[Identity, Finding] = {}
    for member, facts in sorted((about.get("member_facts") or _of_restricted(about)).items()):
        for each in (*_risks(member, facts), *_own(member, facts), *_about_others(facts)):
            if each.identity not in found or each.node == member:  # The node itself knows the most.
                found[each.identity] = each
    return list(found.values())


def _of_restricted(about: Mapping[str, Any]) -> dict[str, _Facts]:
    """Return the facts for a user who may not read everything. That user gets only this member's, as sentences."""

    def numbered(texts: list[str] | None) -> list[_Facts]:
        return [{"text": text, "condition": str(number), "nodes": []} for number, text in enumerate(texts or ())]

    facts = {
        "risks": numbered((about.get("quorum") or {}).get("risks")),
        "links": numbered(about.get("silent_links")),
        **{name: about.get(name) or () for name in ("crashing", "dlm_awaits")},
    }
    return {str(about.get("node") or ""): facts}


def _risks(member: str, facts: _Facts) -> Iterator[Finding]:
    """Yield the problems that would matter at the next fault. Nothing else shows them while everything runs."""
    for kind, code, level, remedy in _RISKS:
        for each in facts.get(kind, ()):
            text, nodes = each["text"], each["nodes"]
            found = Finding(code, level, "", f"On {member}, {text}.", remedy, node=member, condition=each["condition"])
            if found.condition in _OF_OTHERS:
                text = text if text.partition(" ")[0] in nodes else text[:1].upper() + text[1:]
                yield from (replace(found, cause=f"{text}.", node=node) for node in nodes)
            else:
                yield from (replace(found, item=node) for node in nodes or ("",))


def _own(member: str, facts: _Facts) -> Iterator[Finding]:
    for severity, condition, element, text in facts.get("reports", ()):
        level, text = Level.NOTICE if severity == "notice" else Level.WARNING, f"CIB on disk of {member}: {text}"
        yield Finding(Code.CIB_ON_DISK, level, "", text, node=member, condition=condition, item=element)
    for path, why in facts.get("kept_aside", ()):
        text = f"A configuration that the cluster did not take is kept in {path} on {member} ({why})."
        yield Finding(Code.CIB_KEPT_ASIDE, Level.WARNING, "", text, node=member, item=path)
    for daemon in facts.get("unanswered", ()):
        yield no_answer(daemon, member)
    for daemon in facts.get("stopped", ()):
        yield daemon_down(daemon, member)


def no_answer(who: str, member: str) -> Finding:
    text = f"This status may be out of date: {who} does not answer {member}."
    return Finding(Code.NO_ANSWER, Level.WARNING, "", text, node=member, item=who)


def daemon_down(daemon: str, member: str) -> Finding:
    return Finding(Code.DAEMON_DOWN, Level.WARNING, daemon, f"The {daemon} of {member} does not run.", node=member)


def _about_others(facts: _Facts) -> Iterator[Finding]:
    for node, text in facts.get("refused", {}).items():
        yield Finding(Code.NODE_REFUSED, Level.ERROR, "", f"Not taken in: {text}.", item=str(node))
    for node in facts.get("crashing", ()):
        text = f"A crm keeps crashing on {node}, so failures of its services may go unnoticed."
        yield Finding(Code.CRM_CRASHING, Level.ERROR, node, text, Step(f"Look on {node}", LOG, node=node))
    for node in facts.get("dlm_awaits", ()):
        text = f"DLM waits for the fencing of {node}. Until then, GFS2 and shared volume groups hang."
        hint = Remedy(
            Step("Whether it is fenced", "crm fencing history"),
            Step("", "journalctl -t dlm_controld -t vigil-dlm-fence", condition="If it is, and DLM still waits"),
        )
        yield Finding(Code.DLM_WAITS, Level.ERROR, node, text, hint)
