"""Execute lines one after the other, for the interactive shell and for scripts, and keep track of the current level.

Theory of operation. `Walker` either changes the level (`configure`, `up`, `quit`), or runs the command in the same way
as a one-shot call. In the configure level, statements are collected until `commit`. If there are uncommitted edits,
leaving the level asks the user; a script commits them.
`run_text` passes the lines of a script to it, and `run_block` those from the prompt. The first failure ends the run.
"""

import difflib
import re
import sys
from enum import StrEnum
from typing import Any, Final

from agents.common.ipc.errors import ApiError
from agents.common.process import programs
from crm.admin.editing.grammar import lexer
from crm.shell.commandline.levels import ABBREVIATIONS, LEVELS
from crm.shell.error_text import text_of
from crm.shell.prompt import lines
from crm.shell.session import Done, ShellError, only_reading
from crm.shell.shell import Shell
lazy from crm.shell import changes, loading
lazy from crm.shell.commandline import tree
lazy from crm.shell.commands.configure import is_statement

UP: Final = ("up", "end", "back", "..", "cd ..")
QUIT: Final = ("quit", "exit", "bye")
HELP: Final = ("help", "?", "h")
LIST: Final = ("ls",)
CONFIGURE: Final = ("configure",)
_PROGRAM: Final = re.compile(r"(?:sudo\s+)?crm(?:\s+|\Z)")
_INVISIBLE: Final = re.compile(r"\A[\s\u200b\ufeff]+|[\u200b\ufeff]+\Z")
"""Web pages and editors put these characters around a line."""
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
        stripped = _INVISIBLE.sub("", text).strip()
        if not stripped or stripped.startswith("#"):
            return Outcome.GOOD
        try:
            self._follow_prompt(stripped)
            return self._execute(_without_prompt(stripped))
        except Done:
            return Outcome.GOOD
        except (ShellError, ApiError) as error:
            print(f"crm: {text_of(error)}", file=sys.stderr)
            return Outcome.FAILED
        except KeyboardInterrupt:
            print()
            return Outcome.FAILED

    def _follow_prompt(self, text: str) -> None:
        """Enter the level that a prompt before the command shows. Users copy such lines from web pages."""
        if (shown := _LEVEL.match(text)) is None:
            return
        level = tuple(shown[1].split("/")) if shown[1] else ()
        if level != self.path and _is_level(resolve(level)) and not self._go_to(level):
            raise ShellError("the level was not left")

    def _go_to(self, level: tuple[str, ...]) -> bool:
        """Enter a level from anywhere. Return False if the user prefers to stay with the uncommitted edits."""
        if level[:1] != self.path[:1] and self.leave(len(self.path)) is not Outcome.GOOD:
            return False
        self._enter(level)
        return True

    def _execute(self, text: str) -> Outcome:
        if text.startswith("!"):
            if self.shell.preview:
                raise only_reading()
            return Outcome.GOOD if programs.run_attended(("/bin/sh", "-c", text[1:])) == 0 else Outcome.FAILED
        level = self.path
        if program := _PROGRAM.match(text):
            text = text[program.end() :]
            level = _level_after_crm(level, text)
        bare = lines.without_comments(text)
        if not bare or bare.startswith("#"):
            return Outcome.GOOD
        first, *rest = bare.split()
        if bare in UP:
            return self.leave(1)
        if bare in QUIT:
            return Outcome.QUIT if self.leave(len(self.path)) is Outcome.GOOD else Outcome.FAILED
        if first in HELP:
            return self._help(level, rest)
        if bare in LIST:
            print("  ".join(self.commands()))
            return Outcome.GOOD
        if rest and not _where(level, first) and self._full_name((), first) == "configure":
            if self.script and level == CONFIGURE:
                # The next line of a script may rely on this change, for example on maintenance mode.
                return self._command(level, lines.words_of(bare), at_once=True)
            statement = text.split(maxsplit=1)[1]
        else:
            statement = text if level == CONFIGURE else ""
        if statement and (keyword := self._statement_keyword(word := statement.split(maxsplit=1)[0])):
            return self._statement(keyword + statement[len(word) :])
        return self._command(level, lines.words_of(bare))

    def _statement_keyword(self, word: str) -> str:
        """Return the statement keyword that a word in the configure level stands for; "" if it is a command."""
        name = word if is_statement(word) else self._full_name(CONFIGURE, word)
        return name if name and is_statement(name) else ""

    def _statement(self, text: str) -> Outcome:
        """Apply statements. They have the quoting rules of the configure language, not those of a command line."""
        statements, problems = lexer.split(text)
        if problems:
            raise loading.language_error(problems)
        for statement in statements:
            loading.put_statement(self.shell, statement)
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

    def _command(self, level: tuple[str, ...], words: list[str], *, at_once: bool = False) -> Outcome:
        if not words:
            return Outcome.GOOD
        if words[0] == "cd":
            words = words[1:] or ["/"]
        if words[0].startswith("/"):
            words = [words[0][1:], *words[1:]]
            if self.leave(len(self.path)) is not Outcome.GOOD:
                return Outcome.FAILED
            if not words[0]:
                return Outcome.GOOD
            level = ()
        path = _where(level, words[0])
        words[0] = self._full_name(path, words[0]) or words[0]
        full = (*path, *words)
        if _is_level(resolve(full)):
            return Outcome.GOOD if self._go_to(full) else Outcome.FAILED
        if not path and not words[0].startswith("-") and resolve((words[0],)) is None:
            raise ShellError(f"there is no command {words[0]!r} here; {_advice(level, words[0])}")
        collecting = self.shell.collecting
        self.shell.collecting = collecting and not at_once
        try:
            code = tree.run(list(full), self.shell)
        finally:
            self.shell.collecting = collecting
        return Outcome.GOOD if code == 0 else Outcome.FAILED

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
                changes.commit(self.shell)
            else:
                self.shell.declined = True
                self.shell.say("the changes were dropped")
        self._enter(self.path[:-levels])
        return Outcome.GOOD

    def _ask(self) -> str:
        answer = self.shell.ask("There are changes that are not committed. Commit them? [yes/no/cancel] ")
        return {"y": "y", "yes": "y", "n": "n", "no": "n", None: "n"}.get(answer, "c")

    def _help(self, level: tuple[str, ...], words: list[str]) -> Outcome:
        path = level if not words or words[0] in getattr(resolve(level), "commands", ()) else ()
        code = tree.run(["help", *path, *words], self.shell)
        if not words:
            print("Also: help [COMMAND], ls, up, quit, !COMMAND of the system's shell. Tab completes.")
        return Outcome.GOOD if code == 0 else Outcome.FAILED


