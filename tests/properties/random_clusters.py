"""Random clusters, all from one seed.

`RandomCluster(seed)` makes a configuration with every kind of resource and constraint, and nodes that are online with
an empty history. `perturb` applies a random event (`random_events`). The CIB is an lxml tree, changed in place.
"""

import random
from collections.abc import Mapping

from lxml import etree
from lxml.etree import _Element
from random_events import Events

KINDS = (
    "primitive",
    "primitive",
    "primitive",
    "template",
    "group",
    "group",
    "clone",
    "cloned-group",
    "promotable",
    "promotable-group",
    "bundle",
    "promotable-bundle",
    "guest",
    "remote",
)
SCORES = ("INFINITY", "INFINITY", "-INFINITY", "100", "-100", "50", "500000")
# For each meta-attribute: its probability and its possible values.
COMMON = {
    "resource-stickiness": (0.3, ("0", "1", "100", "INFINITY")),
    "priority": (0.2, ("1", "5", "10")),
    "migration-threshold": (0.2, ("1", "2", "3")),
    "failure-timeout": (0.2, ("60s", "10min", "1d")),
    "critical": (0.05, ("false",)),
    "target-role": (0.08, ("Stopped", "Started")),
    "multiple-active": (0.1, ("block", "stop_only", "stop_unexpected")),
    "requires": (0.1, ("nothing", "quorum")),
}
CLONE = {
    "interleave": (0.5, ("true",)),
    "notify": (0.3, ("true",)),
    "ordered": (0.2, ("true",)),
    "clone-max": (0.3, ("1", "2", "3")),
    "clone-min": (0.1, ("1", "2")),
}
OPTIONS = {
    "no-quorum-policy": (1.0, ("stop", "ignore", "freeze", "demote")),
    "placement-strategy": (0.4, ("utilization", "balanced", "minimal")),
    "enable-startup-probes": (0.2, ("false",)),
    "concurrent-fencing": (0.5, ("false",)),
    "symmetric-cluster": (0.05, ("false",)),
    "node-health-strategy": (0.1, ("progressive", "migrate-on-red", "only-green")),
    "start-failure-is-fatal": (0.1, ("false",)),
    "shutdown-lock": (0.05, ("true",)),
    "stop-orphan-resources": (0.03, ("false",)),
    "priority-fencing-delay": (0.1, ("15s",)),
}


