"""Convert all objects that are neither resources nor constraints to elements and back.

property [ID:] NAME=VALUE...                rsc_defaults / op_defaults likewise
node [ID:] NAME[:TYPE] [attributes ...] [utilization ...]
tag ID MEMBER...
fencing_topology [TARGET:] LEVEL...         a level is DEVICE[,DEVICE...]; TARGET is a node, pattern:RE or
attr:NAME=VALUE
alert ID PATH [meta ...] [attributes ...] [select ...] [to RECIPIENT [meta ...] [attributes ...]]...
role ID (read|write|deny) (xpath:X | ref:ID | tag:ELEMENT [attribute:NAME] | SHORTCUT)...
acl_target ID ROLE...                       acl_group likewise
"""

import zlib
from dataclasses import replace
from typing import Final

from lxml import etree

from crm.admin.editing.grammar import words
from crm.admin.editing.grammar.attributes import Naming, read_set, set_parts, show_set
from crm.admin.editing.grammar.cursor import Cursor
from crm.admin.editing.grammar.inexpressible import Inexpressible, children, require
from crm.admin.editing.grammar.lexer import Word
from crm.admin.editing.grammar.resources import read_description, read_id, show_description
from crm.policy.reasons.facts import PREFER

Members = tuple[etree._Element, tuple[str, ...]]

DEFAULTS: Final = {
    "property": ("cluster_property_set", "cib-bootstrap-options"),
    "rsc_defaults": ("meta_attributes", "rsc-options"),
    "op_defaults": ("meta_attributes", "op-options"),
}
"""Element of each keyword, and its default id."""
NODE_TYPES: Final = ("member", "remote", "ping", "normal")
_NODE_TAGS: Final = {"attributes": "instance_attributes", "utilization": "utilization"}
_ALERT_TAGS: Final = {"attributes": "instance_attributes", "meta": "meta_attributes"}
_SELECTIONS: Final = ("nodes", "fencing", "resources", "attributes")
_RIGHTS: Final = ("read", "write", "deny")


# --- options


def _read_options(cursor: Cursor, keyword: str) -> Members:
    tag, identity = DEFAULTS[keyword]
    named = False
    word = cursor.peek()
    if word is not None and word.equals < 0 and word.text.endswith(":") and words.read_score(word.text[:-1]) is None:
        cursor.advance()
        identity, named = word.text[:-1], True
    element = read_set(cursor, tag, ())
    if element.get("id") is None:
        rule = element.find("rule")
        if rule is not None and not named:
            # A rule in the general set would disable everything in that set. So this set gets an id of its own.
            mark = zlib.crc32(etree.tostring(rule)) & 0xFFFF
            identity = f"{identity}-{mark:04x}"
        element.set("id", identity)
    return element, ()


def read_property(cursor: Cursor) -> Members:
    return _read_options(cursor, "property")


def read_rsc_defaults(cursor: Cursor) -> Members:
    return _read_options(cursor, "rsc_defaults")


def read_op_defaults(cursor: Cursor) -> Members:
    return _read_options(cursor, "op_defaults")


def show_options(keyword: str, element: etree._Element, naming: Naming) -> list[str]:
    identity = element.get("id", "")
    if element.tag != DEFAULTS[keyword][0] or element.get("id-ref") is not None:
        raise Inexpressible(f"<{element.tag}>")
    # The head already has the id, so the sets need not show it again.
    return [
        f"{keyword} {identity}:",
        *set_parts(element, "", replace(naming, referenced=naming.referenced - {identity}), comments=True),
    ]


# --- nodes and tags


def read_node(cursor: Cursor) -> Members:
    word = cursor.take("the name of a node")
    identity = ""
    if word.name == "$id":
        identity = word.value.removesuffix(":")
        word = cursor.take("the name of the node")
    elif word.text.endswith(":"):
        identity = word.text[:-1]
        word = cursor.take("the name of the node")
    name, _, kind = word.text.partition(":")
    if not name or word.equals >= 0:
        cursor.refuse(word, f"{word.text!r} is not the name of a node; expected NAME or NAME:TYPE")
    if kind and kind not in NODE_TYPES:
        cursor.report(word, f"{kind!r} is not a type of node; expected {', '.join(NODE_TYPES)}")
    element = etree.Element("node", id=identity or name, uname=name)
    if kind:
        element.set("type", kind)
    read_description(cursor, element)
    while (word_here := cursor.peek()) is not None:
        if word_here.text not in _NODE_TAGS:
            cursor.refuse(word_here, f"{word_here.text!r} is not known for a node; expected attributes or utilization")
        cursor.advance()
        element.append(read_set(cursor, _NODE_TAGS[word_here.text], _NODE_TAGS))
    return element, ()