def _without_prompt(text: str) -> str:
    prompt = lexer.PROMPT.match(f"{text} ")
    return text if prompt is None else text[prompt.end() :].lstrip()


def _level_after_crm(level: tuple[str, ...], text: str) -> tuple[str, ...]:
    """Return the level of a command that follows the word `crm`: the top, unless only this level has its name.

    So `crm node standby` means the same in each level, although `node` is also a statement.
    """
    word = "".join(text.split()[:1])
    return level if word not in (*LEVELS, *ABBREVIATIONS, *HELP) and word in command_names(level) else ()


def _where(level: tuple[str, ...], word: str) -> tuple[str, ...]:
    """Return the level in which a command is looked up: this level if it has the name, then the top.

    Short forms follow in the same order.
    """
    if not level or word in command_names(level):
        return level
    if word in LEVELS or word in ABBREVIATIONS:
        return ()
    return level if resolve((*level, word)) is not None else ()


def _advice(level: tuple[str, ...], word: str) -> str:
    """Return what an unknown command may mean: the same one in another level, or a similar one in this level."""
    names = dict.fromkeys((*command_names(level), *LEVELS, *UP, *QUIT))
    meant = resolve(()).elsewhere(word) or difflib.get_close_matches(word.lower(), names, 1)
    return f"did you mean {' or '.join(meant)}?" if meant else "help shows those there are"


def resolve(path: tuple[str, ...]) -> Any:
    """Return the command or level at a path, or None."""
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


def run_block(walker: Walker, text: str) -> tuple[Outcome, str]:
    """Run what was entered at the prompt. Return the last outcome, and the lines that were not run.

    The block ends at a failure, and at a question that the user declines. Later lines rely on the earlier ones.
    """
    shell = walker.shell
    commands = [command for _, command in lines.commands_of(text) if command.strip()]
    for done, command in enumerate(commands, start=1):
        shell.declined = False
        try:
            if len(commands) > 1:
                print(f"{walker.prompt}{_without_prompt(command.strip())}", flush=True)
            shell.set_input_aside()
            outcome = walker.execute(command)
        except KeyboardInterrupt:
            outcome = Outcome.FAILED
        if outcome is not Outcome.GOOD or shell.declined:
            return Outcome.QUIT if outcome is Outcome.QUIT else Outcome.FAILED, "\n".join(commands[done:])
    return Outcome.GOOD, ""


def run_text(shell: Shell, text: str, source: str, path: tuple[str, ...] = ()) -> int:
    """Run a script, and commit its edits at the end. The first failure ends it. Return the exit code."""
    walker = Walker(shell, path, script=True)
    for number, line in lines.commands_of(text):
        outcome = walker.execute(line)
        if outcome is Outcome.FAILED:
            print(f"crm: {source}, line {number}: stopped here", file=sys.stderr)
            return 1
        if outcome is Outcome.QUIT:
            return 0
    return 0 if walker.execute("quit") is Outcome.QUIT else 1
