"""Run a wizard. Statements alone are an ordinary edit, also of a file. `crm.shell.run_workflow` does all else."""

from collections.abc import Mapping
from dataclasses import replace

from agents.common import secret_input
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs.target import Target
from crm.shell import changes, loading, reading, run_workflow
from crm.shell.session import ShellError
from crm.shell.shell import Shell
from crm.workflows.driver.plan import Report, Work
from crm.workflows.protect import preparing, wizards
from crm.workflows.wizards import plans
from crm.workflows.wizards.recipes import Recipe


class _Dialog(run_workflow.Dialog):
    def report(self, report: Report) -> None:
        for line in (*report.done, *report.unproven, *report.remaining):
            self.shell.warn(line)


def statements(shell: Shell, recipe: Recipe, values: Mapping[str, str]) -> str:
    """Return what a wizard would configure. Raise ApiError with the prerequisites that are missing."""
    if recipe.is_routed:
        return plans.of_statements(reading.current(shell).root, recipe, values).text
    if not recipe.is_database:
        return wizards.add_statements(recipe, values).fill(values)  # It needs no session.
    work = preparing.plan_wizard(shell.live, recipe, values)
    for step in work.steps:
        shell.warn(step)
    return work.text


def run(shell: Shell, recipe: Recipe, values: Mapping[str, str], source: str, mode: Mode) -> str:
    """Return the statements that were applied."""
    if recipe.is_database and (shell.collecting or mode is Mode.REPLACE):
        raise ShellError(f"{recipe.name} changes the nodes at once; type in a shell:  crm script run {recipe.name} ...")
    if recipe.is_routed and values.get("password") == "-":
        try:
            values = {**values, "password": secret_input.ask("password")}
        except ValueError as error:
            raise ShellError(str(error)) from None
    request = wizards.read_request(recipe, values) if mode is Mode.CREATE else None
    if not (recipe.is_database or ((recipe.is_routed or request) and shell.session.live and not shell.collecting)):
        return _load(shell, recipe, values, source, mode)

    def plan(target: Target, configuration: Configuration) -> Work:
        if request:
            work = wizards.plan(target, configuration, request)
            return replace(work, text=configuration.text(sorted(configuration.changed_ids())))
        work = preparing.plan_wizard(target, recipe, values, mode)
        if work.edit:
            work.edit(configuration.root)
        return work

    if text := run_workflow.carry_out(_Dialog(shell), plan).text:
        shell.say(f"committed {changes.counted(len(parse(text)), 'object')} from {source}")
    shell.settle()
    return text


def _load(shell: Shell, recipe: Recipe, values: Mapping[str, str], source: str, mode: Mode) -> str:
    if wizards.read_request(recipe, values):
        recipe = wizards.add_statements(recipe, values, reading.current(shell).root)
    if shell.session.live:
        wizards.check_address(shell.live, recipe, values)
    text = recipe.fill(values) if not recipe.is_routed else ""
    if recipe.is_routed or mode is not Mode.REPLACE:
        work = plans.of_statements(reading.current(shell).root, recipe, values)
        for warning in work.warnings:
            shell.warn(f"warning: {warning}")
        if work.actions and not shell.preview:  # The nodes need a password before the collected edits are committed.
            replace(work, edit=None, proof=None).perform(shell.live, "crm")
        text = work.text
    if text or not recipe.is_routed:
        loading.load_text(shell, text, source, mode)
    return text
