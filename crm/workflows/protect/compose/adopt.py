"""Gives running projects of Docker Compose to the cluster, as one service (`members`).

Theory of operation. The order is:

1. Both nodes get each project's unit, which is not enabled, and one keeper. The active node notes the images.
2. The units become active where the projects run. No container changes.
3. The spare fetches the images.
4. The units and the projects' folders go through `crm.workflows.protect.data.adopt`, onto a volume or into the mirror.

The plan of the last step is made before the first one, from what the nodes will answer then. Until the cluster has a
unit, an error gives the plain project back. After a power cut, the record says which node has the project.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.common.secrecy import covered
from agents.services.compose import facts
from agents.services.compose.facts import Host, Neighbour, Order
from agents.services.units.facts import Unit
from agents.storage.mirror.scope import is_within
from crm.admin.commands.risks import Risk, RiskCode
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.resources import find, places, state_in, state_of
from crm.admin.verbs.target import Target
from crm.api.node_names import spelled
from crm.cib.records import left_out
from crm.config.releases import too_old
from crm.forecast.review.self_starting import units_of
from crm.policy.reasons.words import listed
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect.compose import leaving, members, mirror, nodes
from crm.workflows.protect.compose.members import Members
from crm.workflows.protect.data import adopt as data
from crm.workflows.protect.data import nodes as disks
from crm.workflows.protect.data import resources as volumes
from crm.workflows.protect.data.request import DataRequest
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.request import NeedsRequest
from crm.workflows.protect.service import allowed
from crm.workflows.protect.work import refusal
from crm.workflows.wizards.recipes import WizardError
lazy from crm.workflows.protect.compose.request import ComposeRequest

MAX_NAMED: Final = 5
"""A line about the progress names so many projects."""


@dataclass(frozen=True, slots=True)
class Project:
    """All that was decided. `host`: the answer of the node with the project. `is_new`: the cluster lacks its unit."""

    order: Order
    host: Host
    is_new: bool

    @property
    def unit(self) -> str:
        return facts.name_unit(self.order.name)

    @property
    def record_folder(self) -> str:
        return facts.locate_record(self.order.name)

    @property
    def spares(self) -> list[str]:
        return [each for each in self.order.nodes if each != self.order.home]

    def steps(self) -> Iterator[str]:
        order = self.order
        yield f"{order.name} has {listed(list(self.host.containers))} on {order.home}, from {listed(self.host.files)}."
        if self.is_new:
            yield f"{listed(order.nodes)} get the unit {self.unit}."


class _Prepared:
    """A target whose nodes answer as they will after the actions of the set-up."""

    def __init__(self, target: Target, projects: Sequence[Project]) -> None:
        self._target, self._new = target, [each for each in projects if each.is_new]

    def call(self, method: str, /, **params: Any) -> Any:
        answer = self._target.call(method, **params)
        for project in self._new if params.get("step", "inspect") == "inspect" else ():
            is_home = params.get("node") == project.order.home
            if method == "folders.inspect" and is_home and project.record_folder in answer["contents"]:
                answer["contents"][project.record_folder]["exists"] = True
            if method == "application.inspect" and (now := answer["units"].get(project.unit)):
                answer["units"][project.unit] = asdict(self._foresee(project, now, is_home=is_home))
            if method == "volume.inspect" and is_home and project.record_folder in answer["folders"]:
                answer["folders"][project.record_folder] |= {"exists": True, "problem": ""}
        return answer

    def close(self) -> None:
        self._target.close()

    @staticmethod
    def _foresee(project: Project, now: Mapping[str, Any], *, is_home: bool) -> Unit:
        host = project.host
        unit = Unit(
            project.unit,
            running=now["running"],
            enabled=now["enabled"],
            start_s=facts.START_S,
            stop_s=2 * project.order.stop_s,  # systemd's limit holds for `ExecStop=`, and again after it.
            definition=project.unit,
        )
        if not is_home:
            return unit
        containers = list(host.containers)
        return replace(
            unit, running=host.running, containers=containers, restarting=host.restarting, listens=host.listens
        )


@dataclass(frozen=True, slots=True)
class SetUp:
    """`lacks`: why the nodes cannot have a volume, if this command begins the mirror."""

    members: Members
    projects: Sequence[Project]
    lacks: Sequence[str]

    @property
    def limits(self) -> tuple[str, ...]:
        own = (_name(each, text, self.projects) for each in self.projects for text in each.host.survey.limits)
        return tuple(f"{each}." for each in (*own, *self.members.list_left_out()))

    def steps(self) -> Iterator[str]:
        first, names = self.projects[0], list(map(facts.find_project, self.members.units))
        if names[1:]:
            yield f"The service {self.members.name} has the projects {listed(names)}, which start in this order."
        yield from (text for each in self.projects for text in each.steps())
        order = first.order
        way = f"with {facts.name_keeper(order.keeper)} and TLS on port {order.port}"
        yield f"{listed(first.spares)} fetches missing images from {order.home}, {way}."

    def actions(self) -> Iterator[Action]:
        home, spares = self.projects[0].order.home, self.projects[0].spares
        yield from map(self._installing, (home, *spares))
        if running := [each for each in self.projects if each.is_new and each.host.running]:
            units = listed([each.unit for each in running], MAX_NAMED)
            yield _step(f"Let {units} stand for the containers on {home}.", home, "adopt", running)
        for node in spares:
            yield _step(f"Copy the images to {node}.", node, "fetch", self.projects)

    def _installing(self, node: str) -> Action:
        new = {each.unit: Order(each.order.name) for each in self.projects if each.is_new}

        def remove(run: Run) -> None:
            nodes.change(run.target, node, "remove", list(new.values()))

        def owners(cib: _Element) -> list[str]:
            return [each.get("id", "") for unit, each in units_of(cib).items() if unit in new]

        names = listed([each.order.name for each in self.projects], MAX_NAMED)
        action = _step(f"Write the units of {names} on {node}.", node, "install", self.projects)
        return replace(action, undo=remove, owners=owners) if new else action

    def report(self, target: Target, service: str) -> Report:
        where, units = places(find(state_of(target), service)), [each.unit for each in self.projects]
        return Report(
            nodes.describe_containers(target, where[0].node, service, units) if where else (), remaining=self.limits
        )


def _step(text: str, node: str, step: str, projects: Sequence[Project]) -> Action:
    def run(run: Run) -> None:
        run.tell(text)
        nodes.change(run.target, node, step, [each.order for each in projects])

    return Action(text, run, "")


def _name(project: Project, text: str, projects: Sequence[Project]) -> str:
    """Return a sentence about a project. Among several, a service's name alone would not tell which one is meant."""
    return f"{project.order.name}: {text}" if projects[1:] else text


