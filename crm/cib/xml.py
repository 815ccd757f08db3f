"""The CIB as text, and as a tree.

Theory of operation. The CIB is an lxml element tree with the root `<cib>`. Every package works on that tree, and only
this module converts it from and to bytes. The input may come from any client of the local socket, from a peer or from a
damaged disk. So the parser refuses document type declarations (no entities, no external subsets), loads nothing, and
limits size and depth. An error is a `CibSyntaxError` with line and column.

White space between elements has no meaning in a CIB and is removed. So the output is canonical: the same tree gives the
same bytes on every member, with the attributes in the order in which they were set. Digests are made of these bytes.

Comments are kept by default, because administrators write them into their configuration. Processing instructions are
removed. Code that walks through a tree uses `elements()` or `iterchildren("*")`, which skip comments, or parses with
`comments=False`.

This module has no clock, reads only the requested file, and does not know the meaning of elements.
"""

import codecs
import hashlib
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NoReturn, cast

from lxml import etree

from crm.cib import compressed

MAX_BYTES: Final = 128 * 1024 * 1024
"""Largest document accepted; 2000 resources on 32 nodes with full history are about 40 MiB."""
MAX_DEPTH: Final = 64
"""Deepest nesting accepted; the deepest legal CIB (nested rules in an operation's meta-attributes) stays below 20."""

CURRENT_SCHEMA: Final = "pacemaker-4.0"
FEATURE_SET: Final = "3.20.5.1"
"""The feature set of this version, in Pacemaker's numbering. Vigil may add a fourth number."""
FEATURES: Final = "crm_feature_set"
"""The attribute of `<cib>` with the feature set of all members. Nodes with an older feature set can no longer join."""

CONFIGURATION: Final = "configuration"
ORIGIN: Final = "vigil"
"""The `crm-debug-origin` of what Vigil writes into the status section."""
STATUS: Final = "status"
SECTIONS: Final = (
    "crm_config",
    "nodes",
    "resources",
    "constraints",
    "tags",
    "fencing-topology",
    "acls",
    "alerts",
    "rsc_defaults",
    "op_defaults",
)
"""Children of `<configuration>`."""

_DOCTYPE = re.compile(r"<!(DOCTYPE|ENTITY|NOTATION)")
_DECLARATION = re.compile(rb"""<\?xml[^>]*?encoding=["']([\w.-]+)["']""")
_CODE_PAGES: Final = frozenset(
    {"windows-1250", "windows-1251", "windows-1252", "iso-8859-1", "iso-8859-2", "iso-8859-15", "koi8-r", "latin1"}
)
"""Accepted encodings besides UTF-8 and UTF-16."""
_NUMBER = re.compile(r"\s*[0-9]+\s*\Z")


class CibSyntaxError(ValueError):
    """Raised if a text is not a well-formed, acceptable XML document.

    `message` names the problem. `line` and `column` begin with 1; 0 means unknown. `source` is the file or input.
    """

    def __init__(self, message: str, line: int = 0, column: int = 0, source: str = "") -> None:
        self.message = message
        self.line = line
        self.column = column
        self.source = source
        where = f"line {line}, column {column}: " if line else ""
        super().__init__(f"{source + ': ' if source else ''}{where}{message}")


@dataclass(frozen=True, slots=True, order=True)
class Version:
    """The version `admin_epoch.epoch.num_updates`, compared in this order. A missing attribute counts as 0."""

    admin_epoch: int = 0
    epoch: int = 0
    num_updates: int = 0

    def __str__(self) -> str:
        return f"{self.admin_epoch}.{self.epoch}.{self.num_updates}"

    @classmethod
    def parse(cls, text: str) -> Version:
        """Read a version from "a.e.n". Raise ValueError for any other text."""
        parts = text.split(".")
        if len(parts) != 3 or not all(part.isascii() and part.isdigit() for part in parts):
            raise ValueError(f"{text!r} is not a CIB version; expected admin_epoch.epoch.num_updates, such as 0.12.3")
        return cls(int(parts[0]), int(parts[1]), int(parts[2]))

    def same_configuration(self, other: Version) -> bool:
        """Return whether the two versions differ only in the status."""
        return (self.admin_epoch, self.epoch) == (other.admin_epoch, other.epoch)


