"""Plans `crm data grow`, `compare`, `repair` and `keep`, for a volume that serves.

None of them keeps a journal. Each asks the nodes what is so, and does what is left.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

from agents.common.foreign_text import command_line
from agents.common.known_agents import resource_of
from agents.storage.drbd.facts import MIB, Gauge, Order, Room, with_metadata
from crm.admin.verbs import unmanaged
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.resources import state_in, state_of
from crm.admin.verbs.target import edit
from crm.api.node_names import spelled
from crm.policy.replicas import copies, drbd_bans, drbd_states
from crm.policy.replicas.drbd_bans import DrbdBan
from crm.policy.replicas.drbd_states import Copy, State
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect import problems as obstacles
from crm.workflows.protect.data import choices, moving, nodes, request, rescue, resources
from crm.workflows.protect.data.resources import Parts
from crm.workflows.protect.service import Phase
from crm.workflows.protect.work import refusal
from crm.workflows.wizards.recipes import WizardError

if TYPE_CHECKING:
    from lxml.etree import _Element

    from crm.admin.editing.configuration import Configuration
    from crm.admin.verbs.target import Target
    from crm.policy.model import ClusterState

CONNECT_S: Final = 120
RESYNC_S: Final = 90
"""Time for which a command waits for the spare's copy. A longer resync goes on without it."""
_APART: Final = (State.DISCONNECTED, State.STANDALONE, State.SPLIT_BRAIN, State.SUSPENDED)


