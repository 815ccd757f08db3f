"""Plans `crm unprotect`. A project of Compose also loses its units, and gets its restart policies back.

Theory of operation. `crm.workflows.protect.data.release` brings the data into plain folders, and takes the unit out of
the cluster's care. The nodes remove their parts before the resources are deleted, so a repeated command finds the rest.
The spare comes first. The active node restores the policies before it removes the unit, so one of the two always starts
the project at a boot.
"""

from dataclasses import replace

from agents.common.foreign_text import command_line
from agents.runner.systemd.units import unit_name
from agents.services.compose import facts
from agents.services.compose.facts import Order
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target
from crm.forecast.review.self_starting import units_of
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect.compose import leaving, nodes
from crm.workflows.protect.data import release
from crm.workflows.protect.service import services


def plan(target: Target, configuration: Configuration, name: str) -> Work:
    """Plan `crm unprotect` for any service. Raise WizardError."""
    before = set(units_of(configuration.base))
    project = facts.find_project(unit_name(name)) or name
    named = [each for each in services(configuration.base) if each.name == name]
    # An interrupted command leaves the project's unit at the top level, where it looks like a service.
    if not any(each.element.tag == "group" for each in named) and (
        service := leaving.find_service(configuration.base, project)
    ):
        work = leaving.plan(target, configuration, service, project)
    else:
        is_project = not named and facts.name_unit(name) in before
        work = release.plan(target, configuration, facts.name_unit(name) if is_project else name)
    for project in filter(None, map(facts.find_project, sorted(before - set(units_of(configuration.root))))):
        work = _add_project(work, target, configuration, project)
    return work


def _add_project(work: Work, target: Target, configuration: Configuration, project: str) -> Work:
    members, unit = (
        [each for each in state_in(configuration.base).nodes if not each.is_remote],
        facts.name_unit(project),
    )
    hosts = {each.name: nodes.inspect(target, each.name, Order(project)) for each in members if each.online}
    home = next((node for node, each in hosts.items() if each.has_record or each.running), "")
    if not any(each.port for each in hosts.values()) and not home:
        return work

    keeper = next((each.keeper for each in hosts.values() if each.keeper), project)

    def removing(node: str) -> Action:
        order = Order(project, home=home)
        text = f"Remove the units of {project} from {node}."
        return Action(text, lambda run: nodes.change(run.target, node, "remove", order), "")

    def prove(run: Run) -> Report:
        found = work.proof(run) if work.proof else Report(())
        runs = bool(home) and nodes.inspect(run.target, home, Order(project)).running
        state = (
            f"runs on {home}, with its restart policies" if runs else "is stopped. To start it:  docker compose up -d"
        )
        disable = command_line(("systemctl", "disable", "--now", facts.name_keeper(keeper)))
        left = (
            f"{each.name} is offline. If it has the project, there:  {disable}" for each in members if not each.online
        )
        done = (
            f"The project {project} {state}{'.' * runs}",
            *(each for each in found.done if not each.startswith(unit)),
        )
        return replace(found, done=done, remaining=(*found.remaining, *left))

    step = f"{unit} is then removed, and the containers get their restart policies back."
    actions = map(removing, sorted(hosts, key=lambda node: node == home))
    return replace(work, steps=(*work.steps, step), actions=(*work.actions, *actions), proof=prove)
