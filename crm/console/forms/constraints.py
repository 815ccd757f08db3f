"""Forms for constraints. Each is a sentence with gaps: "[web] [always runs] on the node of [address]"."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import Final

from lxml import etree

from crm.cib import nvpairs, xml
from crm.cib.options import Option
from crm.cib.values import BOOLEAN, SCORE, TEXT, one_of
from crm.console.forms import pairs
from crm.console.forms.cluster import node_names
from crm.console.forms.model import (
    Changes,
    Field,
    Form,
    Row,
    Section,
    Source,
    below,
    choice,
    element_of,
    new_name,
    set_attributes,
)
from crm.editing.configuration import Configuration, Mode
from crm.editing.grammar.constraints import CONSTRAINT_TAGS
from crm.editing.grammar.resources import RESOURCE_TAGS
from crm.editing.grammar.statements import Parsed
from crm.verbs import constraint_sentences
from crm.verbs.constraint_sentences import ACTIONS, COMPARED
from crm.verbs.lifecycle import is_promotable

_ROLES: Final = {"": "in any role", "Promoted": "as primary", "Unpromoted": "as standby"}
_WISHES: Final = {"100": "prefers to run", "-100": "prefers not to run", "-INFINITY": "never runs"}
_STRICTNESS: Final = {"": "always", "Optional": "if both are about to", "Serialize": "or after, but never at once"}
_LOSSES: Final = {"": "stops", "demote": "is demoted", "freeze": "stays as it is", "fence": "has its node fenced"}
_EXACT: Final = Field("exact", "Exact score", help="Replaces the strength that the sentence names.", type=SCORE)
_DISCOVERY: Final = Option(
    "resource-discovery", one_of("always", "never", "exclusive"), "always", "Whether the resource is probed there."
)
_SAME: Final = Option("node-attribute", TEXT, "#uname", "Nodes with the same value of this attribute count as one.")
_SYMMETRICAL: Final = Option("symmetrical", BOOLEAN, "true", "Whether they stop in the opposite order.")

Parts = tuple[Field | str, ...]


@dataclass(frozen=True, slots=True)
class _Gaps:
    """Makes the fields of one constraint. Most are named like its attributes."""

    cib: etree._Element
    element: etree._Element

    def one_of(self, attribute: str, label: str, choices: Iterable[str]) -> Field:
        return choice(attribute, label, self.element.get(attribute, ""), choices)

    def resource(self, attribute: str, label: str) -> Field:
        # A constraint has to name the clone, not what is in it.
        every = xml.ensure_section(self.cib, "resources").iter(*RESOURCE_TAGS)
        named = (each for each in every if next(each.iterancestors("clone", "master", "bundle"), None) is None)
        return self.one_of(attribute, label, sorted(each.get("id", "") for each in named))

    def role(self, attribute: str, label: str) -> Parts:
        needed = self.element.get(attribute) or any(map(is_promotable, self.cib.iter("clone", "master")))
        return (self.one_of(attribute, label, _ROLES),) if needed else ()

    def wish(self, firm: str) -> Field:
        score, wishes = _scored(self.element).get("score", ""), {"INFINITY": firm, **_WISHES}
        if score and score not in wishes:
            wishes[score] = f"{_WISHES['-100' if score.startswith('-') else '100']} (score {score})"
        return choice("score", "Strength", score, wishes)


def _location(gaps: _Gaps) -> Parts:
    node = gaps.one_of("node", "Node", node_names(gaps.cib))
    return gaps.resource("rsc", "Resource"), *gaps.role("role", "Role"), gaps.wish("runs whenever it can"), "on", node


def _rule(gaps: _Gaps) -> Parts:
    (term,) = gaps.element.iter("expression")
    return (
        gaps.resource("rsc", "Resource"),
        gaps.wish("runs whenever it can"),
        "on nodes where",
        Field("term.attribute", "Node attribute", term.get("attribute", ""), hint="attribute", required=True),
        choice("term.operation", "Comparison", term.get("operation", ""), COMPARED),
        Field("term.value", "Value", term.get("value", ""), hint="value"),
    )


def _colocation(gaps: _Gaps) -> Parts:
    dependent = (gaps.resource("rsc", "Resource"), *gaps.role("rsc-role", "Role"))
    primary = (gaps.resource("with-rsc", "Other resource"), *gaps.role("with-rsc-role", "Role of the other"))
    return *dependent, gaps.wish("only runs"), "on the node of", *primary


def _order(gaps: _Gaps) -> Parts:
    first = gaps.element.get("first-action", "start")
    strictness = _STRICTNESS | {"Mandatory": "always (mandatory)"}
    if score := gaps.element.get("score"):
        strictness[""] = f"with the score {score}"
    elif gaps.element.get("kind") != "Mandatory":
        del strictness["Mandatory"]
    return (
        gaps.resource("first", "Resource"),
        choice("first-action", "Action", first, ACTIONS),
        "before",
        gaps.resource("then", "Other resource"),
        choice("then-action", "Action of the other", gaps.element.get("then-action", first), ACTIONS),
        gaps.one_of("kind", "When", strictness),
    )


def _ticket(gaps: _Gaps) -> Parts:
    ticket = Field("ticket", "Ticket", gaps.element.get("ticket", ""), required=True)
    who = (gaps.resource("rsc", "Resource"), *gaps.role("rsc-role", "Role"))
    return *who, "needs the ticket", ticket, "and without it", gaps.one_of("loss-policy", "Without it", _LOSSES)


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of constraint. `blank` is a new one as XML."""

    title: str
    help: str
    blank: str
    sentence: Callable[[_Gaps], Parts]
    options: tuple[Option, ...] = ()


