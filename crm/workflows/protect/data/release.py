"""Moves the data of a service from its volume into plain folders, and then gives the service back.

Theory of operation. The order is:

1. The node that has the volume mounted copies each folder to a place beside it. The service stops for the last changes.
2. One transaction removes the mount, and pins the stopped service to that node. From now on the copies count.
3. The copies take the places of the folders, the guard goes, and the service starts.
4. DRBD stops, and the nodes remove its settings. The disks stay until a person discards them.
5. systemd gets the service, as in `crm.workflows.protect.release`. The pin goes with it.

A set-up that has not switched to its volume needs no copy. Its disks hold nothing of value, and are freed.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from copy import deepcopy
from dataclasses import dataclass, replace

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.keeper.set_aside import with_reserve
from agents.runner.systemd.units import unit_name
from agents.services.units.facts import is_cron_unit
from agents.storage.drbd.facts import Host, Order
from crm.admin.editing import elements
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import unmanaged
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.resources import find, places, state_in
from crm.admin.verbs.target import Target
from crm.forecast.review import volumes
from crm.forecast.review.dependencies import Dependencies
from crm.policy.model import ClusterState
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect import cron_jobs, problems
from crm.workflows.protect.data import choices, moving, nodes, resources, service_volume
from crm.workflows.protect.data.moving import Move, committing
from crm.workflows.protect.data.resources import Parts
from crm.workflows.protect.guests import release
from crm.workflows.protect.guests.resources import guests
from crm.workflows.protect.service import Phase, Service, services
from crm.workflows.wizards.recipes import WizardError


@dataclass(frozen=True, slots=True)
class Return:
    """`hosts`: the nodes of the volume that are online."""

    parts: Parts
    move: Move
    hosts: Mapping[str, Host]

    @property
    def has_served(self) -> bool:
        return self.parts.phase in (Phase.SERVING, Phase.RETURNED)

    def actions(self) -> Iterator[Action]:
        parts, home = self.parts, self.move.home
        stays = f"{parts.service} stays on {home}, without a failover. It may be stopped until you go on."
        if parts.phase is Phase.SERVING:
            yield from self.move.actions("out", lambda run: self._change(run, home, "drop_copies"))
        if parts.phase in (Phase.SERVING, Phase.FILLING):
            yield committing("Unmount the volume.", self._leave)
        step = "put_back" if self.has_served else "unguard"
        yield Action(f"Use plain folders on {home}.", lambda run: self._change(run, home, step), stays)
        yield committing(f"Start {parts.service}, and stop DRBD.", self._run_alone)
        for node in self.hosts:
            yield self._removing(node)
        yield committing("Remove DRBD from the cluster.", lambda cib: resources.remove_drbd(cib, parts))

    def report(self) -> Report:
        home, absent = self.move.home, [node for node in self.parts.nodes if node not in self.hosts]
        left = [f"{node} is offline, and keeps its part of the volume:  crm help guide/data" for node in absent]
        for node, host in self.hosts.items():
            if host.volume and self.has_served:
                left.append(f"{node} keeps the volume's last state. To discard it, there:  {host.volume.discard}")
        return Report((f"The data are in plain folders on {home}, and no other node has them.",), remaining=tuple(left))

    def _leave(self, cib: _Element) -> None:
        parts = resources.of_service(cib, self.parts.service)
        if parts is None or parts.phase is not self.parts.phase:
            raise WizardError(f"another command has moved the data of {self.parts.service}")
        if self.has_served:
            self.move.check(cib)
        resources.leave(cib, parts, Phase.RETURNED if self.has_served else Phase.GIVEN_UP, self.move.home)

    def _run_alone(self, cib: _Element) -> None:
        resources.let_run(cib, self.parts.name)
        resources.stop_drbd(cib, self.parts)

    def _removing(self, node: str) -> Action:
        step = "remove" if self.has_served else "destroy"
        return Action(f"Remove the volume from {node}.", lambda run: self._change(run, node, step), "")

    def _change(self, run: Run, node: str, step: str) -> None:
        nodes.change(run.target, node, step, self.move.order)


def plan(target: Target, configuration: Configuration, name: str) -> Work:
    """Plan `crm unprotect` for a service with or without a volume. Raise WizardError."""
    cib = configuration.base
    named = (each for each in services(cib) if each.name == name or unit_name(name) in each.units)
    contained = (each.service for each in guests(cib) if name in (each.id, each.parameters.get("name")))
    service = min((*named, *contained), key=lambda each: each.name != name, default=None)
    if service is None or (parts := resources.of_service(cib, service.name)) is None:
        return release.plan(target, configuration, name)
    state, title = state_in(cib), f"{name} cannot go back to systemd yet; nothing was changed"
    home = parts.home or next(iter(moving.serving(state, parts.mount)), "")
    if problems := list(_problems(state, service, name, parts, home)):
        raise WizardError(title, problems)
    order, found = service_volume.survey(target, state, cib, service.name, Order(parts.name, parts.folders))
    online = [node for node in parts.nodes or (found.machines if parts.clone else ()) if node in found.machines]
    hosts = {node: nodes.inspect(target, node, order) for node in dict.fromkeys((home, *online))}
    if problems := [*of_room(home, hosts[home]), *service_volume.of_shell(target, home, parts.folders)]:
        raise WizardError(title, problems)

    back = Return(parts, Move(service.name, home, order, choices.data_bytes(hosts[home]), Phase.SERVING), hosts)
    plain = Configuration(_without_volume(cib, parts, home))
    rest = release.plan(target, plain, service.name)
    configuration.root[:] = list(plain.root)
    steps = [f"DRBD's settings for {parts.name} are removed from {' and '.join(hosts)}."]
    questions = []
    if parts.phase is Phase.SERVING:
        size = size_text(back.move.size_bytes)
        steps.insert(0, f"{home} copies {', '.join(parts.folders)} ({size}) from the volume into plain folders.")
        if places(find(state, service.name)):
            questions.append(f"{service.name} will stop while its last changes are copied.")
    return replace(
        rest,
        line=command_line(("crm", "unprotect", name)),
        settled=rest.settled | {volumes.CODE},
        steps=(*steps, *rest.steps),
        questions=(*questions, *rest.questions),
        actions=(*back.actions(), *rest.actions),
        proof=lambda run: (rest.proof(run) if rest.proof else Report(())).followed_by(back.report()),
    )


def _without_volume(cib: _Element, parts: Parts, home: str) -> _Element:
    """Return the configuration and the status as they are when systemd gets the service."""
    later = deepcopy(cib)
    resources.leave(later, parts, parts.phase if parts.phase is Phase.RETURNED else Phase.GIVEN_UP, home)
    resources.let_run(later, parts.name)
    resources.remove_drbd(later, parts)
    gone = {each.get("id") for each in cib.iter("primitive")} - {each.get("id") for each in later.iter("primitive")}
    for history in later.findall("status/node_state/lrm/lrm_resources/lrm_resource"):
        if history.get("id", "").partition(":")[0] in gone:
            elements.remove(history)
    return later


def _problems(state: ClusterState, service: Service, name: str, parts: Parts, home: str) -> Iterator[str]:
    yield from problems.unsettled(state)
    if name != service.name and sum(each.endswith(".service") for each in cron_jobs.applications(service.units)) > 1:
        yield f"it shares the volume of {service.name}; expected:  crm unprotect {service.name}"
    elif is_cron_unit(unit_name(name)):
        yield f"its jobs need the volume of {service.name}; expected:  crm unprotect {service.name}"
    if parts.phase is Phase.ADDING:
        giving_up = command_line(("crm", "protect", service.name))
        yield f"a folder is being added to its volume; repeat that command, or give it up:  {giving_up}"
    if not home:
        yield f"no node has its data mounted; see:  crm why {parts.mount}"
    elif not any(node.name == home and node.online and not node.standby for node in state.nodes):
        yield f"its data are on {home}, which is offline or in standby"
    is_begun = parts.phase in (Phase.RETURNED, Phase.GIVEN_UP) and not parts.clone
    for each in () if is_begun else filter(None, (service.name, parts.mount, parts.clone)):
        if why := unmanaged.reason(state.cib, each):
            yield f"the cluster cannot stop {each}: {why}"
    own = {service.name, *service.members, parts.mount}
    for need in Dependencies(state.cib).needs:
        if parts.mount and need.first == parts.mount and need.second not in own:
            yield f"{need.second} needs its volume; to end that:  crm configure delete {need.reason.split()[-1]}"


def of_room(home: str, host: Host) -> Iterator[str]:
    needed: Counter[int] = Counter()
    for path, folder in host.folders.items():
        needed[folder.disk] += folder.size_bytes
        if folder.problem:
            yield f"{home}: {folder.problem}"
        elif folder.free_bytes < (size := with_reserve(needed[folder.disk])):
            yield f"{home}: the disk below {path} has {size_text(folder.free_bytes)} free; expected {size_text(size)}"
