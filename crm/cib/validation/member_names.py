"""Finds entries in `<nodes>` that contradict the names and ids of vigil.toml.

Orders and fencing go to a node by its name, and results come back with its id. With a wrong entry the cluster cannot
control the node, and could fence another one in its place. So a change that adds such an entry is refused. This is
checked where a client requests the change, as in `crm.cib.validation.unsupported`.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Final

from lxml import etree

from crm.cib import operations
from crm.cib.operations import Kind, Operation
from crm.cib.report import ReportItem, Severity

CODE: Final = "contradicts-member"
Entry = tuple[str, str]
"""The id and the name of a `<node>`."""

_TAG: Final = re.compile(r"<node\s[^<>]*")
_IDENTITY: Final = re.compile(r"""\s(id|uname)\s*=\s*(?:"([^"]*)"|'([^']*)')""")


def misnamed(cib: etree._Element, members: Mapping[str, str]) -> list[tuple[str, Entry]]:
    """Return the members whose entry in the configuration contradicts them, each with that entry.

    `members`: names by id, as in vigil.toml.
    """
    entries = _entries(cib)
    return [
        (name, entry)
        for identity, name in members.items()
        for entry in entries
        if (entry[0] == identity) != (entry[1] == name)
    ]


def brought_by(document: etree._Element, operation: Operation, members: Mapping[str, str]) -> list[ReportItem]:
    """Return the contradictions that an operation would add. The document is not changed."""
    # Most changes mention no node, or only those that exist. They need no trial on a copy of the document.
    if set(_mentioned(operation)) <= set(_entries(document)):
        return []
    after = operations.trial(document, operation)
    if after is None:
        return []
    known, ids = misnamed(document, members), {name: identity for identity, name in members.items()}
    return [
        ReportItem(
            Severity.ERROR,
            CODE,
            f"node {entry[0]}: {entry[1]}",
            f"expected 'node {ids[member]}: {member}', as in vigil.toml. To rename a node, use crm cluster rename",
        )
        for member, entry in misnamed(after, members)
        if (member, entry) not in known
    ]


def _entries(cib: etree._Element) -> list[Entry]:
    return [(node.get("id", ""), node.get("uname", "")) for node in cib.iterfind("configuration/nodes/node")]


def _mentioned(operation: Operation) -> Iterator[Entry]:
    """Yield the id and name of each `<node>` in the text of an operation. A missing one is empty."""
    for step in operation.steps:
        yield from _mentioned(step)
    if operation.kind is Kind.PATCH and "/node[" in operation.xml:  # it names the element by its path
        yield "", ""
    for tag in _TAG.findall(operation.xml):
        values = {name: double or single for name, double, single in _IDENTITY.findall(tag)}
        yield values.get("id", ""), values.get("uname", "")
