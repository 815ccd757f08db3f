"""Faults of different kinds on different machines, beside an administrator's changes, as the clients see them.

Theory of operation. The scope `combined` has the cluster of `half_dead`. In each step one or two things happen, and
nothing is repaired in between. The judge knows only the true state of the machines, and no probe or fault record. It
says which clients each machine could serve, and checks two promises:

- A service is not moved or fenced while no other machine could serve more clients. It may only go to a machine that a
  constraint prefers, if that serves as many.
- A service ends each step on a machine that serves the most clients, after one move at most for each change
  and each boot.

No probe knows a fault in its first seconds. So a spare that breaks together with the service's machine may still get
the service for a moment. For the same reason a fenced machine is repaired as it boots, because a preference would
bring the service back at once.
"""

from collections.abc import Callable
from enum import IntEnum
from ipaddress import IPv4Network
from itertools import product
from typing import Final

from lxml import etree

from crm.health.node_health.routes import Network
from crm.simulator.clock import Violation
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.clients import Clients
from crm.simulator.cluster.half_dead import APART_MS, APPLICATION, WARM_MS, HalfDeath
from crm.simulator.cluster.probes import DEFAULT_ROUTE

STEPS: Final = 6
STEP_MS: Final = 90_000
"""The time that a step has for its move. A fencing, or the wait for a spare that has flapped, fits into it."""
GLANCE_MS: Final = 500
IN_TURN_MS: Final = 3_000
"""The time in which an administrator makes the same change on all machines."""
BOUNCE_MS: Final = 1_000
SIDE_ROUTE: Final = IPv4Network("198.51.100.0/24")
"""A network without clients."""
FAULTS: Final = ("unplugged", "cut_off", "without_gateway", "disk_fails", "disk_hangs")
COMMON_FAULTS: Final = ("without_gateway", "without_gateway", "unplugged", "disk_fails")


class Served(IntEnum):
    NOBODY = 0
    LOCAL_CLIENTS = 1
    ALL = 2