def plan(target: Target, configuration: Configuration, wish: ComposeRequest) -> Work:
    """Check all nodes, and write the service into `configuration`. Raise WizardError with all problems."""
    made = _decide(target, configuration.base, wish)
    base = _plan_service(target, configuration, made, wish)

    def prove(run: Run) -> Report:
        return (base.proof(run) if base.proof else Report(())).followed_by(made.report(run.target, base.name))

    return replace(
        base,
        line=wish.line,
        steps=(*made.steps(), *base.steps),
        facts=tuple(f"A volume would lose no flushed write, but {each}" for each in made.lacks),
        questions=(*made.limits, *([mirror.COST] if made.lacks else []), *base.questions),
        actions=(*made.actions(), *base.actions),
        proof=prove,
        risks=(
            *base.risks,
            *(risk for each in made.projects for risk in _of_private(each, configuration.root, wish.line)),
        ),
    )


def _of_private(project: Project, cib: _Element, line: str) -> Iterator[Risk]:
    """Yield the risk of the data that the first move would leave, and a later start would delete."""
    if private := project.host.private:
        name, unit = project.order.name, units_of(cib)[project.unit].get("id", "")
        text = f"{name} has data in {listed(private)}, which cannot follow. After a move, it would serve without them."
        safe = f"copy them out with docker cp, mount a named volume or a folder there, and repeat:  {covered(line)}"
        findings = (left_out.finding_of(unit, each) for each in private)
        yield Risk(RiskCode.STATE_LEFT_BEHIND, name, text, safe, tuple(findings))


def _plan_service(target: Target, configuration: Configuration, made: SetUp, wish: ComposeRequest) -> Work:
    order, name = made.projects[0].order, made.members.name
    folders = [folder for each in made.projects for folder in (*each.host.survey.folders, each.record_folder)]
    stored, prepared = wish.with_folders(folders, order.home), _Prepared(target, made.projects)
    service = replace(wish.service, units=made.members.units, name=name, needs=_without(wish.service.needs, name))
    if not order.is_mirrored:
        return data.plan(prepared, configuration, service, stored)
    files = FolderRequest.of(stored.folders, source=stored.source if any(each.is_new for each in made.projects) else "")
    files = mirror.fit(configuration.base, name, replace(files, lacks_volume=True))
    try:
        return data.plan(prepared, configuration, replace(service, folders=files), DataRequest())
    except WizardError as error:
        if not made.lacks:
            raise
        raise refusal(
            name, (*made.lacks, mirror.BETTER, *(f"for the mirror, {each}" for each in error.problems))
        ) from None


