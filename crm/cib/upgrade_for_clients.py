"""Upgrades the configuration to the newest schema that the programs on this machine know, if this is not the current
one.

Theory of operation. Each member applies an `upgrade` by itself, and all must get the same document, whatever schemas
their machines have. So the node that gets the request computes the changes of the upgrade, and requests these instead:
a transaction of normal operations, for the configuration that it has read.
"""

from copy import deepcopy
from dataclasses import replace

lazy from lxml.etree import _Element

from crm.cib import difference, schema, xml
from crm.cib.operations import Kind, Operation
from crm.cib.report import ReportItem


def resolved(document: _Element, operation: Operation) -> tuple[Operation, tuple[ReportItem, ...]]:
    """Return the operation that replaces an upgrade, and remarks about it. Other operations stay as they are.

    If the document cannot be upgraded, the operation is refused later with the reason.
    """
    wanted = schema.for_clients()
    if operation.kind is not Kind.UPGRADE or wanted == xml.CURRENT_SCHEMA:
        return operation, ()
    try:
        upgraded = schema.upgrade(document, wanted)
    except ValueError:
        return operation, ()
    after = deepcopy(document)
    configuration = after.find(xml.CONFIGURATION)
    if configuration is not None:
        after.replace(configuration, upgraded.configuration)
    steps = difference.operations(document, after)
    if document.get("validate-with") != wanted:
        steps.append(Operation(Kind.MODIFY, xml=f'<cib validate-with="{wanted}"/>'))
    plain = replace(operation, kind=Kind.TRANSACTION, steps=tuple(steps), if_version=xml.version(document))
    return plain, upgraded.notes
