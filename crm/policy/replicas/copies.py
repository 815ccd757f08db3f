"""Judges the copies of replicated data. Policy engine, status and commands all ask this module.

Theory of operation. A primitive in a promotable clone has replicated data if its agent is known for that, or if
something measures its delay. A copy is as good as the newest evidence says. A ban by DRBD outranks a promotion score,
which is as old as the last monitor. A measured delay counts only while the meter is monitored on the standby and on the
primary. So its age is limited by the monitors, and the clocks of the nodes play no part.
"""

from dataclasses import dataclass, replace
from functools import cached_property

from agents.common.formats import copy_verdict
from agents.common.formats.copy_verdict import Standing, Verdict
from agents.common.formats.mirror_attributes import Condition
from agents.common.formats.replication_record import TAKE_OVER
from agents.common.known_agents import METER, VOLUME, resource_of
from crm.cib.dates import show_utc
from crm.cib.lenient import truthy
from crm.cib.records import node_faults
from crm.cib.settings import Reader
from crm.policy.model import Clone, ClusterState, Node, Primitive, Resource
from crm.policy.replicas import drbd_bans, drbd_states, folders, keepers, records
from crm.policy.replicas.drbd_bans import DrbdBan
from crm.policy.replicas.records import Progress, Reading
from crm.policy.values import parse_score


