"""Finds the changes that lead from one configuration to another, as few and as small as a person would make them.

Theory of operation. Elements with the same tag and id correspond. Changed attributes are set, missing elements are
deleted, and new ones are added at their place. Some changes cannot be expressed in this way: an attribute was removed,
or the order of children has changed. Only then the whole element is replaced. So a change needs permission only for
what it changes. It does not affect parts that its author cannot see, and stays small in a large configuration.

The steps form one transaction. Deletions come first, so that moved elements can be added again. Additions come last.
If the steps are too many for one transaction, the changed sections are replaced as a whole.
"""

from typing import Any, Final

from lxml import etree

from crm.cib import xml
from crm.cib.operation_types import MAX_STEPS, Kind, Operation

MANY: Final = 200
"""Maximum number of added and deleted children of an element. If there are more, the whole element is replaced."""
SPARE_STEPS: Final = 10
"""Number of steps that a caller may add to the transaction, such as one for the schema."""

Step = dict[str, Any]
"""Parameters of an operation, as for `cib.apply`."""


def steps(base: etree._Element, new: etree._Element) -> list[Step]:
    """Return the steps that turn the configuration of one `<cib>` into that of another. Ignore status and versions."""
    fine = _steps(base, new, whole=False)
    return fine if len(fine) <= MAX_STEPS - SPARE_STEPS else _steps(base, new, whole=True)


def operations(base: etree._Element, new: etree._Element) -> list[Operation]:
    """Return `steps` as operations."""
    return [
        Operation(Kind(step["operation"]), xml=step.get("xml", ""), xpath=step.get("xpath", ""))
        for step in steps(base, new)
    ]


def _steps(base: etree._Element, new: etree._Element, *, whole: bool) -> list[Step]:
    """Return the steps for all sections. With `whole`, each section that has changed is replaced."""
    found = _Steps(whole)
    for name in xml.SECTIONS:
        old, section = xml.section(base, name), xml.section(new, name)
        if old is None and section is not None and (len(section) or section.attrib):
            found.changes.append({"operation": "replace", "xml": xml.to_text(section, pretty=False)})
        elif old is not None:
            found.compare(old, etree.Element(name) if section is None else section)
    return found.in_order()


class _Steps:
    def __init__(self, whole: bool) -> None:
        self._whole = whole
        self.deletions: list[Step] = []
        self.changes: list[Step] = []
        self.additions: list[Step] = []

    def in_order(self) -> list[Step]:
        return [*self.deletions, *self.changes, *self.additions]

    def compare(self, old: etree._Element, new: etree._Element) -> None:
        if xml.to_bytes(old) == xml.to_bytes(new):
            return
        path = xml.path_of(old)
        if self._whole or not _can_be_merged(old, new):
            self.changes.append({"operation": "replace", "xpath": path, "xml": xml.to_text(new, pretty=False)})
            return
        values = {str(key): str(value) for key, value in new.attrib.items() if old.get(str(key)) != value}
        if values:
            changed = etree.Element(str(new.tag))
            if (identity := new.get("id")) is not None:
                changed.set("id", identity)
            for name, value in values.items():
                changed.set(name, value)
            self.changes.append({"operation": "modify", "xpath": path, "xml": xml.to_text(changed, pretty=False)})
        theirs = {_key(child): child for child in xml.elements(new)}
        ours = {_key(child): child for child in xml.elements(old)}
        for key, child in ours.items():
            if key in theirs:
                self.compare(child, theirs[key])
            else:
                self.deletions.append({"operation": "delete", "xpath": xml.path_of(child)})
        for key, child in theirs.items():
            if key not in ours:
                text = xml.to_text(child, pretty=False)
                self.additions.append({"operation": "create", "xpath": path, "xml": text})


def _can_be_merged(old: etree._Element, new: etree._Element) -> bool:
    """Return whether it is enough to set attributes, and to delete and append children."""
    if set(old.attrib) - set(new.attrib) or any("+" in str(value) for value in new.attrib.values()):
        return False  # `value++` would be computed as an increment
    if _comments(old) != _comments(new):
        return False
    before, after = [_key(child) for child in xml.elements(old)], [_key(child) for child in xml.elements(new)]
    if len(set(before)) < len(before) or len(set(after)) < len(after):
        return False
    if len(set(before) ^ set(after)) > MANY:
        return False
    known, wanted = set(before), set(after)
    result = [each for each in before if each in wanted]
    for each in after:
        if each not in known:
            result.insert(xml.place_for(each[0], [tag for tag, _ in result]), each)
    return after == result


def _key(element: etree._Element) -> tuple[str, str | None]:
    return str(element.tag), element.get("id")


def _comments(element: etree._Element) -> list[str | None]:
    return [child.text for child in element.iterchildren(etree.Comment)]