def _without(needs: NeedsRequest, service: str) -> NeedsRequest:
    """Return the needs of a project that is part of the service which they name."""
    kept = {
        key: tuple(each for each in getattr(needs, key) if each != service)
        for key in ("needs", "restart_with", "beside")
    }
    return replace(needs, **kept)


def _decide(target: Target, cib: _Element, wish: ComposeRequest) -> SetUp:
    states = {each.name: each.online and not each.unclean for each in state_in(cib).nodes if not each.is_remote}
    hosts = _ask_nodes(target, [node for node in states if states[node]], wish)
    home, asked = _find_home(hosts, wish.folder)
    elsewhere = [each for node, host in hosts.items() if node != home for each in host.projects]
    chosen = members.choose(cib, wish.service, asked, hosts[home].projects, elsewhere)
    pair = _choose_pair(cib, wish, chosen.name if chosen.service else "", list(states))
    if problems := [*_check_pair(pair, home, list(hosts)), *_check_members(cib, chosen, home, wish.folder)]:
        raise refusal(chosen.name, problems)
    has_mirror = mirror.has(cib, [*chosen.present, *(each.name for each in chosen.taken)])
    lacks = [] if chosen.service or has_mirror else list(disks.list_obstacles(target, cib, pair))
    if is_mirrored := has_mirror or bool(lacks):
        _refuse_volume(wish, chosen.name, lacks)
    ip = wish.service.ip or next(iter(chosen.service.addresses if chosen.service else ()), "")
    followed = [*volumes.folders_of(cib, chosen.name), *mirror.list_folders(cib, chosen.name), *wish.data.folders]
    found = _survey(target, home, chosen.taken, ip, followed)
    keeper, port = _choose_keeper(target, home, pair, (chosen.present or [asked[0].name])[0])
    projects = [
        Project(
            Order(each.name, each.folder, "", home, pair, port, host.stop_s, is_mirrored=is_mirrored, keeper=keeper),
            host,
            each.name not in chosen.present,
        )
        for each, host in zip(chosen.taken, found, strict=True)
    ]
    _check_spare(target, chosen.name, projects, lacks)
    return SetUp(chosen, projects, lacks)


def _ask_nodes(target: Target, online: Sequence[str], wish: ComposeRequest) -> dict[str, Host]:
    """Raise WizardError if a node is too old for this command."""
    hosts = {node: nodes.inspect(target, node, Order(folder=wish.folder, ip=wish.service.ip)) for node in online}
    if older := [too_old(node) for node, each in hosts.items() if each.is_older]:
        raise refusal(wish.folder, older)
    return hosts


def _survey(target: Target, home: str, taken: Sequence[Neighbour], ip: str, followed: Sequence[str]) -> list[Host]:
    """Inspect each project. What one of them only reads may follow with another one."""
    orders = [Order(each.name, each.folder, ip) for each in taken]
    found = dict(zip(orders, nodes.inspect_all(target, home, orders), strict=True))
    followed = [*followed, *(folder for each in found.values() for folder in each.survey.folders)]
    again = [
        order
        for order, host in found.items()
        if any(is_within(path, each) for path in host.survey.paths for each in followed)
    ]
    answers = nodes.inspect_all(target, home, (replace(each, followed=followed) for each in again))
    return list((found | dict(zip(again, answers, strict=True))).values())


def _choose_keeper(target: Target, home: str, pair: Sequence[str], first: str) -> tuple[str, int]:
    """Return the name and the port of the service's keeper. `first`: its first project. Port 0: none is free."""
    hosts = [nodes.inspect(target, node, Order(first)) for node in sorted(pair, key=lambda node: node != home)]
    free = max({*hosts[0].free_ports} & {*hosts[1].free_ports}, default=0)
    return next(((each.keeper or first, each.port) for each in hosts if each.port), (first, free))


def _check_members(cib: _Element, chosen: Members, home: str, folder: str) -> Iterator[str]:
    for each in (each.name for each in chosen.taken if not facts.NAME.fullmatch(each.name)):
        yield f"a project is called {each!r}; expected up to 48 small letters, digits, _ and -"
    if chosen.service is None:
        return
    if chosen.service.element.tag != "group" and leaving.find_service(cib, project := chosen.present[0]):
        yield f"it is leaving its service; first finish that:  crm unprotect {facts.name_unit(project)}"
    is_joined = any(each.name not in chosen.present for each in chosen.taken)
    if is_joined and {each.node for each in places(find(state_in(cib), chosen.service.name))} != {home}:
        both = facts.format_joining(folder, chosen.service.name, home)
        yield f"the new project belongs to this service, and runs on {home}, where the service does not; type:  {both}"


