"""Run the prompt: read lines with completion and history, and pass them to the walker. Or run a script instead."""

import os
import sys
import threading
from pathlib import Path
from typing import Final

lazy from prompt_toolkit import PromptSession
lazy from prompt_toolkit.history import FileHistory, History, InMemoryHistory
lazy from prompt_toolkit.layout.processors import TabsProcessor
lazy from prompt_toolkit.shortcuts import CompleteStyle

from crm.shell import textfile
from crm.shell.changes import counted
from crm.shell.prompt import lines
from crm.shell.prompt.walker import Outcome, Walker, run_block, run_text
from crm.shell.session import ShellError
from crm.shell.shell import Shell
lazy from crm.shell.prompt.keyboard import Keyboard
lazy from crm.shell.prompt.lazy_completer import LazyCompleter

HISTORY: Final = "~/.local/state/vigil/crm_history"


def begin(shell: Shell) -> int:
    """Run a script from a file or a pipe, or else the interactive prompt.

    Return the exit code.
    """
    path, file = shell.start or (), shell.script
    shell.start = shell.script = None
    try:
        if file is not None:
            return run_text(shell, textfile.read(file), "standard input" if file == "-" else file)
        if not sys.stdin.isatty():
            text = textfile.read("-")
            if not text:
                # A person would otherwise see no output at all if the terminal is not recognised.
                words = " ".join(("crm", "help", *path))
                print(f"crm: no commands came from standard input; {words} lists them", file=sys.stderr)
            return run_text(shell, text, "standard input", path)
    except ShellError as error:
        print(f"crm: {error}", file=sys.stderr)
        return 1
    return loop(shell, path, Keyboard(sys.stdin))


def _prepare() -> None:
    import crm.shell.commands.configure
    import crm.shell.prompt.completion  # noqa: F401


def loop(shell: Shell, path: tuple[str, ...] = (), keyboard: Keyboard | None = None) -> int:
    """Ask for lines and run them, until `quit` or the end of input. Return the exit code."""
    walker = Walker(shell, path)
    history: History = InMemoryHistory()
    file = Path(os.environ.get("CRM_HISTORY_FILE", HISTORY)).expanduser()
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch(mode=0o600)
        history = FileHistory(str(file))
    except OSError:
        pass
    prompt: PromptSession[str] = PromptSession(
        input=keyboard,
        input_processors=[TabsProcessor(char1=" ", char2=" ")],
        history=history,
        completer=LazyCompleter(walker),
        complete_while_typing=False,
        complete_style=CompleteStyle.READLINE_LIKE,
    )

    def shown(_: object) -> None:
        # The modules for the first command are loaded while the user types, so that the prompt appears at once.
        prompt.app.after_render.remove_handler(shown)
        threading.Thread(target=_prepare, daemon=True).start()

    prompt.app.after_render.add_handler(shown)
    if keyboard is not None:
        shell.set_input_aside = keyboard.set_aside
    while True:
        outcome, rest = run_block(walker, _read(prompt, walker))
        if outcome is not Outcome.GOOD:
            rest = f"{rest}\n{keyboard.take_waiting() if keyboard else ''}".strip()
        if rest:
            history.append_string(rest)
            left = counted(len(rest.splitlines()), "more line")
            shell.warn(f"crm: stopped here, and did not run {left}. The Up key recalls the rest.")
        if outcome is Outcome.QUIT:
            return 0


def _read(prompt: PromptSession[str], walker: Walker) -> str:
    """Return a typed command or a pasted block, with its continuation lines."""
    try:
        text = lines.single_spaced(prompt.prompt(walker.prompt))
        while lines.is_unfinished(text):
            text += "\n" + lines.single_spaced(prompt.prompt("> "))
    except KeyboardInterrupt:
        return ""
    except EOFError:
        print()
        return "quit"
    return text