@dataclass(frozen=True, slots=True)
class Pair:
    """A volume with the answers of those of its nodes that are online."""

    parts: Parts
    state: ClusterState
    gauges: Mapping[str, Gauge]

    @classmethod
    def of(cls, target: Target, cib: _Element, parts: Parts) -> Pair:
        state = state_in(cib)
        online = (each.name for each in state.nodes if each.name in parts.nodes and each.online and not each.unclean)
        return cls(parts, state, {node: nodes.measure(target, node, parts.name) for node in online})

    @classmethod
    def named(cls, target: Target, cib: _Element, name: str) -> Pair:
        """Raise WizardError unless a service or volume of this name serves."""
        parts = resources.named(cib, name)
        if parts.phase is not Phase.SERVING:
            command = "protect" if parts.phase in (Phase.FILLING, Phase.ADDING) else "unprotect"
            raise refusal(parts.service, [f"its data are being moved; first finish or repeat:  crm {command} ..."])
        return cls.of(target, cib, parts)

    @property
    def order(self) -> Order:
        return Order(self.parts.name)

    @property
    def primary(self) -> str:
        return next((node for node in self.gauges if (copy := self.copy(node)) and copy.primary), "")

    @property
    def is_split(self) -> bool:
        """Only the nodes' daemons read the kernel's log, which has the cause of a lost connection."""
        own = (each for each in copies.read(self.state) if each.clone.id == self.parts.clone)
        noted = any(data.drbd_state(node) == State.SPLIT_BRAIN for data in own for node in data.running)
        return noted and all(copy is None or copy.state in _APART for copy in map(self.copy, self.gauges))

    @property
    def bans(self) -> list[DrbdBan]:
        return [ban for ban in drbd_bans.read(self.state) if ban.resource == self.parts.clone]

    def doubt_of(self, node: str) -> DrbdBan | None:
        return next((ban for ban in self.bans if ban.is_doubt and node in ban.banned), None)

    def other(self, node: str) -> str:
        return next(each for each in self.parts.nodes if each != node)

    def copy(self, node: str) -> Copy | None:
        return _copy(self.parts.name, self.gauges.get(node, Gauge()))

    def text(self, node: str) -> str:
        if node not in self.gauges:
            return "is offline"
        if (copy := self.copy(node)) is None:
            return "does not run DRBD" if self.gauges[node].volume else "has no part of the volume"
        if copy.primary and copy.state in (State.DISCONNECTED, State.STANDALONE) and not self.is_split:
            return "serves without a connection to its peer"
        if copy.state == State.SYNCHRONOUS and (doubt := self.doubt_of(node)):
            return doubt.state
        return _text(copy, State.SPLIT_BRAIN if self.is_split else copy.state)

    def member(self, name: str) -> str:
        if (node := spelled(name, self.parts.nodes)) not in self.parts.nodes:
            raise self.refusal(f"{name} is none of its nodes; expected {' or '.join(self.parts.nodes)}")
        return node

    def refusal(self, *problems: str) -> WizardError:
        return refusal(self.parts.service, problems)

    def line(self, verb: str, *words: str) -> str:
        return command_line(("crm", "data", verb, self.parts.service, *words))

    def absent(self) -> Iterator[str]:
        """Yield why DRBD does not run on both nodes."""
        for node in self.parts.nodes:
            if node in self.gauges and not self.gauges[node].volume:
                yield f"{node} {self.text(node)}; expected:  {self.line('replace', node)}"
            elif self.copy(node) is None:
                yield f"{node} {self.text(node)}, and both nodes are needed; see:  crm why {self.parts.clone}"

    def need_equal(self) -> None:
        behind = (
            node
            for node in self.gauges
            if ((copy := self.copy(node)) and copy.state != State.SYNCHRONOUS) or self.doubt_of(node)
        )
        if problems := list(self.absent()) or [f"{node} {self.text(node)}; see:  crm status" for node in behind]:
            raise self.refusal(*problems)

    def changing(self, text: str, node: str, step: str, order: Order | None = None) -> Action:
        return Action(text, lambda run: nodes.change(run.target, node, step, order or self.order), "")

    def await_link(self, run: Run) -> None:
        def apart() -> str:
            found = {node: self._now(run.target, node) for node in self.parts.nodes}
            return " and ".join(node for node, copy in found.items() if copy is None or copy.state in _APART)

        if catching_up.wait(apart, CONNECT_S):
            volume = next(each.volume for each in self.gauges.values() if each.volume)
            ends = " and ".join(volume.addresses.values())
            raise WizardError(f"DRBD does not connect. Check TCP port {volume.port} between {ends}. See:  crm status")

    def caught_up(self, run: Run) -> Report:
        """Wait for the resync, and tell its progress."""

        def behind() -> str:
            found = {node: self._now(run.target, node) for node in self.parts.nodes}
            texts = [
                f"{node} {_text(copy, copy.state) if copy else 'does not run DRBD'}"
                for node, copy in found.items()
                if copy is None or copy.state != State.SYNCHRONOUS
            ]
            # The cluster learns it from the next monitor of DRBD's agent.
            own = (each for each in copies.read(state_of(run.target)) if each.clone.id == self.parts.clone)
            return "; ".join(texts) or catching_up.lacking((each, each.standbys) for each in own)

        if left := catching_up.wait(behind, RESYNC_S, run.tell):
            return Report((), remaining=(f"{left}. Until that ends, there is no failover. See:  crm data status",))
        return Report((f"{' and '.join(self.parts.nodes)} have all data of {self.parts.service}.",))

    def _now(self, target: Target, node: str) -> Copy | None:
        return _copy(self.parts.name, nodes.measure(target, node, self.parts.name))


