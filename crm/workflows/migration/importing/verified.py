"""Checks the statements of an import like `crm configure verify`, and reports problems with the lines of the user's
files.

An agent that is not installed here is no error, since the import often runs on another machine. One note names all
missing agents.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from lxml import etree

from crm.admin.commands.costs import Problem
from crm.admin.editing.configuration import Configuration, ConfigurationError, Mode
from crm.admin.editing.grammar.statements import LanguageError, parse
from crm.cib import xml
from crm.cib.report import Severity
from crm.forecast.review.problems import Use, of_configuration
from crm.workflows.migration.importing.result import ImportResult, Note, Place
from crm.workflows.migration.importing.write import site_crm

ABSENT: Final = frozenset(("unknown-agent", "missing-agent"))
"""Codes of problems that only mean that a program is not on this machine."""


def verified(found: ImportResult) -> ImportResult:
    """Return the result with a note for every statement that the cluster would refuse, or that has no effect."""
    return replace(found, notes=(*found.notes, *_notes(found)))


def _notes(found: ImportResult) -> Iterator[Note]:
    if not found.statements:
        return
    cib = xml.empty()
    nodes = cib.find("configuration/nodes")
    assert nodes is not None, "every CIB has this section"
    for number, node in enumerate(found.nodes, start=1):
        etree.SubElement(nodes, "node", id=str(number), uname=node.name)
    configuration = Configuration(cib)
    whole = Place("site.crm")
    try:
        configuration.apply(parse(site_crm(found)), Mode.UPDATE)
    except LanguageError as error:
        yield from (Note(whole, str(problem)) for problem in error.problems)
        return
    except ConfigurationError as error:
        yield from (Note(whole, problem) for problem in error.problems)
        return
    yield from _without_fence_device(configuration.root, found)
    absent = []
    for item in of_configuration(configuration.root):
        if item.severity is Severity.NOTICE:
            continue
        if item.code in ABSENT:
            absent.append(item.element.rpartition(" ")[2])
        else:
            yield Note(_place(item, found), item.text)
    if absent:
        yield Note(
            whole,
            f"not installed on this machine, so not checked: the agents of {', '.join(dict.fromkeys(absent))}",
            needed=False,
        )


def _without_fence_device(cib: etree._Element, found: ImportResult) -> Iterator[Note]:
    """Report that nothing would start. The load says so too, but then the old cluster has stopped its services."""
    if all(each.code != "no-fence-device" for each in of_configuration(cib, Use.REHEARSAL)):
        return
    accept = ", with accept_without_fencing = true in [quorum.tie_breaker] of vigil.toml"
    yield Note(
        Place("site.crm"),
        "there is no fence device, and fencing is on, so nothing will start. Before you stop the old cluster, add a "
        "device (crm help guide/fencing). If no service writes data, property fencing-enabled=false will do"
        + (accept if "quorum.tie_breaker" in found.settings else ""),
    )


def _place(item: Problem, found: ImportResult) -> Place:
    return found.places.get(item.element.rpartition(" ")[2], Place("site.crm"))
