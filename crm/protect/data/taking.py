"""Moves the folders of a service onto a volume.

Theory of operation. The order is:

1. Both nodes make their disks, and DRBD connects. After an error these are removed again.
2. The cluster gets the service as in `crm.protect.taking`, with a pin to its node, and runs DRBD.
3. That node formats the volume, and the cluster mounts it out of the way. The folders are copied onto it.
4. The service stops. Its units get a guard, which lets them start only on the volume. The copy is completed.
5. One transaction ties the service to the volume. The agent sets the original aside, and mounts the copy in its place.

Until the fifth step the original counts, and after an error the service runs on it again. A repeated command finds in
the configuration and in the nodes' records what is done. It always copies and compares anew.
"""

from __future__ import annotations

import secrets
import shlex
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from agents.known import Kind
from agents.volumes import facts
from agents.volumes.facts import Order, Room, Volume
from crm.api.errors import ApiError
from crm.cib import addresses, claims
from crm.cib.settings import Reader
from crm.editing.configuration import Configuration
from crm.policy.forecast import rounds
from crm.protect import nodes as applications
from crm.protect import obstacles, taking
from crm.protect.data import choices, moving, nodes, resources
from crm.protect.data.moving import Move
from crm.protect.data.resources import Parts, Phase
from crm.protect.service import Service, allowed, services
from crm.protect.work import refusal
from crm.verbs import catching_up, fence_reach, hands_off, replication
from crm.verbs.documents import DocumentTarget
from crm.verbs.lifecycle import resource_in, settle
from crm.verbs.replication import size_text
from crm.verbs.resources import find, places, state_in, state_of
from crm.verbs.target import edit
from crm.wizards.recipes import WizardError
from crm.work import driver
from crm.work.plan import Action, Report, Run, Work

if TYPE_CHECKING:
    from lxml.etree import _Element

    from crm.policy.model import ClusterState
    from crm.protect.data.wish import DataWish
    from crm.protect.nodes import Survey
    from crm.protect.wish import Wish
    from crm.verbs.target import Target

OPEN_PORTS_S: Final = 120
"""Time for the service to open its ports again, before the proof asks it."""
CURRENT_S: Final = 30
"""Time for the status to learn that the spare has all data."""


@dataclass(frozen=True, slots=True)
class Subject:
    """The service with its volume. `order` has its folders, and the units that get the guard."""

    name: str
    base: Work
    line: str
    order: Order
    nodes: tuple[str, ...]
    found: Survey

    def guarding(self, node: str) -> Action:
        text = f"Let {self.name} start only on its volume on {node}."
        return Action(text, lambda run: nodes.change(run.target, node, "guard", self.order), "")

    def prove(self, run: Run) -> Report:
        settle(run.target)
        catching_up.wait(lambda: self._closed(run.target), OPEN_PORTS_S)
        kept = {node: nodes.change(run.target, node, "tidy", self.order)["kept"] for node in self._online}
        catching_up.wait(lambda: " ".join(self._copies(run.target, safe=False)), CURRENT_S)
        remaining = (
            *self._copies(run.target, safe=False),
            *(
                f"{node} keeps what was there before. To discard it, there:  {shlex.join(('rm', '-r', *paths))}"
                for node, paths in kept.items()
                if paths
            ),
            "DRBD does not encrypt what it sends, and a mirror is no backup:  crm help guide/data",
        )
        proven = self.base.proof(run) if self.base.proof else Report(())
        return proven.followed_by(Report(tuple(self._copies(run.target, safe=True)), remaining=remaining))

    @property
    def _online(self) -> list[str]:
        return [node for node in self.nodes if node in self.found.machines]

    def _closed(self, target: Target) -> str:
        def ports(found: Survey) -> set[int]:
            return {port for unit in self.order.units for each in found.of(unit).values() for _, port in each.listens}

        state = state_of(target)
        if not ports(self.found) or not places(find(state, self.name)):
            return ""
        now = applications.survey(target, state, self.order.units)
        # Some ports differ with each start.
        return self.name if len(ports(now)) < len(ports(self.found)) else ""

    def _copies(self, target: Target, *, safe: bool) -> Iterator[str]:
        state = state_of(target)
        parts = resources.of_service(state.cib, self.name)
        own = {each.id.partition(":")[0] for each in find(state, parts.clone).leaves()} if parts and parts.clone else ()
        for each in replication.read(state, target.call("status")):
            if each.instance in own and each.progress.is_safe == safe:
                folders = ", ".join(self.order.folders)
                yield f"{each.node} has each flushed write to {folders}." if safe else f"{each.node} {each.text}."


