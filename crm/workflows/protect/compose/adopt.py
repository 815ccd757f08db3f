"""Gives a running project of Docker Compose to the cluster.

Theory of operation. The order is:

1. Both nodes get the project's unit, which is not enabled, and its keeper. The active node notes the images.
2. The unit becomes active where the project runs. No container changes.
3. The spare fetches the images.
4. The unit and the project's folders go through `crm.workflows.protect.data.adopt`, onto a volume or into the mirror.

The plan of the last step is made before the first one, from what the nodes will answer then. Until the cluster has the
unit, an error gives the plain project back. After a power cut, the record says which node has the project.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.common.secrecy import covered
from agents.services.compose import facts
from agents.services.compose.facts import Host, Order
from agents.services.units.facts import Unit
from agents.storage.drbd import facts as volumes
from crm.admin.commands.risks import Risk, RiskCode
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.resources import find, places, state_in, state_of
from crm.admin.verbs.target import Target
from crm.api.node_names import spelled
from crm.cib.records import left_out
from crm.forecast.review.self_starting import units_of
from crm.policy.reasons.words import listed
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect.compose import mirror, nodes
from crm.workflows.protect.data import adopt as data
from crm.workflows.protect.data.request import DataRequest
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.service import allowed, services
from crm.workflows.protect.work import refusal
from crm.workflows.wizards.recipes import WizardError
lazy from crm.workflows.protect.compose.request import ComposeRequest


@dataclass(frozen=True, slots=True)
class Project:
    """All that was decided. `host`: the answer of the node with the project. `is_new`: the cluster lacks its unit.

    `lacks`: why the nodes cannot have a volume, if this command begins the mirror.
    """

    order: Order
    host: Host
    is_new: bool
    lacks: Sequence[str] = ()

    @property
    def unit(self) -> str:
        return facts.name_unit(self.order.name)

    @property
    def record_folder(self) -> str:
        return _locate_record(self.order.name)

    @property
    def spares(self) -> list[str]:
        return [each for each in self.order.nodes if each != self.order.home]

    def steps(self) -> Iterator[str]:
        order = self.order
        yield f"{order.name} has {listed(list(self.host.containers))} on {order.home}, from {listed(self.host.files)}."
        if self.is_new:
            yield f"{listed(order.nodes)} get the units {self.unit} and {facts.name_keeper(order.name)}."
        yield f"{listed(self.spares)} fetches missing images from {order.home}, with TLS on port {order.port}."

    def actions(self) -> Iterator[Action]:
        home = self.order.home
        for node in (home, *self.spares):
            yield self._installing(node)
        if self.is_new and self.host.running:
            yield self._step(f"Let {self.unit} stand for the containers on {home}.", home, "adopt")
        for node in self.spares:
            yield self._step(f"Copy the images to {node}.", node, "fetch")

    def report(self, target: Target, service: str) -> Report:
        where = places(find(state_of(target), service))
        return Report(
            nodes.describe_containers(target, where[0].node, service, [self.unit]) if where else (),
            remaining=tuple(f"{each}." for each in self.host.survey.limits),
        )

    def _step(self, text: str, node: str, step: str) -> Action:
        def run(run: Run) -> None:
            run.tell(text)
            nodes.change(run.target, node, step, self.order)

        return Action(text, run, "")

    def _installing(self, node: str) -> Action:
        def remove(run: Run) -> None:
            nodes.change(run.target, node, "remove", Order(self.order.name))

        def owners(cib: _Element) -> list[str]:
            return [each.get("id", "") for unit, each in units_of(cib).items() if unit == self.unit]

        action = self._step(f"Write the units of {self.order.name} on {node}.", node, "install")
        return replace(action, undo=remove, owners=owners) if self.is_new else action


class _Prepared:
    """A target whose nodes answer as they will after the actions of a project."""

    def __init__(self, target: Target, project: Project) -> None:
        self._target, self._project = target, project

    def call(self, method: str, /, **params: Any) -> Any:
        answer, project = self._target.call(method, **params), self._project
        if not project.is_new or params.get("step", "inspect") != "inspect":
            return answer
        is_home = params.get("node") == project.order.home
        if method == "folders.inspect" and is_home and project.record_folder in answer["contents"]:
            answer["contents"][project.record_folder]["exists"] = True
        if method == "application.inspect" and project.unit in answer["units"]:
            answer["units"][project.unit] = asdict(self._foresee(answer["units"][project.unit], is_home=is_home))
        if method == "volume.inspect" and is_home and project.record_folder in answer["folders"]:
            answer["folders"][project.record_folder] |= {"exists": True, "problem": ""}
        return answer

    def close(self) -> None:
        self._target.close()

    def _foresee(self, now: Mapping[str, Any], *, is_home: bool) -> Unit:
        project, host = self._project, self._project.host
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


def plan(target: Target, configuration: Configuration, wish: ComposeRequest) -> Work:
    """Check all nodes, and write the service into `configuration`. Raise WizardError with all problems."""
    project = _decide(target, configuration.base, wish)
    known = next((each for each in services(configuration.base) if project.unit in each.units), None)
    name = wish.service.name or (known.name if known else "")
    if not name:  # A resource's id cannot begin with a digit.
        name = f"compose-{project.order.name}" if project.order.name[0].isdigit() else project.order.name
    if not known and any(each.name == name for each in services(configuration.base)):
        raise refusal(name, [f"the cluster has a resource {name} already; expected another --name"])
    base = _plan_service(target, configuration, project, wish, name)

    def prove(run: Run) -> Report:
        return (base.proof(run) if base.proof else Report(())).followed_by(project.report(run.target, base.name))

    limits = tuple(f"{each}." for each in project.host.survey.limits)
    return replace(
        base,
        line=wish.line,
        steps=(*project.steps(), *base.steps),
        facts=tuple(f"A volume would lose no flushed write, but {each}" for each in project.lacks),
        questions=(*limits, *([mirror.COST] if project.lacks else []), *base.questions),
        actions=(*project.actions(), *base.actions),
        proof=prove,
        risks=(*base.risks, *_of_private(project, configuration.root, wish.line)),
    )


def _of_private(project: Project, cib: _Element, line: str) -> Iterator[Risk]:
    """Yield the risk of the data that the first move would leave, and a later start would delete."""
    if private := project.host.private:
        name, unit = project.order.name, units_of(cib)[project.unit].get("id", "")
        text = f"{name} has data in {listed(private)}, which cannot follow. After a move, it would serve without them."
        safe = f"copy them out with docker cp, mount a named volume or a folder there, and repeat:  {covered(line)}"
        findings = (left_out.finding_of(unit, each) for each in private)
        yield Risk(RiskCode.STATE_LEFT_BEHIND, name, text, safe, tuple(findings))


def _plan_service(
    target: Target, configuration: Configuration, project: Project, wish: ComposeRequest, name: str
) -> Work:
    stored = wish.with_folders([*project.host.survey.folders, project.record_folder], project.order.home)
    service, prepared = replace(wish.service, units=(project.unit,), name=name), _Prepared(target, project)
    if not project.order.is_mirrored:
        return data.plan(prepared, configuration, service, stored)
    files = FolderRequest.of(stored.folders, source=stored.source if project.is_new else "")
    try:
        return data.plan(
            prepared, configuration, replace(service, folders=replace(files, lacks_volume=True)), DataRequest()
        )
    except WizardError as error:
        if not project.lacks:
            raise
        raise refusal(
            name, (*project.lacks, mirror.BETTER, *(f"for the mirror, {each}" for each in error.problems))
        ) from None


def _locate_record(name: str) -> str:
    return f"{volumes.COMPOSE_HOME}/{name}"


def _decide(target: Target, cib: _Element, wish: ComposeRequest) -> Project:
    members = {each.name: each.online and not each.unclean for each in state_in(cib).nodes if not each.is_remote}
    online, asked = [node for node in members if members[node]], Order(folder=wish.folder, ip=wish.service.ip)
    hosts = {node: nodes.inspect(target, node, asked) for node in online}
    host = hosts[home := _find_home(hosts, wish.folder)]
    known = next((each for each in services(cib) if facts.name_unit(host.name) in each.units), None)
    if known and not asked.ip and known.addresses:
        host = nodes.inspect(target, home, replace(asked, ip=next(iter(known.addresses))))
    pair = _choose_pair(cib, wish, known.name if known else "", list(members))
    if problems := list(_check_pair(pair, home, online)):
        raise refusal(host.name, problems)
    has_mirror = mirror.has(cib, _locate_record(host.name))
    lacks = [] if known or has_mirror else mirror.list_lacks(target, host.name, pair)
    is_mirrored = has_mirror or bool(lacks)
    if is_mirrored:
        _refuse_volume(wish, known.name if known else host.name, lacks)
    order = Order(host.name, wish.folder, "", home, pair, 0, host.stop_s, is_mirrored=is_mirrored)
    return Project(replace(order, port=_check_spare(target, order, host, lacks)), host, known is None, lacks)


def _choose_pair(cib: _Element, wish: ComposeRequest, service: str, members: list[str]) -> list[str]:
    """`service`: the project's name in the cluster, or ""."""
    named = [spelled(each, members) for each in wish.service.nodes]
    return named or (allowed(cib, service, members) if service else members)


