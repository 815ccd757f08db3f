"""docs/guide/troubleshooting.md explains every notice at the top of `crm status`."""

from __future__ import annotations

import ast
from pathlib import Path

from crm.verbs.status import notices

PAGE = (Path(__file__).resolve().parents[3] / "docs/guide/troubleshooting.md").read_text(encoding="utf-8")
WORDS = 4
"""Number of leading words that identify a notice."""


def beginnings() -> list[str]:
    """Return the beginning of every notice in the source, up to its first name or number."""
    source = ast.parse(Path(notices.__file__).read_text(encoding="utf-8"))
    calls = (each for each in ast.walk(source) if isinstance(each, ast.Call) and len(each.args) > 1)
    given = [
        *(each.args[1] for each in calls if ast.unparse(each.func) not in ("Step", "SetOption", "SetByPath")),
        *(each.value for each in ast.walk(source) if isinstance(each, ast.Assign)),
    ]
    found = []
    for text in given:
        parts = text.values if isinstance(text, ast.JoinedStr) else [text]
        fixed = [part.value for part in parts if isinstance(part, ast.Constant) and isinstance(part.value, str)]
        if fixed and len(fixed[0]) > 3:
            found.append(" ".join(fixed[0].split()[:WORDS]).strip(":.,"))
    return found


def test_every_notice_is_explained() -> None:
    known = beginnings()
    assert {"is lost and not", "No quorum", "Fencing is switched off"} <= set(known)
    assert [words for words in known if words not in PAGE] == []