def parse(data: str | bytes, *, comments: bool = True, source: str = "") -> etree._Element:
    """Return the `<cib>` document in `data`. Raise CibSyntaxError if it is not well-formed or has another root."""
    root = parse_fragment(data, comments=comments, source=source)
    if root.tag != "cib":
        raise CibSyntaxError(f"the root element is <{root.tag}>, expected <cib>", line_of(root), 1, source)
    return root


def parse_fragment(data: str | bytes, *, comments: bool = True, source: str = "") -> etree._Element:
    """Return the single element in `data`, such as the `<primitive>` of a create operation.

    Raise CibSyntaxError if it is not acceptable. The same limits apply as for `parse`.
    """
    if len(data) > MAX_BYTES:
        raise CibSyntaxError(f"{len(data)} bytes are more than the limit of {MAX_BYTES}", source=source)
    text = _decode(data, source)
    forbidden = _DOCTYPE.search(text)
    if forbidden is not None:
        line, column = _position(text, forbidden.start())
        raise CibSyntaxError("a document type declaration (DTD, entities) is not accepted", line, column, source)
    if not text.strip():
        raise CibSyntaxError("the document is empty", source=source)
    # The text is already decoded. This fixes the encoding, so that a declaration in the text has no effect.
    parser = etree.XMLParser(
        encoding="utf-8",
        resolve_entities=False,
        no_network=True,
        load_dtd=False,
        dtd_validation=False,
        huge_tree=False,
        remove_blank_text=True,
        remove_comments=not comments,
        remove_pis=True,
        collect_ids=False,
    )
    try:
        root = etree.fromstring(text.encode("utf-8"), parser)
    except etree.XMLSyntaxError as error:
        _refuse(error, source)
    _check_tree(root, source)
    _drop_blank_text(root)
    return root


def load(path: str | Path, *, comments: bool = True) -> etree._Element:
    """Return the `<cib>` document in a file.

    Raise OSError if it cannot be read, and CibSyntaxError if it cannot be parsed.
    """
    return parse(read(path), comments=comments, source=str(path))


def read(path: str | Path) -> bytes:
    """Return the content of a file, decompressed if necessary.

    Raise OSError if the file cannot be read, and CibSyntaxError if it is too large or damaged.
    """
    with Path(path).open("rb") as file:
        size = os.fstat(file.fileno()).st_size
        if size > MAX_BYTES:
            raise CibSyntaxError(f"{size} bytes are more than the limit of {MAX_BYTES}", source=str(path))
        data = file.read(MAX_BYTES + 1)
    try:
        return compressed.expand(data, MAX_BYTES)
    except ValueError as error:
        raise CibSyntaxError(str(error), source=str(path)) from None


def to_text(element: etree._Element, pretty: bool = True) -> str:
    """Return the canonical text of an element: deterministic, with attributes in document order.

    It has no XML declaration. With `pretty`, it ends with a newline.
    """
    if pretty:
        return etree.tostring(element, encoding="unicode", pretty_print=True, with_tail=False)
    return etree.tostring(element, encoding="unicode", with_tail=False)


def to_bytes(element: etree._Element) -> bytes:
    """Return the canonical compact form in UTF-8. This form is digested, sent and stored."""
    return etree.tostring(element, encoding="utf-8", xml_declaration=False, with_tail=False)


def digest(document: etree._Element | bytes) -> str:
    """Return the SHA-256 of the canonical compact form, in hexadecimal."""
    data = document if isinstance(document, bytes) else to_bytes(document)
    return hashlib.sha256(data).hexdigest()


def configuration_bytes(document: etree._Element) -> bytes:
    """Return the configuration alone. It is equal for documents that differ in status and version only."""
    configuration = document.find(CONFIGURATION)
    return b"" if configuration is None else to_bytes(configuration)


def configuration_digest(document: etree._Element) -> str:
    """Return a digest of the configuration, without its version. Formatting does not change it."""
    return digest(configuration_bytes(document))


