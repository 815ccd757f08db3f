"""Stores which data of its units only this member has, and lets the harmless ones follow.

Theory of operation. The checks of the units find the places. The member that runs a unit stores them, which holds the
service back (`crm.policy.constraints.held_back`). It keeps that record right until another member runs the unit.

Then a process tries to let the places follow (`crm.workflows.protect.later_places`). It asks all nodes, so it comes
again only after growing pauses, or when the places or the members have changed.
"""

import asyncio
import logging
import sys
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Final

from agents.checks.check import Check, Result, Topic
from agents.common.ipc.errors import ApiError
from agents.runner.environment import base_environment
from agents.runner.process import run_process
from crm.cib.records import left_out, local_data
from crm.cib.records.local_data import LocalData
from crm.cib.settings import Reader
from crm.core.controller import spare_checks
from crm.daemon.base.clock import epoch_s, now_ms
lazy from crm.daemon.node.assembly import Node
lazy from crm.health.checks.check_schedule import Entry

FOLLOW_MS: Final = 900_000
LONGEST_PAUSE_MS: Final = 3_600_000
PROGRAM: Final = (sys.executable, "-P", "-m", "crm.workflows.protect.later_places")

_log = logging.getLogger("vigil.conditions")


@dataclass(slots=True)
class _Attempt:
    """`basis`: the places and the members for which it is made."""

    basis: object
    due_ms: int
    pause_ms: int
    said: str = ""


def key_of(check: Check) -> str:
    """Return the unit under which the places of a check are recorded; "" if they are not."""
    if check.given.get("cloned"):
        return ""
    if check.kind in local_data.GUESTS:
        return local_data.key_of_guest(check.kind, check.given["parameters"]["name"])
    return str(check.given["unit"]) if check.kind == Topic.UNIT else ""


def certain_places(result: Result) -> list[str]:
    """Return the places that are observed or declared. The others are only named somewhere, and may have code."""
    return [each for each in result.written if each not in result.contents]


class LocalDataRecords:
    """One member's part. `places_of`: the nodes that run a primitive. `entries` are the checks of units, by unit."""

    def __init__(self, node: Node, places_of: Callable[[str], Collection[str]]) -> None:
        self._node, self._me, self._places_of = node, node.settings.node_name, places_of
        self._attempts: dict[str, _Attempt] = {}
        self._turn = asyncio.Lock()

    async def store(self, entries: Mapping[str, Entry], stopped: str = "") -> None:
        """Correct the records. `stopped`: a unit that has run here until now."""
        async with self._turn:
            writers = (unit for unit, each in entries.items() if each.result.written)
            for unit in sorted({*writers, *local_data.read(self._node.cib.document)}):
                view, stored = self._node.controller.view, local_data.read(self._node.cib.document).get(unit)
                if unit in entries:
                    wanted = self._wanted(entries[unit], stored, has_stopped=unit == stopped)
                else:
                    wanted = stored if stored and self._outlasts_check(unit, stored) else None
                if wanted != stored and view and view.quorate:
                    try:
                        await self._node.cib.request(local_data.change(unit, wanted), automatic=True)
                    except ApiError as error:  # The next check tries again.
                        _log.warning("the cluster does not know yet where the data of %s are: %s", unit, error)

    def _outlasts_check(self, unit: str, stored: LocalData) -> bool:
        """Return False if the unit has left the cluster, or if this member would never correct its record."""
        document = self._node.cib.document
        settings = Reader(document)
        units = {local_data.key_of(settings, each) for each in document.iterfind("configuration/resources//primitive")}
        return unit in units and (stored.node != self._me or bool(spare_checks.interval_ms(document)))

    def _wanted(self, entry: Entry, stored: LocalData | None, *, has_stopped: bool) -> LocalData | None:
        running = set(self._places_of(entry.check.subject))
        if has_stopped:  # It may have been a stray copy.
            is_last = running <= {self._me} and (stored is None or stored.node == self._me)
        else:
            is_last = running == {self._me} or (stored is not None and stored.node == self._me)
        if not (is_last and entry.is_checked):
            return stored
        is_blind = entry.check.kind in local_data.GUESTS and entry.result.observed_s is None
        unseen = stored.places if stored and stored.node == self._me and is_blind else ()
        places = self._undecided(entry.check.subject, {*certain_places(entry.result), *unseen})
        return LocalData(self._me, places) if places else None

    def _undecided(self, primitive: str, places: Collection[str]) -> tuple[str, ...]:
        document = self._node.cib.document
        tops = document.iterfind("configuration/resources/*") if places else ()
        own = (top for top in tops if any(each.get("id") == primitive for each in top.iter("primitive")))
        return tuple(
            path for top in own for path in sorted(places) if not left_out.is_given_up(document, top, path, epoch_s())
        )

    def due(self, entries: Mapping[str, Entry], settle_ms: int) -> list[str]:
        """Return the units whose places are to be tried now.

        `settle_ms`: time in which an application finishes a new place, and a person's command the service.
        """
        view, before, self._attempts = self._node.controller.view, self._attempts, {}
        for unit, record in local_data.read(self._node.cib.document).items():
            runs_here = unit in entries and set(self._places_of(entries[unit].check.subject)) == {self._me}
            if runs_here and record.node == self._me:
                basis, known = (record.places, view and view.group), before.get(unit)
                fresh = _Attempt(basis, now_ms() + settle_ms, settle_ms)
                self._attempts[unit] = known if known and known.basis == basis else fresh
        return [unit for unit, each in self._attempts.items() if each.due_ms <= now_ms()]

    async def let_follow(self, unit: str, primitive: str) -> None:
        """Make one attempt, and tell its result unless that is known."""
        attempt, environment = self._attempts[unit], base_environment(self._node.executing.runner.paths)
        try:
            ended = await run_process((*PROGRAM, unit), environment, FOLLOW_MS)
            said = ended.stdout.decode(errors="replace").strip()
            if ended.code != 0:
                _log.warning("the data of %s do not follow: %s", unit, ended.stderr.decode(errors="replace").strip())
        except OSError as error:
            said = f"its data cannot follow by themselves: {error}"
        attempt.pause_ms = min(2 * attempt.pause_ms, LONGEST_PAUSE_MS)
        attempt.due_ms = now_ms() + attempt.pause_ms
        for line in said.splitlines() if said != attempt.said else ():
            self._node.journal.record("upkeep", {"resource": primitive, "text": line})
        attempt.said = said
