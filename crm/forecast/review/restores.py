"""Find an edit that ends the hold of a restore. Its record names the service, whose data may be a mixture meanwhile."""

from collections.abc import Iterator

lazy from lxml.etree import _Element

from agents.common.foreign_text import command_line
from crm.admin.commands.risks import Risk, RiskCode
from crm.cib.records import backups


def interrupted(base: _Element, root: _Element) -> Iterator[Risk]:
    """Yield a risk for each service in a restore that an edit renames, deletes, or moves into another one."""
    for name, held in backups.read_holds(base).items():
        if _list_named(base, name, held) - _list_named(root, name, held):
            text = f"{name} is being restored. After this change, it could start on a part of the restored data."
            yield Risk(RiskCode.STATE_LEFT_BEHIND, name, text, format_remedy(name))


def format_remedy(name: str) -> str:
    return f"wait for its end, or go back:  {command_line(('crm', 'backup', 'restore', name, '--undo'))}"


def _list_named(cib: _Element, name: str, held: tuple[str, str]) -> set[str | None]:
    """Return the ids of a record that mean something. A hold applies only to a resource at the top level."""
    tops = {each.get("id") for each in cib.iterfind("configuration/resources/*")}
    return tops.intersection(held) | {name}.intersection(each.get("id") for each in cib.iter("primitive", "group"))
