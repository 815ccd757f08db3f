"""Combine a text that somebody has edited with what others have changed while the editor was open.

Theory of operation. When the editor opens, each object of its text gets a fingerprint (`seen_in`). An object that still
has this fingerprint in the edited text was not touched by the author. It stays as the cluster has it now, also if it
was changed, created or deleted meanwhile. An object that both sides have changed in different ways is a conflict.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass

from lxml import etree

from crm.cib import xml
from crm.cib.ownership import OF_THE_DAEMONS
from crm.editing.configuration import ConfigurationError
from crm.editing.grammar import canonical
from crm.editing.grammar.statements import LanguageError, Parsed, parse


@dataclass(frozen=True, slots=True)
class Conflict:
    """An object that both sides have changed, with their statements. A deleted object has an empty one."""

    name: str
    mine: str
    theirs: str


class EditConflictError(ConfigurationError):
    """Raised for conflicts. With `seen`, the author's text wins in the next attempt, unless there are new conflicts."""

    def __init__(self, conflicts: Sequence[Conflict], seen: Mapping[str, str]) -> None:
        self.conflicts, self.seen = tuple(conflicts), dict(seen)
        super().__init__([f"somebody else has changed {each.name} since you began to edit" for each in conflicts])


def seen_in(text: str) -> dict[str, str] | None:
    """Return the fingerprint of each object in a text.

    None if the text has mistakes, as that of a user who may read only parts of an object. It must still be shown.
    """
    try:
        return {key: _fingerprint(statements) for key, statements in _objects(text).items()}
    except LanguageError:
        return None


def merged(seen: Mapping[str, str], edited: str, present: str) -> list[Parsed]:
    """Return the statements with the changes of both sides. `present`: the text that the editor would show now.

    Raise LanguageError for a mistake in the edited text, and EditConflictError.
    """
    mine, theirs = _objects(edited), _objects(present)
    found: list[Parsed] = []
    conflicts, seen_now = [], dict(seen)
    for key in {**mine, **theirs}:
        own, other = mine.get(key, []), theirs.get(key, [])
        before, here, there = seen.get(key, ""), _fingerprint(own), _fingerprint(other)
        if here == before:
            found += other
        elif there in (before, here):
            found += own
        else:
            conflicts.append(Conflict((own or other)[0].identity, _source(edited, own), _source(present, other)))
            seen_now[key] = there
    if conflicts:
        raise EditConflictError(conflicts, seen_now)
    return found


def _objects(text: str) -> dict[str, list[Parsed]]:
    found: dict[str, list[Parsed]] = {}
    for each in parse(text):
        found.setdefault(f"{each.section} {each.element.get('uname') or each.identity}", []).append(each)
    return found


def _fingerprint(statements: Sequence[Parsed]) -> str:
    forms = []
    for statement in statements:
        element = deepcopy(statement.element)
        # A clean-up changes `last-lrm-refresh`. That is no conflict with a change of another option.
        element[:] = [child for child in element if child.get("name") not in OF_THE_DAEMONS]
        forms.append((canonical.form(element), statement.members, [each.text for each in element.iter(etree.Comment)]))
    return xml.digest(repr(forms).encode()) if forms else ""


def _source(text: str, statements: Sequence[Parsed]) -> str:
    """Return the lines of these statements."""
    found = []
    for statement in statements:
        for line in text.splitlines()[statement.line - 1 :]:
            found.append(line)
            if not line.rstrip().endswith("\\"):
                break
    return "\n".join(found)
