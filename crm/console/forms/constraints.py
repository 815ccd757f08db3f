"""Forms for constraints. Each is a sentence with gaps: "[web] [always runs] on the node of [address]"."""

from collections.abc import Callable, Iterable
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import Final

from lxml import etree

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.constraints import CONSTRAINT_TAGS
from crm.admin.editing.grammar.ids import Ids
from crm.admin.editing.grammar.resources import RESOURCE_TAGS
from crm.admin.editing.grammar.statements import Parsed
from crm.admin.verbs.constraints import sentences
from crm.admin.verbs.constraints.sentences import ACTIONS
from crm.admin.verbs.lifecycle import is_promotable
from crm.cib import nvpairs, xml
from crm.cib.options import Option
from crm.cib.values import BOOLEAN, SCORE, TEXT, one_of
from crm.console.forms import pairs, resource_sets, rules
from crm.console.forms.cluster import node_names
from crm.console.forms.model import (
    Changes,
    Field,
    Form,
    Row,
    Section,
    Source,
    choice,
    element_of,
    fields_in,
    new_name,
    set_attributes,
)

_WISHES: Final = {"100": "prefers to run", "-100": "prefers not to run", "-INFINITY": "never runs"}
_STRICTNESS: Final = {"": "always", "Optional": "if both are about to", "Serialize": "or after, but never at once"}
_LOSSES: Final = {"": "stops", "demote": "is demoted", "freeze": "stays as it is", "fence": "has its node fenced"}
_EXACT: Final = Field("exact", "Exact score", help="Replaces the strength that the sentence names.", type=SCORE)
_DISCOVERY: Final = Option(
    "resource-discovery", one_of("always", "never", "exclusive"), "always", "Whether the resource is probed there."
)
_SAME: Final = Option("node-attribute", TEXT, "#uname", "Nodes with the same value of this attribute count as one.")
_SYMMETRICAL: Final = Option("symmetrical", BOOLEAN, "true", "Whether they stop in the opposite order.")

MAX_IN_NAME: Final = 3
"""Maximum number of resources that the default id of a constraint names."""

Parts = tuple[Field | str, ...]


@dataclass(frozen=True, slots=True)
class _Gaps:
    """Makes the fields of one constraint. Most are named like its attributes."""

    cib: etree._Element
    element: etree._Element

    def one_of(self, attribute: str, label: str, choices: Iterable[str]) -> Field:
        return choice(attribute, label, self.element.get(attribute, ""), choices)

    @property
    def resources(self) -> list[str]:
        # A constraint has to name the clone, not what is in it.
        every = xml.ensure_section(self.cib, "resources").iter(*RESOURCE_TAGS)
        named = (each for each in every if next(each.iterancestors("clone", "master", "bundle"), None) is None)
        return sorted(each.get("id", "") for each in named)

    def resource(self, attribute: str, label: str) -> Field:
        return self.one_of(attribute, label, self.resources)

    def role(self, attribute: str, label: str) -> Parts:
        value = _holder(self.element, attribute).get(attribute, "")
        needed = value or any(map(is_promotable, self.cib.iter("clone", "master")))
        return (choice(attribute, label, value, resource_sets.ROLES),) if needed else ()

    def who(self, role: str) -> Parts:
        """Return the subject of a sentence about a location or a ticket."""
        if self.element.find("resource_set") is not None:
            return ("Each resource of the sets below",)
        if pattern := self.element.get("rsc-pattern"):
            return "What matches", Field("rsc-pattern", "Pattern", pattern, required=True), *self.role(role, "Role")
        return self.resource("rsc", "Resource"), *self.role(role, "Role")

    def strictness(self) -> Field:
        choices = dict(_STRICTNESS)
        if score := self.element.get("score"):
            choices[""] = f"with the score {score}"
        if score or self.element.get("kind") == "Mandatory":
            choices["Mandatory"] = "always (mandatory)"
        return self.one_of("kind", "When", choices)

    def wish(self, firm: str) -> Field:
        score, wishes = _holder(self.element, "score").get("score", ""), {"INFINITY": firm, **_WISHES}
        if score and score not in wishes:
            wishes[score] = f"{_WISHES['-100' if score.startswith('-') else '100']} (score {score})"
        return choice("score", "Strength", score, wishes)


def _location(gaps: _Gaps) -> Parts:
    node = gaps.one_of("node", "Node", node_names(gaps.cib))
    return *gaps.who("role"), gaps.wish("runs whenever it can"), "on", node


def _rule(gaps: _Gaps) -> Parts:
    (rule,) = gaps.element.findall("rule")
    by = rule.get("score-attribute")
    wish = f"gets the value of {by} as its score" if by else gaps.wish("runs whenever it can")
    joints = {"": "all conditions hold", "or": "at least one condition holds"}
    joint = choice(
        "boolean-op", "How many conditions", "or" if rule.get("boolean-op", "").lower() == "or" else "", joints
    )
    return *gaps.who("role"), wish, "on nodes where", joint


def _colocation(gaps: _Gaps) -> Parts:
    dependent = (gaps.resource("rsc", "Resource"), *gaps.role("rsc-role", "Role"))
    primary = (gaps.resource("with-rsc", "Other resource"), *gaps.role("with-rsc-role", "Role of the other"))
    return *dependent, gaps.wish("only runs"), "on the node of", *primary


