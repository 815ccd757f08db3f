"""Combine a text that somebody has edited with what others have changed while the editor was open.

Theory of operation. When the editor opens, each object of its text gets a fingerprint (`seen_in`). An object that still
has this fingerprint in the edited text was not touched by the author. It stays as the cluster has it now, also if it
was changed, created or deleted meanwhile. An object that both sides have changed in different ways is a conflict.

A text may have `******` in place of secrets. Each of these gets a fingerprint of its own, which only matters if the
author replaces or deletes that secret.
"""

import hmac
import secrets
from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from typing import Final

from lxml import etree

from agents.common.secrecy import HIDDEN
from crm.admin.editing.configuration import ConfigurationError
from crm.admin.editing.grammar import canonical
from crm.admin.editing.grammar.statements import LanguageError, Parsed, parse
from crm.admin.verbs.secrecy import texts
from crm.cib import xml
from crm.cib.ownership import OF_THE_DAEMONS

_KEY: Final = secrets.token_bytes(32)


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


def secret_fingerprint(value: str) -> str:
    """Return a fingerprint that is of no use for guessing the value. It is only valid in this process."""
    return hmac.new(_KEY, value.encode(), "sha256").hexdigest()


def seen_in(text: str, plain: str = "") -> dict[str, str] | None:
    """Return the fingerprint of each object in a text. `plain`: the same text with its secrets, if it hides them.

    None if the text has mistakes, as that of a user who may read only parts of an object. It must still be shown.
    """
    try:
        objects, revealed = _objects(text), _objects(plain if HIDDEN in text else "")
    except LanguageError:
        return None
    found = {key: _fingerprint(statements) for key, statements in objects.items()}
    for key, statements in revealed.items():
        shown, values = _values(key, objects.get(key, [])), _values(key, statements)
        found |= {name: secret_fingerprint(value) for name, value in values.items() if value != shown.get(name)}
    return found


def merged(seen: Mapping[str, str], edited: str, present: str, plain: str = "") -> list[Parsed]:
    """Return the statements with the changes of both sides. `present`: the text that the editor would show now.

    `plain`: that text with its secrets. Raise LanguageError for a mistake in the edited text, and EditConflictError.
    """
    mine, theirs, revealed = _objects(edited), _objects(present), _objects(plain if HIDDEN in present else "")
    found: list[Parsed] = []
    conflicts, seen_now = [], dict(seen)
    for key in {**mine, **theirs}:
        own, other = mine.get(key, []), theirs.get(key, [])
        before, here, there = seen.get(key, ""), _fingerprint(own), _fingerprint(other)
        lost = _overwritten(seen, _values(key, own), _values(key, revealed.get(key, [])))
        if here == before:
            found += other
        elif there in (before, here) and not lost:
            found += own
        else:
            conflicts.append(Conflict((own or other)[0].identity, _source(edited, own), _source(present, other)))
            seen_now |= {key: there, **lost}
    if conflicts:
        raise EditConflictError(conflicts, seen_now)
    return found


def _overwritten(seen: Mapping[str, str], mine: Mapping[str, str], theirs: Mapping[str, str]) -> dict[str, str]:
    """Return the present fingerprint of each secret that both sides have changed in different ways."""
    replaced = (name for name in theirs if name in seen and HIDDEN not in mine.get(name, ""))
    now = {name: secret_fingerprint(theirs[name]) for name in replaced if theirs[name] != mine.get(name)}
    return {name: each for name, each in now.items() if each != seen[name]}


def _values(key: str, statements: Sequence[Parsed]) -> dict[str, str]:
    """Return the values of an object that could be secret, by names that begin with its key."""
    found: dict[str, list[str]] = {}
    for statement in statements:
        for element, attribute, value in texts(statement.element):
            found.setdefault(f"{key} {element.get('name') or element.tag} {attribute}", []).append(value)
    return {name: repr(values) for name, values in found.items()}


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