def show_node(element: etree._Element, naming: Naming) -> list[str]:
    require(element, {"id", "uname", "type", "description"})
    identity, name, kind = (element.get(key, "") for key in ("id", "uname", "type"))
    if not name or any(character.isspace() or character in ":=\"'" for character in name + identity):
        raise Inexpressible(f"node {name!r}")
    head = f"node {identity}: {name}" if identity != name else f"node {name}"
    parts = [f"{head}:{kind}" if kind else head, *show_description(element)]
    keywords = {tag: keyword for keyword, tag in _NODE_TAGS.items()}
    for child in children(element, *keywords, comments=True):
        parts.append(show_set(keywords[str(child.tag)], child, f"nodes-{identity}", naming))
    return parts


def read_tag(cursor: Cursor) -> Members:
    word = cursor.take("the id of the tag")
    element = etree.Element("tag", id=word.text.removesuffix(":"))
    while (member := cursor.peek()) is not None:
        cursor.advance()
        etree.SubElement(element, "obj_ref", id=member.text)
    if not len(element):
        cursor.refuse(cursor.statement.end, "the tag has no members; expected ids")
    return element, ()


def show_tag(element: etree._Element) -> list[str]:
    require(element, {"id"})
    members = [child.get("id", "") for child in children(element, "obj_ref", comments=True)]
    if not members:
        raise Inexpressible("tag without members")
    return [" ".join(["tag", element.get("id", ""), *members])]


# --- fencing topology


def read_topology(cursor: Cursor) -> Members:
    element = etree.Element("fencing-topology")
    target: dict[str, str] = {}
    index = 0
    while (word := cursor.peek()) is not None:
        cursor.advance()
        if word.text.endswith(":") or word.text.startswith(("pattern:", "attr:")):
            target = _read_target(cursor, word)
            index = 0
            continue
        if word.equals >= 0:
            cursor.report(word, f"{word.text!r} is not a level; expected DEVICE or DEVICE,DEVICE")
            continue
        if not all(word.text.split(",")):
            cursor.report(
                word, f"{word.text!r} has no device beside a comma; devices of one level stand without blanks: a,b"
            )
            continue
        index += 1
        etree.SubElement(element, "fencing-level", {**target, "index": str(index), "devices": word.text})
    return element, ()


def _read_target(cursor: Cursor, word: Word) -> dict[str, str]:
    text = word.text.removesuffix(":")
    kind, _, rest = text.partition(":")
    if kind == "pattern" and rest:
        return {"target-pattern": rest}
    if kind == "attr":
        name, equals, value = rest.partition("=")
        if not name or not equals or not value:
            cursor.refuse(word, f"{word.text!r} is not a target; expected attr:NAME=VALUE")
        return {"target-attribute": name, "target-value": value}
    if not text:
        cursor.refuse(word, "there is no target before ':'; expected a node")
    return {"target": text}


def show_topology(element: etree._Element) -> list[str]:
    require(element, ())
    targets: dict[str, list[str]] = {}
    for level in children(element, "fencing-level", comments=True):
        head = _show_target(level)
        devices = level.get("devices", "")
        levels = targets.setdefault(head, [])
        # Levels are numbered by their place. The language cannot express other numbers.
        if (
            level.get("index") != str(len(levels) + 1)
            or not devices
            or any(c.isspace() or c in ":=\"'" for c in devices)
        ):
            raise Inexpressible("levels that are not 1, 2, 3...")
        levels.append(devices)
    return ["fencing_topology", *(" ".join(filter(None, (head, *levels))) for head, levels in targets.items())]


def _show_target(level: etree._Element) -> str:
    require(level, {"id", "index", "devices", "target", "target-pattern", "target-attribute", "target-value"})
    given = [level.get(key) for key in ("target", "target-pattern", "target-attribute")]
    if sum(item is not None for item in given) != 1 or (given[2] is None) != (level.get("target-value") is None):
        raise Inexpressible("level without one target")
    node, pattern, attribute = given
    value = level.get("target-value")
    text = node if node is not None else f"pattern:{pattern}" if pattern is not None else f"attr:{attribute}={value}"
    head = f"{text}:" if attribute is None else text
    return words.quote(head) if not text or any(c.isspace() or c in "\"'\\" for c in text) else head


