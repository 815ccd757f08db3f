"""Moves the folders of a service onto a volume.

Theory of operation. The order is:

1. Both nodes open their tunnel and make their disks, and DRBD connects. After an error these are removed again.
2. The cluster gets the service as in `crm.workflows.protect.adopt`, with a pin to its node, and runs DRBD.
3. That node formats the volume, and the cluster mounts it out of the way. The folders are copied onto it.
4. The service stops. Its units get a guard, which lets them start only on the volume. The copy is completed.
5. One transaction ties the service to the volume. The agent sets the original aside, and mounts the copy in its place.

Until the fifth step the original counts, and after an error the service runs on it again. A repeated command finds in
the configuration and in the nodes' records what is done. It always copies and compares anew.
"""

import secrets
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.common.known_agents import Kind
from agents.runner.systemd.units import unit_name
from agents.storage.drbd import facts
from agents.storage.drbd.facts import Order, Room, Volume
from agents.storage.mirror.scope import is_within
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import unmanaged
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.lifecycle import resource_in
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.resources import find, places, state_in
from crm.admin.verbs.target import Target, edit
from crm.cib import claims
from crm.cib.settings import Reader
from crm.policy.forecast import rounds
from crm.policy.model import ClusterState
from crm.workflows.driver.plan import Action, Run, Work
from crm.workflows.protect import adopt, problems
from crm.workflows.protect.data import adding, choices, moving, nodes, resources, rewiring, ways
from crm.workflows.protect.data.moving import Move
from crm.workflows.protect.data.resources import Parts
from crm.workflows.protect.data.service_volume import ServiceVolume, of_shell, survey, unable
from crm.workflows.protect.folders.resources import mirror_of
from crm.workflows.protect.guests import adopt as guests
from crm.workflows.protect.guests import hosts as guest_hosts
from crm.workflows.protect.guests.resources import named as named_guest
from crm.workflows.protect.nodes import Survey
from crm.workflows.protect.request import ProtectRequest
from crm.workflows.protect.service import Phase, allowed, services
from crm.workflows.protect.work import refusal
from crm.workflows.wizards.recipes import WizardError
lazy from crm.workflows.protect.data.request import DataRequest
lazy from crm.workflows.protect.guests.request import GuestRequest


