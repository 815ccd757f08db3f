"""Execute lines one after the other, for the interactive shell and for scripts, and keep track of the current level.

Theory of operation. `Walker` either changes the level (`configure`, `up`, `quit`), or runs the command in the same way
as a one-shot call. In the configure level, statements are collected until `commit`. If there are uncommitted edits,
leaving the level asks the user; a script commits them.
`run_text` passes the lines of a text to it. The first failure ends the run.
"""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from enum import StrEnum
from typing import Any, Final

from crm.api.errors import ApiError
from crm.shell.commandline.levels import ABBREVIATIONS, LEVELS
from crm.shell.error_text import text_of
from crm.shell.session import Done, ShellError, only_reading
from crm.shell.shell import Shell

UP: Final = ("up", "end", "back", "..", "cd ..")
QUIT: Final = ("quit", "exit", "bye")
HELP: Final = ("help", "?", "h")
LIST: Final = ("ls",)
CONFIGURE: Final = ("configure",)
_CONTINUED: Final = re.compile(r"\\[ \t\r]*\n")
_LEVEL: Final = re.compile(r"crm\([^()]*\)([\w/]*)\*?#")
"""Pattern of the prompt of this shell, and of crmsh."""


class Outcome(StrEnum):
    GOOD = "good"
    FAILED = "failed"
    QUIT = "quit"