# --- alerts


def read_alert(cursor: Cursor) -> Members:
    element = etree.Element("alert", id=read_id(cursor, "alert"))
    element.set("path", cursor.take("the path of the alert's program").text)
    read_description(cursor, element)
    current = element
    braces = False
    while (word := cursor.peek()) is not None:
        cursor.advance()
        if word.text in _ALERT_TAGS:
            current.append(read_set(cursor, _ALERT_TAGS[word.text], {*_ALERT_TAGS, "to", "select", "}"}))
        elif word.text == "select":
            element.append(_read_selection(cursor))
        elif word.text == "to":
            braces = cursor.take_if("{")
            current = etree.SubElement(element, "recipient")
            while (named := cursor.peek()) is not None and named.name in ("$id", "description"):
                current.set(named.name.removeprefix("$"), named.value)
                cursor.advance()
            current.set("value", cursor.take("a recipient").text)
        elif word.text == "}" and braces:
            # The next words belong to the alert itself again.
            braces, current = False, element
        else:
            cursor.refuse(word, f"{word.text!r} is not known in an alert; expected select, attributes, meta or to")
    return element, ()


def _read_selection(cursor: Cursor) -> etree._Element:
    select = etree.Element("select")
    while cursor.next_is(*_SELECTIONS):
        kind = etree.SubElement(select, f"select_{cursor.take('').text}")
        if kind.tag == "select_attributes" and cursor.take_if("{"):
            while not cursor.take_if("}"):
                etree.SubElement(kind, "attribute", name=cursor.take("an attribute or '}'").text)
    if not len(select):
        cursor.refuse(cursor.peek() or cursor.statement.end, f"nothing is selected; expected {', '.join(_SELECTIONS)}")
    return select


def show_alert(element: etree._Element, naming: Naming) -> list[str]:
    require(element, {"id", "path", "description"})
    identity = element.get("id", "")
    parts = [f"alert {identity} {words.quote(element.get('path', ''))}", *show_description(element)]
    keywords = {tag: keyword for keyword, tag in _ALERT_TAGS.items()}
    recipients: list[str] = []
    for child in children(element, *keywords, "select", "recipient", comments=True):
        if child.tag == "recipient":
            recipients.append(_show_recipient(child, naming))
        elif child.tag == "select":
            parts.append(_show_selection(child))
        else:
            parts.append(show_set(keywords[str(child.tag)], child, identity, naming))
    return parts + recipients


def _show_recipient(element: etree._Element, naming: Naming) -> str:
    require(element, {"id", "value"})
    parts = [f"to {words.quote(element.get('value', ''))}"]
    keywords = {tag: keyword for keyword, tag in _ALERT_TAGS.items()}
    for child in children(element, *keywords):
        parts.append(show_set(keywords[str(child.tag)], child, element.get("id", ""), naming))
    return " ".join(parts)


def _show_selection(element: etree._Element) -> str:
    parts = ["select"]
    for kind in children(element, *(f"select_{name}" for name in _SELECTIONS)):
        require(kind, ())
        parts.append(str(kind.tag).removeprefix("select_"))
        names: list[str] = []
        for attribute in children(kind, "attribute"):
            require(attribute, {"id", "name"})
            names.append(words.quote(attribute.get("name", "")))
        if names:
            parts.append(f"{{ {' '.join(names)} }}")
    if len(parts) == 1:
        raise Inexpressible("empty selection")
    return " ".join(parts)


# --- access control


def read_role(cursor: Cursor) -> Members:
    element = etree.Element("acl_role", id=read_id(cursor, "role"))
    read_description(cursor, element)
    while (word := cursor.peek()) is not None:
        cursor.advance()
        if word.text not in _RIGHTS:
            cursor.refuse(word, f"{word.text!r} is not a right; expected {', '.join(_RIGHTS)}")
        permission = etree.SubElement(element, "acl_permission", kind=word.text)
        while (spec := cursor.peek()) is not None and spec.text not in _RIGHTS:
            cursor.advance()
            permission = _read_specification(cursor, spec, permission)
        if len(permission.attrib) == 1:
            cursor.report(word, f"nothing follows {word.text!r}; expected xpath:, ref: or tag:")
    return element, ()


