"""Plans `crm data replace`: one node of a volume gets a new disk, or another node takes its place.

Theory of operation. The other node has to serve, with all data. It goes on doing so. The order is:

1. A constraint keeps DRBD off the old and the new node. Its id has that of the new disk.
2. The old node removes its settings, but keeps the guard if it stays. Its disk stays until a person discards it.
3. The new node makes its disk, and gets the guard. The serving node gets its address and key, and a new secret.
4. The constraint goes, and DRBD copies all blocks.

A repeated command knows the new disk by its id, and goes on with it.
"""

import secrets
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from lxml.etree import _Element

from agents.common.known_agents import resource_of
from agents.common.linux.drbd_events import Events
from agents.storage.drbd.facts import DEVICE, Host, Order, Room, Volume, with_metadata
from crm.admin.commands.risks import RiskCode
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import unmanaged
from crm.admin.verbs.lifecycle import forget, settle
from crm.admin.verbs.resources import find, places, state_of
from crm.admin.verbs.target import Target
from crm.api.node_names import spelled
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect import problems
from crm.workflows.protect.data import choices, moving, nodes, resources, service_volume, ways
from crm.workflows.protect.data.pair import Pair
from crm.workflows.wizards.recipes import WizardError


@dataclass(frozen=True, slots=True)
class Replacement:
    """`new` is `old` for another disk of the same node. `dropped`: the parts that are given up, by their nodes."""

    pair: Pair
    order: Order
    old: str
    new: str
    volume: Volume
    dropped: Mapping[str, Volume]

    def actions(self) -> Iterator[Action]:
        pair, new, home, secret = self.pair, self.new, self.pair.primary, secrets.token_hex(24)
        own = pair.gauges[home].volume
        assert own is not None

        def making(node: str, step: str, volume: Volume, text: str) -> Action:
            order = Order(volume.name, volume=volume)
            return Action(text, lambda run: nodes.work(run, node, step, order, volume.size_bytes, secret), "")

        stays = f"{pair.parts.service} runs on {home}, without a failover."
        yield Action(f"Stop DRBD on {self.old}.", self._stop, stays)
        for node in self.dropped:
            yield pair.changing(f"Remove the volume from {node}.", node, "drop_disk" if node == new else "remove")
        paired = own.with_nodes(self.volume.addresses, home).with_way_of(self.volume)
        if paired.is_tunnelled:
            yield ways.opening({new: self.volume, home: paired})
        yield making(new, "create", self.volume, f"Prepare {choices.described(self.volume)} on {new}.")
        yield pair.changing(f"Let {pair.parts.service} start only on its volume on {new}.", new, "guard", self.order)
        yield making(home, "pair", paired, f"Connect {home} with {new}.")
        yield moving.committing(f"Let the cluster use {new}.", self.finish)

    def finish(self, cib: _Element) -> None:
        resources.end_replacing(cib, self.pair.parts, self.old, self.new)
        resources.note_way(cib, self.volume.name, self.volume.way)

    def prove(self, run: Run) -> Report:
        parts = self.pair.parts
        for each in (parts.clone, parts.mount, parts.service):  # They may have failed on the old disk.
            forget(run.target, each, self.new)
        settle(run.target)
        left = [f"{node} keeps its old disk. To discard it, there:  {each.discard}" for node, each in self.kept.items()]
        for kept in nodes.change(run.target, self.new, "tidy", self.order)["kept"]:
            left.append(f"{self.new} keeps what was there before in {kept}.")
        if self.old not in self.pair.gauges:
            left.append(f"{self.old} is offline, and keeps its part of the volume:  crm help guide/data")
        now = replace(self.pair, parts=replace(parts, nodes=(self.pair.primary, self.new)))
        now.await_link(run)
        return now.caught_up(run).followed_by(Report((), remaining=tuple(left)))

    @property
    def kept(self) -> dict[str, Volume]:
        """The old disks that are still there."""
        found = ((node, each) for node, each in self.dropped.items() if each.store != self.volume.store)
        return {node: each for node, each in found if node not in self.pair.gauges or self.pair.gauges[node].disk_bytes}

    def _stop(self, run: Run) -> None:
        parts, home, off = self.pair.parts, self.pair.primary, (self.old, self.new)
        moving.committing("", lambda cib: resources.begin_replacing(cib, parts, off, self.volume.id)).run(run)
        state = state_of(run.target)
        if moving.serving(state, parts.clone) != [home] or len(places(find(state, parts.clone))) > 1:
            raise WizardError(f"DRBD does not run on {home} alone. See:  crm why {parts.clone}")


