"""Carry out a wizard: check, ask, prepare the nodes, commit, and wait for a database."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from crm.editing.configuration import Mode
from crm.shell import changes, loading
from crm.shell.session import ShellError
from crm.shell.shell import Shell
from crm.wizards import plans, routed
from crm.wizards.recipes import Recipe

READY_S: Final = 600
"""Time that the command waits for a new database. A longer copy goes on without it."""
ROUTED_S: Final = 60
"""Time that it waits for routers. A router's OSPF may wait 40 s before its first session on a link."""


def statements(shell: Shell, recipe: Recipe, values: Mapping[str, str]) -> str:
    """Return what a wizard would configure. Raise ApiError with the prerequisites that are missing."""
    if recipe.is_routed:
        return plans.of_statements(changes.current(shell).root, recipe, values).text
    return _plan(shell, recipe, values).text


def run(shell: Shell, recipe: Recipe, values: Mapping[str, str], source: str, mode: Mode) -> str:
    """Return the statements that were applied."""
    if recipe.is_database and (shell.collecting or mode is Mode.REPLACE):
        raise ShellError(f"{recipe.name} changes the nodes at once; type in a shell:  crm script run {recipe.name} ...")
    if recipe.is_routed:
        return _route(shell, recipe, values, source, mode)
    plan = _plan(shell, recipe, values)
    if not recipe.is_database and mode is not Mode.REPLACE:
        plan = plans.of_statements(changes.current(shell).root, recipe, values)
    for warning in plan.warnings:
        shell.warn(f"warning: {warning}")
    cost = " ".join(plan.questions)
    if shell.preview:
        for question in plan.questions:
            shell.warn(f"warning: {question}")
    elif cost and not shell.sure(f"{cost} Go on?", cost=cost):
        raise ShellError("nothing was changed")
    elif plan.request:
        shell.warn("Preparing the servers ...")
        plan.prepare(shell.session.target)
    loading.load_text(shell, plan.text, source, mode)
    if plan.request:
        _wait(shell, recipe.complete(values), plan.request["servers"].split())
    return plan.text


def _route(shell: Shell, recipe: Recipe, values: Mapping[str, str], source: str, mode: Mode) -> str:
    """Set up a routed address, and wait until the routers have it."""
    from agents import secret_input
    from crm.verbs import catching_up

    if values.get("password") == "-":
        try:
            values = {**values, "password": secret_input.read("password")}
        except ValueError as error:
            raise ShellError(str(error)) from None
    plan = plans.of_statements(changes.current(shell).root, recipe, values)
    for warning in plan.warnings:
        shell.warn(f"warning: {warning}")
    if plan.given_secrets and not shell.preview:
        if not shell.session.live:
            raise ShellError("the nodes keep the password, so it needs a running cluster and no file")
        plan.prepare(shell.session.target)
    if plan.text:
        loading.load_text(shell, plan.text, source, mode)
    if shell.session.live and not shell.preview and not shell.collecting:
        name = recipe.complete(values)["id"]
        shell.warn(f"Waiting up to {ROUTED_S} s for the routers ...")
        if left := catching_up.wait(lambda: routed.lacking(shell.session.query_cib(), name), ROUTED_S):
            raise ShellError(f"{name} is configured, but not ready: {left} The nodes keep trying; see:  crm status")
        shell.warn(f"The routers have the route to {values['ip']}.")
    return plan.text


def _plan(shell: Shell, recipe: Recipe, values: Mapping[str, str]) -> plans.Plan:
    if not recipe.is_database:
        return plans.Plan(recipe.fill(values))  # It needs no session.
    if not shell.session.live:
        raise ShellError(f"{recipe.name} has to ask the nodes, so it needs a running cluster and no file")
    plan = plans.plan(shell.session.target, recipe, values)
    for step in plan.steps:
        shell.warn(step)
    return plan


def _wait(shell: Shell, values: Mapping[str, str], servers: list[str]) -> None:
    from crm.verbs import catching_up
    from crm.wizards.readiness import lacking

    identity = values["id"]
    if left := catching_up.wait(lambda: lacking(shell.session.query_cib(), identity, servers), READY_S, shell.warn):
        raise ShellError(f"{identity} is configured, but not ready yet: {left} The cluster goes on; see:  crm status")
    shell.warn(f"{identity} serves at {values['ip']}, and each standby follows.")
