"""Write the shell commands that make the same change as an edit, for a runbook or another cluster."""

import shlex
from collections.abc import Iterator
from typing import Final

from lxml import etree

from crm.admin.editing.grammar import canonical, show
from crm.admin.editing.grammar.show import Shown
from crm.admin.verbs.secrecy import Secrets

_SECTIONS: Final = {"property": "crm_config", "rsc_defaults": "rsc_defaults", "op_defaults": "op_defaults"}


def same_commands(old: etree._Element, new: etree._Element) -> str:
    """Return a script that turns one configuration into the other. It has `******` in place of secrets."""
    hidden = Secrets(old, new).hidden(new)
    before, after, visible = _objects(old), _objects(new), _objects(hidden)
    changed = [
        key
        for key, item in after.items()
        if key not in before or not canonical.same_own_form(before[key].element, item.element)
    ]
    gone = [item.identity for key, item in before.items() if key not in after]
    lines = [shlex.join(("crm", "configure", "delete", *gone))] if gone else []
    lines += [shlex.join(each) for key in changed if key in before for each in _removals(before[key], after[key])]
    if changed:
        naming = show.naming_of(hidden)
        # A tab that is pasted into a terminal would ask for completion.
        text = "\n".join(show.show_object(visible[key], naming) for key in changed).replace(show.CONTINUED, " \\\n  ")
        end = "END"
        while end in text.split("\n"):
            end += "_"
        lines += [f"crm configure load update - <<'{end}'", text, end]
    return "\n".join(lines)


def _objects(cib: etree._Element) -> dict[tuple[str, str], Shown]:
    return {(item.keyword, item.identity): item for item in show.objects(cib)}


def _removals(old: Shown, new: Shown) -> Iterator[tuple[str, ...]]:
    """Yield the commands that remove values of options and nodes. A statement only adds to these."""
    kept = {(pair.get("id"), pair.get("name")) for pair in new.element.iter("nvpair")}
    for pair in old.element.iter("nvpair"):
        name = pair.get("name", "")
        if (pair.get("id"), name) in kept:
            continue
        if old.keyword == "node":
            kind = "utilization" if pair.xpath("parent::utilization") else "attribute"
            yield "crm", "node", kind, old.element.get("uname", ""), "delete", name
        elif old.keyword in _SECTIONS:
            yield "crm_attribute", "--type", _SECTIONS[old.keyword], "--name", name, "--delete"
