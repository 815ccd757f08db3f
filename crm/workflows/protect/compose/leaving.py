"""Takes one project out of a service that has others. It stays on its node, with its data in plain folders.

Theory of operation. `crm.workflows.protect.release` takes the unit out of the group first, and deletes its resource
last. In between, the project's folders leave the mirror or the volume, and the nodes remove its unit. So a repeated
command finds the resource, and goes on.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.services.compose import facts
from agents.services.compose.facts import Host, Order
from agents.storage.drbd.facts import overlap
from agents.storage.mirror.scope import is_within
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.resources import find, places, state_in
from crm.admin.verbs.target import Target, read
from crm.config.releases import too_old
from crm.workflows.driver import driver
from crm.workflows.driver.plan import Action, Run, Work
from crm.workflows.protect import release
from crm.workflows.protect.compose import members, mirror, nodes
from crm.workflows.protect.data import dropping, resources
from crm.workflows.protect.folders import adopt as folders
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.folders.resources import mirrors
from crm.workflows.protect.service import Service, services
from crm.workflows.wizards.recipes import WizardError


def find_service(cib: _Element, project: str) -> Service | None:
    """Return the service that a project would leave behind; None if the project is a whole service."""
    known = services(cib)
    own = next((each for each in known if project in members.list_projects(each)), None)
    if own is None or own.element.tag == "group":
        return own if own and len(members.list_projects(own)) > 1 else None
    # An interrupted command has taken it out of its group.
    record, left = facts.locate_record(project), resources.find_departure(cib, own.name)
    names = [each.service for each in mirrors(cib) if record in each.listed("paths")]
    names += [
        each.service for each in resources.every(cib) if record in each.folders or (left and left[0] == each.name)
    ]
    return next((each for each in known if each.name in names and each is not own), None)


def plan(target: Target, configuration: Configuration, service: Service, project: str) -> Work:
    """Plan the way of the project's unit and folders. Raise WizardError."""
    cib, unit = configuration.base, facts.name_unit(project)
    state, title = state_in(cib), f"{project} cannot leave {service.name} yet; nothing was changed"
    primitive = next(each.units[unit].get("id", "") for each in services(cib) if unit in each.units)
    parts, left = resources.of_service(cib, service.name), resources.find_departure(cib, primitive)
    home = left[1] if left else next((each.node for each in places(find(state, service.name))), "")
    if not home:
        raise WizardError(title, [f"{service.name} runs on no node; see:  crm why {service.name}"])
    followed = parts.folders if parts else mirror.list_folders(cib, service.name)
    own: Sequence[str] = ()
    if not left:
        hosts = _inspect(target, home, {project, *members.list_projects(service)})
        own = [each for each in followed if each in (*hosts[project].survey.folders, facts.locate_record(project))]
        if problems := list(_list_obstacles(project, home, hosts, followed)):
            raise WizardError(title, problems)
    work = replace(release.plan(target, configuration, unit), line=command_line(("crm", "unprotect", unit)))
    if not parts:
        steps = tuple(f"{each} is no longer copied." for each in own)
        return replace(work, steps=(*work.steps, *steps), actions=(*work.actions, _unmirroring(service.name, own)))

    def ordering(step: str, text: str) -> Action:
        order = Order(project, stop_s=facts.START_S)
        return Action(text, lambda run: nodes.change(run.target, home, step, [order]), "")

    drop = dropping.plan(target, cib, parts, dropping.Part(primitive, unit, home, own), title)
    actions = (*drop.actions(ordering("pause", f"Stop {project}.")), ordering("resume", f"Start {project} on {home}."))
    cost = f"{project} will stop while its last changes are copied, and the rest of {service.name} will restart."
    return replace(
        work,
        steps=(*work.steps, *drop.steps),
        questions=(*work.questions, *[cost] * bool(own)),
        actions=(*work.actions, *actions),
    )


def _inspect(target: Target, home: str, projects: set[str]) -> dict[str, Host]:
    folders = {each.name: each.folder for each in nodes.inspect(target, home, Order(min(projects))).projects}
    asked = [Order(each, folders.get(each, "")) for each in sorted(projects)]
    return dict(zip(sorted(projects), nodes.inspect_all(target, home, asked), strict=True))


def _list_obstacles(project: str, home: str, hosts: Mapping[str, Host], followed: Sequence[str]) -> Iterator[str]:
    if hosts[project].is_older:
        yield too_old(home)
    # Without its files, nobody knows which folders a project needs.
    for name, host in (pair for pair in hosts.items() if not pair[1].survey.folders):
        yield from (f"{name}: {each}" for each in (host.problem, *host.survey.problems) if each)
    for folder in hosts[project].survey.folders:
        users = [
            name
            for name, host in hosts.items()
            if name != project and any(overlap(folder, each) for each in host.survey.folders)
        ]
        yield from (f"{name} writes {folder}, too; take that out of the files of one of them" for name in users)
        outer = (each for each in followed if each != folder and is_within(folder, each))
        yield from (f"{folder} is part of {each}, which the service keeps" for each in outer if not users)


def _unmirroring(name: str, paths: Sequence[str]) -> Action:
    def unmirror(run: Run) -> None:
        cib = read(run.target)
        service = next(each for each in services(cib) if each.name == name)
        work = folders.plan(run.target, Configuration(cib), service, FolderRequest.of(removed=tuple(paths)))
        driver.perform(replace(work, proof=None), run)

    return Action(f"Take its folders out of the mirror of {name}.", unmirror, "")
