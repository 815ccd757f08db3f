"""Gives a recorded cluster random constraints and options, to get situations that no prepared case covers.

`Remix(cib, source).run()` takes most constraints away and writes new ones of every kind between the cluster's own
resources. Roles, tickets, dates, node attributes and sets of sets come more often than people write them. Some
histories are emptied, so that everything starts anew.
"""

import random

from lxml import etree
from lxml.etree import _Element

from crm.policy import inject

SCORES = ("INFINITY", "INFINITY", "-INFINITY", "5000", "500", "-500", "-1000")
CONDITIONS = (
    '<expression id="{0}-e" attribute="pingd" operation="lt" type="number" value="1"/>',
    '<expression id="{0}-e" attribute="pingd" operation="not_defined"/>',
    '<expression id="{0}-e" attribute="site" operation="eq" value="east"/>',
    '<expression id="{0}-e" attribute="#uname" operation="ne" value="node2"/>',
    '<date_expression id="{0}-e" operation="date_spec"><date_spec id="{0}-d" hours="9-17" weekdays="1-5"/></date_expression>',
    '<date_expression id="{0}-e" operation="gt" start="2026-08-06 08:00:00Z"/>',
)
OPTIONS = (
    ("no-quorum-policy", ("stop", "freeze", "ignore", "demote")),
    ("placement-strategy", ("default", "utilization", "balanced", "minimal")),
    ("symmetric-cluster", ("true", "true", "false")),
    ("start-failure-is-fatal", ("true", "false")),
    ("enable-startup-probes", ("true", "false")),
    ("node-health-strategy", ("none", "migrate-on-red", "only-green")),
    ("concurrent-fencing", ("true", "false")),
)
KINDS = ("", "", ' kind="Mandatory"', ' kind="Optional"', ' kind="Serialize"')
ROLES = ("", "", "", "Promoted")


class Remix:
    def __init__(self, cib: _Element, source: random.Random) -> None:
        self.cib = cib
        self.random = source
        self.counter = 0
        found = cib.iterfind("configuration/resources/*")
        self.tops = [str(e.get("id")) for e in found if e.tag != "template" and e.get("class") != "stonith"]
        self.nodes = [str(node.get("uname")) for node in cib.iterfind("configuration/nodes/node")]

    def run(self) -> None:
        constraints = inject.child(inject.child(self.cib, "configuration"), "constraints")
        for element in list(constraints):
            if self.random.random() < 0.7:
                constraints.remove(element)
        if len(self.tops) > 1:
            for _ in range(self.random.randint(1, 7)):
                constraints.append(etree.fromstring(self._constraint()))
        for _ in range(self.random.randint(0, 2)):
            self._set_option()
        if self.random.random() < 0.4:
            for histories in self.cib.iterfind("status/node_state/lrm/lrm_resources"):
                for history in list(histories):
                    histories.remove(history)

    def _set_option(self) -> None:
        name, values = self.random.choice(OPTIONS)
        crm_config = inject.child(inject.child(self.cib, "configuration"), "crm_config")
        options = inject.child(crm_config, "cluster_property_set", id="cib-bootstrap-options")
        pair = next((pair for pair in options if pair.get("name") == name), None)
        if pair is None:
            pair = etree.SubElement(options, "nvpair", id=f"remix-{name}", name=name)
        pair.set("value", self.random.choice(values))

    def _constraint(self) -> str:
        self.counter += 1
        name, pick = f"remix-{self.counter}", self.random.choice
        first, then = self.random.sample(self.tops, 2)
        kind = pick(("location", "rule", "colocation", "colocation", "order", "order", "ticket", "sets", "sets"))
        score = f' score="{pick(SCORES)}"'
        if kind == "location":
            extra = pick(("", "", ' role="Promoted"', ' resource-discovery="never"', ' resource-discovery="exclusive"'))
            return f'<rsc_location id="{name}" rsc="{first}" node="{pick(self.nodes)}"{score}{extra}/>'
        if kind == "rule":
            condition = pick(CONDITIONS).format(name)
            rule = f'<rule id="{name}-r"{score}{self._role("role")}>{condition}</rule>'
            return f'<rsc_location id="{name}" rsc="{first}">{rule}</rsc_location>'
        if kind == "colocation":
            extra = pick(("", "", ' influence="false"', ' node-attribute="site"'))
            roles = self._role("rsc-role") + self._role("with-rsc-role")
            return f'<rsc_colocation id="{name}" rsc="{first}" with-rsc="{then}"{score}{roles}{extra}/>'
        if kind == "order":
            actions = (' first-action="promote" then-action="start"', ' first-action="promote" then-action="promote"')
            extra = pick(("", "", "", ' symmetrical="false"', ' require-all="false"', *actions))
            return f'<rsc_order id="{name}" first="{first}" then="{then}"{pick(KINDS)}{extra}/>'
        if kind == "ticket":
            ticket, policy = pick(("A", "B")), pick(("stop", "demote", "freeze", "fence"))
            inject.ticket(self.cib, ticket, "granted", pick(("true", "false")))
            return f'<rsc_ticket id="{name}" rsc="{first}" ticket="{ticket}" loss-policy="{policy}"{self._role("rsc-role")}/>'
        return self._sets(name, score)

    def _role(self, attribute: str) -> str:
        role = self.random.choice(ROLES)
        return f' {attribute}="{role}"' if role else ""

    def _sets(self, name: str, score: str) -> str:
        """Return two to four resources in one or two sets."""
        pick, members = (
            self.random.choice,
            self.random.sample(self.tops, min(len(self.tops), self.random.randint(2, 4))),
        )
        cut, colocated = self.random.randint(1, len(members)), self.random.random() < 0.5
        body = ""
        for number, part in enumerate((members[:cut], members[cut:])):
            if not part:
                continue
            extra = pick(("", ' sequential="false"', ' sequential="true"'))
            extra += self._role("role") if colocated else pick(("", "", ' action="start"', ' action="promote"'))
            refs = "".join(f'<resource_ref id="{member}"/>' for member in part)
            body += f'<resource_set id="{name}-{number}"{extra}>{refs}</resource_set>'
        if colocated:
            return f'<rsc_colocation id="{name}"{score}>{body}</rsc_colocation>'
        return f'<rsc_order id="{name}"{pick(KINDS)}>{body}</rsc_order>'
