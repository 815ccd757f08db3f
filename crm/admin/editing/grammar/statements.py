"""Parse a configuration text into objects, and report all problems of the text at once."""

import difflib
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from lxml import etree

from crm.admin.editing.grammar import attributes, comments, constraints, lexer, options, resources
from crm.admin.editing.grammar.cursor import Cursor, GivenUp
from crm.admin.editing.grammar.lexer import Problem, Statement
from crm.cib import xml

Reader = Callable[[Cursor], tuple[etree._Element, tuple[str, ...]]]

READERS: Final[dict[str, Reader]] = {
    "node": options.read_node,
    "rsc_template": resources.read_template,
    "primitive": resources.read_primitive,
    "monitor": attributes.read_monitor,
    "bundle": resources.read_bundle,
    "group": resources.read_group,
    "clone": resources.read_clone,
    "ms": resources.read_ms,
    "master": resources.read_ms,
    "tag": options.read_tag,
    "location": constraints.read_location,
    "colocation": constraints.read_colocation,
    "collocation": constraints.read_colocation,
    "order": constraints.read_order,
    "rsc_ticket": constraints.read_ticket,
    "fencing_topology": options.read_topology,
    "property": options.read_property,
    "rsc_defaults": options.read_rsc_defaults,
    "op_defaults": options.read_op_defaults,
    "alert": options.read_alert,
    "role": options.read_role,
    "acl_target": options.read_acl_target,
    "user": options.read_acl_target,
    "acl_group": options.read_acl_group,
}
"""Parsers of the keywords. `master`, `collocation` and `user` are old spellings."""
SESSION: Final = frozenset({"configure", "verify", "commit", "show", "end", "up", "back", "quit", "exit", "bye"})
"""Commands that people type before and after statements. Alone on a line, such a word is ignored in a loaded text."""
_OPERATIONS: Final = ("start", "stop", "monitor", "promote", "demote", "migrate_to", "migrate_from", "reload", "notify")
_SCORED: Final = ("location", "colocation", "collocation", "order")
_GLUED: Final = re.compile(r"([+-]?(?:\d+|inf|infinity):)([^:]+(?::\w+)?)\Z", re.IGNORECASE)
"""Score that is joined to a node or resource without a blank."""
MONITOR: Final = "monitor"
"""Keyword of the only statement that does not define an object. It adds an operation to a primitive."""
_INNER: Final = frozenset(
    {"params", "meta", "utilization", "attributes", "operations", "op", "op_params", "op_meta", "rule"}
)

SECTIONS: Final = {
    "node": "nodes",
    "template": "resources",
    "primitive": "resources",
    "op": "resources",
    "group": "resources",
    "clone": "resources",
    "master": "resources",
    "bundle": "resources",
    "rsc_location": "constraints",
    "rsc_colocation": "constraints",
    "rsc_order": "constraints",
    "rsc_ticket": "constraints",
    "tag": "tags",
    "fencing-topology": "fencing-topology",
    "acl_role": "acls",
    "acl_target": "acls",
    "acl_group": "acls",
    "alert": "alerts",
    "cluster_property_set": "crm_config",
}
"""Section of the configuration for each element."""


@dataclass(frozen=True, slots=True)
class Parsed:
    """Object of one statement.

    `members` are ids of resources that belong inside it. `section` is its part of the configuration. Elements below the
    object have no ids yet, unless the text has them.
    """

    keyword: str
    element: etree._Element
    members: tuple[str, ...]
    section: str
    line: int

    @property
    def identity(self) -> str:
        """Id of the object. For the fencing topology, which exists only once, it is the keyword."""
        return self.members[0] if self.keyword == MONITOR else self.element.get("id") or self.keyword


class LanguageError(ValueError):
    """Raised when a text is not in the configure language. `problems` has all problems, in the order of the text."""

    def __init__(self, problems: list[Problem], source: str = "") -> None:
        self.problems = tuple(problems)
        self.source = source
        super().__init__("\n".join(f"{source + ', ' if source else ''}{problem}" for problem in problems))


def parse(text: str, source: str = "") -> list[Parsed]:
    """Return the objects of a text, in its order. Raise LanguageError with all problems."""
    statements, problems = lexer.split(text)
    objects: list[Parsed] = []
    for statement in statements:
        if len(statement.words) == 1 and statement.words[0].text.lower() in SESSION:
            continue
        parsed, found = parse_statement(statement)
        problems.extend(found)
        if parsed is not None:
            objects.append(parsed)
    if problems:
        raise LanguageError(sorted(problems, key=lambda problem: (problem.line, problem.column)), source)
    return objects