@dataclass(frozen=True, slots=True)
class SetUp:
    """All that was decided. `fresh`: the nodes that have no part of the volume yet."""

    subject: ServiceVolume
    move: Move
    volumes: Mapping[str, Volume]
    fresh: tuple[str, ...]
    has_clone: bool

    def work(self, hosts: choices.Hosts) -> Work:
        subject, move = self.subject, self.move
        folders, one = ", ".join(subject.order.folders), self.volumes[move.home]
        spare = next(node for node in subject.nodes if node != move.home)
        steps = [
            *(f"{node} gives {choices.described(each)} to the volume." for node, each in self.volumes.items()),
            *(
                f"On {node}, {why}."
                for node, each in self.volumes.items()
                if each.room == Room.FILE
                for why in choices.passed_over(hosts[node], ())
            ),
            ways.described(one),
            f"{move.home} copies {folders} ({size_text(move.size_bytes)}) onto the volume, and keeps the original.",
        ]
        if len(sizes := {each.size_bytes for each in self.volumes.values()}) > 1:
            steps.append(f"The smaller disk counts, so the volume has {size_text(min(sizes))}.")
        steps += [f"On {node}, {each.untested}." for node, each in hosts.items() if each.untested]
        if any(each.entries for each in hosts[spare].folders.values()):
            steps.append(f"{spare} sets aside what it has there.")
        devices = ((node, self.volumes[node]) for node in self.fresh if self.volumes[node].room == Room.DEVICE)
        questions = [f"{each.place} of {node} will be overwritten." for node, each in devices]
        return subject.work(steps, (*questions, *subject.interruption), tuple(self._actions(spare)), self._switch)

    def assume(self, cib: _Element, now_s: int) -> None:
        """Change a configuration to what it will be, and its status to what it is before the last transaction."""
        subject, name = self.subject, self.subject.order.name
        resources.begin(cib, name, subject.name, self.move.home, subject.nodes)
        resources.add_mount(cib, self.volumes[self.move.home])
        parts = resources.of_service(cib, subject.name)
        for drbd in resource_in(cib, parts.clone).iter("primitive") if parts else ():
            score = {"name": f"master-{drbd.get('id')}", "value": "10000", "lifetime": "reboot"}
            for node in subject.nodes:
                DocumentTarget(cib, check=False).call("attribute.update", node=node, **score)
        list(rounds(cib, now_s, masked=False, hopeful=False))
        resources.serve(cib, name, subject.name, subject.order.folders)

    def _actions(self, spare: str) -> Iterator[Action]:
        subject, home, order = self.subject, self.move.home, self.subject.order
        if not self.has_clone:
            secret = secrets.token_hex(24)
            if self.volumes[home].is_tunnelled:
                yield replace(ways.opening(self.volumes), undo=self._destroy_fresh, owners=self._owners)
            yield from (self._creating(node, secret) for node in subject.nodes)
            yield Action("Connect DRBD.", lambda run: nodes.change(run.target, home, "join", order), "")
        yield subject.protecting(self._begin)
        stays = (
            f"{subject.name} stays on {home}, with its original data and without a failover. "
            f"To give up:  crm unprotect {subject.name}"
        )
        yield Action("Format and mount the volume.", self._mount, stays)
        yield subject.guarding(spare)
        yield from self.move.actions("in", lambda run: nodes.change(run.target, home, "cancel", order))

    def _creating(self, node: str, secret: str) -> Action:
        volume = self.volumes[node]
        order = Order(volume.name, volume=volume)

        def create(run: Run) -> None:
            run.tell(f"Preparing {choices.described(volume)} on {node}.")
            nodes.work(run, node, "create", order, volume.size_bytes, secret)

        step = "destroy" if node in self.fresh else "cancel"
        text = f"Prepare {choices.described(volume)} on {node}."
        return Action(text, create, lambda run: nodes.change(run.target, node, step, order), self._owners)

    def _destroy_fresh(self, run: Run) -> None:
        for node in self.fresh:
            nodes.change(run.target, node, "destroy", Order(self.subject.order.name))

    def _owners(self, cib: _Element) -> list[str]:
        parts = resources.of_service(cib, self.subject.name)
        return [parts.clone] if parts and parts.clone else []

    def _begin(self, cib: _Element) -> None:
        subject, home = self.subject, self.move.home
        parts = resources.of_service(cib, subject.name)
        moved = any(each.node != home for each in places(find(state_in(cib), subject.name)))
        if moved or (parts and (parts.phase, parts.home) != (Phase.FILLING, home)):
            raise WizardError(f"{subject.name} has moved meanwhile")
        resources.begin(cib, subject.order.name, subject.name, home, subject.nodes)

    def _mount(self, run: Run) -> None:
        service, home, order = self.subject.name, self.move.home, self.subject.order
        moving.await_place(run, service, "clone", home)
        nodes.change(run.target, home, "format", order)
        edit(run.target, lambda cib: resources.add_mount(cib, self.volumes[home]), run.client)
        moving.await_place(run, service, "mount", home)

    def _switch(self, cib: _Element) -> None:
        self.move.check(cib)
        resources.serve(cib, self.subject.order.name, self.subject.name, self.subject.order.folders)


def plan(target: Target, configuration: Configuration, wish: ProtectRequest | GuestRequest, data: DataRequest) -> Work:
    """Plan `crm protect` for a service that has a volume, gets one, or does without. Raise WizardError."""
    # The plan shows the service as it will be, without the constraints of an interrupted command.
    cib, meant = deepcopy(configuration.base), _meant(configuration.base, wish)
    for begun in filter(None, (resources.of_service(cib, each) for each in meant)):
        for each in (cib, configuration.root):
            resources.let_run(each, begun.name)
            resources.unpin(each, begun.name)
    mounted, planned = (*data.folders, *resources.folders_in(cib)), Configuration(cib, configuration.root)
    if isinstance(wish, ProtectRequest):
        base = adopt.plan(target, planned, _for_units(cib, meant, wish, data), mounted)
    else:
        base = guests.plan(target, planned, wish, mounted)
    name, parts = base.name, resources.of_service(configuration.base, base.name)
    if parts is None and not data.folders:
        if data.trusted:
            raise refusal(name, ["--trusted-network is for a volume, and it gets none; expected --data FOLDER"])
        return base
    state = state_in(cib)
    members = [node.name for node in state.nodes if not node.is_remote]
    pair = parts.nodes if parts and parts.nodes else tuple(allowed(configuration.root, name, members))
    present = parts.folders if parts and parts.phase in (Phase.SERVING, Phase.ADDING) else ()
    new = [each for each in data.folders if not any(is_within(each, folder) for folder in present)]
    unfinished = list(_unfinished(configuration.base, parts, data)) if parts else []
    if problems := unfinished or list(_mistakes(configuration.root, name, parts, pair, data, (present, new))):
        raise refusal(name, problems)
    order, found = survey(
        target, state, configuration.root, name, Order(parts.name if parts else name, (*present, *new))
    )
    line = f"{base.line} {command_line(data.words)}".rstrip()
    subject = ServiceVolume(name, base, line, order, pair, found, _running(target, wish, order, found))
    if parts and present and not new:
        return _with_way(target, configuration.base, adding.giving_up(subject, parts), data)
    if problems := list(dict.fromkeys(_of_cluster(state, subject))):
        raise refusal(name, problems)
    if parts and present:
        work = adding.plan(target, configuration.root, subject, parts, new, cib)
        return _with_way(target, configuration.base, work, data)
    hosts = {node: nodes.inspect(target, node, replace(order, device=data.device_of(node))) for node in pair}
    made = _decide(target, configuration.root, subject, parts, hosts, data)
    made.assume(configuration.root, state.now)
    return made.work(hosts)


