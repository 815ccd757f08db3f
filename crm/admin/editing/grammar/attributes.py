"""Convert attribute sets and operations to elements and back, such as `params ip=10.0.0.1`.

A set may begin with `$id=NAME`, `$id-ref=NAME`, a score (`10:`) and a rule. Then `name=value` pairs follow. `@ID` (or
`@ID:name`) stands for a pair that is defined elsewhere. `$ID:name=value` gives a pair an id, so that others can refer
to it.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Final

from lxml import etree

from crm.admin.editing.grammar import rules, words
from crm.admin.editing.grammar.cursor import Cursor
from crm.admin.editing.grammar.inexpressible import Inexpressible, children, items, require
from crm.admin.editing.grammar.lexer import Word

SECTION_TAGS: Final = {
    "params": "instance_attributes",
    "meta": "meta_attributes",
    "utilization": "utilization",
}
OPERATION_TAGS: Final = {"op_params": "instance_attributes", "op_meta": "meta_attributes"}
OPERATION_ATTRIBUTES: Final = frozenset(
    {
        "id", "interval", "timeout", "on-fail", "role", "requires", "enabled", "start-delay", "interval-origin",
        "record-pending", "description",
    }
)  # fmt: skip
"""Attributes of an operation itself. Any other name after `op` becomes a parameter of the operation."""
UNTIMED: Final = "0s"
"""Default interval of an operation."""


@dataclass(frozen=True, slots=True)
class Naming:
    """Settings for printing. `referenced`: ids that an `id-ref` refers to. They must be printed."""

    referenced: frozenset[str] = frozenset()

    def mark(self, element: etree._Element, conventional: str) -> str:
        """Return `$id=...` if something refers to the id and the convention would give another one, else ""."""
        identity = element.get("id")
        if identity is None or identity == conventional or identity not in self.referenced:
            return ""
        return words.attribute("$id", identity)


# --- text to elements


def read_set(cursor: Cursor, tag: str, stop: Collection[str]) -> etree._Element:
    """Read one set, up to a word of `stop` or the end of the statement."""
    element = etree.Element(tag)
    while (word := cursor.peek()) is not None and (word.quoted or word.text not in stop):
        if not _read_item(cursor, word, element):
            break
    return element


def _read_item(cursor: Cursor, word: Word, element: etree._Element) -> bool:
    if cursor.take_if("rule"):
        rule = rules.read(cursor)
        rule.attrib.pop("role", "")  # crmsh takes it, but a role only counts in a location constraint.
        element.append(rule)
        return True
    cursor.advance()
    if word.equals > 0:
        _read_pair(cursor, word, element)
    elif word.text.startswith("@") and len(word.text) > 1:
        identity, _, name = word.text[1:].partition(":")
        reference = etree.SubElement(element, "nvpair")
        reference.set("id-ref", identity)
        if name:
            reference.set("name", name)
    elif word.text.endswith(":") and words.read_score(word.text[:-1]) is not None and not len(element):
        element.set("score", words.read_score(word.text[:-1]) or "")
    else:
        cursor.report(word, f"{word.text!r} is not an attribute; expected name=value")
    return True


def _read_pair(cursor: Cursor, word: Word, element: etree._Element) -> None:
    if word.name in ("$id", "$id-ref"):
        element.set(word.name[1:], word.value)
        return
    name = word.name
    pair = etree.Element("nvpair")
    if name.startswith("$"):
        # `$state=1` gives the pair the id `state`, `$ID:state=1` gives it ID.
        identity, separator, name = name[1:].partition(":")
        name = name if separator else identity
        if not identity or not name:
            cursor.report(word, f"{word.name!r} is not known here; expected $id, $id-ref, $name or $ID:name")
            return
        pair.set("id", identity)
    pair.set("name", name)
    pair.set("value", word.value)
    element.append(pair)


def read_operation(cursor: Cursor, stop: Collection[str]) -> etree._Element:
    """Read an operation such as `op monitor interval=10s ...`. The word `op` has already been read."""
    name = cursor.take("the name of an operation, such as monitor")
    if name.equals >= 0:
        cursor.refuse(
            name, f"{name.text!r} is not the name of an operation; expected one such as monitor, then name=value"
        )
    operation = etree.Element("op", name=name.text)
    extra = etree.Element("instance_attributes")
    while (word := cursor.peek()) is not None and (word.quoted or word.text not in stop):
        if word.text in OPERATION_TAGS and not word.quoted:
            cursor.advance()
            operation.append(read_set(cursor, OPERATION_TAGS[word.text], {*stop, *OPERATION_TAGS}))
            continue
        cursor.advance()
        key = "id" if word.name == "$id" else word.name
        if (usual := key.lower().replace("_", "-")) in OPERATION_ATTRIBUTES:
            key = usual  # Other spellings, such as TIMEOUT or on_fail.
        if word.equals <= 0:
            cursor.report(word, f"{word.text!r} is not an attribute of the operation; expected name=value")
        elif key not in OPERATION_ATTRIBUTES:
            _read_pair(cursor, word, extra)
        elif operation.get(key) is not None:
            cursor.report(word, f"{key!r} is given twice for the operation {name.text}")
        else:
            operation.set(key, word.value)
    if operation.get("interval") is None:
        operation.set("interval", UNTIMED)
    if len(extra):
        operation.append(extra)
    return operation


def read_monitor(cursor: Cursor) -> tuple[etree._Element, tuple[str, ...]]:
    """Read `monitor RESOURCE[:ROLE] INTERVAL[:TIMEOUT]`. Return the operation, and the resource that gets it."""
    word = cursor.take("the id of a resource")
    resource, _, role = word.text.partition(":")
    times = cursor.take("an interval, such as 60s, or 60s:30s with a timeout")
    interval, _, timeout = times.text.partition(":")
    if not resource or not interval or word.equals >= 0 or times.equals >= 0:
        cursor.refuse(word, "expected monitor RESOURCE[:ROLE] INTERVAL[:TIMEOUT], such as monitor web 60s:30s")
    operation = etree.Element("op", name="monitor", interval=interval)
    if timeout:
        operation.set("timeout", timeout)
    if role:
        operation.set("role", rules.read_role(role))
    return operation, (resource,)


# --- elements to text


def show_set(keyword: str, element: etree._Element, owner: str, naming: Naming) -> str:
    """Return one set as a part of a statement, such as `params ip=10.0.0.1`."""
    parts = [keyword] if keyword else []
    parts.extend(set_parts(element, owner, naming))
    return " ".join(parts)


def set_parts(element: etree._Element, owner: str, naming: Naming, *, comments: bool = False) -> list[str]:
    """Return the words of a set.

    `comments`: ignore comments inside, because the set is an object of its own and the caller prints them.
    """
    require(element, {"id", "id-ref", "score"})
    parts: list[str] = []
    mark = naming.mark(element, f"{owner}-{element.tag}")
    if mark:
        parts.append(mark)
    if (reference := element.get("id-ref")) is not None:
        parts.append(words.attribute("$id-ref", reference))
    if (score := element.get("score")) is not None:
        if words.read_score(score) is None:
            raise Inexpressible(f"score {score!r}")
        parts.append(f"{words.show_score(score)}:")
    for child in children(element, comments=comments):
        if child.tag == "rule":
            parts.append(f"rule {rules.show(child)}")
    for child in children(element, comments=comments):
        if child.tag == "nvpair":
            parts.append(_show_pair(child, f"{element.get('id')}-{child.get('name')}", naming))
        elif child.tag != "rule":
            raise Inexpressible(f"<{child.tag}> in <{element.tag}>")
    _check_rule(element)
    return parts


def _check_rule(element: etree._Element) -> None:
    """Raise Inexpressible if a pair after a date has a name such as `hours`.

    The parser would read it as a part of the date.
    """
    greedy = any(date.tag == "date_expression" for date in element.iter("date_expression"))
    if not greedy:
        return
    for pair in element.iterchildren("nvpair"):
        if pair.get("name") in rules.DATE_WORDS:
            raise Inexpressible(f"{pair.get('name')} after a date")


def _show_pair(pair: etree._Element, conventional: str, naming: Naming) -> str:
    name, value, reference = pair.get("name"), pair.get("value"), pair.get("id-ref")
    if len(children(pair)):
        raise Inexpressible("nvpair with children")
    if reference is not None:
        require(pair, {"id-ref", "name"})
        return f"@{reference}:{name}" if name else f"@{reference}"
    require(pair, {"id", "name", "value"})
    if not name or value is None or name.startswith(("$", "@")) or not _is_word(name):
        raise Inexpressible(f"nvpair {name!r}")
    identity = pair.get("id")
    if identity in naming.referenced and identity != conventional:
        return f"${identity}:{words.attribute(name, value)}"
    return words.attribute(name, value)


def _is_word(text: str) -> bool:
    return not any(character.isspace() or character in "\"'=\\" for character in text)


def show_operation(operation: etree._Element, owner: str, naming: Naming) -> list[str]:
    """Return the part for `op`, and one part for each attribute set of the operation."""
    require(operation, {*OPERATION_ATTRIBUTES, "name"})
    name = operation.get("name", "")
    if not _is_word(name) or not name:
        raise Inexpressible("operation without a name")
    parts = [f"op {name}"]
    for key, value in items(operation):
        if key == "id":
            mark = naming.mark(operation, operation_id(owner, operation))
            if mark:
                parts.append(mark)
        elif key != "name":
            parts.append(words.attribute(key, value))
    result = [" ".join(parts)]
    keywords = {tag: keyword for keyword, tag in OPERATION_TAGS.items()}
    for child in children(operation):
        if child.tag not in keywords:
            raise Inexpressible(f"<{child.tag}> in an operation")
        result.append(show_set(keywords[child.tag], child, operation.get("id", ""), naming))
    return result


def operation_id(owner: str, operation: etree._Element) -> str:
    return f"{owner}-{operation.get('name')}-{operation.get('interval', UNTIMED)}"


def show_operations(operations: etree._Element, owner: str, naming: Naming) -> list[str]:
    require(operations, {"id", "id-ref"})
    reference = operations.get("id-ref")
    if reference is not None:
        # crmsh prints two blanks here.
        return [f"operations  {words.attribute('$id-ref', reference)}"]
    identity = operations.get("id")
    parts: list[str] = []
    if identity is not None:
        parts.append(f"operations {words.attribute('$id', identity)}")
    for child in children(operations):
        if child.tag != "op":
            raise Inexpressible(f"<{child.tag}> in <operations>")
        parts.extend(show_operation(child, owner, naming))
    return parts


def show_sections(element: etree._Element, owner: str, naming: Naming, tags: Iterable[str]) -> list[str]:
    """Return all sets and operations of a resource, in document order.

    `tags`: those that this kind of resource may have.
    """
    keywords = {tag: keyword for keyword, tag in SECTION_TAGS.items()}
    parts: list[str] = []
    for child in children(element, comments=True):
        tag = str(child.tag)
        if tag == "operations" and tag in tags:
            parts.extend(show_operations(child, owner, naming))
        elif tag in keywords and tag in tags:
            parts.append(show_set(keywords[tag], child, owner, naming))
    return parts
