"""Carry out, check and commit every change that a command of `crm` makes to the configuration.

`change` carries out one edit. A one-shot command checks the edit, prints what the cluster will do, and commits it. In
the configure level of the interactive shell, edits are collected until `commit`. `change_status` changes values that
end with a node's restart.

The checks run agents and need asyncio. They are imported only where they are used, so that other commands start
quickly.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Collection, Sequence
from copy import deepcopy
from typing import TYPE_CHECKING, Final, TypeVar

from lxml import etree

from crm.cib.report import ReportItem, errors
from crm.editing.configuration import Configuration, ConfigurationError
from crm.editing.review.emptied import emptied
from crm.shell import commit as committing
from crm.shell.session import ShellError
from crm.shell.shell import Shell
from crm.verbs.documents import DocumentTarget

if TYPE_CHECKING:
    from crm.editing.catalogue import Catalogue
    from crm.verbs.target import Target

T = TypeVar("T")
MAX_SHOWN: Final = 50
"""Maximum number of problems that are printed for one edit."""


def current(shell: Shell) -> Configuration:
    """Return the configuration that is being edited, or the current one if nothing is being edited."""
    if shell.pending is not None:
        return shell.pending
    configuration = Configuration(shell.session.query_cib())
    if shell.collecting:
        shell.pending = configuration
    return configuration


def change(
    shell: Shell,
    action: Callable[[Configuration], T],
    *,
    named: Collection[str] = (),
    safe: bool = False,
    wait: bool = False,
) -> T:
    """Carry out one edit of the configuration. Raise ShellError with a list of the problems if it is invalid.

    `action` edits a copy of the configuration. It may call functions of `crm.verbs` with the copy's `target`.
    `named`: the resources and nodes that the command is about. They may stop without a question. `safe`: refuse the
    edit if anything else would stop. `wait`: return when the cluster has carried out the change.
    """
    told = False

    def attempt(configuration: Configuration) -> T:
        nonlocal told
        result = action(configuration)
        if not configuration.erased:
            refuse_emptying(configuration)
        judge(shell, configuration, force=shell.force)
        if shell.preview:
            shell.show_preview(configuration.root)
        if not told:
            tell_plan(shell, configuration, named=named, safe=safe)
            told = True
        return result

    try:
        if shell.collecting:
            return action(current(shell))
        result = committing.transact(shell.session, attempt)
    except ConfigurationError as error:
        raise shell_error(error) from None
    shell.settle(wait=wait)
    return result


def change_status(shell: Shell, verb: Callable[[Target], T], *, named: Collection[str] = ()) -> T:
    """Change the status section, for example a node attribute that ends with the node's restart."""
    if shell.preview or shell.session.live:
        before = shell.session.query_cib()
        document = deepcopy(before)
        verb(DocumentTarget(document, check=False))
        if shell.preview:
            shell.show_preview(document)
        tell_consequences(shell, before, document, named=named)
    return verb(shell.session.target)


def commit(shell: Shell, *, force: bool = False) -> None:
    """Commit the collected edits."""
    if shell.pending is None or not shell.pending.changed:
        shell.say("nothing to commit")
        return
    changed = sorted(shell.pending.changed_ids())
    if not shell.pending.erased:
        refuse_emptying(shell.pending)
    judge(shell, shell.pending, force=force)
    with shell.forcing(force):
        tell_plan(shell, shell.pending)
    shell.pending = committing.commit(shell.session, shell.pending, force=force)
    shell.say(f"committed{': ' + ', '.join(changed[:8]) if changed else ''}{' ...' if len(changed) > 8 else ''}")
    shell.settle()


def shell_error(error: ConfigurationError) -> ShellError:
    """Convert the problems of an edit to a ShellError."""
    if len(error.problems) == 1:
        return ShellError(error.problems[0])
    return ShellError(f"{len(error.problems)} problems; nothing was changed", error.problems)


def tell_plan(
    shell: Shell, configuration: Configuration, *, ask: bool = True, named: Collection[str] = (), safe: bool = False
) -> None:
    """Say what the cluster will do because of an edit (see `tell_consequences`)."""
    if configuration.changed and (shell.session.live or safe):
        tell_consequences(shell, configuration.base, configuration.root, ask=ask, named=named, safe=safe)


