"""Random clusters in which an administrator is at work, so that the engine's own safeguards have something to hold.

Single members are unmanaged, disabled or stopped by hand, starts and stops fail, nodes are in maintenance, and
resources are renamed or deleted. Most resources need the ticket `site`, which is granted.
"""

import random

from lxml import etree
from lxml.etree import _Element
from random_clusters import RandomCluster
from random_events import Events, set_pair

from crm.policy import inject

TICKET = "site"
_META = (("is-managed", "false"), ("is-managed", "false"), ("target-role", "Stopped"), ("maintenance", "true"))


class MeddledCluster(RandomCluster):
    def __init__(self, seed: int) -> None:
        super().__init__(seed, small=True)
        constraints = self.cib.find("configuration/constraints")
        for each in constraints.findall("rsc_ticket"):
            constraints.remove(each)
        for number, name in enumerate(self.tops):
            if self.chance(0.7):
                values = {"id": self.new_id("k"), "rsc": name, "ticket": TICKET, "loss-policy": "stop"}
                if self.cib.xpath(f"//*[@id='{name}']//primitive[@type='Stateful']") and self.chance(0.4):
                    values |= {"rsc-role": "Promoted", "loss-policy": "demote"}
                etree.SubElement(constraints, "rsc_ticket", values)
            if number and self.chance(0.6):
                constraints.append(etree.fromstring(self._order(self.new_id("k"), self.tops[number - 1], name)))
        inject.ticket(self.cib, TICKET, "granted", "true")
        self.events = _Meddling(self.cib, self.random)

    def perturb(self, now: int) -> str:
        """Apply some events at once, and return a short description of them."""
        return "; ".join(self.events.happen(now) for _ in range(self.random.randint(1, 4)))


class _Meddling(Events):
    def __init__(self, cib: _Element, source: random.Random) -> None:
        super().__init__(cib, source)
        self.kinds = [(weight, kind) for weight, kind in self.kinds if kind != self._ticket]
        self.kinds += [(8, self._edit_one), (5, self._rename), (4, self._fail_stop), (5, self._leave_a_gap)]
        self.kinds += [(7, self._node_maintenance), (4, self._remove), (4, self.fail_monitor), (5, self._give_up)]

    def _any(self, path: str) -> _Element | None:
        found = self.cib.xpath(path)
        return self.random.choice(found) if found else None

    def _edit_one(self, now: int) -> str:
        if (primitive := self._any(_SERVICES)) is None:
            return "nothing"
        name, value = self.random.choice(_META)
        set_pair(primitive, "meta_attributes", name, value)
        return f"{name}={value} on {primitive.get('id')}"

    def _rename(self, now: int) -> str:
        if (primitive := self._any(_SERVICES)) is None:
            return "nothing"
        self.counter += 1
        old, new = primitive.get("id"), f"renamed{self.counter}"
        for element in self.cib.find("configuration").iter():
            for attribute in ("id", "rsc", "with-rsc", "first", "then"):
                if element.get(attribute) == old:
                    element.set(attribute, new)
        return f"{old} is renamed to {new}"

    def _fail_stop(self, now: int) -> str:
        """Let the stop of a running resource fail. It is blocked then, if its node is not fenced."""
        if (start := self._any(_STARTS)) is None:
            return "nothing"
        history = start.getparent()
        start.attrib.update({"operation": "stop", "operation_key": f"{history.get('id')}_stop_0"})
        return self._fail(next(history.iterancestors("node_state")), history, start, 1, now)

    def _leave_a_gap(self, now: int) -> str:
        """Unmanage a member of a group, and stop the one before it by hand."""
        if (member := self._any("configuration/resources//group/primitive[position() > 2]")) is None:
            return "nothing"
        set_pair(member, "meta_attributes", "is-managed", "false")
        before = member.getprevious().get("id")
        for history in self.cib.xpath(f"status//lrm_resource[@id='{before}']"):
            history.getparent().remove(history)
        return f"{member.get('id')} is unmanaged, and {before} is stopped by hand"

    def _give_up(self, now: int) -> str:
        """Let a running resource reach its failure threshold on all nodes."""
        if (start := self._any(_STARTS)) is None:
            return "nothing"
        name = start.getparent().get("id")
        for state in self._up():
            self._set_transient(state, f"fail-count-{name}#start_0", "INFINITY")
        return f"{name} has failed everywhere"


_SERVICES = "configuration/resources//primitive[@class='ocf' and @type!='remote']"
_STARTS = "status/node_state[@in_ccm!='false']//lrm_rsc_op[@operation='start' and @rc-code='0']"