@dataclass(frozen=True, slots=True)
class SetUp:
    """All that was decided. `fresh`: the nodes that have no part of the volume yet."""

    subject: Subject
    move: Move
    volumes: Mapping[str, Volume]
    fresh: tuple[str, ...]
    has_clone: bool

    def work(self, hosts: choices.Hosts) -> Work:
        subject, move, base = self.subject, self.move, self.subject.base
        folders, one = ", ".join(subject.order.folders), self.volumes[move.home]
        spare = next(node for node in subject.nodes if node != move.home)
        steps = [
            *(f"{node} gives {choices.described(each)} to the volume." for node, each in self.volumes.items()),
            f"DRBD connects {' and '.join(one.addresses.values())} on port {one.port}, with a secret but unencrypted.",
            f"{move.home} copies {folders} ({size_text(move.size_bytes)}) onto the volume, and keeps the original.",
        ]
        if any(each.entries for each in hosts[spare].folders.values()):
            steps.append(f"{spare} sets aside what it has there.")
        devices = ((node, self.volumes[node]) for node in self.fresh if self.volumes[node].room == Room.DEVICE)
        questions = [f"{each.place} of {node} will be overwritten." for node, each in devices]
        if any(map(subject.found.running, subject.order.units)):
            questions.append(f"{subject.name} will stop while its last changes are copied.")
        return replace(
            base,
            line=subject.line,
            steps=(*base.steps, *steps),
            questions=(*base.questions, *questions),
            actions=tuple(self._actions(spare)),
            edit=self._switch,
            proof=subject.prove,
        )

    def assume(self, cib: _Element, now_s: int) -> None:
        """Change a configuration to what it will be, and its status to what it is before the last transaction."""
        subject, name = self.subject, self.subject.order.name
        resources.begin(cib, name, subject.name, self.move.home, subject.nodes)
        resources.add_mount(cib, name, self.volumes[self.move.home].device)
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
            yield from (self._creating(node, secret) for node in subject.nodes)
            yield Action("Connect DRBD.", lambda run: nodes.change(run.target, home, "join", order), "")
        # Each action of the service's own plan is listed, so that a change of that plan is noticed.
        yield Action(" ".join(("Protect it.", *(each.text for each in subject.base.actions))), self._protect, "")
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

        def owners(cib: _Element) -> list[str]:
            parts = resources.of_service(cib, self.subject.name)
            return [parts.clone] if parts and parts.clone else []

        step = "destroy" if node in self.fresh else "cancel"
        text = f"Prepare {choices.described(volume)} on {node}."
        return Action(text, create, lambda run: nodes.change(run.target, node, step, order), owners)

    def _protect(self, run: Run) -> None:
        subject, home = self.subject, self.move.home

        def begin(cib: _Element) -> None:
            if subject.base.edit:
                subject.base.edit(cib)
            parts = resources.of_service(cib, subject.name)
            moved = any(each.node != home for each in places(find(state_in(cib), subject.name)))
            if moved or (parts and (parts.phase, parts.home) != (Phase.FILLING, home)):
                raise WizardError(f"{subject.name} has moved meanwhile")
            resources.begin(cib, subject.order.name, subject.name, home, subject.nodes)

        again = f"To go on:  {subject.line}"  # The outer plan says that.
        try:
            driver.perform(replace(subject.base, line=subject.line, edit=begin, proof=None), run)
        except ApiError as error:
            raise ApiError(error.code, error.message.removesuffix(f"\n{again}"), error.items, error.details) from None
        except KeyboardInterrupt as error:
            error.__notes__ = [each for each in getattr(error, "__notes__", ()) if each != again]
            raise

    def _mount(self, run: Run) -> None:
        service, home, order = self.subject.name, self.move.home, self.subject.order
        moving.await_place(run, service, "clone", home)
        nodes.change(run.target, home, "format", order)
        edit(run.target, lambda cib: resources.add_mount(cib, order.name, self.volumes[home].device), run.client)
        moving.await_place(run, service, "mount", home)

    def _switch(self, cib: _Element) -> None:
        self.move.check(cib)
        resources.serve(cib, self.subject.order.name, self.subject.name, self.subject.order.folders)


