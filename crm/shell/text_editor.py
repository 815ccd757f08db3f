"""Edit objects as text, in the user's editor or with a program."""

import os
import shlex
import sys
import tempfile
from pathlib import Path

from agents.common.ipc.errors import ApiError
from agents.common.process import programs
from crm.admin.editing import edited_text
from crm.admin.editing.configuration import Configuration, ConfigurationError, Mode
from crm.admin.editing.grammar import show
from crm.admin.editing.grammar.statements import LanguageError, parse
from crm.cib.ownership import Kind
from crm.shell.changes import change
from crm.shell.error_text import text_of
from crm.shell.loading import language_error, load_xml
from crm.shell.reading import current, shell_error
from crm.shell.session import ShellError
from crm.shell.shell import Shell


def edit_text(shell: Shell, objects: list[str]) -> None:
    """Open the objects in the editor. Repeat until the text can be applied, or the user gives up.

    A text that cannot be applied stays in a file, unless the user drops it.
    """
    configuration = current(shell)
    try:
        before = configuration.text(objects)
        shown = [item.identity for item in configuration.select(objects)]
    except ConfigurationError as error:
        raise shell_error(error) from None
    text, seen = before, edited_text.seen_in(before)
    while True:
        shell.set_input_aside()
        text = run_editor(text)
        if text == before:
            shell.say("nothing was changed")
            return
        try:
            apply_edit(shell, text, objects, shown, seen)
        except (ShellError, ApiError) as error:
            shell.warn(f"crm: {text_of(error)}")
            again = shell.ask("Edit again? [Y/n] ") if sys.stdin.isatty() else None
            if again in ("n", "no"):
                raise ShellError("the edit was dropped; nothing was changed") from None
            if again is None:
                raise ShellError(f"the edit was dropped; nothing was changed. Your text is in {_keep(text)}") from None
        else:
            shell.say("edited" if shell.collecting else "committed the edit")
            return


def _keep(text: str) -> str:
    """Write a text to a new file that only this user can read. Return its path."""
    with tempfile.NamedTemporaryFile("w", encoding="utf-8", prefix="crm-edit-", suffix=".crm", delete=False) as file:
        file.write(text)
    return file.name


def apply_edit(
    shell: Shell, text: str, objects: list[str], shown: list[str], seen: dict[str, str] | None = None
) -> None:
    """Replace the shown objects with a text. Objects that are missing in the text are deleted.

    `seen`: the objects when the editor was opened. What others have changed since then stays. A conflict is reported
    once, and then counts as seen.
    """
    try:
        given = parse(text)
    except LanguageError as error:
        raise language_error(error.problems) from None

    def action(configuration: Configuration) -> None:
        existing = {item.identity for item in configuration.objects()}
        left = [name for name in shown if name in existing]
        statements = given
        if seen is not None:
            present = configuration.text() if not objects else configuration.text(left) if left else ""
            try:
                statements = edited_text.merged(seen, text, present)
            except edited_text.EditConflictError as conflict:
                seen.update(conflict.seen)
                raise ShellError(f"{'; '.join(conflict.problems)}. If you edit again, your text replaces it") from None
        identities = {item.identity for item in statements}
        if objects and (gone := [name for name in left if name not in identities]):
            configuration.delete(gone)
        configuration.apply(statements, Mode.UPDATE if objects else Mode.REPLACE, keep=(Kind.CERTIFICATE,))

    change(shell, action)


def run_editor(text: str) -> str:
    words = shlex.split(os.environ.get("VISUAL") or os.environ.get("EDITOR") or "vi")
    with tempfile.TemporaryDirectory(prefix="crm-") as folder:
        path = Path(folder) / "configuration.crm"
        path.touch(mode=0o600)
        path.write_text(text, encoding="utf-8")
        try:
            code = programs.run_attended([*words, path])
        except OSError as error:
            raise ShellError(f"cannot run the editor {words[0]!r}: {error.strerror} (set EDITOR)") from None
        if code != 0:
            raise ShellError(f"the editor {words[0]!r} ended with code {code}; nothing was changed")
        return path.read_text(encoding="utf-8")


def filter_text(shell: Shell, program: str, words: list[str]) -> None:
    """Pass the objects through a program and apply its output.

    The text has one statement a line, or is XML if the first word is `xml`.
    """
    configuration = current(shell)
    as_xml = words[:1] == ["xml"]
    objects = words[1:] if as_xml else words
    try:
        before = configuration.text(objects, as_xml=as_xml)
        shown = [item.identity for item in configuration.select(objects)]
    except ConfigurationError as error:
        raise shell_error(error) from None
    if not as_xml:
        before = before.replace(show.CONTINUED, " ")
    # A filter may ask on the terminal. Its output is decoded strictly, because it becomes the configuration.
    ended = programs.run_raw(
        ("/bin/sh", "-c", program), input=before, capture_output=True, text=True, limit_s=programs.WORK_S
    )
    if ended.returncode != 0:
        lines = ended.stderr.strip().splitlines()
        raise ShellError(f"{program!r} ended with code {ended.returncode}; nothing was changed", tuple(lines[-5:]))
    if ended.stdout == before:
        shell.say("nothing was changed")
        return
    if as_xml:
        load_xml(shell, ended.stdout, program, Mode.UPDATE if objects else Mode.REPLACE)
        return
    apply_edit(shell, ended.stdout, objects, shown)
    shell.say("edited" if shell.collecting else "committed the edit")
