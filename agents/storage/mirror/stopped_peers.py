"""Asks the nodes whose instance is stopped what has happened to their files (`offline_scan`)."""

import threading
from collections.abc import Callable, Mapping
from typing import Final

from agents.keeper.clock import Clock
from agents.storage.mirror.rules import Health, Report

FRESH_S: Final = 30.0
"""Time for which an answer counts. Then the node is asked again, because a person may work there."""


class StoppedPeers:
    """`ask` returns the report of a node, or None if that node cannot give one. It may take long."""

    def __init__(self, ask: Callable[[str], Report | None], clock: Clock) -> None:
        self._clock = clock
        self._ask = ask
        self._answers: dict[str, Report | None] = {}
        self._due: dict[str, float] = {}
        self._asking: dict[str, threading.Thread] = {}

    def heard(self, reports: Mapping[str, Report]) -> dict[str, Report]:
        """Return the reports with the answers of the stopped nodes. A node that has not answered yet is checking."""
        stopped = {node for node, each in reports.items() if not each.health}
        for node in self._due.keys() - stopped:
            del self._due[node]
        found = dict(reports)
        for node in stopped:
            busy = node in self._asking and self._asking[node].is_alive()
            if node not in self._due:
                self._answers[node], self._due[node] = reports[node]._replace(health=Health.CHECKING, resting=True), 0
            if not busy and self._clock.steady_s() > self._due[node]:
                self._due[node] = self._clock.steady_s() + FRESH_S
                self._asking[node] = threading.Thread(target=self._fetch, args=(node,), daemon=True)
                self._asking[node].start()
            found[node] = self._answers[node] or reports[node]
        return found

    def _fetch(self, node: str) -> None:
        self._answers[node] = self._ask(node)
