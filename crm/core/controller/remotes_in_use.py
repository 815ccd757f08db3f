"""Remembers through a restart of all members which remote machines may run resources.

Theory of operation. Only the status section knows a deleted remote node that has not stopped its resources yet, and no
disk has that section. The machine runs on when all members restart. So each member stores the names of the machines
that were neither released nor fenced.

A new crm marks those that its configuration lacks in its own status section. The marks count only if the members choose
this CIB, so a running cluster ignores an outdated list. The policy engine treats a marked machine as one that it has
not seen: it is fenced, unless its connection is configured again.
"""

from lxml import etree

from crm.cib.connections import DELETED
from crm.core.controller.effects import CibPort, KeepRemotes
from crm.core.controller.status import Attributes, NodeState, Update
from crm.core.controller.status.reading import node_states


class RemotesInUse:
    """The stored list of remote machines. `saved`: the names of the last `KeepRemotes` of an earlier crm."""

    def __init__(self, cib: CibPort, saved: frozenset[str]) -> None:
        self._cib = cib
        self._saved = saved
        self._is_new = True

    def on_view(self) -> list[Update]:
        """Return the marks of the deleted machines, if this is the first view of this crm."""
        is_new, self._is_new = self._is_new, False
        updates: list[Update] = []
        for name in sorted(self._saved - self._cib.inventory.remote_nodes) if is_new else ():
            updates += [NodeState(name, name, remote=True), Attributes(name, name, {DELETED: "1"})]
        return updates

    def keep(self) -> list[KeepRemotes]:
        """Store the list if it has changed. Only the CIB of a synchronised view may be used for that."""
        document, configured = self._cib.document, self._cib.inventory.remote_machines
        states = {each.get("uname", ""): each for each in node_states(document) if each.get("remote_node") == "true"}
        deleted = {name for name in self._saved - configured if name in states or _was_probed(document, name)}
        released = {name for name, state in states.items() if state.get("in_ccm") == "false"}
        names = (configured | deleted) - released
        if names == self._saved:
            return []
        self._saved = names
        return [KeepRemotes(names)]


def _was_probed(document: etree._Element, connection: str) -> bool:
    """Return whether a connection has a history. That is the only trace of a machine which was deleted unseen."""
    return bool(document.xpath("status/node_state/lrm/*/lrm_resource[@id=$id][@type='remote']", id=connection))