KINDS: Final = {
    "location": Kind("On a node", "Where a resource runs.", '<rsc_location score="100"/>', _location, (_DISCOVERY,)),
    "rule": Kind(
        "On nodes with an attribute",
        "Where a resource runs, by the attributes of the nodes.",
        '<rsc_location><rule score="100"><expression operation="eq"/></rule></rsc_location>',
        _rule,
        (_DISCOVERY,),
    ),
    "colocation": Kind(
        "Together or apart",
        "The first resource follows the other one. This says nothing about the order of their starts.",
        '<rsc_colocation score="INFINITY"/>',
        _colocation,
        (_SAME,),
    ),
    "order": Kind(
        "One after the other", "The two may run on different nodes.", "<rsc_order/>", _order, (_SYMMETRICAL,)
    ),
    "ticket": Kind("With a ticket", "A ticket lets one of several sites run a service.", "<rsc_ticket/>", _ticket),
}


def new(name: str, source: Source) -> Form:
    """Return the form for a new constraint of one of the `KINDS`."""
    kind = KINDS[name]
    blank = xml.parse_fragment(kind.blank)

    def write(configuration: Configuration, changes: Changes) -> None:
        element = deepcopy(blank)
        _write(element, changes)
        if "id" not in changes:
            wanted = "-".join((name, *constraint_sentences.resources(element)))
            element.set("id", nvpairs.free_id(configuration.root, wanted))
        configuration.apply([Parsed(name, element, (), "constraints", 1)], Mode.CREATE)

    section = _section(kind, _Gaps(source.cib, blank), new_name(source.cib, "default: made from the sentence"))
    return Form(f"New constraint: {kind.title.lower()}", kind.help, (section,), write, True)


def edit(source: Source) -> Form:
    """Return the form for an existing constraint. One with sets or several conditions only offers its score."""
    element = element_of(source.cib, source.subject, *CONSTRAINT_TAGS)
    inside = [each.tag for each in element.iterdescendants("*")]
    score = _scored(element).get("score")
    if inside == ["rule", "expression"] and element.get("rsc") and score:
        section = _section(KINDS["rule"], _Gaps(source.cib, element))
    elif not inside and not element.get("rsc-pattern"):
        section = _section(KINDS[str(element.tag).removeprefix("rsc_")], _Gaps(source.cib, element))
    else:
        fields = (Field("score", "Score", score, type=SCORE, required=True),) if score else ()
        section = Section("", fields, help="Change its sets, patterns and rules in the configuration's text.")

    def write(configuration: Configuration, changes: Changes) -> None:
        _write(element_of(configuration.root, source.subject, *CONSTRAINT_TAGS), changes)

    text = f"Now: {constraint_sentences.describe(element)}."
    return Form(f"Change {source.subject}", text, (section,), write, deletes=source.subject)


def _section(kind: Kind, gaps: _Gaps, *more: Field) -> Section:
    sentence = Row("The constraint", kind.sentence(gaps), sentence=True)
    empty = pairs.of_options({each.name: each for each in kind.options})
    options = (replace(each, value=gaps.element.get(each.name, "")) for each in empty)
    exact = (_EXACT,) if gaps.element.tag in ("rsc_location", "rsc_colocation") else ()
    return Section("", (sentence,), (*more, *exact, *options))


def _scored(element: etree._Element) -> etree._Element:
    """Return the element that has the score: the only rule, or else the constraint."""
    rules = element.findall("rule")
    return rules[0] if len(rules) == 1 else element


def _write(element: etree._Element, changes: Changes) -> None:
    own = {name: value for name, value in changes.items() if "." not in name and name not in ("score", "exact")}
    if "first-action" in own:  # The second action defaults to the first, and must not change with it.
        own.setdefault("then-action", element.get("then-action", element.get("first-action", "start")))
    if "kind" in own:
        own["score"] = ""
    set_attributes(element, own)
    if score := changes.get("exact") or changes.get("score"):
        _scored(element).set("score", score)
    for term in element.iter("expression"):
        set_attributes(term, below("term", changes))