def _with_way(target: Target, cib: _Element, work: Work, data: DataRequest) -> Work:
    """Return the plan for a volume that exists. Its way changes only if the user names one."""
    return rewiring.plan(target, cib, work.name, data.trusted_network).added_to(work) if data.trusted else work


def _meant(cib: _Element, wish: ProtectRequest | GuestRequest) -> list[str]:
    """Return the present services that a wish is about."""
    if isinstance(wish, ProtectRequest):
        return [each.name for each in services(cib) if wish.is_about(each)]
    return [guest.service.name for guest in filter(None, [named_guest(cib, wish.agent, wish.name)])]


def _for_units(cib: _Element, meant: Sequence[str], wish: ProtectRequest, data: DataRequest) -> ProtectRequest:
    """Return a wish that names a unit in place of its service, and ends the mirror of what goes onto the volume."""
    named = (
        each for each in services(cib) if wish.units == (unit_name(each.name),) and wish.units[0] not in each.units
    )
    if (service := next(named, None)) and (data.folders or resources.of_service(cib, service.name)):
        if service.units:
            wish = replace(wish, units=tuple(service.units))
        elif data.folders:
            raise refusal(service.name, ["it has no systemd unit; expected a service with units, or --container NAME"])
    mirrored = mirror.listed("paths") if (mirror := mirror_of(cib, *meant)) else ()
    moved = [each for each in mirrored if any(is_within(each, folder) for folder in data.folders)]
    return replace(wish, folders=replace(wish.folders, removed=tuple(dict.fromkeys((*wish.folders.removed, *moved)))))


def _running(target: Target, wish: ProtectRequest | GuestRequest, order: Order, found: Survey) -> tuple[str, ...]:
    if isinstance(wish, ProtectRequest):
        return tuple(dict.fromkeys(node for unit in order.units for node in found.running(unit)))
    copies = guest_hosts.copies(target, found.machines, wish.agent, wish.name)
    return tuple(node for node, each in copies.items() if each.running)


def _unfinished(cib: _Element, parts: Parts, data: DataRequest) -> Iterator[str]:
    name = parts.service
    if parts.phase in (Phase.RETURNED, Phase.GIVEN_UP):
        yield f"it is half way back to plain folders; first finish that:  crm unprotect {name}"
    elif parts.phase is Phase.SERVING and resources.holder(cib, parts.name):
        yield f"it is stopped for the way back to plain folders; finish that:  crm unprotect {name}"
    elif parts.phase is Phase.FILLING and not data.folders:
        yield f"its data are half way to a volume; repeat that command, or:  crm unprotect {name}"


def _mistakes(
    cib: _Element,
    name: str,
    parts: Parts | None,
    pair: Sequence[str],
    data: DataRequest,
    folders: tuple[Sequence[str], Sequence[str]],
) -> Iterator[str]:
    """`folders`: those that the volume has, and the new ones."""
    present, new = folders
    if present:
        for each in (each for each in present if any(is_within(each, folder) for folder in new)):
            yield f"{each} is on its volume, so no folder above it can be added; first:  crm unprotect {name}"
    else:
        yield from _of_new_volume(cib, name, parts, pair, data)
    kinds, settings = (Kind.MIRRORED_FOLDER, Kind.MOUNT_POINT, Kind.DATA_FOLDER), Reader(cib)
    for element in cib.iterfind("configuration/resources//primitive"):
        for claim in (each for each in claims.of(settings, element) if each.kind in kinds):
            if claim.value not in present and any(facts.overlap(claim.value, each) for each in new):
                remedy = f"; expected --data {claim.value}"
                if any(is_within(claim.value, each) for each in new):
                    remedy = f"; first:  {command_line(('crm', 'protect', name, '--no-folder', claim.value))}"
                yield f"{claim.value} belongs to {element.get('id')}{remedy * (claim.kind is Kind.MIRRORED_FOLDER)}"


