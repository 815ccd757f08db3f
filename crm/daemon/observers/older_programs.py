"""Stores which nodes have an older program than the one that has opened the data of a unit.

A program converts its data when it first opens them, and its earlier release may then damage them. So the record keeps
the service from such a node (`crm.policy.constraints.held_back`). Only a service with data gets one.
"""

import asyncio
import logging
from collections.abc import Callable, Collection, Iterator, Mapping

from agents.common.ipc.errors import ApiError
from agents.common.package_versions import is_older_release
from crm.cib.records import local_data, older_programs
from crm.cib.records.older_programs import OlderProgram
from crm.cib.settings import Reader
lazy from crm.daemon.node.assembly import Node
lazy from crm.health.checks.check_schedule import Entry

_log = logging.getLogger("vigil.conditions")


class OlderPrograms:
    """One member's part. `places_of`: the nodes that run a primitive."""

    def __init__(self, node: Node, places_of: Callable[[str], Collection[str]]) -> None:
        self._node, self._me, self._places_of = node, node.settings.node_name, places_of
        self._turn = asyncio.Lock()

    async def store(self, entries: Mapping[str, Entry], started: str = "") -> None:
        """Correct the records. `entries`: the checks by unit. `started`: a unit that has just begun to run here."""
        async with self._turn:
            view, stored = self._node.controller.view, older_programs.read(self._node.cib.document)
            running = {unit: each for unit, each in entries.items() if unit == started or self._runs_here(each)}
            wanted = [record for unit, each in running.items() for record in self._find_older(unit, each)]
            ended = [each for each in stored if each not in wanted and self._has_ended(each, entries, running)]
            changes = [*((each, False) for each in ended), *((each, True) for each in wanted if each not in stored)]
            for record, stays in changes if view and view.quorate else ():
                try:
                    await self._node.cib.request(older_programs.change(record, stays=stays), automatic=True)
                except ApiError as error:  # The next check tries again.
                    _log.warning("the cluster does not know yet which nodes can run %s: %s", record.unit, error)

    def may_be_due(self, entries: Mapping[str, Entry]) -> bool:
        """Return whether the nodes have different versions, or have had them."""
        own = (each for each in entries.values() if each.result.versions)
        members = self._node.conditions.members
        differs = any(self._versions_on(member, each) != each.result.versions for each in own for member in members)
        return differs or bool(older_programs.read(self._node.cib.document))

    def _runs_here(self, entry: Entry) -> bool:
        return set(self._places_of(entry.check.subject)) == {self._me}

    def _versions_on(self, member: str, entry: Entry) -> Mapping[str, str]:
        if member == self._me:
            return entry.result.versions
        return next((each.versions for each in self._node.conditions.results(entry.check.key, [member])), {})

    def _find_older(self, unit: str, entry: Entry) -> Iterator[OlderProgram]:
        for member in self._node.conditions.members if entry.result.versions else ():
            theirs = self._versions_on(member, entry)
            for package, version in entry.result.versions.items():
                if package in theirs and is_older_release(theirs[package], version) and self._has_data(entry):
                    yield OlderProgram(unit, member, package, version)

    def _has_data(self, entry: Entry) -> bool:
        given, document = entry.check.given, self._node.cib.document
        if {*given["mirrored"], *given["mounted"]} - {*given.get("foreign", ())}:
            return True
        own = (each for each in document.iter("primitive") if each.get("id") == entry.check.subject)
        return any(Reader(document).meta(each, "await-needs").is_true for each in own)  # They are in a database.

    def _has_ended(self, record: OlderProgram, entries: Mapping[str, Entry], running: Collection[str]) -> bool:
        if (entry := entries.get(record.unit)) is None:
            document = self._node.cib.document
            return all(local_data.key_of(Reader(document), each) != record.unit for each in document.iter("primitive"))
        present = self._versions_on(record.node, entry).get(record.package)
        if record.unit in running:  # The data are this node's now, whichever version it has.
            return present is not None
        return record.node == self._me and present is not None and not is_older_release(present, record.version)