@dataclass(frozen=True)
class Copies:
    """The copies of one replicated primitive. `meters`: the instances of `ocf:vigil:Replication` that measure it."""

    state: ClusterState
    clone: Clone
    instances: tuple[Primitive, ...]
    meters: tuple[Primitive, ...]

    @property
    def name(self) -> str:
        """The id of the primitive."""
        return self.instances[0].config_id

    @property
    def agent(self) -> str:
        return self.instances[0].agent

    @property
    def parameters(self) -> dict[str, str]:
        return self.state.operations.parameters(self.instances[0], None)

    @cached_property
    def volume(self) -> str:
        """The name of the volume of `crm protect --data` that this DRBD carries, or ""."""
        leaves = (each for top in self.state.resources for each in top.leaves() if each.agent == VOLUME.name)
        names = (self.state.operations.parameters(each, None).get("volume", "") for each in leaves)
        return next((each for each in names if resource_of(each) == self.parameters.get("drbd_resource")), "")

    @cached_property
    def running(self) -> dict[Node, Primitive]:
        """The instances that have started, by their online nodes in the order of the names."""
        found = {node: each for each in self.instances if not each.start_pending for node in each.active_nodes}
        return {node: found[node] for node in self.state.nodes if node in found and node.online}

    @cached_property
    def primaries(self) -> tuple[Node, ...]:
        """The nodes of the promoted instances, also those that are lost and not yet fenced."""
        return tuple(node for each in self.instances for node in each.promoted_on if node in each.active_nodes)

    @property
    def standbys(self) -> list[Node]:
        return [node for node in self.running if node not in self.primaries]

    @property
    def needs_standby(self) -> bool:
        """Whether a primary alone acknowledges no write."""
        return self.agent in records.KEEPERS and self.parameters.get("replication") == "strict"

    @property
    def is_starved(self) -> bool:
        return self.needs_standby and bool(self.primaries) and not self.standbys

    @property
    def has_faulty_disk(self) -> bool:
        """Whether the primary's disk under these data fails."""
        faults = (each for node in self.primaries for each in node_faults.read(node.attributes) if each.is_active)
        return any(each.kind is node_faults.Kind.DISK and self.clone.id in each.users for each in faults)

    @cached_property
    def store_holder(self) -> str:
        """The only node that has the stores of a mirror whole, because a spare has no moment of them; or ""."""
        record = keepers.record_of(self.state, self.name) if self.agent == records.FOLDERS else None
        return record.primary if record and record.open_store else ""

    @property
    def can_hand_over(self) -> bool:
        """Whether a mirror has a sound primary, whose demotion would complete the spares."""
        serving = (node for node in self.primaries if node in self.running and not node.unclean)
        sound = (node for node in serving if not self.running[node].failed and not self.has_faulty_disk)
        return any(folders.condition(self.name, node) is Condition.ENTITLED for node in sound)

    def waits_for_store(self, node: Node) -> bool:
        """Return whether a spare needs a person's decision, because its primary has failed with an open store."""
        is_chosen = node in self.primaries or TAKE_OVER.format(self.name) in node.attributes
        return self.store_holder not in ("", node.name) and not is_chosen and not self.can_hand_over

    @property
    def dropped(self) -> list[Node]:
        """The nodes whose agents would refuse a promotion. Each withdraws its score a moment later."""
        recorded = self.agent in (*records.KEEPERS, records.FOLDERS)
        return keepers.dropped(self.state, self.name, self.primaries) if recorded else []

    @cached_property
    def last_primary(self) -> Node | None:
        """The node that the agent of Redis, MariaDB or MySQL has promoted last, according to its cluster property."""
        record = Reader(self.state.cib, self.state.now).option(f"{self.name}_REPL_INFO").text
        return self.state.nodes_by_name.get(record.partition("|")[0].lower())

    @property
    def is_measured(self) -> bool:
        """Whether only a measurement knows the lag, and the agent's promotion scores do not follow from it."""
        return self.agent not in records.SCORING and (bool(self.meters) or not self.bans)

    @cached_property
    def is_disposable(self) -> bool:
        """Whether a person has declared the data a cache."""
        given = (self.state.operations.parameters(each, None) for each in self.meters[:1])
        return any(truthy(each.get(copy_verdict.DISPOSABLE, "")) for each in given)

    @cached_property
    def verdicts(self) -> dict[Node, Verdict]:
        """What the meters have stored about the copies. It counts only while they are configured."""
        if not self.meters:
            return {}
        reader, prefix = Reader(self.state.cib, self.state.now), copy_verdict.PREFIX.format(self.name)
        texts = {node: reader.option(f"{prefix}{node.name}").given for node in self.state.nodes}
        return {node: copy_verdict.parse(text) for node, text in texts.items() if text}

    def known_lack(self, node: Node) -> Reading | None:
        """Return the last measurement, if it says that a copy is behind. That of the last primary is outdated."""
        if not self.is_measured or node is self.last_primary:
            return None
        if (verdict := self.verdicts.get(node)) and verdict.standing is Standing.BEHIND:
            since = f" since {show_utc(verdict.since_s)}" if verdict.since_s else ""
            return Reading(Progress.BEHIND, f"has been behind the primary{since}")
        # A meter of 0.6.0, and an agent that measures by itself, have only the attribute.
        value = node.attributes.get(f"{records.MEASURED}{self.name}")
        last = records.delay(value, rounded_up=bool(self.meters))
        is_served = any(each in self.running and not self.running[each].failed for each in self.primaries)
        return last if last.progress is Progress.BEHIND and value != records.DISCONNECTED and not is_served else None

    @cached_property
    def bans(self) -> list[DrbdBan]:
        return [ban for ban in drbd_bans.read(self.state) if ban.resource == self.clone.id]

    def ban_of(self, node: Node) -> DrbdBan | None:
        """Return the ban that says most about a copy."""
        return min((ban for ban in self.bans if node.name in ban.banned), key=lambda ban: ban.is_doubt, default=None)

    def score(self, node: Node) -> int | None:
        """Return the promotion score that the agent has given to a node."""
        instance = self.running.get(node)
        numbered = None if instance is None else node.attributes.get(f"master-{instance.history_name or instance.id}")
        return parse_score(numbered or node.attributes.get(f"master-{self.name}"))

    def on(self, node: Node) -> Reading:
        """Return what is known of the copy on a node that is not the primary."""
        if (ban := self.ban_of(node)) is not None:
            return Reading(Progress.BEHIND, ban.state)
        if node not in self.running and self.primaries:
            return Reading(Progress.BEHIND, f"does not run {self.name}, and gets no changes")
        if self.agent in records.KEEPERS:
            return keepers.reading(self.state, self.name, node)
        if self.agent == records.FOLDERS:
            return self._by_mirror(node)
        measured, stored = self._by_measurement(node), self.known_lack(node)
        return stored if stored and (measured.progress.is_safe or not self.primaries) else measured

    def _by_mirror(self, node: Node) -> Reading:
        found = folders.reading(self.state, self.name, node)
        if found.progress.is_safe and self.waits_for_store(node):
            return Reading(Progress.BEHIND, folders.MAY_BE_DAMAGED)
        if found.progress.is_safe and self.primaries and self.store_holder:
            text = "follows the primary, but would not take over after a crash, because it has no whole database yet"
            return replace(found, text=text)
        return found

    def _by_measurement(self, node: Node) -> Reading:
        for place in (node, *self.primaries) if self.meters else ():
            if self.meter_on(place) is None:
                text = f"has an unknown delay, because {self.meters[0].config_id} is not monitored on {place.name}"
                return Reading(Progress.UNKNOWN, text)
        value = node.attributes.get(f"{records.MEASURED}{self.name}")
        own = self._by_agent(node) if value is None and not self.meters else None
        return own or records.delay(value, rounded_up=bool(self.meters))

    def meter_on(self, node: Node) -> Primitive | None:
        """Return the meter that keeps the measurement on a node fresh."""
        for meter in self.meters:
            watched = any(op.name == "monitor" and op.interval_ms and op.enabled for op in meter.ops)
            if watched and node in meter.active_nodes and not (meter.failed or meter.maintenance or node.maintenance):
                return meter
        return None

    def _by_agent(self, node: Node) -> Reading | None:
        match self.agent:
            case records.PGSQL:
                recorded = node.attributes.get(f"{self.name}-data-status", "")
                return records.pgsql(recorded, has_primary=bool(self.primaries))
            case records.PGSQLMS:
                return records.pgsqlms(self.score(node))
            case records.DRBD:
                return self._by_drbd(node)
        return records.NOT_RECORDED if self.agent in records.SILENT else None

    def drbd_state(self, node: Node) -> str:
        """Return DRBD's own word about a running copy. Remote nodes have none."""
        return node.attributes.get(f"{drbd_states.ATTRIBUTE}{self.name}", "") if node in self.running else ""

    def _by_drbd(self, node: Node) -> Reading:
        scored = records.drbd(self.score(node), self.parameters, self.clone.clone_max)
        word = self.drbd_state(node)
        own = drbd_states.READINGS.get(word)
        if own is None or not (self.primaries or word == drbd_states.State.SPLIT_BRAIN):
            return scored
        if own.progress.is_safe and scored.progress is Progress.BEHIND:  # Either of them may be the newer one.
            return Reading(Progress.BEHIND, "is connected, but its last monitor has not found current data")
        return own