def plan(target: Target, configuration: Configuration, wish: Wish, data: DataWish) -> Work:
    """Plan `crm protect` for units that have a volume, get one, or do without. Raise WizardError with all problems."""
    # The stop of an interrupted command would make it seem that no node may run the service.
    cib = deepcopy(configuration.base)
    for service in (each for each in services(cib) if each.name == wish.name or each.units.keys() & wish.units):
        if begun := resources.of_service(cib, service.name):
            resources.let_run(cib, begun.name)
            resources.let_run(configuration.root, begun.name)
    base = taking.plan(
        target, Configuration(cib, configuration.root), wish, (*data.folders, *resources.folders_in(cib))
    )
    name, parts = base.name, resources.of_service(cib, base.name)
    if parts is None and not data.folders:
        return base
    if parts and parts.phase in (Phase.RETURNED, Phase.GIVEN_UP):
        raise refusal(name, [f"it is half way back to plain folders; first finish that:  crm unprotect {name}"])
    if parts and parts.phase is Phase.SERVING and resources.holder(configuration.base, parts.name):
        raise refusal(name, [f"it is stopped for the way back to plain folders; finish that:  crm unprotect {name}"])
    if parts and parts.phase is Phase.FILLING and not data.folders:
        raise refusal(name, [f"its data are half way to a volume; repeat that command, or:  crm unprotect {name}"])
    state = state_in(cib)
    members = [node.name for node in state.nodes if not node.is_remote]
    pair = parts.nodes if parts and parts.nodes else tuple(allowed(configuration.root, name, members))
    folders = parts.folders if parts and parts.phase is Phase.SERVING else data.folders
    if problems := list(_mistakes(configuration.root, name, parts, pair, data)):
        raise refusal(name, problems)
    order, found = survey(target, state, configuration.root, name, Order(parts.name if parts else name, folders))
    subject = Subject(name, base, f"{base.line} {shlex.join(data.words)}".rstrip(), order, pair, found)
    if parts and parts.phase is Phase.SERVING:
        guards = (subject.guarding(node) for node in pair if node in found.machines)
        return replace(base, line=subject.line, actions=(*guards, *base.actions), proof=subject.prove)
    if problems := list(dict.fromkeys(_of_cluster(state, subject))):
        raise refusal(name, problems)
    hosts = {node: nodes.inspect(target, node, replace(order, device=data.device_of(node))) for node in pair}
    made = _decide(target, configuration.root, subject, parts, hosts, data)
    made.assume(configuration.root, state.now)
    return made.work(hosts)


def survey(target: Target, state: ClusterState, cib: _Element, service: str, order: Order) -> tuple[Order, Survey]:
    """Return the order with all units that run the service's programs, and what the nodes say about them."""
    units = list(Service.of(Reader(cib), resource_in(cib, service)).units)
    found = applications.survey(target, state, units)
    if parts := {part for unit in units for each in found.of(unit).values() for part in each.parts} - set(units):
        found = applications.survey(target, state, units := [*units, *sorted(parts)])
    return replace(order, units=units), found


def _mistakes(cib: _Element, name: str, parts: Parts | None, pair: Sequence[str], data: DataWish) -> Iterator[str]:
    if parts and parts.phase is Phase.SERVING:
        if new := [each for each in data.folders if each not in parts.folders]:
            yield f"its volume has {', '.join(parts.folders)}; to add {new[0]}, first:  crm unprotect {name}"
        return
    if len(pair) != 2:
        yield f"a volume has two nodes, and {name} may run on {', '.join(pair)}; expected --node NODE --node NODE"
    yield from (
        f"{node} is none of its nodes; expected {' or '.join(pair)}" for node in data.named_nodes if node not in pair
    )
    if not facts.NAME.fullmatch(name) or (parts is None and resources.is_taken(cib, name)):
        yield f"a volume cannot be called {name}; expected another --name"
    if not Service.of(Reader(cib), resource_in(cib, name)).units:
        yield "it has no systemd unit; expected a service with units"
    if data.size and all(map(data.device_of, pair)):
        yield "a volume fills its devices; expected no --data-size"
    kinds, settings = (Kind.MIRRORED_FOLDER, Kind.MOUNT_POINT, Kind.DATA_FOLDER), Reader(cib)
    for element in cib.iterfind("configuration/resources//primitive"):
        for claim in (each for each in claims.of(settings, element) if each.kind in kinds):
            if any(facts.overlap(claim.value, each) for each in data.folders):
                remedy = f"; expected --no-folder {claim.value}" if claim.kind is Kind.MIRRORED_FOLDER else ""
                yield f"{claim.value} belongs to {element.get('id')}{remedy}"


