"""Convert options that old texts set in an obsolete place to their current place.

Theory of operation. Old how-tos, and the output of `crm configure show` on old clusters, set defaults of resources as
cluster options (`default-resource-stickiness`). Pacemaker has ignored these since version 2. Newer schemas forbid them,
so crmsh and pcs would refuse every later change.
`todays` moves such options into the defaults, unless the defaults already have a value. Other obsolete options are left
out. A warning names each of them.
"""

from collections.abc import Sequence
from copy import deepcopy
from dataclasses import replace
from typing import Final

from lxml import etree

from crm.admin.editing.grammar import words
from crm.admin.editing.grammar.statements import Parsed, parse
from crm.cib.upgrades import MOVED
from crm.cib.validation.checks import FORMER

_DEFAULTS: Final = ("rsc_defaults", "op_defaults")


def todays(parsed: Sequence[Parsed], root: etree._Element | None) -> tuple[list[Parsed], list[str]]:
    """Return the statements without obsolete options, and the warnings.

    `root`: the configuration that the statements are added to. None if they replace it.
    """
    found = _with_copies_of_options(parsed)
    notes: list[str] = []
    for statement in [each for each in found if each.keyword == "property"]:
        for pair in list(statement.element.iterchildren("nvpair")):
            name = pair.get("name", "").replace("_", "-")
            if name not in FORMER:
                continue
            statement.element.remove(pair)
            moved = name in MOVED and _move(found, root, *MOVED[name], pair.get("value", ""))
            end = "as is done here" if moved else "it is left out here"
            notes.append(f"warning: {name} has no effect any more; use {FORMER[name]} ({end})")
    return found, notes


def _move(found: list[Parsed], root: etree._Element | None, section: str, option: str, value: str) -> bool:
    """Add the option to a section of defaults.

    Return False if the defaults already have a value, which took precedence before, too.
    """
    there = [] if root is None else list(root.iterfind(f"configuration/{section}//nvpair"))
    given = [each for each in found if each.section == section]
    if any(
        pair.get("name") == option for pair in [*there, *(p for each in given for p in each.element.iter("nvpair"))]
    ):
        return False
    own = next((each for each in given if each.element.find("rule") is None), None)
    if own is None:
        found.extend(parse(f"{section} {words.attribute(option, value)}"))
    else:
        etree.SubElement(own.element, "nvpair", name=option, value=value)
    return True


def _with_copies_of_options(parsed: Sequence[Parsed]) -> list[Parsed]:
    """Return the statements. Those with options or defaults are copies, which may be changed."""
    sections = ("crm_config", "rsc_defaults", "op_defaults")
    return [replace(each, element=deepcopy(each.element)) if each.section in sections else each for each in parsed]
