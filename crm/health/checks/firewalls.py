"""Judges the knocks of one member at the ports of one service.

Theory of operation. A spare has neither the address nor the service. But its kernel refuses a free port in another way
than a firewall does (`agents.checks.port_probe`). So each node is tried at its own address in the service's
network, by the next member.

A firewall may keep the members out on purpose, or open a port only for the service's address. The node that runs the
service then looks closed, too. So a port only counts on a spare if it is open on that node.
"""

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from agents.checks.check import Result
from agents.checks.port_probe import CLOSED, Answer, how_to_open
from agents.checks.problem import HostProblem, Unmet

CONFIRMED: Final = 2
"""So many closed answers in a row are a finding. A node that dies is silent, too."""


class Door(NamedTuple):
    node: str
    address: str
    port: int


class _Knocked(NamedTuple):
    answer: Answer
    at_ms: int
    times: int
    """How often in a row the port was closed."""


class Firewalls:
    def __init__(self) -> None:
        self._knocked: dict[Door, _Knocked] = {}

    def due(self, doors: Iterable[Door], home: str, round_ms: int, now_ms: int) -> list[Door]:
        """Return the doors to try now: each once in a round, and those of spares for as long as they are closed."""
        doors = list(doors)
        known = self._knocked = {each: self._knocked[each] for each in doors if each in self._knocked}
        return [
            each
            for each in doors
            if each not in known or now_ms - known[each].at_ms >= round_ms or (known[each].times and each.node != home)
        ]

    def on_answer(self, door: Door, answer: Answer, now_ms: int) -> None:
        before = self._knocked[door].times if door in self._knocked else 0
        self._knocked[door] = _Knocked(answer, now_ms, before + 1 if answer in CLOSED else 0)

    def result(self, home: str, open_at_home: Collection[int]) -> Result:
        passed = [door.port for door, each in self._knocked.items() if door.node == home and each.answer.has_arrived]
        closed = (
            HostProblem(
                Unmet.PORT_CLOSED,
                f"its firewall {CLOSED[each.answer]} TCP port {door.port}, which is open on {home}",
                how_to_open([door.port]),
                about=door.node,
                item=str(door.port),
            )
            for door, each in self._knocked.items()
            if door.node != home and each.times >= CONFIRMED and door.port in open_at_home
        )
        return Result(list(closed), open_on={home: sorted(passed)} if passed else {})