def parse_statement(statement: Statement) -> tuple[Parsed | None, list[Problem]]:
    keyword = statement.words[0]
    if statement.raw or keyword.text == lexer.XML:
        return _parse_xml(statement)
    reader = READERS.get(keyword.text.lower())
    if reader is None:
        return None, [Problem(keyword.line, keyword.column, _unknown(keyword.text))]
    cursor = Cursor(_with_colons(_in_small_letters(statement)))
    try:
        element, members = reader(cursor)
        cursor.finish()
    except GivenUp:
        return None, cursor.problems
    if cursor.problems:
        return None, cursor.problems
    comments.put(element, statement.comments)
    return Parsed(keyword.text.lower(), element, members, _section(keyword.text.lower(), element), statement.line), []


def _unknown(keyword: str) -> str:
    if keyword == "crm":
        return "this is a command, not a configuration statement; files with commands are run by 'crm -f FILE'"
    if keyword == "pcs":
        return "this is a command of pcs, which drives a Vigil node as it is: run it there"
    close = difflib.get_close_matches(keyword.lower(), READERS, 1)
    meant = f"; did you mean {close[0]}?" if close else ""
    return f"{keyword!r} is not a configuration statement; expected one of {', '.join(READERS)}, xml{meant}"


def _in_small_letters(statement: Statement) -> Statement:
    """Convert keywords in capitals (PARAMS, OP) to small letters.

    Other words stay as they are, for example a resource named META.
    """
    if not any(word.text.lower() in _INNER and word.text not in _INNER for word in statement.words):
        return statement
    found = list(statement.words)
    for place, word in enumerate(found[2:-1], start=2):
        following = found[place + 1]
        begins = (
            following.equals > 0 or following.text.endswith(":") or following.text.lower() in (*_INNER, *_OPERATIONS)
        )
        if not word.quoted and word.text.lower() in _INNER and (begins or following.text.startswith("#")):
            found[place] = replace(word, text=word.text.lower())
    return replace(statement, words=tuple(found))


def _with_colons(statement: Statement) -> Statement:
    """Join a score with its colon, and separate it from the next word. People also type `50 : alice` or `50:alice`."""
    keyword = statement.words[0].text.lower()
    if keyword not in _SCORED:
        return statement
    found: list[lexer.Word] = []
    for word in statement.words:
        glued = None if word.quoted or word.equals >= 0 else _GLUED.match(word.text)
        if word.text == ":" and not word.quoted and _is_score_place(keyword, found[:-1]):
            found[-1] = replace(found[-1], text=f"{found[-1].text.removesuffix(':')}:")
        elif glued is not None and glued[2] not in constraints.ACTIONS and _is_score_place(keyword, found):
            rest = replace(word, text=glued[2], column=word.column + len(glued[1]))
            found += [replace(word, text=glued[1]), rest]
        else:
            found.append(word)
    return replace(statement, words=tuple(found))


def _is_score_place(keyword: str, before: Sequence[lexer.Word]) -> bool:
    """Return whether a score may follow these words. Within the terms of a rule, `10:30` is a value."""
    if keyword != "location":
        return len(before) == 2
    return len(before) > 2 and (before[-1].text == "rule" or all(word.text != "rule" for word in before[3:]))


def _section(keyword: str, element: etree._Element) -> str:
    if keyword in ("rsc_defaults", "op_defaults"):
        return keyword
    return SECTIONS[str(element.tag)]


_DEFAULTS_SECTIONS: Final = ("rsc_defaults", "op_defaults")


def _parse_xml(statement: Statement) -> tuple[Parsed | None, list[Problem]]:
    keyword = statement.words[0]
    try:
        element = xml.parse_fragment(statement.raw)
    except xml.CibSyntaxError as error:
        line = keyword.line + max(0, error.line - 1)
        return None, [Problem(line, error.column or keyword.column, f"not well-formed: {error.message}", "xml")]
    section = SECTIONS.get(str(element.tag))
    if element.tag in _DEFAULTS_SECTIONS or element.tag == "meta_attributes":
        # The sets of both kinds of defaults look the same. So their XML includes the section that they belong to.
        inner = element if element.tag != "meta_attributes" else None
        if inner is not None and len(inner) == 1:
            child = inner[0]
            inner.remove(child)
            return Parsed("xml", child, (), str(element.tag), keyword.line), []
    if section is None:
        message = f"<{element.tag}> is not an object of the configuration; expected one of {', '.join(SECTIONS)}"
        return None, [Problem(keyword.line, keyword.column, message, "xml")]
    if element.get("id") is None and element.get("id-ref") is None and element.tag != "fencing-topology":
        return None, [Problem(keyword.line, keyword.column, f"<{element.tag}> has no id", "xml")]
    return Parsed("xml", element, (), section, keyword.line), []