def _choose_pair(cib: _Element, wish: ComposeRequest, service: str, members: list[str]) -> list[str]:
    """`service`: the project's name in the cluster, or ""."""
    named = [spelled(each, members) for each in wish.service.nodes]
    return named or (allowed(cib, service, members) if service else members)


def _refuse_volume(wish: ComposeRequest, name: str, lacks: Sequence[str]) -> None:
    """Raise WizardError if the user has typed options of a volume for a project that gets the mirror."""
    if wish.asks_for_volume:
        why = lacks or [f"it is mirrored; to give it a volume, first:  crm unprotect {name}"]
        raise refusal(name, (*why, "--data, --data-size, --data-device and --trusted-network need a volume"))


def _check_spare(target: Target, name: str, projects: Sequence[Project], lacks: Sequence[str]) -> None:
    """Raise WizardError if a project cannot follow."""
    order, host, node = projects[0].order, projects[0].host, projects[0].spares[0]
    needs = ((each.order.name, each.host.survey) for each in projects)
    asked = [Order(name, paths=each.paths, volumes=each.volumes, networks=each.networks) for name, each in needs]
    problems, answers = [], nodes.inspect_all(target, node, asked)
    for each, spare in zip(projects, answers, strict=True):
        problems += [_name(each, text, projects) for text in (each.host.problem, *each.host.survey.problems) if text]
        problems += _compare(node, spare, order.home, each.host)
    if not (order.port or answers[0].problem):
        problems.append(f"no TCP port from {min(facts.PORTS)} to {max(facts.PORTS)} is free on both nodes")
    if order.is_mirrored and not problems:
        folders = [folder for each in projects for folder in each.host.survey.folders]
        problems += mirror.check_owners(target, folders, order.home, {order.home: host, node: answers[0]})
        problems += (*lacks, mirror.BETTER) if problems and lacks else ()
    if problems:
        limits = (f"also note that {text}" for each in projects for text in each.host.survey.limits)
        raise refusal(name, dict.fromkeys((*problems, *limits)))


def _find_home(hosts: Mapping[str, Host], folder: str) -> tuple[str, list[Neighbour]]:
    """Return the node whose data count, and the projects that a folder stands for. Raise WizardError."""
    if len(found := {node: each for node, each in _list_meant(hosts, folder).items() if each}) == 1:
        return found.popitem()
    if found:
        names = listed([f"{node} has {listed([one.name for one in each])}" for node, each in found.items()])
        problems = [f"{listed(list(found))} each have the project, or one below that folder: {names}"]
        problems.append("name the folder of one project, and stop it on the node whose data do not count")
    else:
        start = f"{command_line(('cd', folder))} && docker compose up -d"
        problems = [f"{node}: {each.problem}" for node, each in hosts.items() if each.problem]
        problems = problems or [f"no node runs a project from there; start it on the node with its data:  {start}"]
    raise refusal(folder, problems)


def _list_meant(hosts: Mapping[str, Host], folder: str) -> dict[str, list[Neighbour]]:
    """Return the project of a folder, or else those below it, for each node that has them."""
    if not any(each.name for each in hosts.values()):
        return {
            node: [each for each in host.projects if is_within(each.folder, host.folder)]
            for node, host in hosts.items()
        }
    having = [node for node, each in hosts.items() if each.running]
    having = having or [node for node, each in hosts.items() if each.has_record]
    return {node: [_find_own(hosts[node], folder)] for node in having}


def _find_own(host: Host, folder: str) -> Neighbour:
    return next((each for each in host.projects if each.name == host.name), Neighbour(host.name, folder))


def _check_pair(pair: Sequence[str], home: str, online: Sequence[str]) -> Iterator[str]:
    if len(set(pair)) != 2 or home not in pair:
        yield f"a project has two nodes, one of which is {home}; expected --node {home} --node NODE"
    else:
        yield from (
            f"{each} is no member that is online, and both nodes are needed" for each in pair if each not in online
        )


def _compare(node: str, spare: Host, home: str, host: Host) -> Iterator[str]:
    if spare.problem:
        yield f"{node}: {spare.problem}"
        return
    for key, value in host.engine.items():
        if spare.engine.get(key) != value:
            yield f"{node}: Docker's {key} is {spare.engine.get(key)}; expected {value}, as on {home}"
    if spare.running:
        yield f"{node}: it also runs a project {host.name}; stop it there, if the data of {home} count"
    yield from (f"{node}: it lacks {each}, which the project uses and which does not follow" for each in spare.lacks)
