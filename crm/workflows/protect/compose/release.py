"""Plans `crm unprotect`. A project of Compose also loses its units, and gets its restart policies back.

Theory of operation. `crm.workflows.protect.data.release` brings the data into plain folders, and takes the unit out of
the cluster's care. The nodes remove their parts before the resources are deleted, so a repeated command finds the rest.
The spare comes first. The active node restores the policies before it removes the unit, so one of the two always starts
the project at a boot.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from agents.common.foreign_text import command_line
from agents.runner.systemd.units import unit_name
from agents.services.compose import facts
from agents.services.compose.facts import Host, Order
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target
from crm.forecast.review.self_starting import units_of
from crm.policy.reasons.words import listed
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
    projects = list(filter(None, map(facts.find_project, sorted(before - set(units_of(configuration.root))))))
    return _add_projects(work, target, configuration, projects) if projects else work


def _add_projects(work: Work, target: Target, configuration: Configuration, projects: Sequence[str]) -> Work:
    members = [each for each in state_in(configuration.base).nodes if not each.is_remote]
    answers = {each.name: nodes.inspect_all(target, each.name, map(Order, projects)) for each in members if each.online}
    orders, keepers = _list_installed(projects, answers)
    if not orders:
        return work
    units, homes = tuple(facts.name_unit(each.name) for each in orders), {each.home for each in orders}

    def removing(node: str) -> Action:
        text = f"Remove the units of {listed([each.name for each in orders])} from {node}."
        return Action(text, lambda run: nodes.change(run.target, node, "remove", orders), "")

    def prove(run: Run) -> Report:
        found = work.proof(run) if work.proof else Report(())
        disable = command_line(("systemctl", "disable", "--now", *sorted(keepers)))
        left = (
            f"{each.name} is offline. If it has the project, there:  {disable}" for each in members if not each.online
        )
        done = (*_describe(run.target, orders), *(each for each in found.done if not each.startswith(units)))
        return replace(found, done=done, remaining=(*found.remaining, *left))

    steps = (f"{each} is then removed, and the containers get their restart policies back." for each in units)
    actions = map(removing, sorted(answers, key=homes.__contains__))
    return replace(work, steps=(*work.steps, *steps), actions=(*work.actions, *actions), proof=prove)


def _list_installed(projects: Sequence[str], answers: Mapping[str, Sequence[Host]]) -> tuple[list[Order], set[str]]:
    """Return an order for each project of which a node still has something, and the units of their keepers."""
    orders, keepers = [], set()
    for place, project in enumerate(projects):
        hosts = {node: each[place] for node, each in answers.items()}
        home = next((node for node, each in hosts.items() if each.has_record or each.running), "")
        if home or any(each.port for each in hosts.values()):
            orders.append(Order(project, home=home))
            keepers.add(facts.name_keeper(next((each.keeper for each in hosts.values() if each.keeper), project)))
    return orders, keepers


def _describe(target: Target, orders: Sequence[Order]) -> Iterator[str]:
    running = set()
    for home in {each.home for each in orders} - {""}:
        found = nodes.inspect_all(target, home, (Order(each.name) for each in orders if each.home == home))
        running |= {each.name for each in found if each.running}
    for each in orders:
        if each.name in running:
            yield f"The project {each.name} runs on {each.home}, with its restart policies."
        else:
            yield f"The project {each.name} is stopped. To start it:  docker compose up -d"