def _of_new_volume(
    cib: _Element, name: str, parts: Parts | None, pair: Sequence[str], data: DataRequest
) -> Iterator[str]:
    if len(pair) != 2:
        yield f"a volume has two nodes, and {name} may run on {', '.join(pair)}; expected --node NODE --node NODE"
    yield from (
        f"{node} is none of its nodes; expected {' or '.join(pair)}" for node in data.named_nodes if node not in pair
    )
    if not facts.NAME.fullmatch(name) or (parts is None and resources.is_taken(cib, name)):
        yield f"a volume cannot be called {name}; expected another --name"
    if data.size and all(map(data.device_of, pair)):
        yield "a volume fills its devices; expected no --data-size"


def _of_cluster(state: ClusterState, subject: ServiceVolume) -> Iterator[str]:
    yield from problems.of_cluster(state)
    yield from unable(state, subject.nodes)
    if any(each.id == subject.name for each in state.resources) and (why := unmanaged.reason(state.cib, subject.name)):
        yield f"the cluster cannot stop it: {why}"


def _decide(
    target: Target, cib: _Element, subject: ServiceVolume, parts: Parts | None, hosts: choices.Hosts, data: DataRequest
) -> SetUp:
    name, order = subject.name, subject.order
    home, doubt = choices.source(hosts, subject.running, parts.home if parts else data.source)
    problems = [*choices.unfit(hosts), *filter(None, [doubt])]
    if parts is None:
        problems += [
            f"{node}: it has a volume {order.name} that the configuration does not know; see:  crm help guide/data"
            for node, each in hosts.items()
            if each.guarded
        ]
    if problems or (problems := [*choices.of_data(hosts, home), *of_shell(target, home, order.folders)]):
        raise refusal(name, problems)
    needed = choices.data_bytes(hosts[home])
    volumes = _volumes(target, cib, subject, hosts, data, needed)
    fresh = tuple(node for node, each in hosts.items() if each.volume is None)
    move = Move(name, home, order, needed, Phase.FILLING)
    return SetUp(subject, move, volumes, fresh, has_clone=bool(parts and parts.clone))


def _volumes(
    target: Target, cib: _Element, subject: ServiceVolume, hosts: choices.Hosts, data: DataRequest, needed: int
) -> dict[str, Volume]:
    """Return each node's part. What an interrupted command has begun stays as it is."""
    begun = {node: each.volume for node, each in hosts.items() if each.volume}
    sizes, groups = choices.sizes(data.size_bytes, needed), resources.volume_groups(cib)
    rooms = {node: choices.room(each, *sizes, groups) for node, each in hosts.items() if node not in begun}
    problems = [f"{node}: {each}" for node, each in rooms.items() if isinstance(each, str)]
    for node, each in begun.items():
        is_other = each.id != next(iter(begun.values())).id or set(each.addresses) != set(hosts)
        if data.trusted and each.trusted != data.trusted_network:
            problems.append(f"{node}: it has begun with another way; finish that first, without --trusted-network")
        if is_other or (data.device_of(node) and hosts[node].device != each.store):
            problems.append(f"{node}: it has begun with {choices.described(each)}; see:  crm help guide/data")
    if problems:
        raise refusal(subject.name, problems)
    model = next(iter(begun.values()), None)
    if model is None:
        minor, port = choices.numbers(hosts)
        name, trusted = subject.order.name, data.trusted_network
        links = ways.find_links(subject.name, hosts, resources.floating(cib), trusted)
        link = ways.open_link(target, subject.name, Order(name, port=port, is_udp=not trusted), links, list(hosts))
        model = Volume(name, secrets.token_hex(4), minor, port, link, Room.FILE, "", 0)
        model = replace(model, is_tunnelled=not trusted, trusted=trusted)
    chosen = {node: each for node, each in rooms.items() if not isinstance(each, str)}
    made = {
        node: replace(model, room=kind, place=place, size_bytes=size) for node, (kind, place, size) in chosen.items()
    }
    return {node: (begun | made)[node] for node in hosts}
