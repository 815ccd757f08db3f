"""Says what is wrong with a file that is not TOML, and how to write it instead.

People paste lines from web pages and mails, and write files by the rules of other formats. The messages of tomllib
speak of its own grammar, so `_HINTS` adds what the line should look like.
"""

import re
import tomllib
from typing import Final

from crm.config.problems import Problem

_PASTED = {
    **dict.fromkeys("\u201c\u201d\u201e\u201f\u2033", 'a typographic quote; write " instead'),
    **dict.fromkeys("\u2018\u2019\u201a\u201b\u2032", "a typographic quote; write ' instead"),
    **dict.fromkeys("\u00a0\u2007\u202f\u3000", "a no-break space; write a plain blank instead"),
    **dict.fromkeys("\u200b\u200c\u200d\ufeff\u2060\u00ad", "an invisible character; delete it"),
    **dict.fromkeys("\u2010\u2011\u2012\u2013\u2014\u2212", "a typographic dash; write - instead"),
}
"""Typographic characters that web pages, mails and word processors use in place of plain ones."""
_FENCES = ("```", "~~~")
"""Marks around a code block in Markdown."""


def pasted(line: str) -> str:
    """Return what is wrong with the first typographic or invisible character of a line; "" if there is none."""
    at = next((place for place, character in enumerate(line) if character in _PASTED), -1)
    return f"column {at + 1} has {_PASTED[line[at]]} (U+{ord(line[at]):04X})" if at >= 0 else ""


def marked(lines: list[str], number: int) -> str:
    """Return what is wrong with a line (counted from 1) that has a mark of the page or mail it was copied from.

    Return "" if it has none.
    """
    line = lines[number - 1].strip()
    for fence in _FENCES:
        if line.startswith(fence) or line.endswith(fence):
            others = [str(at) for at, other in enumerate(lines, start=1) if at != number and other.strip() == fence]
            too = f", and the one in line {others[-1]}" if others else ""
            return f"has the {fence} of a code block around the copied file; delete it{too}"
    return "begins with the > of a quoted mail; delete it from each line" if line.startswith(">") else ""


_HINTS: Final = (
    (re.compile(r"\s*(?:;|//)"), "a comment begins with #"),
    (re.compile(r"[^=#]+=[^#]*;\s*(?:#|$)"), "delete the semicolon"),
    (re.compile(r"\s*[\w.-]+\s*\{\s*$"), "to take over a corosync.conf or another old file: crm import FILE"),
    (re.compile(r"\s*[\w.-]+\s*:(?:\s|$)"), "write = instead of :"),
    (re.compile(r"[^=#]+=\s*0\d+\s*(?:#|$)"), "write the number without a zero before it"),
    (re.compile(r"[^=#]+=\s*\d+\s*[a-zA-Z]+\s*(?:#|$)"), "write the number alone; the key names its unit"),
)
"""The likely mistake in a line, by the line's beginning."""
_TWICE: Final = re.compile(r"Cannot declare \((.*)\) twice|Cannot overwrite a value")
"""Messages of tomllib about a table or a key that the file has twice."""


def syntax_problem(error: tomllib.TOMLDecodeError, text: str = "") -> Problem:
    """Return the problem with its line, and with the likely mistake if the text was pasted."""
    match = re.search(r"^(.*) \(at (?:line (\d+), column (\d+)|end of document)\)$", str(error), re.DOTALL)
    if match is None:
        return Problem(0, "", f"is not TOML: {error}")
    lines = text.split("\n")  # as tomllib counts them
    number = int(match[2] or 0)
    if 0 < number <= len(lines) and (mistake := marked(lines, number) or pasted(lines[number - 1])):
        return Problem(number, "", mistake)
    if again := _twice(match[1], lines[number - 1] if number else ""):
        return Problem(number, "", again)
    place = f" (column {match[3]})" if match[3] else " (at the end of the file)"
    hint = _hint(match[1], lines[number - 1]) if 0 < number <= len(lines) else ""
    return Problem(number, "", f"is not TOML: {match[1][:1].lower()}{match[1][1:]}{place}{hint}")


def _twice(message: str, line: str) -> str:
    """Return what is wrong if a table or a key stands in the file a second time, else an empty text."""
    found = _TWICE.fullmatch(message)
    if found is None:
        return ""
    if found[1] is None:
        return f"{line.partition('=')[0].strip()} has a value already"
    name = ".".join(re.findall(r"'([^']*)'", found[1]))
    return f"[{name}] is in the file already" + ("; write [[nodes]] for each node" if name == "nodes" else "")


def _hint(message: str, line: str) -> str:
    """Return how to write a line instead, with a semicolon before it. Return "" if nothing is known."""
    if message == "Invalid value" and (hint := _bare_word(line)):
        return hint
    return next((f"; {hint}" for form, hint in _HINTS if form.match(line)), "")


def _bare_word(line: str) -> str:
    """Return how to write the value of a line if it is a word without quotes. Return "" if it is not."""
    match = re.fullmatch(r"[^=#\"']+=\s*([A-Za-z/][A-Za-z0-9_./:-]*)\s*(#.*)?", line)
    if match is None:
        return ""
    if match[1].lower() in ("true", "yes", "on", "false", "no", "off"):
        return f"; write {'true' if match[1].lower() in ('true', 'yes', 'on') else 'false'}"
    return f'; write text in quotes: "{match[1]}"'


def not_utf8(data: bytes, place: int) -> str:
    """Return what is wrong with the byte at a place of a file, and how to save the file."""
    if data[:2] in (b"\xff\xfe", b"\xfe\xff"):
        return "is UTF-16 text, not UTF-8; convert it (iconv -f utf-16 -t utf-8)"
    found = f"has the byte 0x{data[place]:02x}, which is not UTF-8"
    shown = data[place : place + 1].decode("cp1252", errors="replace")
    if shown.isprintable() and shown != "\ufffd":
        found += f"; in the Windows code page 1252 it is {shown!r}. Save the file as UTF-8 (iconv -f cp1252 -t utf-8)"
    return found