class Walker:
    """Executes lines in a level. `path` is the level: () at the top, ("configure",), ("resource",)..."""

    def __init__(self, shell: Shell, path: tuple[str, ...] = (), *, script: bool = False) -> None:
        self.shell = shell
        self.script = script
        self.path: tuple[str, ...] = ()
        shell.interactive = True
        self._enter(path)

    @property
    def prompt(self) -> str:
        changed = "*" if self.shell.pending is not None and self.shell.pending.changed else ""
        return f"crm({self.shell.session.name}){'/'.join(self.path)}{changed}# "

    def execute(self, text: str) -> Outcome:
        """Execute one complete line, including its continuation lines."""
        stripped = text.strip()
        if not stripped or stripped.startswith("#"):
            return Outcome.GOOD
        try:
            return self._execute(self._as_typed(stripped))
        except Done:
            return Outcome.GOOD
        except (ShellError, ApiError) as error:
            print(f"crm: {text_of(error)}", file=sys.stderr)
            return Outcome.FAILED
        except KeyboardInterrupt:
            print()
            return Outcome.FAILED

    def _as_typed(self, text: str) -> str:
        """Return a line without the prompt and the word `crm`, which users copy from web pages.

        Enter the level that the prompt shows.
        """
        from crm.editing.grammar import lexer

        if (prompt := lexer.PROMPT.match(text)) is not None:
            text = text[prompt.end() :].lstrip()
            shown = _LEVEL.match(prompt[0])
            level = tuple(shown[1].split("/")) if shown is not None and shown[1] else ()
            if shown is not None and level != self.path and (not level or _is_level(resolve(level))):
                if self.leave(len(self.path)) is not Outcome.GOOD:
                    raise ShellError("the level was not left")
                self._enter(level)
        words = text.split(maxsplit=2)
        if words[:1] == ["crm"] and len(words) > 1:
            # The configure level does not need its own name. With the name, the command would commit at once.
            inside = self.path == CONFIGURE and len(words) == 3 and words[1] == CONFIGURE[0]
            text = words[2] if inside else text.split(maxsplit=1)[1]
        return text

    def _execute(self, text: str) -> Outcome:
        if text.startswith("!"):
            if self.shell.preview:
                raise only_reading()
            return Outcome.GOOD if subprocess.run(text[1:], shell=True, check=False).returncode == 0 else Outcome.FAILED
        first = text.split(maxsplit=1)[0]
        if text in UP:
            return self.leave(1)
        if text in QUIT:
            return Outcome.QUIT if self.leave(len(self.path)) is Outcome.GOOD else Outcome.FAILED
        if first in HELP:
            return self._help(text.split()[1:])
        if text in LIST:
            print("  ".join(self.commands()))
            return Outcome.GOOD
        path = self.path
        rest = text
        if self.path != CONFIGURE and self._full_name((), first) == "configure" and len(text.split(maxsplit=1)) > 1:
            path, rest = CONFIGURE, text.split(maxsplit=1)[1]
        if path == CONFIGURE and (keyword := self._statement_keyword(rest.split(maxsplit=1)[0])):
            return self._statement(keyword + rest[len(rest.split(maxsplit=1)[0]) :], at_once=path != self.path)
        return self._command(_words(text))

    def _statement_keyword(self, word: str) -> str:
        """Return the statement keyword that a word in the configure level stands for; "" if it is a command."""
        from crm.shell.commands.configure import is_statement

        name = word if is_statement(word) else self._full_name(CONFIGURE, word)
        return name if name and is_statement(name) else ""

    def _statement(self, text: str, *, at_once: bool) -> Outcome:
        """Apply statements. They have the quoting rules of the configure language, not those of a command line."""
        from crm.editing.grammar import lexer
        from crm.shell import loading

        statements, problems = lexer.split(text)
        if problems:
            raise loading.language_error(problems)
        collecting = self.shell.collecting
        self.shell.collecting = collecting and not at_once
        try:
            for statement in statements:
                loading.put_statement(self.shell, statement)
        finally:
            self.shell.collecting = collecting
        return Outcome.GOOD

    def _full_name(self, path: tuple[str, ...], word: str) -> str:
        """Return the command of a level that a word or short form stands for; "" if there is none.

        Raise ShellError if it can be several.
        """
        if not path and word in LEVELS:
            return word
        if not path and word in ABBREVIATIONS:
            return ABBREVIATIONS[word]
        found = resolve((*path, word))
        return "" if found is None else str(found.name)

    def _command(self, words: list[str]) -> Outcome:
        from crm.shell.commandline import tree

        if words[0] == "cd":
            words = words[1:] or ["/"]
        if words[0].startswith("/"):
            words = [words[0][1:], *words[1:]]
            if self.leave(len(self.path)) is not Outcome.GOOD:
                return Outcome.FAILED
            if not words[0]:
                return Outcome.GOOD
        path = self._where(words[0])
        words[0] = self._full_name(path, words[0]) or words[0]
        target = resolve((*path, *words))
        if target is not None and _is_level(target):
            if path != self.path and self.leave(len(self.path)) is not Outcome.GOOD:
                return Outcome.FAILED
            self._enter((*path, *words))
            return Outcome.GOOD
        if not path and not words[0].startswith("-") and resolve((words[0],)) is None:
            raise ShellError(f"there is no command {words[0]!r} here; help shows those there are")
        collecting = self.shell.collecting
        # A configure command that is given in another level is a one-shot: it commits at once.
        self.shell.collecting = collecting and path[:1] == CONFIGURE
        try:
            code = tree.run([*path, *words], self.shell)
        finally:
            self.shell.collecting = collecting
        return Outcome.GOOD if code == 0 else Outcome.FAILED

    def _where(self, word: str) -> tuple[str, ...]:
        """Return the level in which a command is looked up: this level if it has the name, then the top.

        Short forms follow in the same order.
        """
        if word in self.commands():
            return self.path
        if word in LEVELS or word in ABBREVIATIONS or not self.path:
            return ()
        return self.path if resolve((*self.path, word)) is not None else ()

    def commands(self) -> list[str]:
        """Return the names of the commands in this level."""
        return command_names(self.path)

    def _enter(self, path: tuple[str, ...]) -> None:
        self.path = tuple(ABBREVIATIONS.get(name, name) for name in path)
        # Levels within the configure level work on the uncommitted edits.
        self.shell.collecting = self.path[:1] == CONFIGURE
        if not self.shell.collecting:
            self.shell.pending = None

    def leave(self, levels: int) -> Outcome:
        """Go up this many levels. If there are uncommitted edits, ask the user; a script commits them."""
        if not self.path or levels < 1:
            return Outcome.GOOD
        pending = self.shell.pending if self.path[:-levels][:1] != CONFIGURE else None
        if pending is not None and pending.changed:
            answer = "y" if self.script or self.shell.force else self._ask()
            if answer == "c":
                return Outcome.FAILED
            if answer == "y":
                from crm.shell import changes

                changes.commit(self.shell)
            else:
                self.shell.say("the changes were dropped")
        self._enter(self.path[:-levels])
        return Outcome.GOOD

    def _ask(self) -> str:
        try:
            answer = input("There are changes that are not committed. Commit them? [yes/no/cancel] ")
        except EOFError:
            answer = "no"
        return {"y": "y", "n": "n"}.get(answer.strip().lower()[:1], "c")

    def _help(self, words: list[str]) -> Outcome:
        from crm.shell.commandline import tree

        path = self.path if not words or words[0] in self.commands() else ()
        code = tree.run(["help", *path, *words], self.shell)
        if not words:
            print("Also: help [COMMAND], ls, up, quit, !COMMAND of the system's shell. Tab completes.")
        return Outcome.GOOD if code == 0 else Outcome.FAILED