_SPECIFICATIONS: Final = {
    "xpath": "xpath",
    "ref": "reference",
    "tag": "object-type",
    "type": "object-type",
    "attribute": "attribute",
}
_SHOWN: Final = {keyword: name for keyword, name in _SPECIFICATIONS.items() if keyword != "type"}
_SUBJECTS: Final = ("xpath", "reference", "object-type")
"""Attributes that say what a permission is about.

A permission has exactly one of them; another one begins a new permission.
"""
_SHORTCUTS: Final = {
    "meta": ("//*[@id='{}']/meta_attributes", "/nvpair[@name='{}']"),
    "params": ("//*[@id='{}']/instance_attributes", "/nvpair[@name='{}']"),
    "utilization": ("//*[@id='{}']/utilization", "/nvpair[@name='{}']"),
    "location": (f"//rsc_location[@id='{PREFER}{{}}' and @rsc='{{}}']", ""),
    "property": ("//crm_config/cluster_property_set/nvpair[@name='{}']", ""),
    "node": ("//nodes/node[@uname='{}']", ""),
    "nodeattr": ("//nodes/node/instance_attributes/nvpair[@name='{}']", ""),
    "nodeutil": ("//nodes/node[@uname='{}']/utilization", ""),
}
"""Shortcuts of crmsh for XPaths: the XPath for one name, and what a second name adds."""
_SHORT_WORDS: Final = {
    "property": "//crm_config/cluster_property_set",
    "node": "//nodes/node",
    "nodeattr": "//nodes/node/instance_attributes",
    "nodeutil": "//nodes/node/utilization",
    "status": "/cib/status",
    "cib": "/cib",
}


def _read_specification(cursor: Cursor, word: Word, permission: etree._Element) -> etree._Element:
    """Add the next word to its permission, and return that permission. It may be a new one."""
    if word.name in ("$id", "description"):
        permission.set(word.name.removeprefix("$"), word.value)
        return permission
    kind, _, value = word.text.partition(":")
    if kind not in _SPECIFICATIONS and (xpath := _shortcut(word.text)) is not None:
        kind, value = "xpath", xpath
    if kind not in _SPECIFICATIONS or not value:
        cursor.refuse(
            word,
            f"{word.text!r} names no target; expected xpath:X, ref:ID, tag:ELEMENT, "
            "attribute:NAME, or a shortcut such as meta:RESOURCE:target-role, status, cib",
        )
    name = _SPECIFICATIONS[kind]
    parent = permission.getparent()
    if name in _SUBJECTS and parent is not None and any(permission.get(each) is not None for each in _SUBJECTS):
        permission = etree.SubElement(parent, "acl_permission", kind=permission.get("kind", ""))
    permission.set(name, value)
    return permission


def _shortcut(text: str) -> str | None:
    """Return the XPath that a shortcut stands for, or None if the text is no shortcut.

    Only the XPath is stored and shown.
    """
    kind, *names = text.split(":")
    if not names:
        return _SHORT_WORDS.get(kind)
    if kind not in _SHORTCUTS or "'" in text or not all(names):
        return None
    one, two = _SHORTCUTS[kind]
    if len(names) == 1:
        return one.replace("{}", names[0])
    return one.replace("{}", names[0]) + two.replace("{}", names[1]) if len(names) == 2 and two else None


def show_role(element: etree._Element) -> list[str]:
    require(element, {"id", "description"})
    parts = [f"role {element.get('id')}", *show_description(element)]
    for permission in children(element, "acl_permission", comments=True):
        require(permission, {"id", "kind", *_SPECIFICATIONS.values()})
        words_here = [permission.get("kind", "")]
        for keyword, name in _SHOWN.items():
            if (value := permission.get(name)) is not None:
                text = f"{keyword}:{value}"
                spaced = any(character.isspace() or character in "\"'\\" for character in text)
                words_here.append(words.quote(text) if spaced else text)
        parts.append(" ".join(words_here))
    return parts


def _read_target_element(cursor: Cursor, tag: str) -> Members:
    element = etree.Element(tag, id=read_id(cursor, "user or group"))
    while (word := cursor.peek()) is not None:
        cursor.advance()
        etree.SubElement(element, "role", id=word.text.removeprefix("role:"))
    return element, ()


def read_acl_target(cursor: Cursor) -> Members:
    return _read_target_element(cursor, "acl_target")


def read_acl_group(cursor: Cursor) -> Members:
    return _read_target_element(cursor, "acl_group")


def show_acl_target(element: etree._Element) -> list[str]:
    require(element, {"id"})
    roles: list[str] = []
    for child in children(element, "role", comments=True):
        require(child, {"id"})
        roles.append(child.get("id", ""))
    return [" ".join([str(element.tag), element.get("id", ""), *roles])]
