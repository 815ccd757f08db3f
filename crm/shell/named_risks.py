"""Get a person's acceptance of risks by their names (`crm.admin.commands.risks`). `--force` accepts none."""

import shlex
import sys
from collections.abc import Collection, Iterator

from agents.common.secrecy import covered
from crm.admin.commands.risks import Risk, codes_of
from crm.shell.session import ShellError
from crm.shell.shell import Shell


def require(shell: Shell, risks: Collection[Risk], line: str = "") -> None:
    """Raise ShellError unless `--accept` names each risk, or a person types its code.

    `line`: the command, if the shell does not know how it was typed.
    """
    lacking = [each for each in risks if each.code not in shell.accepted]
    for each in risks:
        if each not in lacking:
            shell.warn(f"warning: {each.text} You have accepted that ({each.code}).")
    if not lacking:
        return
    advice = tuple(_advice(shell, lacking, line))
    told = " ".join(each.text for each in lacking)
    if shell.force or shell.preview or not (sys.stdin.isatty() and sys.stdout.isatty()):
        raise ShellError(f"{told} Nothing was changed.", advice)
    shell.warn("\n  ".join((told, *advice)))
    for code in codes_of(lacking):
        if shell.ask(f"Type {code} to accept this risk, or Enter to stop: ") != code:
            shell.declined = True
            raise ShellError("nothing was changed")


def _advice(shell: Shell, risks: Collection[Risk], line: str) -> Iterator[str]:
    for safe in dict.fromkeys(each.safe for each in risks if each.safe):
        yield f"The safe way:  {safe}"
    options = [word for code in codes_of(risks) for word in ("--accept", code)]
    if "--" in shell.typed:  # No option may follow that word.
        again = shlex.join(("crm", *options, *shell.typed))
    else:
        again = " ".join((shlex.join(("crm", *shell.typed)) if shell.typed else line, *options))
    yield f"To accept the risk:  {covered(again)}" if shell.typed or line else f"To accept the risk, add{again}"