def empty(cluster_name: str | None = None, schema: str = CURRENT_SCHEMA) -> etree._Element:
    """Return a new CIB without nodes or resources, version 0.0.0, with every section that tools expect."""
    root = etree.Element("cib")
    root.set(FEATURES, FEATURE_SET)
    root.set("validate-with", schema)
    for key in ("epoch", "num_updates", "admin_epoch"):
        root.set(key, "0")
    configuration = etree.SubElement(root, CONFIGURATION)
    for name in ("crm_config", "nodes", "resources", "constraints"):
        etree.SubElement(configuration, name)
    etree.SubElement(root, STATUS)
    if cluster_name is not None:
        bootstrap = "cib-bootstrap-options"
        options = etree.SubElement(configuration[0], "cluster_property_set", {"id": bootstrap})
        key = "cluster-name"
        etree.SubElement(options, "nvpair", {"id": f"{bootstrap}-{key}", "name": key, "value": cluster_name})
    return root


def version(document: etree._Element) -> Version:
    """Return the version on the root element. An attribute that is missing or not a number counts as 0."""
    return Version(*(_counter(document, key) for key in ("admin_epoch", "epoch", "num_updates")))


def set_version(document: etree._Element, new: Version) -> None:
    document.set("admin_epoch", str(new.admin_epoch))
    document.set("epoch", str(new.epoch))
    document.set("num_updates", str(new.num_updates))


def feature_key(feature_set: str) -> tuple[int, ...]:
    """Return a key that compares feature sets number by number. Anything else than a number counts as 0."""
    return tuple(int(part) if part.isascii() and part.isdigit() else 0 for part in feature_set.split("."))


def elements(parent: etree._Element | None, *tags: str) -> Iterator[etree._Element]:
    """Yield the child elements with one of these tags, or all without tags.

    Comments are left out. A missing parent has no children.
    """
    if parent is not None:
        yield from parent.iterchildren(*(tags or ("*",)))


def section(document: etree._Element, name: str) -> etree._Element | None:
    """Return `configuration`, `status` or a child of `configuration`; None when the document has none."""
    # The daemons call this for every message. `find` would first translate a path, which takes longer.
    if name in (CONFIGURATION, STATUS):
        return _first_child(document, name)
    configuration = _first_child(document, CONFIGURATION)
    return None if configuration is None else _first_child(configuration, name)


def _first_child(parent: etree._Element, tag: str) -> etree._Element | None:
    for child in parent:
        if child.tag == tag:
            return child
    return None


def ensure_section(document: etree._Element, name: str) -> etree._Element:
    """Return a section as `section` does, and create it at its usual place if it is missing."""
    found = section(document, name)
    if found is not None:
        return found
    if name == STATUS:
        return etree.SubElement(document, STATUS)
    if name == CONFIGURATION:
        created = etree.Element(CONFIGURATION)
        document.insert(0, created)
        return created
    if name not in SECTIONS:
        raise ValueError(f"{name!r} is not a section of a CIB; expected one of {', '.join(SECTIONS)}, status")
    configuration = ensure_section(document, CONFIGURATION)
    created = etree.Element(name)
    later = set(SECTIONS[SECTIONS.index(name) + 1 :])
    position = next((i for i, child in enumerate(configuration) if child.tag in later), len(configuration))
    configuration.insert(position, created)
    return created


_ATTRIBUTE_SETS: Final = frozenset({"meta_attributes", "instance_attributes", "utilization"})
_AFTER_SETS: Final = frozenset(
    {"primitive", "group", "clone", "master", "docker", "podman", "rkt", "network", "storage"}
)


def child_after(parent: etree._Element, tag: str) -> etree._Element | None:
    """Return the child before which a new one with this tag belongs. None if it belongs at the end."""
    return next((child for child in parent if child.tag in _AFTER_SETS), None) if tag in _ATTRIBUTE_SETS else None


def place_for(tag: str, siblings: list[str]) -> int:
    """Return the position of a new child among children with these tags.

    The schemas want sets of attributes before the members of a group or clone. Everything else comes last.
    """
    if tag in _ATTRIBUTE_SETS:
        return next((place for place, sibling in enumerate(siblings) if sibling in _AFTER_SETS), len(siblings))
    return len(siblings)


def line_of(element: etree._Element) -> int:
    """Return the line on which an element began in the parsed text. 0 if it was not parsed from a text."""
    line: object = element.sourceline
    return line if isinstance(line, int) else 0


def describe(element: etree._Element) -> str:
    """Return a readable name of an element, such as `primitive web` or `crm_config`."""
    identity = element.get("id")
    return str(element.tag) if identity is None else f"{element.tag} {identity}"


