"""Moves a service with constraints that end by themselves.

Theory of operation. The drill prefers the node that it wants, and bans none. So the cluster recovers the service as
usual if that node fails. Only if a move by hand or an infinite stickiness outweighs the preference, the other nodes are
banned, too. The user's own constraints are never changed.

The drill renews the constraints while it lives. After its death they end within `LASTS_S`, and the DC removes them.
"""

import time
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import Final

from lxml import etree
from lxml.etree import _Element

from crm.admin.editing import elements, move_leases
from crm.admin.verbs.replicas.catching_up import at_rest
from crm.admin.verbs.target import Target, edit
from crm.cib import xml
from crm.cib.dates import parse_date, show_utc
from crm.cib.records import drills
from crm.policy.model import ClusterState
from crm.workflows.drill.drilled_service import DrilledService, refusal

LASTS_S: Final = 40
RENEW_S: Final = 10
"""The rest of the lease is for a slow answer of a node, and for clocks that differ."""


@dataclass(frozen=True, slots=True)
class Lease:
    """The wish that a service serves on a node. `banned`: the nodes that it must leave for that."""

    subject: DrilledService
    node: str
    banned: tuple[str, ...] = ()

    def assume(self, copy: Target) -> None:
        """Write the constraints in a forecast."""
        edit(copy, lambda cib: self.write(cib, lasts_s=100 * LASTS_S))

    def write(self, cib: _Element, owner: str = "", lasts_s: int = LASTS_S) -> None:
        """Create or renew the constraints, in place of the service's earlier ones."""
        name, until = self.subject.name, show_utc(int(time.time()) + lasts_s)
        remove(cib, name)
        section, role = xml.ensure_section(cib, "constraints"), {"role": "Promoted"} if self.subject.promoted else {}
        for node, score in ((self.node, "INFINITY"), *((each, "-INFINITY") for each in self.banned)):
            identity = drills.CONSTRAINT.format(name, node)
            location = etree.SubElement(section, "rsc_location", {"id": identity, "rsc": name, **role})
            names = {"id": f"{identity}-rule", "score": score, "boolean-op": "and"}
            rule = etree.SubElement(location, "rule", names | role)
            place = {"id": f"{identity}-expr", "attribute": "#uname", "operation": "eq", "value": node}
            etree.SubElement(rule, "expression", place, type="string")
            etree.SubElement(rule, "date_expression", id=f"{identity}-lifetime", operation="lt", end=until)
            if owner:
                move_leases.sign(cib, (identity,), owner)


def working(state: ClusterState, subject: DrilledService, node: str) -> Lease | None:
    """Return the mildest lease with which the cluster would move a service to a node; None if it would not."""
    mild = Lease(subject, node)
    for each in (mild, replace(mild, banned=_others(state, node))):
        if subject.place(at_rest(deepcopy(state.cib), each.assume)) == node:
            return each
    return None


def _others(state: ClusterState, node: str) -> tuple[str, ...]:
    return tuple(each.name for each in state.nodes if each.name != node and each.online and not each.is_guest)


def remove(cib: _Element, service: str) -> None:
    for each in drills.constraints(cib):
        if each.get("rsc") == service:
            elements.remove(each)


def check_no_other(cib: _Element) -> None:
    """Raise VerbError while another drill holds a service. Two drills could pull tied services apart."""
    now_s = int(time.time())
    for each, end in drills.constraints(cib).items():
        if (parse_date(end, now_s) or 0) > now_s:
            text = f"a drill of {each.get('rsc')} is under way. If it was killed, it ends by itself within {LASTS_S} s"
            raise refusal(text)
