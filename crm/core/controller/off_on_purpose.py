"""Remembers the nodes that are off on purpose, so that the cluster's fencing never switches one on.

Theory of operation. A node that has left cleanly needs no fencing, but only the status section says so. After a restart
of all others it counts as unseen, and is fenced. A reboot would then start a machine on which somebody works, or one
that was stopped to save its rent. So it is fenced with `off`.

Each member stores the nodes that have left, that leave together with it, or that a person has declared or switched off.
The members tell each other these names when they join. A node is forgotten when it is back. An outdated name is no
danger, because `off` is a fencing, too.
"""

from collections.abc import Iterable

from lxml import etree

from crm.core.controller import membership, status
from crm.core.controller.effects import KeepOffOnPurpose
from crm.core.controller.election import Facts
from crm.core.controller.shutdown import SHUTDOWN
from crm.core.controller.status.reading import node_states
from messaging.types import View


class OffOnPurpose:
    """`names`: at first those of the last `KeepOffOnPurpose` of an earlier crm."""

    def __init__(self, names: frozenset[str]) -> None:
        self.names = names

    def on_view(self, view: View) -> list[KeepOffOnPurpose]:
        back = (each for each in view.members if each in view.joined or each.node_id in view.group)
        return self._keep(self.names - {each.name for each in back})

    def on_synchronised(self, document: etree._Element, view: View, facts: Iterable[Facts]) -> list[KeepOffOnPurpose]:
        """Learn the names of the other members, except for nodes that have been back since."""
        told = {name for each in facts for name in each.off_on_purpose}
        lost = {each.get("uname") for each in node_states(document) if each.get("expected") == "member"}
        return self._keep(self.names | (told - lost - {each.name for each in view.members}) | _left(document, view))

    def on_status(self, document: etree._Element, view: View | None) -> list[KeepOffOnPurpose]:
        return [] if view is None else self._keep(self.names | _left(document, view))

    def on_leaving(self, document: etree._Element, me: str) -> list[KeepOffOnPurpose]:
        """Note the members that shut down together with this one, which will not see them leave."""
        states = (each for each in node_states(document) if each.get("crmd") == "online")
        leaving = (each for each in states if SHUTDOWN in status.transient_attributes(document, each.get("id", "")))
        return self._keep(self.names | ({each.get("uname", "") for each in leaving} - {me}))

    def on_ordered_off(self, name: str) -> list[KeepOffOnPurpose]:
        return self._keep(self.names | {name})

    def _keep(self, names: frozenset[str]) -> list[KeepOffOnPurpose]:
        is_new, self.names = names != self.names, names
        return [KeepOffOnPurpose(names)] if is_new else []


def _left(document: etree._Element, view: View) -> set[str]:
    """Return the absent members that have left cleanly."""
    off = (each for each in node_states(document) if (each.get("crmd"), each.get("expected")) == ("offline", "down"))
    clean = (each for each in off if each.get("id", "").isdecimal() and not membership.was_fenced(each))
    return {each.get("uname", "") for each in clean} - {each.name for each in view.members}