class RandomCluster:
    def __init__(self, seed: int, small: bool = False) -> None:
        self.random = random.Random(seed)
        self.size = (4, 3) if small else (9, 10)  # resources and constraints, at most
        self.counter = 0
        self.fencing = self.random.random() < 0.8
        self.nodes = [f"n{i}" for i in range(1, self.random.randint(2, 5) + 1)]
        self.tops: list[str] = []
        self.promotables: list[str] = []
        self.cib = self._make()
        self.events = Events(self.cib, self.random)

    def perturb(self, now: int) -> str:
        """Apply a random event, and return a short description of it."""
        if self.chance(0.05):
            text = self._constraint()
            if text:
                constraints = self.cib.find("configuration/constraints")
                assert constraints is not None
                constraints.append(etree.fromstring(text))
                return text
        return self.events.happen(now)

    def new_id(self, prefix: str) -> str:
        self.counter += 1
        return f"{prefix}{self.counter}"

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def some(self, table: Mapping[str, tuple[float, tuple[str, ...]]]) -> dict[str, str]:
        """Choose each of these names with its probability, together with one of its values."""
        return {name: self.random.choice(values) for name, (often, values) in table.items() if self.chance(often)}

    # --- configuration ------------------------------------------------------------------------------------------------

    def _make(self) -> _Element:
        resources = "".join(
            self._resource(self.random.choice(KINDS)) for _ in range(self.random.randint(2, self.size[0]))
        )
        if self.fencing:
            resources += '<primitive id="Fencing" class="stonith" type="fence_dummy"/>'
        constraints = "".join(self._constraint() for _ in range(self.random.randint(0, self.size[1])))
        options = {"fencing-enabled": str(self.fencing).lower(), **self.some(OPTIONS)}
        tags = "".join(f'<obj_ref id="{name}"/>' for name in self.tops[:2])
        return etree.fromstring(
            '<cib crm_feature_set="3.20.0" validate-with="pacemaker-4.0" admin_epoch="0" epoch="1" num_updates="0" '
            f'have-quorum="1" dc-uuid="1"><configuration><crm_config>{_pairs("cluster_property_set", "o", options)}'
            f"</crm_config><nodes>{''.join(map(self._node, self.nodes))}</nodes>"
            f'<resources><template id="tmpl" class="ocf" provider="heartbeat" type="Dummy"/>{resources}</resources>'
            f'<constraints>{constraints}</constraints><tags><tag id="some">{tags}</tag></tags></configuration>'
            f"<status>{''.join(map(self._state, self.nodes))}</status></cib>"
        )

    def _node(self, name: str) -> str:
        number = name.removeprefix("n")
        attributes = {"site": self.random.choice(("east", "west"))} if self.chance(0.5) else {}
        capacity = {"cpu": str(self.random.randint(6, 9)), "memory": self.random.choice(("2048", "4096"))}
        return (
            f'<node id="{number}" uname="{name}">{_pairs("instance_attributes", f"nodes-{number}", attributes)}'
            f"{_pairs('utilization', f'nodes-{number}-u', capacity)}</node>"
        )

    def _state(self, name: str) -> str:
        number = name.removeprefix("n")
        transient = {"pingd": self.random.choice(("0", "1000"))} if self.chance(0.5) else {}
        if self.chance(0.1):
            transient["#health-disk"] = self.random.choice(("red", "yellow"))
        for owner in self.promotables:
            if self.chance(0.5):
                transient[f"master-{owner}"] = self.random.choice(("5", "10", "100"))
        return (
            f'<node_state id="{number}" uname="{name}" in_ccm="true" crmd="online" join="member" expected="member">'
            f'<transient_attributes id="{number}">{_pairs("instance_attributes", f"status-{number}", transient)}'
            f'</transient_attributes><lrm id="{number}"><lrm_resources/></lrm></node_state>'
        )

    # --- resources ----------------------------------------------------------------------------------------------------

    def _primitive(self, agent: str = "Dummy", meta: dict[str, str] | None = None, name: str | None = None) -> str:
        name = name or self.new_id("p")
        if agent == "Stateful":
            self.promotables.append(name)
        fails = self.random.choice(("",) * 5 + (' on-fail="block"', ' on-fail="ignore"', ' on-fail="fence"'))
        operations = f'<op id="{name}-m10" name="monitor" interval="10s"{fails}/>'
        if agent == "Stateful":
            operations += f'<op id="{name}-m11" name="monitor" interval="11s" role="Promoted"/>'
        elif self.chance(0.1):
            operations += f'<op id="{name}-m12" name="monitor" interval="12s" role="Stopped"/>'
        load = {"cpu": str(self.random.randint(1, 4)), "memory": "256"} if self.chance(0.3) else {}
        return (
            f'<primitive id="{name}" class="ocf" provider="pacemaker" type="{agent}">{self._meta(name, meta or {})}'
            f"{_pairs('instance_attributes', f'{name}-ia', {'x': '1'})}{_pairs('utilization', f'{name}-u', load)}"
            f"<operations>{operations}</operations></primitive>"
        )

    @staticmethod
    def _meta(owner: str, values: dict[str, str]) -> str:
        return _pairs("meta_attributes", f"{owner}-meta", values)

    def _resource(self, kind: str) -> str:
        values = self.some(COMMON)
        if kind == "template":
            name = self._top("t")
            return f'<primitive id="{name}" template="tmpl">{self._meta(name, values)}</primitive>'
        if kind == "primitive":
            if self.chance(0.3):
                values["allow-migrate"] = "true"
            return self._primitive(meta=values, name=self._top("p"))
        if kind == "guest":
            name = self._top("vm")
            return self._primitive(meta={**values, "remote-node": self.new_id("guest")}, name=name)
        if kind == "remote":
            return self._remote()
        if kind == "group":
            name = self._top("g")
            if self.chance(0.1):
                values["ordered"] = "false"
            return self._members(name, values)
        if "bundle" in kind:
            return self._bundle(kind == "promotable-bundle")
        return self._clone(kind, values)

    def _top(self, prefix: str) -> str:
        self.tops.append(self.new_id(prefix))
        return self.tops[-1]

    def _remote(self) -> str:
        name = self.new_id("remote")
        parameters = {"reconnect_interval": "60s"} if self.chance(0.3) else {}
        return (
            f'<primitive id="{name}" class="ocf" provider="pacemaker" type="remote">'
            f"{_pairs('instance_attributes', f'{name}-ia', parameters)}"
            f'<operations><op id="{name}-m" name="monitor" interval="20s"/></operations></primitive>'
        )

    def _members(self, name: str, values: dict[str, str], agent: str = "Dummy") -> str:
        members = (
            self._primitive(agent, {"is-managed": "false"} if self.chance(0.05) else None)
            for _ in range(self.random.randint(1, 4))
        )
        return f'<group id="{name}">{self._meta(name, values)}{"".join(members)}</group>'

    def _clone(self, kind: str, values: dict[str, str]) -> str:
        name = self._top("c")
        values.update(self.some(CLONE))
        if kind.startswith("promotable"):
            values["promotable"] = "true"
            if self.chance(0.2):
                values["promoted-max"] = "2"
            child = self._members(self.new_id("cg"), {}, "Stateful") if "group" in kind else self._primitive("Stateful")
        elif kind == "cloned-group":
            child = self._members(self.new_id("cg"), {})
        else:
            child = self._primitive()
            if self.chance(0.2):
                values["globally-unique"] = "true"
                values["clone-node-max"] = "2"
        return f'<clone id="{name}">{self._meta(name, values)}{child}</clone>'

    def _bundle(self, promotable: bool) -> str:
        name = self._top("b")
        replicas = self.random.randint(1, 3)
        engine = f'<{self.random.choice(("podman", "docker"))} image="i" replicas="{replicas}"'
        inner = ""
        if promotable:
            engine += ' promoted-max="1"'
            inner = self._primitive("Stateful")
        elif self.chance(0.6):
            inner = self._primitive()
        if inner and self.chance(0.4):
            network = '<network control-port="3121"/>'
        elif inner or self.chance(0.5):
            network = f'<network ip-range-start="10.0.{self.counter % 250}.1"/>'
        else:
            network = "<network/>"
        return f'<bundle id="{name}">{engine}/>{network}{inner}</bundle>'

    # --- constraints --------------------------------------------------------------------------------------------------

    def _constraint(self) -> str:
        name = self.new_id("k")
        if not self.tops:
            return ""
        first, then = self.random.choice(self.tops), self.random.choice(self.tops)
        kinds = {"location": 4, "order": 5, "colocation": 4, "order-set": 1, "colocation-set": 1, "ticket": 1}
        kind = self.random.choices(list(kinds), list(kinds.values()))[0]
        if kind == "location":
            return self._location(name, first)
        if kind == "ticket":
            policy = self.random.choice(("stop", "demote", "freeze", "fence"))
            return (
                f'<rsc_ticket id="{name}" rsc="{first}" ticket="T{self.random.randint(1, 2)}" loss-policy="{policy}"/>'
            )
        if kind.endswith("-set"):
            return self._set(name, kind.removesuffix("-set"))
        if first == then:
            return ""
        return self._colocation(name, first, then) if kind == "colocation" else self._order(name, first, then)

    def _location(self, name: str, rsc: str) -> str:
        score, node = self.random.choice(SCORES), self.random.choice(self.nodes)
        if self.chance(0.3):
            test = self.random.choice(
                (
                    '<expression id="{0}-e" attribute="pingd" operation="lt" value="1" type="number"/>',
                    '<expression id="{0}-e" attribute="site" operation="eq" value="east"/>',
                    '<expression id="{0}-e" attribute="#kind" operation="ne" value="cluster"/>',
                    '<date_expression id="{0}-e" operation="gt" start="2023-11-14 22:14:00Z"/>',
                )
            ).format(name)
            return f'<rsc_location id="{name}" rsc="{rsc}"><rule id="{name}-r" score="{score}">{test}</rule></rsc_location>'
        extra = self.random.choice(("",) * 8 + (' role="Promoted"', ' resource-discovery="never"'))
        if self.chance(0.05):
            return f'<rsc_location id="{name}" rsc-pattern="^[cg]" node="{node}" score="{score}"/>'
        return f'<rsc_location id="{name}" rsc="{rsc}" node="{node}" score="{score}"{extra}/>'

    def _colocation(self, name: str, first: str, then: str) -> str:
        extra = self.random.choice(
            ("",) * 6 + (' with-rsc-role="Promoted"', ' influence="false"', ' node-attribute="site"')
        )
        score = self.random.choice(SCORES)
        return f'<rsc_colocation id="{name}" rsc="{first}" with-rsc="{then}"{extra} score="{score}"/>'

    def _order(self, name: str, first: str, then: str) -> str:
        extra = f' kind="{self.random.choice(("Mandatory", "Mandatory", "Optional", "Serialize"))}"'
        extra += self.random.choice(
            ("",) * 6 + (' first-action="promote" then-action="start"', ' symmetrical="false"', ' require-all="false"')
        )
        return f'<rsc_order id="{name}" first="{first}" then="{then}"{extra}/>'

    def _set(self, name: str, kind: str) -> str:
        members = self.random.sample(self.tops, min(len(self.tops), self.random.randint(2, 4)))
        refs = "".join(f'<resource_ref id="{member}"/>' for member in members)
        extra = self.random.choice(("", ' sequential="false"', ' sequential="true"'))
        score = f' score="{self.random.choice(SCORES)}"' if kind == "colocation" else ""
        if kind == "order" and self.chance(0.2):
            extra = ' require-all="false" sequential="false"'
        return f'<rsc_{kind} id="{name}"{score}><resource_set id="{name}-s"{extra}>{refs}</resource_set></rsc_{kind}>'


def _pairs(tag: str, identity: str, values: Mapping[str, str]) -> str:
    if not values:
        return ""
    body = "".join(f'<nvpair id="{identity}-{name}" name="{name}" value="{value}"/>' for name, value in values.items())
    return f'<{tag} id="{identity}">{body}</{tag}>'
