"""A volume that serves, as its two nodes see it now. The plans of `crm data` begin with that."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.common.known_agents import resource_of
from agents.storage.drbd.facts import Gauge, Order, Volume
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.resources import state_in, state_of
from crm.admin.verbs.target import Target
from crm.api.node_names import spelled
from crm.policy.model import ClusterState
from crm.policy.replicas import copies, drbd_bans, drbd_states
from crm.policy.replicas.drbd_bans import DrbdBan
from crm.policy.replicas.drbd_states import Copy, State
from crm.workflows.driver.plan import Action, Report, Run
from crm.workflows.protect.data import nodes, resources, ways
from crm.workflows.protect.data.resources import Parts
from crm.workflows.protect.service import Phase
from crm.workflows.protect.work import refusal
from crm.workflows.wizards.recipes import WizardError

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
    def is_damaged(self) -> bool:
        """Whether the file system needs a person. A failed check on either node counts until a mount succeeds."""
        gauges = self.gauges.values()
        is_refused = any(each.has_failed_check for each in gauges) and not any(each.used_bytes for each in gauges)
        return is_refused or any(each.is_damaged for each in gauges)

    @property
    def is_connected(self) -> bool:
        return all(copy is not None and copy.state not in _APART for copy in map(self.copy, self.parts.nodes))

    @property
    def tunnelled(self) -> dict[str, Volume]:
        """The parts that have a tunnel, by their nodes."""
        return {node: each.volume for node, each in self.gauges.items() if each.volume and each.volume.is_tunnelled}

    @property
    def has_half_a_tunnel(self) -> bool:
        """Whether a change of the way was interrupted, or somebody has led DRBD past its tunnel."""
        return len(self.tunnelled) == 1 or any(each.bypasses_tunnel for each in self.gauges.values())

    @property
    def bans(self) -> list[DrbdBan]:
        return [ban for ban in drbd_bans.read(self.state) if ban.resource == self.parts.clone]

    def doubt_of(self, node: str) -> DrbdBan | None:
        return next((ban for ban in self.bans if ban.is_doubt and node in ban.banned), None)

    def other(self, node: str) -> str:
        return next(each for each in self.parts.nodes if each != node)

    def copy(self, node: str) -> Copy | None:
        return copy_in(self.parts.name, self.gauges.get(node, Gauge()))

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
            raise WizardError(f"DRBD does not connect. {ways.firewall_advice(volume)} See:  crm status")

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
        return copy_in(self.parts.name, nodes.measure(target, node, self.parts.name))


def copy_in(name: str, gauge: Gauge) -> Copy | None:
    return drbd_states.read(resource_of(name), gauge.events, "")


def _text(copy: Copy, state: State) -> str:
    amount = f" ({size_text(copy.lag_bytes)})" if copy.lag_bytes and state in (State.RESYNC, State.DIFFERS) else ""
    return drbd_states.READINGS[state].text + amount
