"""Keeps the evidence that an absence, an outage or a lagging copy is planned: an order, or a clean shutdown.

Theory of operation. A node's absence is planned if it has said goodbye. What this member finds at its own start is
planned only if it was shut down cleanly, and has not had to fence a node since. A stop of a service is planned if it
follows a change of the configuration, or a planned absence. Copies need time after any return, start or move.
"""

from typing import Final

from crm.health.alerts.downtimes import Downtimes
from crm.health.alerts.health_snapshot import HealthSnapshot, Service
from crm.health.codes import Code
from crm.health.row import After

LASTING_MS: Final = 30_000
PLANNED_MS: Final = 900_000
BOOT_MS: Final = 300_000
"""Time that the nodes get for their boot after a clean shutdown."""


class PlannedWork:
    """`lost`: the nodes that have vanished without a goodbye, and when."""

    def __init__(self, gaps: Downtimes) -> None:
        self.lost: dict[str, int] = {}
        self.was_shut_down = False
        """Whether the last run of this member has ended cleanly."""
        self.catching_up: set[str] = set()
        """The resources whose copies have been behind since planned work."""
        self.regrouped_ms = 0
        """When a node has last joined, or a service has changed its place."""
        self._gaps = gaps
        self._seen: set[str] = set()
        self._has_order = self._has_accident = self._some_away = False
        self._ordered: set[str] = set()
        self._returning_until_ms = 0
        self._joined_ms: int | None = None
        self._services: dict[str, Service] = {}
        self._moved_until_ms: dict[str, int] = {}

    def pause(self) -> None:
        self._services, self._ordered, self._has_order = {}, set(), False

    def on_join(self, node: str, now_ms: int) -> None:
        """Note that a node has joined. A new DC has no picture of the time when that node, or itself, was away."""
        self.lost.pop(node, None)
        self._seen.add(node)
        self._joined_ms = self.regrouped_ms = now_ms

    def on_fenced(self, node: str, now_ms: int) -> None:
        if node not in self._seen:
            self.lost.setdefault(node, now_ms)

    def has_left(self, node: str) -> bool:
        """Return whether the absence of a node is planned."""
        return node not in self.lost and (node in self._seen or self.was_shut_down)

    def has_stopped(self, service: Service, now_ms: int) -> bool:
        """Return whether planned work keeps a service down."""
        gaps = self._gaps.of(service.parts.split(), now_ms)
        if service.id in self._ordered or any(each.planned for each in gaps):
            return True
        return any(each.found_down for each in gaps) and self.was_shut_down and not self._has_accident

    def on_picture(self, picture: HealthSnapshot, now_ms: int) -> None:
        absent = (each.subject for each in picture.problems if each.code == Code.NODE_OFFLINE)
        self._has_accident = not all(map(self.has_left, absent))
        self._follow_orders(picture, now_ms)
        self._follow_moves(picture, now_ms)
        self._follow_copies(picture, now_ms)
        self._services = {each.id: each for each in picture.services}

    def _follow_orders(self, picture: HealthSnapshot, now_ms: int) -> None:
        """Note the services that go down for an order, or are to start after one. An order may take long."""
        is_leaving = picture.some_leave and not self._has_accident
        self._has_order = self._gaps.follows_change(now_ms) or is_leaving or (self._has_order and not picture.idle)
        before = {name: each.state for name, each in self._services.items()}
        self._ordered = {
            each.id
            for each in picture.services
            if each.state != "up"
            and (each.state == "off" or each.id in self._ordered or (self._has_order and before.get(each.id) == "up"))
        }

    def _follow_moves(self, picture: HealthSnapshot, now_ms: int) -> None:
        """Note the services that have just been started, moved or taken out of maintenance, without a failure."""
        self._moved_until_ms = {name: end_ms for name, end_ms in self._moved_until_ms.items() if end_ms > now_ms}
        for each in picture.services:
            if self._services.get(each.id, each).place != each.place:
                self.regrouped_ms = now_ms
                has_failed = bool(each.failure) and now_ms - each.failed_s * 1000 < PLANNED_MS
                if each.state != "down" and not has_failed:
                    self._moved_until_ms[each.id] = now_ms + LASTING_MS

    def _follow_copies(self, picture: HealthSnapshot, now_ms: int) -> None:
        has_joined = self._joined_ms is not None and now_ms - self._joined_ms < BOOT_MS
        # Copies start in the transition that follows a return, which may take long.
        is_starting = self._some_away or has_joined
        if is_starting or picture.some_away:
            self._returning_until_ms = now_ms + LASTING_MS
        self._some_away, self._joined_ms = picture.some_away or (is_starting and not picture.idle), None
        self.catching_up = {
            each.subject
            for each in picture.problems
            if After.START in each.identity.row.after
            and (
                each.subject in self.catching_up
                or now_ms < max(self._returning_until_ms, self._moved_until_ms.get(each.service, 0))
            )
        }
