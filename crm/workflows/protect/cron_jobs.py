"""Lets the cron jobs of a service run only on its node. `agents.services.units.cron_jobs` says how.

The nodes get the unit before the commit, which adds it as the last member of the group. So no other member restarts.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from lxml.etree import _Element

from agents.common.formats.step_values import known
from agents.services.units.facts import CRON_PREFIX, CronFiles, is_cron_unit
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.lifecycle import resource_in
from crm.admin.verbs.target import Target
from crm.cib.settings import Reader
from crm.policy.reasons.words import listed
from crm.workflows.driver.plan import Action, Run, Work
from crm.workflows.protect import nodes, resources
from crm.workflows.protect.nodes import Survey
from crm.workflows.protect.service import Service, services, staying
from crm.workflows.protect.work import refusal
from crm.workflows.steps.orders import Application

LIMIT_S: Final = 90
"""The time that systemd gives the unit for its start, and for its stop."""


def applications(units: Iterable[str]) -> list[str]:
    """Return the units without the one for cron jobs."""
    return [each for each in units if not is_cron_unit(each)]


def folder_of(unit: str) -> str:
    return f"/etc/{unit.removesuffix('.service')}"


def added_to(work: Work, target: Target, configuration: Configuration, hosts: Survey, files: Sequence[str]) -> Work:
    """Return a plan that also takes these files over from the system's cron. Raise WizardError."""
    if not files:
        return work
    service = Service.of(Reader(configuration.root), resource_in(configuration.root, work.name))
    unit = next(filter(is_cron_unit, service.units), f"{CRON_PREFIX}{work.name}.service")
    found = {node: _inspect(target, node, unit, files) for node in hosts.machines}
    if problems := list(_problems(configuration.root, service, unit, hosts, found, files)):
        raise refusal(work.name, problems)

    def write(cib: _Element) -> None:
        if unit not in service.units:
            resource_in(cib, work.name).append(resources.unit_in(Configuration(cib, cib), unit, None, LIMIT_S, LIMIT_S))

    def edit(cib: _Element) -> None:
        if work.edit:
            work.edit(cib)
        write(cib)

    write(configuration.root)
    due = [node for node, each in found.items() if each.is_due]
    step = f"The jobs of {', '.join(files)} move to {folder_of(unit)} on {listed(due)}."
    step += f" {unit} runs them on the active node."
    lacking = (
        f"{node} lacks {file}, so these jobs do not run there. Copy the file to it, and repeat the command."
        for node, each in found.items()
        for file in files
        if file not in each.present
    )
    return replace(
        work,
        steps=(*work.steps, *([step] if due else [])),
        actions=(*work.actions, *(_taking(node, unit, files, is_new=unit not in service.units) for node in due)),
        edit=edit,
        warnings=(*work.warnings, *lacking),
    )


def _inspect(target: Target, node: str, unit: str, files: Sequence[str]) -> CronFiles:
    answer = nodes.call(target, "application.inspect", node, "cron", Application((unit,), cron=files))
    found: CronFiles = known(CronFiles, answer)
    return found


def _problems(
    cib: _Element, service: Service, unit: str, hosts: Survey, found: Mapping[str, CronFiles], files: Sequence[str]
) -> Iterator[str]:
    yield from (f"{node} is offline, and its cron would go on with the jobs" for node in hosts.absent)
    yield from (f"{node}: {text}" for node, each in found.items() for text in each.problems)
    for other in (each for each in services(cib) if unit in each.units and each.name != service.name):
        yield f"{unit} belongs to {other.name}; expected another --name"
    if not any(each.problems for each in found.values()):
        present = {file for each in found.values() for file in each.present}
        yield from (f"no node has jobs in {file}" for file in files if file not in present)


def _taking(node: str, unit: str, files: Sequence[str], *, is_new: bool) -> Action:
    def take(run: Run) -> None:
        nodes.change(run.target, node, "take-cron", Application((unit,), cron=files))

    def give(run: Run) -> None:
        nodes.change(run.target, node, "give", Application((unit,)))

    def owners(cib: _Element) -> list[str]:
        return staying(cib, (each.units[unit] for each in services(cib) if unit in each.units))

    return Action(f"Take {', '.join(files)} over from cron on {node}.", take, give if is_new else "", owners)
