"""Convert the lines of an overview to a page for browsers, with headings, nested lists and colours."""

from collections.abc import Iterable, Iterator
from html import escape
from typing import Final

_STYLE: Final = """.bold { font-weight: bold }
.online, .rsc-ok { color: green }
.offline, .rsc-failed, .warning { color: red }
.maint, .standby, .rsc-managed { color: blue }"""
_CLASSES: Final = (
    ("FAILED", "rsc-failed"),
    ("UNCLEAN", "offline"),
    ("OFFLINE", "offline"),
    ("DISABLED", "warning"),
    ("prevents", "rsc-managed"),
    ("returned", "rsc-failed"),
    ("could not be executed", "rsc-failed"),
    ("maintenance", "maint"),
    ("standby", "standby"),
    ("Stopped", "rsc-failed"),
    ("Started", "rsc-ok"),
    ("Promoted", "rsc-ok"),
    ("Online", "online"),
)
"""Colours of lines. The first of these words that a line contains decides."""


def page(lines: Iterable[str], *, title: str = "Cluster Status", stylesheet: str = "", refresh_s: float = 0) -> str:
    """Return the page. `lines` come from `text.report`.

    `refresh_s`: seconds after which a browser loads the page again; 0: never.
    """
    head = ['<meta charset="utf-8">']
    if refresh_s:
        head.append(f'<meta http-equiv="refresh" content="{max(1, round(refresh_s))}">')
    if stylesheet:
        head.append(f'<link rel="stylesheet" href="{escape(stylesheet)}">')
    return "\n".join(
        (
            f'<!DOCTYPE html>\n<html lang="en">\n<head>\n<title>{escape(title)}</title>',
            *head,
            f"<style>{_STYLE}</style>\n</head>\n<body>",
            *_body(lines),
            "</body>\n</html>\n",
        )
    )


def _body(lines: Iterable[str]) -> Iterator[str]:
    """Yield the lines as HTML. The parts of an item are a list inside the item."""
    depth = 0
    for line in lines:
        words = line.lstrip()
        level = (len(line) - len(words)) // 2
        if not words.startswith("* "):
            yield "</li></ul>" * depth
            depth = 0
            if words:
                yield f"<h2>{escape(words.rstrip(':'))}</h2>" if line.endswith(":") and not level else _span(words)
            continue
        if level > depth:
            yield "<ul>" * (level - depth)
        else:
            yield "</li>" + "</ul></li>" * (depth - level)
        depth = level
        yield f"<li>{_span(words[2:])}"
    yield "</li></ul>" * depth


def _span(text: str) -> str:
    kind = next((name for word, name in _CLASSES if word in text), "")
    return f'<span class="{kind}">{escape(text)}</span>' if kind else f"<span>{escape(text)}</span>"
