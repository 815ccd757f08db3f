"""Find an edit that separates an application from the data on its volume, such as a rollback.

Only `crm protect` and `crm unprotect` move data. After any other edit, they are still on the volume alone.
"""

from collections.abc import Iterator
from typing import Final

lazy from lxml.etree import _Element

from agents.common import known_agents
from crm.cib import claims
from crm.cib.report import ReportItem, Severity
from crm.cib.settings import Reader

CODE: Final = "data-left-behind"


def separations(base: _Element, root: _Element) -> Iterator[ReportItem]:
    """Yield an error for each volume that loses a folder, or a program that uses it."""
    after = _volumes(root)
    for name, (mount, folders) in _volumes(base).items():
        new_mount, kept = after.get(name, ("", []))
        if lost := [each for each in folders if each not in kept]:
            text = f"the current data of {', '.join(lost)} are only on the volume {name}, and would not be mounted"
        elif left := sorted(_users(base, mount) & _programs(root) - _users(root, new_mount)):
            text = f"{', '.join(left)} would no longer follow the data on the volume {name}"
        else:
            continue
        remedy = "to copy them into plain folders first:  crm unprotect SERVICE"
        yield ReportItem(Severity.ERROR, CODE, f"primitive {mount}", f"{text}; {remedy}")


def _volumes(cib: _Element) -> dict[str, tuple[str, list[str]]]:
    """Return the id of the mount and the folders of each volume."""
    settings = Reader(cib)
    return {
        settings.parameter(each, "volume").text: (
            each.get("id", ""),
            list(claims.words(settings.parameter(each, "folders").text)),
        )
        for each in cib.iterfind("configuration/resources//primitive")
        if claims.uses(settings, each, known_agents.VOLUME)
    }


def _programs(cib: _Element) -> set[str]:
    settings, primitives = Reader(cib), cib.iterfind("configuration/resources//primitive")
    return {each.get("id", "") for each in primitives if claims.row_of(settings, each).holds_data}


def _users(cib: _Element, mount: str) -> set[str]:
    """Return the primitives that run with a mount, and only after it."""
    beside = (each.get("rsc") for each in cib.iter("rsc_colocation") if each.get("with-rsc") == mount)
    orders = (each for each in cib.iter("rsc_order") if each.get("kind", "Mandatory") == "Mandatory")
    return _within(cib, set(beside)) & _within(cib, {each.get("then") for each in orders if each.get("first") == mount})


def _within(cib: _Element, named: set[str | None]) -> set[str]:
    tops = (
        each for each in cib.iterfind("configuration/resources/*") if named & {one.get("id") for one in each.iter()}
    )
    return {each.get("id", "") for top in tops for each in top.iter("primitive")}
