"""Random stacks of a storage and a service on top of it, such as DRBD and a file system, with events that hit them.

The service is colocated with the storage and ordered after it. So each primitive needs those below it on its node.
"""

import random

from lxml import etree
from lxml.etree import _Element
from random_events import Events, set_pair

STORAGES = ("primitive", "group", "clone", "cloned-group", "promotable", "promotable", "promotable-group")
SERVICES = ("primitive", "group", "group", "clone", "cloned-group")
EDITS = (
    ("target-role", "Stopped"),
    ("target-role", None),
    ("is-managed", "false"),
    ("is-managed", None),
)


class _StackEvents(Events):
    """The events that leave the stack's constraints in place, and invent no start."""

    def __init__(self, cib: _Element, source: random.Random) -> None:
        super().__init__(cib, source)
        left_out = (self._remove, self._change_constraints, self._under_way, self._ticket, self._change_attribute)
        self.kinds = [(weight, kind) for weight, kind in self.kinds if kind not in left_out]


class RandomStack:
    """`needs` has for each primitive those that must run on its node, each with whether it must be promoted."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        storage = self.random.choice(STORAGES)
        service = self.random.choice(SERVICES if "clone" in storage else SERVICES[:3])
        promoted = storage.startswith("promotable")
        below, above = self._names("s", storage), self._names("a", service)
        self._migrates = self.random.random() < 0.4
        self.needs = {name: [(each, False) for each in below[:number]] for number, name in enumerate(below)}
        for number, name in enumerate(above):
            self.needs[name] = [(each, promoted) for each in below] + [(each, False) for each in above[:number]]
        first, storage_xml = self._resource("S", storage, below)
        then, service_xml = self._resource("A", service, above)
        self._layers = (first, then)
        self.cib = self._cib(storage_xml + service_xml, self._constraints(first, then, promoted))
        self._events = _StackEvents(self.cib, self.random)

    def perturb(self, now: int) -> str:
        """Apply a random event, and return a short description of it."""
        chosen = self.random.random()
        if chosen < 0.25:
            primitive = self.random.choice(self.cib.findall("configuration/resources//primitive[@class='ocf']"))
            name, value = self.random.choice(EDITS)
            set_pair(primitive, "meta_attributes", name, value)
            return f"{name}={value} on {primitive.get('id')}"
        if chosen < 0.4:
            state, score = self.random.choice(self.cib.findall("status/node_state")), self.random.choice(("1", "5000"))
            for pair in state.iter("nvpair"):
                if pair.get("name", "").startswith("master-"):
                    pair.set("value", score)
            return f"promotion scores {score} on {state.get('uname')}"
        if chosen < 0.45:
            self.cib.set("have-quorum", "0" if self.cib.get("have-quorum") == "1" else "1")
            return "quorum comes or goes"
        if chosen < 0.65:
            return self._move_ban()
        return self._events.happen(now)

    def _move_ban(self) -> str:
        """Ban the storage or the service from a node, and end the earlier ban. So both can move in one transition."""
        constraints = self.cib.find("configuration/constraints")
        for ban in constraints.findall("rsc_location[@id='ban']"):
            constraints.remove(ban)
        rsc = self.random.choice(self._layers)
        node = self.random.choice(self.cib.findall("configuration/nodes/node")).get("uname")
        etree.SubElement(constraints, "rsc_location", id="ban", rsc=rsc, node=node, score="-INFINITY")
        return f"{rsc} is banned from {node}"

    def _constraints(self, first: str, then: str, promoted: bool) -> str:
        """Return the colocation and the ordering, as simple constraints or with resource sets."""
        if self.random.random() < 0.6:
            role = ' with-rsc-role="Promoted"' if promoted else ""
            actions = ' first-action="promote" then-action="start"' if promoted else ""
            return (
                f'<rsc_colocation id="with" rsc="{then}" with-rsc="{first}" score="INFINITY"{role}/>'
                f'<rsc_order id="after" first="{first}" then="{then}" kind="Mandatory"{actions}/>'
            )

        def single(name: str, rsc: str, more: str = "") -> str:
            return f'<resource_set id="{name}" {more}><resource_ref id="{rsc}"/></resource_set>'

        role, action = ('role="Promoted"', 'action="promote"') if promoted else ("", "")
        start = 'action="start"'
        return (
            f'<rsc_colocation id="with" score="INFINITY">{single("w1", then)}{single("w2", first, role)}</rsc_colocation>'
            f'<rsc_order id="after">{single("o1", first, action)}{single("o2", then, start)}</rsc_order>'
        )

    def _names(self, prefix: str, kind: str) -> list[str]:
        return [f"{prefix}{number}" for number in range(self.random.randint(2, 3) if "group" in kind else 1)]

    def _resource(self, name: str, kind: str, members: list[str]) -> tuple[str, str]:
        """Return the id for constraints, and the XML."""
        promotable = kind.startswith("promotable")
        text = "".join(self._primitive(member, promotable) for member in members)
        if "group" in kind:
            text = f'<group id="{name}-group">{text}</group>'
        if kind in ("primitive", "group"):
            return (members[0] if kind == "primitive" else f"{name}-group"), text
        meta: dict[str, int] = {
            "promotable": promotable,
            "interleave": self.random.random() < 0.7,
            "notify": self.random.random() < 0.3,
        }
        if name == "A" and self.random.random() < 0.4:
            meta["clone-max"] = 1  # Only such an instance has a free node to move to.
        pairs = "".join(f'<nvpair id="{name}-{key}" name="{key}" value="{value}"/>' for key, value in meta.items())
        return name, f'<clone id="{name}"><meta_attributes id="{name}-meta">{pairs}</meta_attributes>{text}</clone>'

    def _primitive(self, name: str, promotable: bool) -> str:
        fails = self.random.choice(("restart",) * 6 + ("block", "stop", "fence", "standby"))
        operations = f'<op id="{name}-10" name="monitor" interval="10s" on-fail="{fails}"/>'
        if promotable:
            fails = self.random.choice(("restart", "restart", "demote"))
            operations += f'<op id="{name}-11" name="monitor" interval="11s" role="Promoted" on-fail="{fails}"/>'
        migrates = self._migrates and name.startswith("a") and self.random.random() < 0.85
        return (
            f'<primitive id="{name}" class="ocf" provider="pacemaker" type="{"Stateful" if promotable else "Dummy"}">'
            f'<meta_attributes id="{name}-meta"><nvpair id="{name}-m" name="allow-migrate" value="{migrates}"/></meta_attributes>'
            f'<instance_attributes id="{name}-ia"><nvpair id="{name}-x" name="x" value="1"/></instance_attributes>'
            f"<operations>{operations}</operations></primitive>"
        )

    def _cib(self, resources: str, constraints: str) -> _Element:
        numbers = range(1, self.random.randint(2, 3) + 1)
        nodes = "".join(f'<node id="{number}" uname="n{number}"/>' for number in numbers)
        states = "".join(
            f'<node_state id="{number}" uname="n{number}" in_ccm="true" crmd="online" join="member" expected="member"/>'
            for number in numbers
        )
        policy = self.random.choice(("stop", "stop", "demote", "freeze"))
        options = f'<cluster_property_set id="o"><nvpair id="o-q" name="no-quorum-policy" value="{policy}"/></cluster_property_set>'
        return etree.fromstring(
            '<cib crm_feature_set="3.20.0" validate-with="pacemaker-4.0" admin_epoch="0" epoch="1" num_updates="0" '
            f'have-quorum="1" dc-uuid="1"><configuration><crm_config>{options}</crm_config><nodes>{nodes}</nodes><resources>{resources}'
            '<primitive id="Fencing" class="stonith" type="fence_dummy"/></resources>'
            f"<constraints>{constraints}</constraints></configuration><status>{states}</status></cib>"
        )