def grow(target: Target, configuration: Configuration, name: str, size: str = "") -> Work:
    """Without a size, the volume fills the disks that it has."""
    pair = Pair.named(target, configuration.base, name)
    pair.need_equal()
    service, home, gauges = pair.parts.service, pair.primary, pair.gauges
    if not home or not gauges[home].used_bytes:
        raise pair.refusal(f"no node has its volume mounted; see:  crm why {pair.parts.mount}")
    wanted = _wanted_bytes(gauges, size)
    if problems := list(_lack_of_room(pair, wanted)):
        raise pair.refusal(*problems)
    before, order = gauges[home], Order(pair.parts.name, size_bytes=wanted)
    small = [node for node, each in gauges.items() if each.disk_bytes < wanted]
    grows = with_metadata(before.device_bytes) < wanted

    def report(run: Run) -> Report:
        now = nodes.measure(run.target, home, order.name)
        has = f"The volume of {service} has {size_text(now.device_bytes)}, and {size_text(now.free_bytes)} are free."
        more = () if size or grows else (f"Its disks have not grown. To enlarge them:  {pair.line('grow', 'SIZE')}",)
        return Report((has,), remaining=more).followed_by(pair.caught_up(run))

    return Work(
        service,
        pair.line("grow", *filter(None, [size])),
        (
            *(f"{node} enlarges its disk to {size_text(wanted)}." for node in small),
            f"{home} lets the volume fill its disks, while {service} runs.",
        ),
        (f"{service} has no failover until DRBD has copied the new room.",) * grows,
        (
            *(pair.changing(f"Enlarge the disk of {node}.", node, "enlarge", order) for node in gauges),
            Action("Grow the volume.", lambda run: nodes.work(run, home, "grow", order, 0), ""),
        ),
        proof=report,
    )


def compare(target: Target, configuration: Configuration, name: str) -> Work:
    pair = Pair.named(target, configuration.base, name)
    pair.need_equal()
    service, node = pair.parts.service, pair.primary or pair.parts.nodes[0]
    size_bytes = pair.gauges[node].device_bytes

    def report(run: Run) -> Report:
        copy = _copy(pair.parts.name, nodes.measure(run.target, node, pair.parts.name))
        if copy is None or copy.state not in (State.SYNCHRONOUS, State.DIFFERS):
            return Report((), ("the connection has ended during the comparison; see:  crm status",))
        if copy.state == State.SYNCHRONOUS:
            return Report((f"Both copies of {service} are equal ({size_text(size_bytes)}).",))
        advice = (
            "A disk may be failing, so look at dmesg on both nodes. Vigil cannot know which copy is right.",
            f"To give the spare the blocks of the active node:  {pair.line('repair')}",
        )
        return Report((), (f"the copies of {service} differ in {size_text(copy.lag_bytes)}", *advice))

    step = f"{' and '.join(pair.gauges)} read and compare {size_text(size_bytes)}, while {service} runs."
    comparing = Action("Compare the copies.", lambda run: nodes.work(run, node, "compare", pair.order, size_bytes), "")
    return Work(service, pair.line("compare"), (step,), actions=(comparing,), proof=report)


def repair(target: Target, configuration: Configuration, name: str) -> Work:
    pair = Pair.named(target, configuration.base, name)
    if (home := pair.primary) and (
        pair.gauges[home].is_damaged or resources.is_unmounted(configuration.base, pair.parts.name)
    ):
        return rescue.plan_repair(pair.parts, home, pair.gauges[home])
    if problems := list(pair.absent()):
        raise pair.refusal(*problems)
    if pair.is_split:
        raise pair.refusal(f"its copies have different changes; choose one:  {pair.line('keep', 'NODE')}")
    steps = ["Both nodes attach their disks and connect, as far as that is not so."]
    actions = [pair.changing(f"Connect {node}.", node, "connect") for node in pair.gauges]
    questions = []
    if different := [copy for copy in map(pair.copy, pair.gauges) if copy and copy.state == State.DIFFERS]:
        if not (home := pair.primary):
            raise pair.refusal(f"no node serves, so no copy counts; see:  crm why {pair.parts.clone}")
        spare = pair.other(home)
        questions.append(f"{spare} gets {size_text(different[0].lag_bytes)} of {home}, in place of its own blocks.")
        actions.append(pair.changing(f"Connect {spare} anew.", spare, "reconnect"))
    actions.append(Action("Wait for DRBD.", pair.await_link, ""))
    service = pair.parts.service
    return Work(service, pair.line("repair"), tuple(steps), tuple(questions), tuple(actions), proof=pair.caught_up)