def _of_cluster(state: ClusterState, subject: Subject) -> Iterator[str]:
    yield from obstacles.of_cluster(state)
    if not state.options.fencing_enabled:
        yield "fencing is off, so both nodes could write to their copies; first run:  crm fencing setup"
    for node in (each for each in state.nodes if each.name in subject.nodes):
        if node.name in fence_reach.not_fenceable(state.cib, state.now):
            yield f"no device can fence {node.name}; see:  crm fencing check"
        if node.name not in subject.found.machines:
            yield f"{node.name} is offline, and both nodes are needed"
        elif node.standby or node.maintenance:
            yield f"{node.name} is in standby or maintenance, and both nodes are needed; see:  crm status"
    if any(each.id == subject.name for each in state.resources) and (why := hands_off.reason(state.cib, subject.name)):
        yield f"the cluster cannot stop it: {why}"


def _decide(
    target: Target, cib: _Element, subject: Subject, parts: Parts | None, hosts: choices.Hosts, data: DataWish
) -> SetUp:
    name, order = subject.name, subject.order
    running = list(dict.fromkeys(node for unit in order.units for node in subject.found.running(unit)))
    home, doubt = choices.source(hosts, running, parts.home if parts else data.source)
    problems = [*choices.unfit(hosts), *filter(None, [doubt])]
    if parts is None:
        problems += [
            f"{node}: it has a volume {order.name} that the configuration does not know; see:  crm help guide/data"
            for node, each in hosts.items()
            if each.guarded
        ]
    if problems or (problems := list(choices.of_data(hosts, home))):
        raise refusal(name, problems)
    needed = choices.data_bytes(hosts[home])
    volumes = _volumes(target, cib, subject, hosts, data, needed)
    fresh = tuple(node for node, each in hosts.items() if each.volume is None)
    move = Move(name, home, order, needed, Phase.FILLING)
    return SetUp(subject, move, volumes, fresh, has_clone=bool(parts and parts.clone))


def _volumes(
    target: Target, cib: _Element, subject: Subject, hosts: choices.Hosts, data: DataWish, needed: int
) -> dict[str, Volume]:
    """Return each node's part. What an interrupted command has begun stays as it is."""
    settings, primitives = Reader(cib), list(cib.iterfind("configuration/resources//primitive"))
    groups = {claims.first(settings, each, Kind.VOLUME_GROUP) for each in primitives}
    begun = {node: each.volume for node, each in hosts.items() if each.volume}
    rooms = {node: choices.room(each, data, needed, groups) for node, each in hosts.items() if node not in begun}
    problems = [f"{node}: {each}" for node, each in rooms.items() if isinstance(each, str)]
    for node, each in begun.items():
        is_other = each.id != next(iter(begun.values())).id or set(each.addresses) != set(hosts)
        if is_other or (data.device_of(node) and hosts[node].device != each.store):
            problems.append(f"{node}: it has begun with {choices.described(each)}; see:  crm help guide/data")
    if problems:
        raise refusal(subject.name, problems)
    model = next(iter(begun.values()), None)
    if model is None:
        minor, port = choices.numbers(hosts)
        links = choices.links(hosts, {ip for each in primitives for ip in addresses.possible(settings, each)})
        if not links:
            raise refusal(subject.name, [f"{' and '.join(hosts)} share no network; add their names to /etc/hosts"])
        if (link := nodes.open_link(target, subject.order.name, links, port)) is None:
            tried = " or ".join(" and ".join(each.values()) for each in links)
            raise refusal(subject.name, [f"TCP port {port} is closed between {tried}; open it in both firewalls"])
        model = Volume(subject.order.name, secrets.token_hex(4), minor, port, link, Room.FILE, "", 0)
    chosen = {node: each for node, each in rooms.items() if not isinstance(each, str)}
    made = {
        node: replace(model, room=kind, place=place, size_bytes=size) for node, (kind, place, size) in chosen.items()
    }
    return {node: (begun | made)[node] for node in hosts}