def _refuse_volume(wish: ComposeRequest, name: str, lacks: Sequence[str]) -> None:
    """Raise WizardError if the user has typed options of a volume for a project that gets the mirror."""
    if wish.asks_for_volume:
        why = lacks or [f"it is mirrored; to give it a volume, first:  crm unprotect {name}"]
        raise refusal(name, (*why, "--data, --data-size, --data-device and --trusted-network need a volume"))


def _check_spare(target: Target, order: Order, host: Host, lacks: Sequence[str]) -> int:
    """Return the port for the keepers. Raise WizardError if the project cannot follow."""
    survey, home, node = host.survey, order.home, next(each for each in order.nodes if each != order.home)
    needs = Order(host.name, paths=survey.paths, volumes=survey.volumes, networks=survey.networks)
    spare = nodes.inspect(target, node, needs)
    port = host.port or spare.port or max({*host.free_ports} & {*spare.free_ports}, default=0)
    problems = [*survey.problems, *_compare(node, spare, home, host)]
    if not (port or spare.problem):
        problems.append(f"no TCP port from {min(facts.PORTS)} to {max(facts.PORTS)} is free on both nodes")
    if order.is_mirrored and not problems:
        problems += mirror.check_owners(target, survey.folders, home, {home: host, node: spare})
        problems += (*lacks, mirror.BETTER) if problems and lacks else ()
    if problems:
        raise refusal(host.name, (*problems, *(f"also note that {each}" for each in survey.limits)))
    return port


def _find_home(hosts: Mapping[str, Host], folder: str) -> str:
    """Return the node whose data count. Raise WizardError."""
    running = [node for node, each in hosts.items() if each.running]
    found = running or [node for node, each in hosts.items() if each.has_record]
    if len(found) == 1:
        return found[0]
    if found:
        problems = [f"{listed(found)} each have the project; stop it on the node whose data do not count"]
    else:
        start = f"{command_line(('cd', folder))} && docker compose up -d"
        problems = [f"{node}: {each.problem}" for node, each in hosts.items() if each.problem]
        problems = problems or [f"no node runs a project from there; start it on the node with its data:  {start}"]
    raise refusal(folder, problems)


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
