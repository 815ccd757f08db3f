"""Implement `crm cluster accept` and `unaccept`."""

from collections.abc import Mapping, Sequence
from typing import Annotated

import typer

from crm.shell.cluster.level import app
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
lazy from crm.admin.commands.findings import Accept, Unaccept
lazy from crm.admin.verbs.resources import state_in
lazy from crm.health.finding import Finding
lazy from crm.policy.replicas import accepted_stores
lazy from crm.shell.changes import carry_out

Words = Annotated[
    list[str] | None,
    typer.Argument(metavar="[FINDING...]", help="Its id. Or its code, resource, node or file, until only one fits."),
]


@app.command()
def accept(
    context: typer.Context,
    words: Words = None,
    lasting: Annotated[str, typer.Option("--for", metavar="TIME", help="End it after this time (2h, 7d).")] = "",
) -> None:
    """Accept one finding: it stays visible, but neither spoils the health nor sends alerts. Without one, list them."""
    shell = shell_of(context)
    faults = _faults(shell)
    if not words and not lasting:
        offered = {name: each for name, each in faults.items() if each.is_acceptable or each.accepted}
        shell.say(_listed({**_accepted(shell), **offered}) or "There is no finding to accept.")
        return
    found = faults[_one(faults, words or (), "finding")]
    if not (found.is_acceptable or found.accepted):
        raise ShellError(f"{found.code} cannot be accepted, because the health must show it:  crm help {found.code}")
    until = carry_out(shell, Accept(found.id, lasting))
    shell.say(f"{found.id} is accepted {f'until {until}' if until else 'for good'}")


@app.command()
def unaccept(context: typer.Context, words: Words = None) -> None:
    """Let an accepted finding count again."""
    shell = shell_of(context)
    faults = _faults(shell)
    name = _one({each: faults.get(each) for each in _accepted(shell)}, words or (), "accepted finding")
    carry_out(shell, Unaccept(name))
    shell.say(f"{name} is no longer accepted")


def _faults(shell: Shell) -> dict[str, Finding]:
    from crm.shell.cluster.health import examine

    return {each.id: each for each in examine(shell).findings if each.is_fault}


def _accepted(shell: Shell) -> dict[str, None]:
    return dict.fromkeys(accepted_stores.read_acceptances(state_in(shell.live.query_cib())))


def _one(findings: Mapping[str, Finding | None], words: Sequence[str], kind: str) -> str:
    """Return the id of the only finding that has all these words among its fields."""
    fitting = {
        name: each
        for name, each in findings.items()
        if words
        and all(
            word and word in (name, *((*each.identity, *each.other_names.splitlines()) if each else ()))
            for word in words
        )
    }
    if len(fitting) == 1:
        return next(iter(fitting))
    if not findings:
        raise ShellError(f"there is no {kind}")
    problem = f"{len(fitting)} {kind}s fit" if fitting else f"no {kind} fits"
    raise ShellError(f"{problem} {' '.join(words)!r}; expected one of these ids:\n{_listed(fitting or findings)}")


def _listed(findings: Mapping[str, Finding | None]) -> str:
    lines = []
    for name, each in findings.items():
        fields = dict.fromkeys(filter(None, each.identity[1:])) if each else ()
        lines += ["  ".join((name, *fields)), f"    {each.cause if each else 'Accepted, and not found at present.'}"]
    return "\n".join(lines)