def keep(target: Target, configuration: Configuration, name: str, node: str) -> Work:
    """Choose the copy that counts: after a split brain, or when the other node is gone."""
    pair = Pair.named(target, configuration.base, name)
    parts, kept = pair.parts, pair.member(node)
    loser, line = pair.other(kept), pair.line("keep", kept)
    allow = partial(resources.let_serve, name=parts.name)
    allowing = moving.committing(f"Let both nodes serve {parts.service}.", allow)
    if loser not in pair.gauges and not pair.primary and kept in pair.gauges:
        return rescue.plan_alone(pair.state, parts, kept)
    if not pair.is_split:
        if not resources.may_not_serve(configuration.base, parts.name):
            raise pair.refusal(f"it has no split brain; see:  crm data status {parts.service}")
        waiting = [pair.changing(f"Connect {kept}.", kept, "connect"), Action("Wait for DRBD.", pair.await_link, "")]
        return Work(parts.service, line, (allowing.text,), actions=(*waiting, allowing), proof=pair.caught_up)
    problems = [*obstacles.unsettled(pair.state), *pair.absent()]
    if pair.primary == loser and (why := unmanaged.reason(pair.state.cib, parts.clone)):
        problems.append(f"{loser} serves, and the cluster cannot stop it: {why}")
    if problems:
        raise pair.refusal(*problems)

    def undo(run: Run) -> None:
        edit(run.target, allow, run.client)

    def demote(run: Run) -> None:
        moving.committing("", partial(resources.forbid_serving, parts=parts, node=loser)).run(run)

    volume = pair.gauges[loser].volume
    saving = command_line(("dd", f"if={volume.store if volume else ''}", "of=FILE", "bs=1M"))
    return Work(
        parts.service,
        line,
        (f"{loser} gets the data of {kept}. To save its own first, there:  {saving}",),
        (
            f"{loser} loses all changes that it has made since the split.",
            *([f"{parts.service} will stop on {loser}, and start with the data of {kept}."] * (pair.primary == loser)),
        ),
        (
            Action(f"Keep {parts.service} off {loser}.", demote, undo),
            moving.committing(f"Let the copy of {kept} count.", partial(resources.trust, parts=parts, node=kept)),
            pair.changing(f"Give up the changes of {loser}.", loser, "discard"),
            pair.changing(f"Connect {kept}.", kept, "connect"),
            Action("Wait for DRBD.", pair.await_link, ""),
            allowing,
        ),
        proof=pair.caught_up,
    )


def _copy(name: str, gauge: Gauge) -> Copy | None:
    return drbd_states.read(resource_of(name), gauge.events, "")


def _text(copy: Copy, state: State) -> str:
    amount = f" ({size_text(copy.lag_bytes)})" if copy.lag_bytes and state in (State.RESYNC, State.DIFFERS) else ""
    return drbd_states.READINGS[state].text + amount


def _wanted_bytes(gauges: Mapping[str, Gauge], size: str) -> int:
    if size:
        return choices.rounded(request.size_bytes(size))
    fixed = [each.disk_bytes for each in gauges.values() if each.volume and each.volume.room == Room.DEVICE]
    return min(fixed) // MIB * MIB if fixed else max(each.disk_bytes for each in gauges.values())


def _lack_of_room(pair: Pair, wanted: int) -> Iterator[str]:
    if wanted < (present := max(each.device_bytes for each in pair.gauges.values())):
        yield f"its volume has {size_text(present)}, and cannot shrink; expected a larger size"
    for node, each in pair.gauges.items():
        if not each.volume or each.disk_bytes >= wanted:
            continue
        if each.volume.room == Room.DEVICE:
            yield (
                f"{node}: {each.volume.place} has {size_text(each.disk_bytes)}; enlarge it, or take another one:  "
                f"{pair.line('replace', node, '--device', 'DEVICE')}"
            )
        elif wanted - each.disk_bytes > (spare := each.spare_bytes - choices.reserve(each.volume.room)):
            yield f"{node}: it can add {size_text(max(spare, 0))} to {choices.described(each.volume)}; make room there"