class CombinedFaults:
    """The steps of one run. `settle` returns when the cluster has nothing left to do."""

    def __init__(self, machines: HalfDeath, clients: Clients, settle: Callable[[], object]) -> None:
        self._machines, self._clients, self._settle = machines, clients, settle
        self._world = machines.world
        self._boxes = list(self._world.boxes.values())
        self._rng = self._world.dice.of("combined")
        self._standby: Box | None = None

    def strike(self) -> None:
        self._settle()
        self._world.run_for(2 * WARM_MS)
        faults = (self._break_home, self._break_home, self._break_any, self._break_all, self._repair, self._repair)
        deeds = (self._remount, self._side_route, self._bounce_link, self._default_routes, self._toggle_standby)
        for _ in range(STEPS):
            last = self._rng.choice(faults)
            self.step(*self._rng.choices((*faults, *deeds, *deeds), k=self._rng.randrange(2)), last)
        self._machines.repair()

    # --- the judge

    def step(self, *changes: Callable[[Box], None]) -> None:
        """Make the changes, each of which gets the service's machine. Raise Violation if a promise is broken."""
        home = self._machines.place(APPLICATION)
        if home is None:
            raise Violation("the service runs nowhere")
        boots, stops = {box.name: box.boots for box in self._boxes}, self._count_stops()
        best_before = max((self._serves(box) for box in self._boxes if box is not home), default=Served.NOBODY)
        standby, was_worse = self._standby, self._serves(home) is not Served.ALL
        is_needed = False
        for change in changes:  # The second change may undo the first one after the service has moved.
            change(home)
            here = self._serves(home)
            is_needed |= here is Served.NOBODY or here < max(best_before, *map(self._serves, self._boxes))
        # A spare that leaves its standby can take the service before a repair of the same moment is known.
        is_needed |= was_worse and standby is not None and self._standby is None
        stuck = [box for box in self._boxes if is_needed and box.hardware.disk_hangs]
        self._wait()
        fenced = [box for box in self._boxes if box.boots > boots[box.name]]
        if needless := [box.name for box in fenced if box not in stuck]:
            raise Violation(f"{needless[0]} was fenced without need")
        stops = self._count_stops() - stops
        self._check_place(home, stops - is_needed * (len(changes) + len(fenced)), was_fenced=bool(fenced))

    def _check_place(self, home: Box, needless_stops: int, *, was_fenced: bool) -> None:
        place, best = self._machines.place(APPLICATION), max(self._boxes, key=self._serves)
        if place is None or self._serves(place) < self._serves(best):
            raise Violation(f"the service is on {place and place.name}, but {best.name} could serve more clients")
        is_wished = place is self._find_preferred() and (place is not home or was_fenced)
        if needless_stops > is_wished:
            raise Violation(f"the service was stopped without need on its way from {home.name} to {place.name}")

    def _wait(self) -> None:
        for _ in range(STEP_MS // GLANCE_MS):
            boots = {box.name: box.boots for box in self._boxes}
            self._world.run_for(GLANCE_MS)
            for box, fault in product(self._boxes, FAULTS):
                if not box.powered or box.boots > boots[box.name]:
                    self._machines.set(box, fault, False)
        self._settle()

    def _serves(self, box: Box) -> Served:
        has = box.hardware
        if box is self._standby or has.unplugged or has.cut_off or has.disk_fails or has.disk_hangs:
            return Served.NOBODY
        return Served.ALL if DEFAULT_ROUTE in box.setup.routes and not has.without_gateway else Served.LOCAL_CLIENTS

    def _count_stops(self) -> int:
        return sum(box.stops[APPLICATION] for box in self._boxes)

    def _find_preferred(self) -> Box | None:
        names = (etree.fromstring(each).get("node", "") for each in self._world.configuration.constraints)
        return next(map(self._world.box_named, names), None)

    # --- faults

    def _break_home(self, home: Box) -> None:
        self._machines.set(home, self._rng.choice(FAULTS), True)

    def _break_any(self, _: Box) -> None:
        self._break_home(self._rng.choice(self._boxes))

    def _break_all(self, _: Box) -> None:
        fault = self._rng.choice(COMMON_FAULTS)
        self._in_turn(APART_MS // 2, lambda box: self._machines.set(box, fault, True))

    def _repair(self, _: Box) -> None:
        """End one kind of fault, on one machine or on all."""
        present = [(box, fault) for box in self._boxes for fault in FAULTS if getattr(box.hardware, fault)]
        box, fault = self._rng.choice(present or [(self._boxes[0], FAULTS[0])])
        if self._rng.random() < 0.5:
            self._machines.set(box, fault, False)
        else:
            self._in_turn(APART_MS // 2, lambda each: self._machines.set(each, fault, False))

    def _in_turn(self, within_ms: int, change: Callable[[Box], None]) -> None:
        for box in self._rng.sample(self._boxes, len(self._boxes)):
            self._world.run_for(self._rng.randint(0, within_ms // len(self._boxes)))
            change(box)

    # --- the administrator

    def _remount(self, _: Box) -> None:
        def toggle(box: Box) -> None:
            box.setup.programs_are_writable = not box.setup.programs_are_writable
            self._world.note(f"{box.name}: the programs are remounted")

        self._in_turn(IN_TURN_MS, toggle)

    def _side_route(self, home: Box) -> None:
        self._set_routes(home, home.setup.routes ^ {SIDE_ROUTE})

    def _bounce_link(self, home: Box) -> None:
        """Set a link down and up. The kernel drops its routes."""
        box = self._rng.choice((home, self._rng.choice(self._boxes)))
        was_unplugged = box.hardware.unplugged
        self._machines.set(box, "unplugged", True)
        box.setup.link_resets += 1
        self._set_routes(box, frozenset())
        self._world.run_for(BOUNCE_MS)
        self._machines.set(box, "unplugged", was_unplugged)

    def _default_routes(self, _: Box) -> None:
        """Delete the default route on all machines, or give it back to those that lack it."""
        have_all = all(DEFAULT_ROUTE in box.setup.routes for box in self._boxes)
        wanted = frozenset() if have_all else frozenset({DEFAULT_ROUTE})
        self._in_turn(IN_TURN_MS, lambda box: self._set_routes(box, box.setup.routes - {DEFAULT_ROUTE} | wanted))

    def _set_routes(self, box: Box, routes: frozenset[Network]) -> None:
        box.setup.routes = routes
        self._world.note(f"{box.name}: its routes are {sorted(map(str, routes))}")

    def _toggle_standby(self, home: Box) -> None:
        spare = self._standby or self._rng.choice([box for box in self._boxes if box is not home])
        self._standby = None if self._standby else spare
        self._world.note(f"{spare.name}: standby {'begins' if self._standby else 'ends'}")
        self._clients.set_standby(home, spare, "on" if self._standby else "off")
