"""Describe the difference between two configurations in the configure language."""

import difflib

from lxml import etree

from crm.admin.editing.grammar import canonical, show
from crm.admin.verbs.secrecy import Secrets, texts


def unified(old: etree._Element, new: etree._Element, names: tuple[str, str]) -> list[str]:
    """Return a unified diff of the two texts. Secrets are hidden, but a changed secret is still visible as a change."""
    secrets = Secrets(old, new)
    before, after = secrets.hidden(old), secrets.hidden(new)
    one, two = (show.show(cib).splitlines() for cib in (before, after))
    lines = list(difflib.unified_diff(one, two, names[0], names[1], n=1, lineterm=""))
    was = _hidden_values(old, before)
    unseen = [
        f"+{name} of {owner} gets a new value, which stays hidden"
        for (owner, name), values in _hidden_values(new, after).items()
        if was.get((owner, name), values) != values
    ]
    return [*(lines or (f"--- {names[0]}", f"+++ {names[1]}")), *unseen] if unseen else lines


def _hidden_values(cib: etree._Element, hidden: etree._Element) -> dict[tuple[str, str], list[str]]:
    """Return the real values that the copy `hidden` does not show in full, by object and name."""
    owners = {item.element: item.element.get("uname") or item.identity for item in show.objects(cib)}
    found: dict[tuple[str, str], list[str]] = {}
    for (element, _, value), (_, _, shown) in zip(texts(cib), texts(hidden), strict=True):
        above = (owners[each] for each in (element, *element.iterancestors()) if each in owners)
        if value != shown and (owner := next(above, "")):
            found.setdefault((owner, element.get("name") or str(element.tag)), []).append(value)
    return found


def changed_objects(old: etree._Element, new: etree._Element) -> list[str]:
    """Return the names of changed objects: `+a` for a new one, `-a` for a deleted one, `a` for a changed one."""
    before, after = _forms(old), _forms(new)
    found = [f"+{name}" for name in after if name not in before]
    found += [name for name in after if name in before and before[name] != after[name]]
    return found + [f"-{name}" for name in before if name not in after]


def _forms(cib: etree._Element) -> dict[str, canonical.Form]:
    return {item.element.get("uname") or item.identity: canonical.own_form(item.element) for item in show.objects(cib)}
