"""Implement `crm rehearse`: say what each possible fault of a node, a resource, the tie-breaker or the network would do
to the services."""

import json
import sys
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer
from lxml import etree

from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
lazy from agents.runner.diagnosis.hints import package_of
lazy from crm.admin.editing.configuration import Configuration, Mode
lazy from crm.admin.editing.grammar import statements
lazy from crm.admin.verbs import agents, nodes
lazy from crm.forecast.rehearsal import assumed
lazy from crm.forecast.rehearsal.inputs import of_cluster, of_file, with_deadtime
lazy from crm.forecast.rehearsal.run import Question
lazy from crm.forecast.review.problems import Use, of_configuration
lazy from crm.shell.commandline.tree import script
lazy from crm.shell.pages import rehearsal
lazy from crm.shell.verification import as_advice

app = typer.Typer(add_completion=False)


@app.command()
def rehearse(
    context: typer.Context,
    double: Annotated[bool, typer.Option("--double", help="Also every pair of faults, one after the other.")] = False,
    half_dead: Annotated[
        bool, typer.Option("--half-dead", help="Instead: pulled cables, and disks that fail or hang, on living nodes.")
    ] = False,
    changed: Annotated[
        Path | None,
        typer.Option("--with", help="Assume that the configure statements in this file had been loaded (update)."),
    ] = None,
    page: Annotated[Path | None, typer.Option("--html", help="Write a page with every fault and service, too.")] = None,
    everything: Annotated[bool, typer.Option("--all", help="Show harmless faults, too.")] = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON, with all faults.")] = False,
) -> None:
    """Show what each single fault would do to the services. Exit code 1: a service is down, or would be."""
    from crm.forecast.rehearsal.run import rehearse

    shell = shell_of(context)
    if half_dead and double:
        raise ShellError("--half-dead plays single faults; expected it without --double")
    cib = shell.session.query_cib()
    if changed is not None:
        cib = _with(shell, cib, changed)
    unfenced = [line for each in of_configuration(cib, Use.REHEARSAL) for line in as_advice(each)]
    absent = _without_agents(shell, cib)
    result = rehearse(replace(_question(shell, cib, double=double), half_dead=half_dead), _progress())
    if as_json:
        shell.say(json.dumps({**rehearsal.as_json(result), "warnings": [*absent, *unfenced]}, indent=2))
    else:
        for line in rehearsal.describe(result, everything=everything):
            shell.say(line, rehearsal.MARKS)
        for line in [*absent, *unfenced]:
            shell.say(line)
    if page is not None:
        try:
            page.write_text(rehearsal.html(result, shell.session.name), encoding="utf-8")
        except OSError as error:
            raise ShellError(f"cannot write {page}: {error.strerror}") from None
        (shell.warn if as_json else shell.say)(f"wrote {page}")
    if result.fails:
        raise typer.Exit(1)


def _question(shell: Shell, cib: etree._Element, *, double: bool) -> Question:
    if not shell.session.live:
        return of_file(cib, double=double)
    return with_deadtime(shell.live, of_cluster(shell.live, cib, double=double))


def _without_agents(shell: Shell, cib: etree._Element) -> list[str]:
    """Change the CIB so that this node cannot run resources whose agents it does not have.

    Return a line for each missing agent. The missing agents of other nodes are known from their probes.
    """
    missing = agents.absent(cib) if shell.session.live and not shell.host else {}
    if not missing:
        return []
    here = nodes.name_of(shell.live, None)
    assumed.agents_are_missing(cib, here, missing, int(time.time()))
    lines = []
    for agent in dict.fromkeys(missing.values()):
        names = ", ".join(name for name, its in missing.items() if its == agent)
        package = package_of(agent.standard, agent.provider)
        hint = f"; on {here}: apt install --reinstall {package}" if package else ""
        lines.append(f"{here} cannot run {names}: agent {agent} is not installed there{hint}")
    return lines


def _with(shell: Shell, cib: etree._Element, path: Path) -> etree._Element:
    """Return the CIB as it would be after `configure load update FILE`."""
    configuration = Configuration(cib)
    try:
        configuration.apply(statements.parse(script(str(path)), str(path)), Mode.UPDATE)
    except ValueError as error:
        first, *others = str(error).splitlines()
        raise ShellError(first, tuple(others)) from None
    return configuration.root


def _progress() -> Callable[[int, int], None]:
    """Return a function that shows the progress on a terminal. It prints nothing into a file or a pipe."""

    def show(done: int, of: int) -> None:
        end = "\r\033[K" if done == of else ""
        sys.stderr.write(f"\r{done} of {of} faults{end}")
        sys.stderr.flush()

    return show if sys.stderr.isatty() else lambda done, of: None