def read(state: ClusterState, only: Resource | None = None) -> list[Copies]:
    """Return the replicated primitives of the cluster, or `only` those of one clone."""
    wanted = state.resources if only is None else [only]
    clones = [rsc for rsc in wanted if isinstance(rsc, Clone) and rsc.promotable and rsc.parent is None]
    meters = _meters(state) if clones else {}
    banned = {each.get("rsc") for each in drbd_bans.constraints_in(state.cib)} if clones else set()
    found = []
    for clone in clones:
        by_name: dict[str, list[Primitive]] = {}
        for leaf in clone.leaves():
            by_name.setdefault(leaf.config_id, []).append(leaf)
        for name, instances in by_name.items():
            known = instances[0].agent in records.SILENT | records.SCORING or clone.id in banned
            if known or name in meters or any(f"{records.MEASURED}{name}" in node.attributes for node in state.nodes):
                found.append(Copies(state, clone, tuple(instances), tuple(meters.get(name, ()))))
    return found


def _meters(state: ClusterState) -> dict[str, list[Primitive]]:
    """Return the instances of `ocf:vigil:Replication`, by the id of the primitive that they measure."""
    found: dict[str, list[Primitive]] = {}
    for rsc in state.all_resources:
        if isinstance(rsc, Primitive) and rsc.type == METER.type and rsc.agent == records.METER:
            found.setdefault(state.operations.parameters(rsc, None).get("resource", ""), []).append(rsc)
    return found