def plan(
    target: Target, configuration: Configuration, name: str, node: str, successor: str = "", device: str = ""
) -> Work:
    """Check the nodes, and raise WizardError with all problems."""
    if device and not DEVICE.fullmatch(device):
        raise WizardError(f"--device is {device!r}; expected one such as /dev/sdb")
    cib = configuration.base
    pair = Pair.named(target, cib, name)
    parts, old = pair.parts, pair.member(node)
    home, new = pair.other(old), spelled(successor or old, [each.name for each in pair.state.nodes])
    if problems := list(_problems(pair, old, new)):
        raise pair.refusal(*problems)
    order, found = service_volume.survey(target, pair.state, cib, parts.service, Order(parts.name, parts.folders))
    hosts = {
        home: nodes.inspect(target, home, order),
        new: nodes.inspect(target, new, replace(order, device=device, anew=True)),
    }
    lacking = (unit for unit in order.units if not found.of(unit)[new].definition)
    problems = [*choices.unfit(hosts), *choices.of_data(hosts, home), *(f"{new}: it lacks {each}" for each in lacking)]
    if problems:
        raise pair.refusal(*problems)
    present = {new: hosts[new].volume, old: pair.gauges[old].volume if old in pair.gauges else None}
    if not (volume := present[new]) or volume.id != resources.new_disk(cib, parts.name):
        volume = _new_volume(target, cib, pair, hosts)
    dropped = {each: part for each, part in present.items() if part and part.id != volume.id}
    made = Replacement(pair, order, old, new, volume, dropped)
    made.finish(configuration.root)
    words = (old, *(("--with", new) if new != old else ()), *(("--device", device) if device else ()))
    is_overwritten = volume.room == Room.DEVICE and volume != present[new]
    return Work(
        parts.service,
        pair.line("replace", *words),
        (
            *(f"{each} no longer uses {choices.described(part)}." for each, part in dropped.items()),
            f"{new} gives {choices.described(volume)} to the volume, and copies all blocks from {home}.",
            ways.described(volume),
        ),
        (
            *([f"{volume.place} of {new} will be overwritten."] * is_overwritten),
            f"{home} has the only current copy until {new} has caught up.",
        ),
        tuple(made.actions()),
        proof=made.prove,
        meant=(RiskCode.REPLICA_BANNED,),  # The banned copy is replaced by a whole one.
    )


def _problems(pair: Pair, old: str, new: str) -> Iterator[str]:
    parts, home = pair.parts, pair.other(old)
    yield from problems.unsettled(pair.state)
    if pair.primary == old:
        yield f"it runs on {old}; first:  crm resource move {parts.service} {home}"
    elif pair.primary != home or not Events.of(resource_of(parts.name), pair.gauges[home].events).is_up_to_date:
        yield f"{home} does not serve with all data, so {old} may have the only good copy; see:  crm why {parts.clone}"
    if why := unmanaged.reason(pair.state.cib, parts.clone):
        yield f"the cluster cannot stop {parts.clone}: {why}"
    if new == home:
        yield f"{home} has the other copy; expected another node"
    elif not any(each.name == new and each.online and not each.is_remote for each in pair.state.nodes):
        yield f"{new} is no member that is online; expected one, also with --with NODE"
    else:
        yield from service_volume.unable(pair.state, [new])


def _new_volume(target: Target, cib: _Element, pair: Pair, hosts: Mapping[str, Host]) -> Volume:
    home, new = hosts
    gauge, host = pair.gauges[home], hosts[new]
    own = gauge.volume
    assert own is not None
    least = min(gauge.disk_bytes, with_metadata(gauge.device_bytes))
    room = choices.room(host, choices.rounded(least), least, resources.volume_groups(cib))
    if isinstance(room, str):
        raise pair.refusal(f"{new}: {room}".replace("--data-device", "--device"))
    if not host.volume and (own.minor in host.minors or own.port in host.ports):
        raise pair.refusal(f"{new}: it uses {own.device} or port {own.port} for something else")
    kind, place, size = room
    paired = _with_new_link(target, cib, pair, hosts, own)
    return replace(paired, id=secrets.token_hex(4), room=kind, place=place, size_bytes=size)


def _with_new_link(target: Target, cib: _Element, pair: Pair, hosts: Mapping[str, Host], own: Volume) -> Volume:
    """Return the survivor's part for the new pair. A node outside of the trusted network gets a tunnel."""
    (home, new), floating = hosts, resources.floating(cib)
    if own.trusted and not choices.links(hosts, floating, own.trusted):
        own = replace(own, is_tunnelled=True, trusted="")
    if own.way and (lacks := ways.lacks(hosts, own.trusted)):
        raise pair.refusal(*lacks)
    links = choices.links(hosts, floating, own.trusted)
    # DRBD or its tunnel may still hold the port of a link that stays.
    if hosts[new].volume is not None and dict(own.addresses) in links:
        return own
    trial = Order(own.name, port=own.port, is_udp=own.is_tunnelled)
    return own.with_nodes(ways.open_link(target, pair.parts.service, trial, links, [new]), home)
