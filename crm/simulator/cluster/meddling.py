"""A person who starts, stops and moves services by hand, in and out of maintenance, and removes files from a node.

Theory of operation. The scope `meddling` has the random clusters of the other scopes, but nothing breaks by itself. The
person does one thing, and waits until the cluster has settled. The DC may restart meanwhile. These rules must hold:

- The cluster adds no second copy. `Watch.active` checks that at each start by an agent.
- When a maintenance has ended, a copy that was started in it is gone.
- Any other copy is reported within one round of checks. Then it is gone, unless the cluster only reports.
- A spare node that lacks the agent has a warning within one round, and has none within one round after the repair.

The person keeps away from what the cluster cannot see: nodes with `resource-discovery=never`, and services without a
monitor that vanish outside maintenance.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Final

from lxml.etree import _Element

from crm.cib.operations import Kind, Operation
from crm.cib.records import reprobes
from crm.cib.records.reprobes import Finding
from crm.daemon.base import clock as daemon_clock
from crm.policy.model import ClusterState, Primitive
from crm.policy.reprobe_triggers import lacks_software
from crm.policy.reprobes import is_sought
from crm.policy.schedule import schedule
from crm.policy.state import unpack
from crm.simulator.clock import Violation
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.dice import Dice
from crm.simulator.cluster.swarm import ClusterSwarm, draw_faultless
lazy from crm.simulator.cluster.clients import Clients
lazy from crm.simulator.cluster.world import ClusterWorld

DEEDS: Final = 4
ROUND_MS: Final = 10_000
"""The time for one round of checks."""
NOTICE_MS: Final = 5_000
"""The time in which a monitor notices that its service has ended. It is also enough for one check and its look."""
STEP_MS: Final = 100


def draw(dice: Dice) -> ClusterSwarm:
    """Draw a cluster without faults, edits and clients, in which a second copy has an end."""
    drawn = draw_faultless(dice)
    configuration = drawn.configuration
    configuration.options.pop("enable-startup-probes", None)
    configuration.options["spare-check-interval"] = "0"
    configuration.options["spare-check-action"] = dice.of("meddler").choice(("recover", "recover", "report"))
    return replace(drawn, faultless=False, edited=False, client_gap_ms=0)


def _is_monitored(rsc: Primitive) -> bool:
    return any(op.name == "monitor" and 0 < op.interval_ms < NOTICE_MS and op.enabled for op in rsc.ops)


class Meddler:
    """The person. `settle` returns when the cluster has nothing left to do."""

    def __init__(self, world: ClusterWorld, clients: Clients, settle: Callable[[], object]) -> None:
        self.deeds = 0
        self._world = world
        self._clients = clients
        self._settle = settle
        self._rng = world.dice.of("meddler")

    def meddle(self) -> None:
        """Do `DEEDS` things, and check what the cluster makes of each."""
        deeds = (
            *[self._in_maintenance] * 2,
            self._unannounced,
            self._start_copy,
            self._remove_agent,
            self._remove_file,
        )
        for _ in range(DEEDS):
            self._settle()
            if (chosen := self._choose()) is None:
                return
            self.deeds += 1
            self._rng.choice(deeds)(*chosen)

    def _choose(self) -> tuple[Primitive, Box, Box] | None:
        """Return a service that runs, its machine, and another machine on which the cluster may look for it."""
        world = self._world
        plan = schedule(self._document, daemon_clock.epoch_s(), masked=False).plan
        choices = [
            (rsc, home, spare)
            for rsc in plan.state.all_resources
            if isinstance(rsc, Primitive) and world.configuration.runs_once(rsc.id) and rsc.managed and not rsc.launched
            for home in world.places
            if rsc.id in home.running
            for node in plan.state.nodes
            if node.online and is_sought(plan, rsc, node) and (spare := world.box_named(node.name)) not in (None, home)
            if spare is not None
        ]
        return self._rng.choice(choices) if choices else None

    # --- what the person does

    def _in_maintenance(self, rsc: Primitive, home: Box, spare: Box) -> None:
        switch = self._rng.choice(self._scopes(rsc, home))
        switch(True)
        self._world.run_for(self._rng.randint(1_000, 3_000))
        stops, starts = self._rng.choice(((True, True), (True, True), (True, False), (False, True)))
        self._by_hand(rsc, home if stops else None, spare if starts else None)
        self._world.run_for(self._rng.randint(0, NOTICE_MS))
        self._sometimes_restart_dc()
        switch(False)
        self._world.run_for(1_000)
        self._settle()
        self._end_copies(rsc, "has outlived the maintenance")

    def _scopes(self, rsc: Primitive, home: Box) -> list[Callable[[bool], None]]:
        """Return the ways to begin and end a maintenance in which this service may be touched."""
        top, clients = rsc.outermost, self._clients

        def meta(name: str, value: bool) -> None:
            # Its score lets this set override those of the configuration.
            pair = f'<nvpair id="{top.id}-by-hand-{name}" name="{name}" value="{str(value).lower()}"/>'
            inside = f'<meta_attributes id="{top.id}-by-hand" score="INFINITY">{pair}</meta_attributes>'
            self._change("resources", f'<{top.xml.tag!s} id="{top.id}">{inside}</{top.xml.tag!s}>')

        scopes: list[Callable[[bool], None]] = [
            lambda on: clients.maintenance(self._dc, str(on).lower()),
            lambda on: meta("maintenance", on),
            lambda on: meta("is-managed", not on),
        ]
        if home.node_id in self._world.boxes:
            scopes.append(lambda on: clients.set_maintenance(self._dc, home, str(on).lower()))
        return scopes

    def _unannounced(self, rsc: Primitive, home: Box, spare: Box) -> None:
        """Stop or move a service while the cluster manages it."""
        if not _is_monitored(rsc):
            return
        self._by_hand(rsc, home, spare if self._rng.random() < 0.75 else None)
        self._world.run_for(NOTICE_MS)
        self._settle()
        self._end_copies(rsc, "has come of a move")

    def _start_copy(self, rsc: Primitive, home: Box, spare: Box) -> None:
        """Start a second copy, as the script of a package does."""
        with self._checks():
            self._by_hand(rsc, None, spare)
            self._within_a_round(
                lambda: self._finding(rsc, spare) is Finding.RUNNING or self._is_known(rsc, spare),
                f"a second copy was not found: {rsc.id} on {spare.name}",
            )
            if self._world.configuration.options["spare-check-action"] == "report" and not self._is_known(rsc, spare):
                self._world.run_for(NOTICE_MS)
                if rsc.id not in home.running or rsc.id not in spare.running:
                    raise Violation(f"a cluster that only reports has stopped {rsc.id}")
                self._by_hand(rsc, spare, None)
                self._within_a_round(lambda: self._finding(rsc, spare) is None, f"{rsc.id} is still reported")
        self._settle()
        self._end_copies(rsc, "was found and has stayed")

    def _remove_agent(self, rsc: Primitive, home: Box, spare: Box) -> None:
        """Remove an agent from a node that runs nothing with it."""
        in_use = (each for each in self._state.all_resources if isinstance(each, Primitive) and each.type == rsc.type)
        if any(node.name == spare.name for each in in_use for node in each.active_nodes):
            return
        if any(f'node="{spare.name}"' in each or "<rule" in each for each in self._world.configuration.constraints):
            return  # A node that may not run the service needs no agent.
        if self._world.configuration.options.get("symmetric-cluster") == "false":
            return
        with self._checks():
            self._world.note(f"a person removes the agent {rsc.type} from {spare.name}")
            spare.missing.agents.add(rsc.type)
            self._within_a_round(lambda: self._is_unable(rsc, spare), f"{spare.name} counts as able to run {rsc.id}")
            spare.missing.agents.clear()
            self._within_a_round(
                lambda: not self._is_unable(rsc, spare) and self._finding(rsc, spare) is None,
                f"{spare.name} counts as unable to run {rsc.id} after its repair",
            )

    def _remove_file(self, rsc: Primitive, home: Box, spare: Box) -> None:
        """Remove the settings of a service that runs. Its agent then lets a stop succeed without doing anything."""
        if not _is_monitored(rsc):
            return
        self._world.note(f"a person removes the settings of {rsc.id} from {home.name}")
        home.missing.files.add(rsc.id)
        self._world.run_for(2 * NOTICE_MS)
        home.missing.files.clear()
        self._settle()
        self._end_copies(rsc, "has come of a missing file")

    def _by_hand(self, rsc: Primitive, stopped_on: Box | None, started_on: Box | None) -> None:
        world = self._world
        if stopped_on is not None:
            world.note(f"a person stops {rsc.id} on {stopped_on.name}")
            stopped_on.stop_by_hand(rsc.id)
            world.watch.moved(stopped_on, rsc.id)
        if started_on is not None:
            world.note(f"a person starts {rsc.id} on {started_on.name}")
            started_on.start_by_hand(rsc.id)

    def _sometimes_restart_dc(self) -> None:
        if self._rng.random() < 0.3:
            self._world.kill_crm(self._dc.node_id)
            self._settle()

    @contextmanager
    def _checks(self) -> Iterator[None]:
        """Check the spare nodes often. At other times, no check must hide that the cluster has failed to look."""
        self._set_interval(f"{ROUND_MS}ms")
        self._world.run_for(self._rng.randint(STEP_MS, ROUND_MS))
        yield
        self._world.run_for(NOTICE_MS)
        self._set_interval("0")

    def _set_interval(self, value: str) -> None:
        pair = f'<nvpair id="option-spare-check-interval" name="spare-check-interval" value="{value}"/>'
        self._change("crm_config", f'<cluster_property_set id="options">{pair}</cluster_property_set>')

    def _change(self, scope: str, text: str) -> None:
        self._clients.load(self._dc, (Operation(Kind.MODIFY, xml=text, scope=scope, allow_create=True),))

    # --- what the person checks

    def _within_a_round(self, condition: Callable[[], bool], otherwise: str) -> None:
        end = self._world.now + ROUND_MS + NOTICE_MS
        while not condition():
            if self._world.now > end:
                raise Violation(f"after a round of checks, {otherwise}")
            self._world.run_for(STEP_MS)

    def _end_copies(self, rsc: Primitive, how: str) -> None:
        """Check that a service runs once at most, unless the cluster has left that to the person. Then repair all."""
        places = [box for box in self._world.places if rsc.id in box.running]
        if len(places) > 1:
            if not self._state.by_id[rsc.id].blocked:
                raise Violation(f"a second copy {how}: {rsc.id} on {', '.join(box.name for box in places)}")
            for box in places[1:]:
                self._by_hand(rsc, box, None)
        self._clients.settle(self._dc)

    def _finding(self, rsc: Primitive, box: Box) -> Finding | None:
        return dict(reprobes.findings(self._state.nodes_by_name[box.name].attributes)).get(rsc.id)

    def _is_known(self, rsc: Primitive, box: Box) -> bool:
        """Return whether the history has a copy that was started by hand, or the cluster has stopped it already."""
        return rsc.id not in box.by_hand or any(n.name == box.name for n in self._state.by_id[rsc.id].active_nodes)

    def _is_unable(self, rsc: Primitive, box: Box) -> bool:
        state = self._state
        now = state.by_id[rsc.id]
        return isinstance(now, Primitive) and lacks_software([now], state.nodes_by_name[box.name])

    @property
    def _dc(self) -> Box:
        if (dc := self._world.dc()) is None:
            raise Violation("there is no DC, although nothing has broken")
        return dc

    @property
    def _document(self) -> _Element:
        node = self._dc.node
        assert node is not None
        return node.cib.document

    @property
    def _state(self) -> ClusterState:
        return unpack(self._document, daemon_clock.epoch_s())