def tell_consequences(
    shell: Shell,
    base: etree._Element,
    root: etree._Element,
    *,
    ask: bool = True,
    named: Collection[str] = (),
    safe: bool = False,
    script_goes_on: bool = False,
) -> None:
    """Print what the cluster will do when the configuration `root` replaces `base`.

    At a terminal, ask before a resource stops that is not `named`. `safe`: raise ShellError instead of asking.
    `script_goes_on`: without a terminal, only warn if data would be lost.
    """
    from crm.editing.review import plan
    from crm.verbs import data_loss, losses

    for loss in losses.of_edit(base, root):
        _ask_or_warn(shell, loss.text, ask=ask, in_scripts=loss.now)
    found = plan.of(base, root, limit=None if safe else plan.MAX_RESOURCES)
    for note in found.notes if found else ():
        shell.warn(note)
    if found is None or not found.lines:
        return
    others = found.others(named)
    if safe and others:
        raise ShellError(
            "others would be disturbed; nothing was changed", tuple(line.strip(" *") for line in found.lines)
        )
    shell.warn("The cluster will:")
    for line in found.lines[:MAX_SHOWN]:
        shell.warn(line)
    if len(found.lines) > MAX_SHOWN:
        shell.warn(f"  ... and {len(found.lines) - MAX_SHOWN} more")
    also = f"Also disturbed: {', '.join(others[:8])}{' ...' if len(others) > 8 else ''}. " if named and others else ""
    if ask and others and sys.stdin.isatty() and not shell.force and not shell.confirm(f"{also}Go on?"):
        raise ShellError("nothing was changed")
    if ending := found.lost(named):
        it = "it stops" if len(ending) == 1 else "they stop"
        _ask_or_warn(shell, f"No node can run {', '.join(ending)} then: {it}.", ask=ask, in_scripts=False)
    if found.unwatched:
        _ask_or_warn(shell, found.unwatched, ask=ask, in_scripts=False)
    lost = data_loss.of(base, found.steps)
    if lost and (shell.force or (script_goes_on and not sys.stdin.isatty())):
        shell.warn(f"warning: {lost}")
    elif lost and not shell.confirm(f"{lost} Go on?"):
        raise ShellError("nothing was changed")


def _ask_or_warn(shell: Shell, loss: str, *, ask: bool, in_scripts: bool) -> None:
    """Ask whether to accept a loss. Raise ShellError if the answer is no.

    Scripts only get a warning, unless the loss happens at once (`in_scripts`): then they need --force. With --force,
    the loss is printed, too.
    """
    if not ask or shell.force or not (in_scripts or sys.stdin.isatty()):
        shell.warn(loss)
    elif not shell.confirm(f"{loss} Go on?"):
        raise ShellError("nothing was changed")


def refuse_emptying(configuration: Configuration) -> None:
    """Raise ShellError if the edit removes all of several resources. Only `crm configure erase` may do this."""
    if refusal := emptied(configuration):
        raise ShellError(refusal)


def judge(shell: Shell, configuration: Configuration, *, force: bool) -> None:
    """Print the problems that the edit adds. Raise ShellError if there are errors.

    `force` overrides errors about agents. An invalid configuration is never written.
    """
    if not configuration.changed:
        return
    from crm.editing.review import checks

    invalid = checks.new_items(configuration)
    doubtful = list(checks.new_agent_items(configuration, catalogue()))
    items = [*invalid, *doubtful, *(() if errors(invalid) else checks.new_relations(configuration))]
    wrong = errors(items)
    if errors(invalid) or (wrong and not force):
        also = "" if errors(invalid) else " (--force commits it nevertheless)"
        raise ShellError(
            f"{counted(len(wrong), 'error')} in the configuration; nothing was changed{also}", tuple(lines_of(items))
        )
    for line in lines_of(items):
        shell.warn(line)
    from crm.editing.review.data_risks import new_risks

    for advice in new_risks(configuration.base, configuration.root)[:MAX_SHOWN]:
        shell.warn(f"warning: {advice.element}: {advice.message}")
    if shell.session.live:
        from crm.verbs import fencing, secrets

        for text in fencing.new_duels(shell.live, configuration.base, configuration.root):
            shell.warn(f"warning: cluster: {text}")
        known = set(secrets.referred_to(configuration.base))
        new = [each for each in secrets.referred_to(configuration.root) if each not in known]
        for text in secrets.lacking(shell.live.target, new)[:MAX_SHOWN]:
            shell.warn(f"warning: {text}")


def may_commit(shell: Shell, configuration: Configuration) -> bool:
    """Return whether there are collected edits that a commit would accept.

    In this case `verify` does not end a script, even if the configuration had problems before.
    """
    if not shell.collecting or not configuration.changed:
        return False
    from crm.editing.review import checks

    if errors(checks.new_items(configuration)):
        return False
    return shell.force or not errors(list(checks.new_agent_items(configuration, catalogue())))


def lines_of(items: Sequence[ReportItem]) -> list[str]:
    lines = [f"{item.severity}: {item.element}: {item.message}" for item in items[:MAX_SHOWN]]
    if len(items) > MAX_SHOWN:
        lines.append(f"... and {len(items) - MAX_SHOWN} more")
    return lines


def counted(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


def catalogue() -> Catalogue:
    """Return the catalogue of the agents that are installed on this node."""
    from crm.editing.catalogue import Installed

    return Installed()
