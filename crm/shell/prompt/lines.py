"""Split a script or a pasted block into commands, and a command into words."""

import re
import shlex
from typing import Final

from crm.admin.editing.grammar.lexer import is_comment_line, without_lost_backslashes
from crm.shell.session import ShellError

_QUOTED: Final = r"""\\.|"(?:\\.|[^"\\])*"|'[^']*'"""
_COMMENT: Final = re.compile(rf"((?!\\\s)(?:{_QUOTED}))|(?<=\s)#(?!\S)[^\n]*", re.DOTALL)
"""A `#` between blanks begins a comment, unless it is quoted. `#uname` is a word."""
_CONTINUED: Final = re.compile(r"\\[^\S\n]*\n(?:[ \t]*> )?")
_WIDE_BLANK: Final = re.compile(rf"({_QUOTED})|[^\S\n]", re.DOTALL)


def commands_of(text: str) -> list[tuple[int, str]]:
    """Return the logical lines, each with the number of its first physical line.

    A backslash at the end continues a line, and so does a value whose double quote is closed in a later line.
    A comment inside a statement is left out. The statement continues after it if the comment ends with a backslash, or
    if the next line is indented.
    """
    lines = without_lost_backslashes(text).splitlines()
    last_quote = max((number for number, line in enumerate(lines, start=1) if '"' in line), default=0)
    found: list[tuple[int, str]] = []
    pending: list[str] = []
    start, in_value = 1, False
    for number, line in enumerate(lines, start=1):
        if pending and not in_value and is_comment_line(line):
            following = lines[number] if number < len(lines) else ""
            if line.rstrip().endswith("\\") or following[:1] in (" ", "\t"):
                continue
            line = ""
        if not pending:
            start = number
        pending.append(line)
        in_value = number < last_quote and _ends_in_a_value(f'="{line}' if in_value else line)
        if not (in_value or _ends_with_a_backslash(line)) or pending[0].lstrip().startswith("#"):
            found.append((start, "\n".join(pending)))
            pending, in_value = [], False
    if pending:
        found.append((start, "\n".join(pending)))
    return found


def _ends_with_a_backslash(line: str) -> bool:
    return line.rstrip().endswith("\\") or without_comments(line).endswith("\\")


def _ends_in_a_value(line: str) -> bool:
    return '="' in re.sub(_QUOTED, " ", without_comments(line))


def is_unfinished(text: str) -> bool:
    """Return whether the last command continues in a line that is still to come."""
    return "\n" in commands_of(f"{text}\n more")[-1][1]


def single_spaced(block: str) -> str:
    """Return a pasted block without its last line end. Some terminals send each CRLF as two line ends: undo that."""
    lines = block.rstrip("\n").split("\n")
    return "\n".join(lines if any(lines[1::2]) else lines[::2])


def without_comments(command: str) -> str:
    return _COMMENT.sub(lambda found: found[1] or "", command).rstrip()


def words_of(command: str) -> list[str]:
    """Return the words of a command, as a shell splits them. Blanks of web pages separate words, too."""
    try:
        return shlex.split(_WIDE_BLANK.sub(lambda found: found[1] or " ", _CONTINUED.sub(" ", command)))
    except ValueError as error:
        raise ShellError(f"{command!r}: {str(error).lower()}") from None
