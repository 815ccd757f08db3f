"""Parses cluster.conf into elements that record which of their attributes were translated."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from lxml import etree

from crm.workflows.migration.importing.keywords import Fate, Remainder
from crm.workflows.migration.importing.result import NotUnderstoodError, Place, Source

NO_ENTITIES: Final = etree.XMLParser(resolve_entities=False, no_network=True, remove_comments=True, remove_pis=True)
OFF: Final = frozenset(("0", "off", "no", "false", ""))
"""Values of a switch that is off, which needs no translation."""
TRUE: Final = frozenset(("1", "on", "yes", "true"))


@dataclass(slots=True, eq=False)
class Element:
    """An element of the file. `used` has the attributes that the import has translated."""

    tag: str
    values: dict[str, str]
    place: Place
    inside: list[Element] = field(default_factory=list)
    outer: Element | None = None
    used: set[str] = field(default_factory=set)

    def all(self, *tags: str) -> Iterator[Element]:
        return (element for element in self.inside if element.tag in tags)

    def one(self, tag: str) -> Element | None:
        return next(self.all(tag), None)

    def below(self, tag: str) -> list[Element]:
        """Return the elements within the element with this tag; an empty list if it is missing."""
        found = self.one(tag)
        return found.inside if found else []

    def get(self, name: str, default: str = "") -> str:
        """Return an attribute and mark it as translated."""
        self.used.add(name)
        return self.values.get(name, default)

    def is_true(self, name: str, default: str = "0") -> bool:
        return self.get(name, default).lower() in TRUE

    def number(self, name: str, default: int) -> int:
        """Return an attribute as a number. Raise NotUnderstoodError if it is not a number."""
        text = self.get(name, str(default))
        if not text.isdecimal():
            raise NotUnderstoodError(f"{self.place}: {name} is {text!r}; expected a number")
        return int(text)

    @property
    def title(self) -> str:
        """Name of the element in messages."""
        name = self.values.get("name") or self.values.get("address") or self.values.get("ref")
        return f"<{self.tag}> {name}" if name else f"<{self.tag}>"


def parse(source: Source) -> Element:
    """Return the root element. Raise NotUnderstoodError if the text is invalid XML, or not a cluster.conf."""
    try:
        root = etree.fromstring(source.text.encode(), NO_ENTITIES)
    except (etree.XMLSyntaxError, ValueError) as error:
        line = getattr(error, "lineno", None)
        raise NotUnderstoodError(f"{source.at(line) if line else source.name}: {error}") from None
    if root.tag != "cluster":
        raise NotUnderstoodError(f"{source.name}: the root is <{root.tag}>; expected <cluster>")
    return _element(root, source, None)


def _element(found: etree._Element, source: Source, outer: Element | None) -> Element:
    values = {str(key): str(value) for key, value in found.attrib.items()}
    # In <rm>, "group" is the old name of a service. Elsewhere it has the settings of groupd.
    tag = "service" if found.tag == "group" and outer is not None and outer.tag == "rm" else str(found.tag)
    element = Element(tag, values, source.at(int(str(found.sourceline or 0))), outer=outer)
    element.inside = [_element(each, source, element) for each in found if isinstance(each.tag, str)]
    return element


def report(element: Element, remainder: Remainder) -> None:
    """Report the attributes and elements that no reader has translated."""
    for name, value in element.values.items():
        if name not in element.used and value.lower() not in OFF:
            remainder.add(element.place, element.tag, name, f'{name}="{value}"', of=element.title)
    for inner in element.inside:
        known = remainder.table.find(element.tag, inner.tag)
        if known is not None and known.fate is not Fate.TRANSLATED:
            remainder.add(inner.place, element.tag, inner.tag, inner.title)
        elif inner.tag in remainder.table.blocks or known is not None:
            report(inner, remainder)
        elif not inner.used:
            remainder.add(inner.place, element.tag, inner.tag, inner.title)