def path_of(element: etree._Element) -> str:
    """Return the path of an element for people and patchsets: `/cib/configuration/resources/primitive[@id='web']`."""
    steps: list[str] = []
    current: etree._Element | None = element
    while current is not None:
        identity = current.get("id")
        tag = str(current.tag) if isinstance(current.tag, str) else "comment()"
        steps.append(tag if identity is None else f"{tag}[@id={_quote(identity)}]")
        current = current.getparent()
    return "/" + "/".join(reversed(steps))


def xpath(document: etree._Element, expression: str) -> list[etree._Element]:
    """Return the elements that a client's XPath selects, in document order. Raise ValueError if it is invalid."""
    try:
        found = document.getroottree().xpath(expression)
    except (etree.XPathError, ValueError) as error:
        raise ValueError(f"invalid XPath {expression!r}: {error}") from None
    if not isinstance(found, list):
        raise ValueError(f"the XPath {expression!r} does not select elements")
    # An attribute or a text stands for the element that has it.
    elements = [item.getparent() if isinstance(item, etree._ElementUnicodeResult) else item for item in found]
    if not all(isinstance(item, etree._Element) for item in elements):
        raise ValueError(f"the XPath {expression!r} does not select elements")
    return list(dict.fromkeys(item for item in elements if isinstance(item, etree._Element)))


def _counter(document: etree._Element, key: str) -> int:
    text = document.get(key, "0")
    return int(text) if _NUMBER.match(text) else 0


def _quote(text: str) -> str:
    return f'"{text}"' if "'" in text else f"'{text}'"


def _decode(data: str | bytes, source: str) -> str:
    if isinstance(data, str):
        text = data
    else:
        codec, name = encoding_of(data)
        try:
            text = data.decode(codec)
        except UnicodeDecodeError as error:
            line, column = _position(data[: error.start].decode(codec, "replace"), None)
            raise CibSyntaxError(f"the document is not {name} text", line, column, source) from None
    try:
        text.encode("utf-8")
    except UnicodeEncodeError as error:
        line, column = _position(text, error.start)
        raise CibSyntaxError("the document contains an unpaired surrogate", line, column, source) from None
    return text


def encoding_of(data: bytes) -> tuple[str, str]:
    """Return the codec to read a document with, and its usual name.

    It follows from the byte order mark, or from the document's declaration, else it is UTF-8.
    """
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "utf-16", "UTF-16"
    declared = _DECLARATION.match(data)
    name = declared[1].decode("ascii") if declared else "UTF-8"
    return (name, name) if name.lower() in _CODE_PAGES else ("utf-8-sig", "UTF-8")


def _position(text: str, offset: int | None) -> tuple[int, int]:
    before = text if offset is None else text[:offset]
    return before.count("\n") + 1, len(before) - (before.rfind("\n") + 1) + 1


def _refuse(error: etree.XMLSyntaxError, source: str) -> NoReturn:
    line, column = error.position
    message = error.msg or "not well-formed"
    if "XML_PARSE_HUGE" in message:
        message = f"the document exceeds a limit on depth ({MAX_DEPTH} levels) or on the length of a text"
    message = re.sub(r", line \d+, column \d+(?: \(.*\))?\Z", "", message)
    raise CibSyntaxError(message, line, column, source) from None


_BLANK_TEXT = etree.XPath("descendant::text()[not(normalize-space())]")


def _drop_blank_text(root: etree._Element) -> None:
    """Remove white space that the parser leaves in elements without other content, or beside text."""
    for text in cast("list[etree._ElementUnicodeResult]", _BLANK_TEXT(root)):
        element = text.getparent()
        if element is not None and text.is_tail:
            element.tail = None
        elif element is not None:
            element.text = None


def _check_tree(root: etree._Element, source: str) -> None:
    """Raise CibSyntaxError if a tree is too deep or contains entity references."""
    deep = root.xpath("/*" * (MAX_DEPTH + 1))
    if isinstance(deep, list) and deep:
        first = deep[0]
        line = line_of(first) if isinstance(first, etree._Element) else 0
        raise CibSyntaxError(f"elements are nested deeper than {MAX_DEPTH} levels", line, 1, source)
    for entity in root.iter(etree.Entity):
        raise CibSyntaxError("an entity reference is not accepted", line_of(entity), 1, source)
