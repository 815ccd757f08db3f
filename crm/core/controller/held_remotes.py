"""Keeps what a member knows about its remote nodes when it takes over the CIB of another member.

Theory of operation. A member that is cut off goes on for a moment, and may start resources on a remote node. The other
members do not hear of that. The remote node is asked to report again, but the DC may decide before it answers, or it
may never answer. So the member adds these resources to the history that it sends when it joins.
"""

from collections.abc import Iterator
from copy import deepcopy

from lxml import etree

from crm.cib.connections import HOLDER, UNREACHABLE
from crm.core.controller import remote, status
from crm.core.controller.status import Attributes, History, NodeState, Update
from crm.core.controller.types import Identity


class HeldRemotes:
    """The resources that may run on this member's remote nodes, according to the CIBs that it has replaced."""

    def __init__(self, me: Identity) -> None:
        self._me = me
        self._running: dict[str, dict[str, etree._Element]] = {}
        """By remote node and resource: the history."""

    def remember(self, document: etree._Element) -> None:
        """Copy the histories from a CIB that is about to be replaced."""
        for name in filter(lambda each: self._holds(document, each), remote.connected_now(document)):
            histories = status.histories_by_id(document, name).items()
            running = {key: deepcopy(each) for key, each in histories if len(each) and not status.found_inactive(each)}
            self._running.setdefault(name, {}).update(running)

    def forget(self) -> None:
        """Drop the copies, because the members have received them."""
        self._running.clear()

    def missing_in(self, document: etree._Element) -> Iterator[Update]:
        """Yield the updates that add the remembered resources to the new CIB. They remove no other history."""
        for name, running in sorted(self._running.items()):
            known = status.histories_by_id(document, name)
            missing = {
                key: each for key, each in running.items() if key not in known or status.found_inactive(known[key])
            }
            if not missing or self._is_outdated(document, name):
                continue
            lrm = etree.Element("lrm", id=name)
            etree.SubElement(lrm, "lrm_resources").extend(map(deepcopy, (known | missing).values()))
            yield NodeState(name, name, True, remote=True, fenced=False)
            yield History(name, name, etree.tostring(lrm, encoding="unicode"))
            yield Attributes(name, name, {HOLDER: self._me.name, UNREACHABLE: None})

    def _holds(self, document: etree._Element, name: str) -> bool:
        return status.transient_attributes(document, name).get(HOLDER) == self._me.name

    def _is_outdated(self, document: etree._Element, name: str) -> bool:
        """Return whether the other members have taken over, released or fenced the remote node meanwhile."""
        if remote.is_up(document, name):
            return not self._holds(document, name)
        connecting = status.is_under_way(document, str(self._me.node_id), name)
        return remote.was_met(document, name) and not connecting
