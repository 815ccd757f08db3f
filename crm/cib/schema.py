"""Converts a configuration in the syntax of an older schema to the current one.

Theory of operation. Pacemaker's schemas have the numbers 1.0 to 4.0. Old syntax was removed in 2.0 (access lists), 3.0
and 4.0. `upgrade` works on a copy of the configuration, and applies the conversions between the declared schema and the
current one in order. A conversion replaces old syntax by current syntax with the same meaning, and adds a note about
it. If nothing has the same meaning now, the old element is removed, and the note is a warning. A conversion does not
change a document that already has the new syntax.

This module writes nothing. The status section has no schema.
"""

import os
import re
from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lxml import etree

from crm.cib import upgrades, xml
from crm.cib.operation_types import Operation
from crm.cib.report import ReportItem, Severity
from crm.cib.upgrades import Conversion

_DECLARED = re.compile(r"pacemaker-([0-9]+)\.([0-9]+)\Z")
_OLDEST: Final = (1, 0)
_CURRENT: Final = (4, 0)
_LAST_MINOR: Final = {0: 7, 1: 3, 2: 10, 3: 10, _CURRENT[0]: _CURRENT[1]}
_IN_TEXT = re.compile(r"""<cib\b[^<>]*\svalidate-with\s*=\s*["'](pacemaker-([0-9]{1,99})\.([0-9]{1,99}))["']""")
SCHEMAS: Final = "/usr/share/pacemaker"
"""Folder in which Pacemaker's packages install the grammars. The environment can name another one."""
ENV_SCHEMAS: Final = "PCMK_schema_directory"

CONVERSIONS: Final[tuple[tuple[tuple[int, int], Callable[[Conversion], None]], ...]] = (
    ((2, 0), upgrades.access_lists),
    ((3, 0), upgrades.cluster_properties),
    ((3, 0), upgrades.node_types),
    ((3, 0), upgrades.resource_meta),
    ((3, 0), upgrades.operations),
    ((3, 0), upgrades.colocations),
    ((3, 0), upgrades.fencing_commands),
    ((4, 0), upgrades.renamed_properties),
    ((4, 0), upgrades.masters),
    ((4, 0), upgrades.roles),
    ((4, 0), upgrades.bundles),
    ((4, 0), upgrades.unsupported_resources),
    ((4, 0), upgrades.ping_nodes),
    ((4, 0), upgrades.lifetimes),
    ((4, 0), upgrades.location_rules),
    ((4, 0), upgrades.pairs),
    ((4, 0), upgrades.leftovers),
)
"""All conversions in their order, each with the first schema that no longer has the old syntax.

Lifetimes must become rules before rules are split.
"""


@dataclass(frozen=True, slots=True)
class Upgraded:
    """The result of an upgrade. `configuration` belongs to no document yet.

    `notes` describe what was converted, and have warnings about dropped parts.
    """

    configuration: etree._Element
    schema: str
    notes: tuple[ReportItem, ...]


def for_clients() -> str:
    """Return the newest known schema that programs on this machine can look up.

    crmsh and pcs read the grammar from the file that a CIB names, and fail without this file. If the machine has no
    such files, return the current schema.
    """
    folder = Path(os.environ.get(ENV_SCHEMAS) or SCHEMAS)
    try:
        found = [match for each in folder.iterdir() if (match := _DECLARED.match(each.stem)) and each.suffix == ".rng"]
    except OSError:
        return xml.CURRENT_SCHEMA
    numbers = [(int(match[1]), int(match[2])) for match in found]
    newest = max((each for each in numbers if _OLDEST < each <= _CURRENT), default=_CURRENT)
    return f"pacemaker-{newest[0]}.{newest[1]}"


def declared(document: etree._Element) -> tuple[int, int]:
    """Return the number of the schema that a document declares, such as (4, 0). `none` counts as the oldest.

    Raise ValueError if the declaration is invalid.
    """
    text = document.get("validate-with", "none")
    if text in ("none", "pacemaker-next") or text.startswith("transitional-"):
        return _OLDEST
    match = _DECLARED.match(text)
    if match is None:
        raise ValueError(f"validate-with: expected a schema such as {xml.CURRENT_SCHEMA}, got {text!r}")
    return int(match[1]), int(match[2])


def unknown_in(document: etree._Element, operation: Operation) -> list[ReportItem]:
    """Return an error for each schema that an operation would declare, and that does not exist.

    The node that gets the request checks this. Members cannot: older ones would apply what newer ones refuse.
    """
    expected = f"validate-with: expected a schema from pacemaker-1.0 to {xml.CURRENT_SCHEMA}"
    return [
        ReportItem(Severity.ERROR, "schema", "cib", f"{expected}, got {name!r}", "validate-with")
        for step in (operation, *operation.steps)
        for name, major, minor in _IN_TEXT.findall(step.xml)
        if int(minor) > _LAST_MINOR.get(int(major), -1) and name != document.get("validate-with")
    ]


def upgrade(document: etree._Element, schema: str = xml.CURRENT_SCHEMA) -> Upgraded:
    """Return the configuration of `document` in the syntax of a schema.

    Raise ValueError if there is no configuration, or if the document declares an unknown or newer schema.
    """
    configuration = document.find(xml.CONFIGURATION)
    if configuration is None:
        raise ValueError("the document has no configuration")
    since = declared(document)
    if since > _CURRENT:
        raise ValueError(
            f"{document.get('validate-with')} is newer than {xml.CURRENT_SCHEMA}, the newest that is known"
        )
    conversion = Conversion(deepcopy(configuration))
    wanted = _DECLARED.match(schema)
    until = _CURRENT if wanted is None else (int(wanted[1]), int(wanted[2]))
    for gone_in, convert in CONVERSIONS:
        if since < gone_in <= until:
            convert(conversion)
    return Upgraded(conversion.root, schema, tuple(conversion.notes))