def _order(gaps: _Gaps) -> Parts:
    first = gaps.element.get("first-action", "start")
    return (
        gaps.resource("first", "Resource"),
        choice("first-action", "Action", first, ACTIONS),
        "before",
        gaps.resource("then", "Other resource"),
        choice("then-action", "Action of the other", gaps.element.get("then-action", first), ACTIONS),
        gaps.strictness(),
    )


def _ticket(gaps: _Gaps) -> Parts:
    ticket = Field("ticket", "Ticket", gaps.element.get("ticket", ""), required=True)
    who = gaps.who("rsc-role")
    return *who, "needs the ticket", ticket, "and without it", gaps.one_of("loss-policy", "Without it", _LOSSES)


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of constraint. `blank` is a new one as XML."""

    title: str
    help: str
    blank: str
    sentence: Callable[[_Gaps], Parts]
    options: tuple[Option, ...] = ()
    sets: bool = False


KINDS: Final = {
    "location": Kind("On a node", "Where a resource runs.", '<rsc_location score="100"/>', _location, (_DISCOVERY,)),
    "rule": Kind(
        "By attribute or time",
        "Where a resource runs, by the attributes of the nodes and by the time.",
        '<rsc_location><rule score="100"/></rsc_location>',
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
    "colocation-sets": Kind(
        "Several together or apart",
        "One set is enough to keep several resources together or apart. Each set depends on the next one.",
        '<rsc_colocation score="INFINITY"/>',
        lambda gaps: ("Each resource", gaps.wish("only runs"), "on the node of those that it depends on"),
        (_SAME,),
        sets=True,
    ),
    "order-sets": Kind(
        "Several in order",
        "One set is enough for a chain. With two, several resources can wait for several others.",
        "<rsc_order/>",
        lambda gaps: ("Each set comes before the next one", gaps.strictness()),
        (_SYMMETRICAL,),
        sets=True,
    ),
    "ticket": Kind("With a ticket", "A ticket lets one of several sites run a service.", "<rsc_ticket/>", _ticket),
}


def new(name: str, source: Source) -> Form:
    """Return the form for a new constraint of one of the `KINDS`."""
    kind, keyword = KINDS[name], name.removesuffix("-sets")
    blank = xml.parse_fragment(kind.blank)

    def write(configuration: Configuration, changes: Changes) -> None:
        element = deepcopy(blank)
        _write(kind, element, changes)
        if "id" not in changes:
            wanted = "-".join((keyword, *sentences.resources(element)[:MAX_IN_NAME]))
            element.set("id", nvpairs.free_id(configuration.root, wanted))
        configuration.apply([Parsed(keyword, element, (), "constraints", 1)], Mode.CREATE)

    sections = _sections(kind, _Gaps(source.cib, blank), new_name(source.cib, "default: made from the sentence"))
    return Form(f"New constraint: {kind.title.lower()}", kind.help, sections, write, True)


def edit(source: Source) -> Form:
    """Return the form for an existing constraint."""
    element = element_of(source.cib, source.subject, *CONSTRAINT_TAGS)
    title, text = f"Change {source.subject}", f"Now: {sentences.describe(element)}."
    if element.xpath("rule[2] | rule[@id-ref]"):
        note = Section("", (), help="It has several rules, or a shared one. Change them in the configuration's text.")
        return Form(title, text, (note,), lambda configuration, changes: None, deletes=source.subject)
    name = "rule" if element.find("rule") is not None else str(element.tag).removeprefix("rsc_")
    kind = KINDS[name]
    if element.find("resource_set") is not None:
        kind = KINDS.get(f"{name}-sets") or replace(kind, sets=True)

    def write(configuration: Configuration, changes: Changes) -> None:
        found = element_of(configuration.root, source.subject, *CONSTRAINT_TAGS)
        _write(kind, found, changes)
        Ids({each.get("id", "") for each in configuration.root.iter("*")}).complete(found, None)

    return Form(title, text, _sections(kind, _Gaps(source.cib, element)), write, deletes=source.subject)


def _sections(kind: Kind, gaps: _Gaps, *more: Field) -> tuple[Section, ...]:
    sentence = Row("The constraint", kind.sentence(gaps), sentence=True)
    empty = pairs.of_options({each.name: each for each in kind.options})
    options = (replace(each, value=gaps.element.get(each.name, "")) for each in empty)
    exact = (_EXACT,) if any(each.name == "score" for each in fields_in([sentence])) else ()
    return (
        Section("", (sentence,), (*more, *exact, *options), fold="More options"),
        *map(rules.section, gaps.element.findall("rule")),
        *(resource_sets.sections(gaps.element, gaps.resources) if kind.sets else ()),
    )


def _holder(element: etree._Element, attribute: str) -> etree._Element:
    """Return the element that an attribute belongs to: the constraint, or its rule."""
    rule = element.find("rule")
    of_rule = attribute in ("score", "boolean-op") or (attribute == "role" and not element.get("role"))
    return rule if rule is not None and of_rule else element


def _write(kind: Kind, element: etree._Element, changes: Changes) -> None:
    own = {name: value for name, value in changes.items() if "." not in name}
    if "first-action" in own:  # The second action defaults to the first, and must not change with it.
        own.setdefault("then-action", element.get("then-action", element.get("first-action", "start")))
    if "kind" in own:
        own["score"] = ""
    if exact := own.pop("exact", ""):
        own["score"] = exact
    for name, value in own.items():
        set_attributes(_holder(element, name), {name: value})
    for rule in element.findall("rule"):
        rules.write(rule, changes)
    if kind.sets:
        resource_sets.write(element, changes)
