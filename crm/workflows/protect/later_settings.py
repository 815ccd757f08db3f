"""Gives the other nodes the settings that have changed on this one: `python -m ... STATE_DIR UNIT...`.

Theory of operation. Nobody has asked for this change, so it replaces only files that were equal on both nodes and have
not changed there (`agents.services.provisioning.choosing`). It leaves out a node on which people or an update work, and
one with another release of the application. The exit code is 1 while a node is left out.
"""

import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from agents.checks.check import Result, Topic
from agents.common.foreign_text import printable, unescape_path
from agents.common.ipc.client import MAX_REASON
from agents.common.ipc.errors import ApiError
from agents.common.package_versions import is_older_release
from agents.runner.host import StepError
from agents.services.provisioning import session
from agents.services.provisioning.manifest import Gap, Subject
from agents.storage.mirror.transfer.connection import BROKEN
from crm.admin.verbs import unmanaged, version_gate
from crm.admin.verbs.resources import find, places, state_in
from crm.admin.verbs.target import Target, read
from crm.api.client import Client
from crm.api.status_answer import StatusAnswer
from crm.cib import addresses, claims
from crm.cib.options import SETTINGS_TEST
from crm.cib.records import updates
from crm.cib.records.left_out import LEFT_OUT
from crm.cib.settings import Reader
from crm.config import releases
from crm.policy.model import ClusterState
from crm.policy.reasons.words import listed
from crm.workflows.protect.service import Service, allowed, followed_places, services, staying

MAX_NAMED: Final = 3


def receivers(state: ClusterState, about: StatusAnswer, service: Service) -> dict[str, bool]:
    """Return the other members that are meant to run a service, and whether each can take its settings now."""
    units, gate = list(service.units.values()), version_gate.VersionGate.of(about)
    is_here = {each.node for each in places(find(state, service.name))} == {about.node}
    is_calm = is_here and not unmanaged.reason(state.cib, service.name) and len(staying(state.cib, units)) == len(units)
    members = {node.name: node for node in state.nodes if node.online and not node.is_remote}
    own = versions_on(about, about.node, service.members)

    def is_ready(name: str) -> bool:
        theirs = versions_on(about, name, service.members)
        pairs = [(own[each], theirs[each]) for each in own.keys() & theirs.keys()]
        differs = any(is_older_release(*each) or is_older_release(*each[::-1]) for each in pairs)
        is_busy = members[name].maintenance or name in updates.held(state.cib)
        return is_calm and not (differs or is_busy)

    able = (each for each in members if each != about.node and not any(gate.lacks(releases.TUNNEL, [each])))
    return {each: is_ready(each) for each in allowed(state.cib, service.name, able)}


def versions_on(about: StatusAnswer, node: str, primitives: Sequence[str]) -> dict[str, str]:
    """Return the packages of some units on a node, as its last checks have found them."""
    rows = (row for row in about.conditions.get(node, ()) if row["subject"] in primitives)
    return {name: each for row in rows if row["kind"] == Topic.UNIT for name, each in Result.of(row).versions.items()}


def subject_of(state: ClusterState, service: Service, home: str) -> Subject:
    settings = Reader(state.cib)
    named = (each for each in claims.words(settings.meta(service.element, LEFT_OUT).text) if each.startswith("/"))
    left = list(map(unescape_path, (*followed_places(state.cib), *named)))
    shared = [ip for each in state.cib.iter("primitive") for ip in addresses.possible(settings, each)]
    return session.describe(list(service.units), home, left=left, shared=shared)


def _sentences(gap: Gap, node: str) -> Iterator[str]:
    if gap.settings:
        yield f"{node} has got the changed {listed(gap.settings, MAX_NAMED)}"
    yield from (f"{node} keeps its former settings, because with the changed ones {each}" for each in gap.problems)


def follow(target: Target, home: str, units: Sequence[str]) -> bool:
    """Return whether all members have been asked. Raise ApiError."""
    state, about, is_done = state_in(read(target)), StatusAnswer.ask(target), True
    for service in (each for each in services(state.cib) if not each.units.keys().isdisjoint(units)):
        test = Reader(state.cib).meta(service.element, SETTINGS_TEST).text
        for node, is_ready in receivers(state, about, service).items():
            try:
                order = session.Order(session.Action.FOLLOW, node, subject_of(state, service, home), home, test=test)
                gap = session.lead(order) if is_ready else None
            except (StepError, ApiError, *BROKEN) as error:
                sys.stderr.write(f"{printable(str(error))}\n")
                gap = None
            is_done &= gap is not None
            for text in _sentences(gap, node) if gap else ():
                target.call("events.remark", about="settings", text=printable(text)[:MAX_REASON])
            for each in (node, about.node) if gap and (gap.settings or gap.problems) else ():
                with suppress(ApiError):  # The next round has the result.
                    target.call("checks.refresh", node=each, resources="\n".join(service.members))
    return is_done


if __name__ == "__main__":
    sys.exit(0 if follow(Client(), sys.argv[1], sys.argv[2:]) else 1)