def _words(text: str) -> list[str]:
    try:
        return shlex.split(_CONTINUED.sub(" ", text))
    except ValueError as error:
        raise ShellError(f"{text!r}: {str(error).lower()}") from None


def resolve(path: tuple[str, ...]) -> Any:
    """Return the command or level at a path, or None."""
    from crm.shell.commandline import tree

    current = tree.root_group()
    for name in path:
        if not hasattr(current, "list_commands"):
            return None
        current = current.get_command(None, name)
        if current is None:
            return None
    return current


def command_names(path: tuple[str, ...]) -> list[str]:
    level = resolve(path)
    if not hasattr(level, "list_commands"):
        return []
    if not path:
        return list(level.list_commands(None))
    return [name for name in level.list_commands(None) if not level.get_command(None, name).hidden]


def _is_level(command: Any) -> bool:
    return hasattr(command, "list_commands")


def join_lines(lines: list[str]) -> list[tuple[int, str]]:
    """Return the logical lines, each with the number of its first physical line.

    A backslash at the end continues a line. A comment inside a statement is left out. The statement continues after it
    if the comment ends with a backslash, or if the next line is indented.
    """
    from crm.editing.grammar.lexer import is_comment_line

    found: list[tuple[int, str]] = []
    pending: list[str] = []
    start = 1
    for number, line in enumerate(lines, start=1):
        if pending and is_comment_line(line):
            following = lines[number] if number < len(lines) else ""
            if line.rstrip().endswith("\\") or following[:1] in (" ", "\t"):
                continue
            line = ""
        if not pending:
            start = number
        pending.append(line)
        if not line.rstrip().endswith("\\") or (len(pending) == 1 and line.lstrip().startswith("#")):
            found.append((start, "\n".join(pending)))
            pending = []
    if pending:
        found.append((start, "\n".join(pending)))
    return found


def run_text(shell: Shell, text: str, source: str, path: tuple[str, ...] = ()) -> int:
    """Run a script, and commit its edits at the end. The first failure ends it. Return the exit code."""
    from crm.editing.grammar.lexer import without_lost_backslashes

    walker = Walker(shell, path, script=True)
    for number, line in join_lines(without_lost_backslashes(text).splitlines()):
        outcome = walker.execute(line)
        if outcome is Outcome.FAILED:
            print(f"crm: {source}, line {number}: stopped here", file=sys.stderr)
            return 1
        if outcome is Outcome.QUIT:
            return 0
    return 0 if walker.execute("quit") is Outcome.QUIT else 1
