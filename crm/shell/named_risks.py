"""Get a person's acceptance of risks by their names (`crm.admin.commands.risks`). `--force` accepts none."""

import sys
from collections.abc import Collection, Sequence

from agents.common.foreign_text import command_line
from agents.common.secrecy import covered
from crm.admin.commands.risks import Risk, advice, codes_of, options_for
from crm.shell.session import ShellError
from crm.shell.shell import Shell


def require(
    shell: Shell, risks: Collection[Risk], *, force: bool = False, asks: bool = False, dry: bool = False
) -> frozenset[str]:
    """Return the codes of the risks. Raise ShellError unless `--accept` names each, or a person types it.

    `force`: the command's own option. `asks`: a question follows, for which a script needs `--force`, too. `dry`:
    nothing will be changed, as in a preview.
    """
    lacking = [each for each in risks if each.code not in shell.accepted]
    for each in risks:
        if each not in lacking:
            shell.warn(f"warning: {each.text} You have accepted that ({each.code}).")
    if lacking:
        forced = force or shell.force
        more = ("--force",) if asks and not forced and not sys.stdin.isatty() else ()
        ways = advice(lacking, _again(shell.typed, (*more, *options_for(lacking))))
        told = " ".join(each.text for each in lacking)
        if forced or not sys.stdin.isatty():
            raise ShellError(f"{told} Nothing was changed.", ways)
        shell.warn("\n  ".join((told, *ways)))
        if not (dry or shell.preview):
            _ask(shell, codes_of(lacking))
    return frozenset(codes_of(risks))


def _ask(shell: Shell, codes: Sequence[str]) -> None:
    for code in codes:
        if shell.ask(f"Type {code} to accept this risk, or Enter to stop: ") != code:
            shell.declined = True
            raise ShellError("nothing was changed")


def _again(typed: Sequence[str], options: Sequence[str]) -> str:
    if not typed:  # The commit at the end of a script.
        return f"add {command_line(options)}"
    words = (*options, *typed) if "--" in typed else (*typed, *options)  # No option may follow "--".
    return covered(command_line(("crm", *words)))
