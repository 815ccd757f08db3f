"""The configurations of simulated clusters, drawn from the seed: resources, constraints, and reactions to failures.

`Configuration` also tells the checkers the kind of each resource.
"""

import random
import re
from dataclasses import dataclass, field
from itertools import combinations
from typing import Final

KINDS: Final = ("primitive", "primitive", "primitive", "group", "clone", "promotable")
OPTIONS: Final = {
    "stonith-enabled": ("true",),
    "start-failure-is-fatal": ("true", "false"),
    "stonith-action": ("reboot", "reboot", "off"),
    "batch-limit": ("0", "2", "5"),
    "concurrent-fencing": ("true", "false"),
    "cluster-delay": ("10s", "60s"),
    "dc-deadtime": ("2s", "5s"),
    "cluster-recheck-interval": ("10s", "60s", "15min"),
    "migration-limit": ("-1", "1"),
    "priority-fencing-delay": ("0", "1s"),
}
SCORES: Final = ("INFINITY", "INFINITY", "-INFINITY", "100", "-100")
VISITOR: Final = "visitor"
"""A primitive that clients add, and remove again while it runs."""
DEPENDENT: Final = "after-"
"""How the name of a primitive begins that an administrator adds after another resource."""


@dataclass(slots=True)
class Configuration:
    """The resources of a run. `primitives` (including members of groups) run on one node, `clones` on several.

    `promotables` are the clones with a promoted role.
    """

    options: dict[str, str] = field(default_factory=dict)
    resources: list[str] = field(default_factory=list)
    constraints: list[str] = field(default_factory=list)
    tops: list[str] = field(default_factory=list)
    primitives: list[str] = field(default_factory=list)
    clones: list[str] = field(default_factory=list)
    promotables: list[str] = field(default_factory=list)
    defaults: dict[str, str] = field(default_factory=dict)
    operations: dict[str, str] = field(default_factory=dict)
    """Rare attributes of operations, for the description. `resources` has them, too."""
    levels: list[str] = field(default_factory=list)
    barred: set[tuple[str, str]] = field(default_factory=set)
    """Fence devices and the nodes that cannot use them."""
    tickets: list[str] = field(default_factory=list)
    guests: dict[str, str] = field(default_factory=dict)
    """For each resource that contains a guest node, the name of this node."""
    containers: list[str] = field(default_factory=list)
    """Names of the guest nodes that are containers of a bundle."""
    follows: set[tuple[str, str]] = field(default_factory=set)
    """Pairs of a member of a group and a later member."""
    multiplied: set[str] = field(default_factory=set)
    """Primitives and groups that an administrator has cloned to every node during the run."""
    storage: bool = False
    """Whether a fence device cuts nodes off from their storage, and unfences them later."""

    def runs_once(self, name: str) -> bool:
        if name.startswith((VISITOR, DEPENDENT)):
            return True
        return name in self.primitives and not name.startswith(tuple(self.multiplied))

    def is_promotable(self, name: str) -> bool:
        return name.partition(":")[0] in self.promotables

    def describe(self) -> str:
        return f"{' '.join(self.tops)}; {len(self.constraints)} constraints; " + " ".join(
            f"{name}={value}" for name, value in {**self.options, **self.defaults, **self.operations}.items()
        )

    def sections(self) -> dict[str, str]:
        """Return the XML of each section that the configuration of this run has, by the section's name."""
        options = _nvpairs("option", self.options)
        defaults = _nvpairs("default", self.defaults)
        levels = f"<fencing-topology>{''.join(self.levels)}</fencing-topology>"
        return {
            **({"fencing-topology": levels} if self.levels else {}),
            "crm_config": (
                f'<crm_config><cluster_property_set id="options">{options}</cluster_property_set></crm_config>'
            ),
            "rsc_defaults": f'<rsc_defaults><meta_attributes id="defaults">{defaults}</meta_attributes></rsc_defaults>',
            "resources": f"<resources>{''.join(self.resources)}</resources>",
            "constraints": f"<constraints>{''.join(self.constraints)}</constraints>",
        }


def draw(rng: random.Random, nodes: list[str], fencing: bool) -> Configuration:
    made = Configuration()
    made.options = {name: rng.choice(values) for name, values in OPTIONS.items() if rng.random() < 0.6}
    made.options["stonith-enabled"] = "true" if fencing else "false"
    # Agents fail at random here, so fencing is needed more often than a normal budget permits.
    made.options["fencing-budget"] = "0"
    made.defaults = {
        name: rng.choice(values)
        for name, values in {
            "migration-threshold": ("2", "3", "1000000"),
            "failure-timeout": ("3s", "10s", "60s"),
            "resource-stickiness": ("0", "1", "100", "INFINITY"),
        }.items()
        if rng.random() < 0.6
    }
    for number in range(rng.randint(1, 4)):
        _top(made, rng, number)
    for number in range(rng.randint(1, 2) if fencing else 0):
        _device(made, rng, number, nodes)
    for number in range(rng.choice([0, 1, 2, 3])):
        _constraint(made, rng, number, nodes)
    return made


def draw_topology(made: Configuration, rng: random.Random, nodes: list[str]) -> None:
    """Draw a topology for two devices. Some nodes need one after the other, some both together."""
    devices = [name for name in ("fence0", "fence1") if any(f'id="{name}"' in text for text in made.resources)]
    if len(devices) < 2 or rng.random() < 0.5:
        return
    for node in nodes:
        levels = rng.choice((["fence0", "fence1"], ["fence1", "fence0"], ["fence0,fence1"]))
        made.levels += [
            f'<fencing-level id="{node}-{index}" target="{node}" index="{index}" devices="{level}"/>'
            for index, level in enumerate(levels, 1)
        ]


def draw_dynamic_lists(made: Configuration, rng: random.Random) -> None:
    """Draw devices that report which machines they can fence."""
    made.resources = [
        re.sub(r'<nvpair id="\w+-pcmk_host_list" [^>]*/>', "", text)
        if 'type="fence_sim"' in text and rng.random() < 0.7
        else text
        for text in made.resources
    ]


def draw_watched(made: Configuration, rng: random.Random) -> None:
    """Draw a configuration for machines with watchdogs. Often there is no other way to fence them."""
    made.options["fencing-watchdog-timeout"] = "-1"
    if rng.random() < 0.6:
        made.resources = [text for text in made.resources if 'class="stonith"' not in text]


def draw_storage(made: Configuration, rng: random.Random, nodes: list[str]) -> None:
    """Draw a device that cuts nodes off from their storage, alone or beside those that cut their power."""
    if rng.random() < 0.85:
        return
    if rng.random() < 0.5:
        made.resources = [text for text in made.resources if 'class="stonith"' not in text]
    made.storage = True
    pairs = _nvpairs("storage", {"pcmk_host_list": " ".join(nodes)})
    made.resources.append(
        f'<primitive id="storage" class="stonith" type="fence_storage">{_meta("storage", {"provides": "unfencing"})}'
        f'<instance_attributes id="storage-ia">{pairs}</instance_attributes></primitive>'
    )


def draw_guest(made: Configuration, rng: random.Random, name: str) -> None:
    """Draw a guest and the resource that contains it."""
    container = f"vm-{name}"
    made.guests[container] = name
    made.primitives.append(container)
    meta = _meta(container, {"remote-node": name, "remote-connect-timeout": "10s"})
    made.resources.append(_primitive(rng, container, "Dummy").replace("<operations>", f"{meta}<operations>"))


def draw_bundle(made: Configuration, rng: random.Random) -> None:
    """Draw a bundle with one or two containers. Each container is a node with an instance of the same resource.

    In a third of the bundles, one instance is promoted.
    """
    count, promotable = rng.choice((1, 2, 2)), rng.random() < 0.35
    for number in range(count):
        container, name = f"b-podman-{number}", f"b-{number}"
        made.guests[container] = name
        made.containers.append(name)
        made.primitives.append(container)
    made.clones.append("bi")
    if promotable:
        made.promotables.append("bi")
    inside = _primitive(rng, "bi", "Stateful" if promotable else "Dummy")
    promoted = ' promoted-max="1"' if promotable else ""
    made.resources.append(
        f'<bundle id="b"><podman image="sim" replicas="{count}"{promoted}/><network '
        f'control-port="3121"/>{inside}</bundle>'
    )


def draw_remotes(made: Configuration, rng: random.Random, names: list[str]) -> None:
    """Draw remote nodes, which every fence device can fence."""
    made.resources = [
        text.replace('name="pcmk_host_list" value="', f'name="pcmk_host_list" value="{" ".join(names)} ')
        for text in made.resources
    ]
    for name in names:
        ops = (("start", "0", "10s"), ("monitor", "2s", "6s"), ("stop", "0", "5s"))
        operations = "".join(
            f'<op id="{name}-{action}" name="{action}" interval="{every}" timeout="{limit}"/>'
            for action, every, limit in ops
        )
        again = _nvpairs(name, {"reconnect_interval": "5s"} if rng.random() < 0.3 else {})
        made.resources.append(
            f'<primitive id="{name}" class="ocf" provider="pacemaker" type="remote">'
            f"<instance_attributes "
            f'id="{name}-ia">{again}</instance_attributes><operations>{operations}</operations></primitive>'
        )
    if names and made.primitives:
        # Let a primitive prefer a remote node. Only then does the run test that this node is fenced when it is lost.
        far, service = rng.choice(names), rng.choice(made.primitives)
        made.constraints.append(f'<rsc_location id="far" rsc="{service}" node="{far}" score="500"/>')


def draw_reach(made: Configuration, rng: random.Random, nodes: list[str]) -> None:
    """Draw a location constraint that keeps one node from using a fence device."""
    if not any('id="fence0"' in text for text in made.resources) or rng.random() < 0.7:
        return
    node = rng.choice(nodes)
    made.barred.add(("fence0", node))
    made.constraints.append(f'<rsc_location id="reach" rsc="fence0" node="{node}" score="-INFINITY"/>')


def draw_tickets(made: Configuration, rng: random.Random, fencing: bool) -> None:
    """Draw resources that may run only while their site has the ticket."""
    if rng.random() < 0.8:
        return
    made.tickets.append("site")
    for number, top in enumerate(made.tops):
        if rng.random() < 0.5 or number == 0:
            policy = rng.choice(("stop", "demote", "freeze", "fence") if fencing else ("stop", "demote"))
            role = ' rsc-role="Promoted"' if top[0] == "m" and rng.random() < 0.5 else ""
            made.constraints.append(
                f'<rsc_ticket id="ticket-{top}" rsc="{top}"{role} ticket="site" loss-policy="{policy}"/>'
            )


def _top(made: Configuration, rng: random.Random, number: int) -> None:
    kind = rng.choice(KINDS)
    match kind:
        case "primitive":
            name = f"p{number}"
            made.primitives.append(name)
            made.resources.append(_primitive(rng, name, rng.choice(("Dummy", "Dummy", "Moving"))))
        case "group":
            name = f"g{number}"
            members = [f"{name}m{i}" for i in range(rng.randint(2, 3))]
            made.primitives += members
            made.follows.update(combinations(members, 2))
            body = "".join(_primitive(rng, member, "Dummy") for member in members)
            made.resources.append(f'<group id="{name}">{body}</group>')
        case "clone":
            name, inner = f"c{number}", f"c{number}i"
            made.clones.append(inner)
            meta = _meta(name, {"interleave": rng.choice(("true", "false"))})
            made.resources.append(f'<clone id="{name}">{meta}{_primitive(rng, inner, "Dummy")}</clone>')
        case _:
            name, inner = f"m{number}", f"m{number}i"
            made.clones.append(inner)
            made.promotables.append(inner)
            meta = _meta(name, {"promotable": "true", "notify": rng.choice(("true", "false"))})
            made.resources.append(f'<clone id="{name}">{meta}{_primitive(rng, inner, "Stateful")}</clone>')
    made.tops.append(name)


def _primitive(rng: random.Random, name: str, agent: str) -> str:
    interval = rng.choice((1, 2, 4))
    operations = [("start", "0", "3s"), ("stop", "0", "3s"), ("promote", "0", "3s"), ("demote", "0", "3s")]
    operations.append(("monitor", f"{interval}s", "2s"))
    ops = "".join(
        f'<op id="{name}-{action}-{every}" name="{action}" interval="{every}" timeout="{limit}"/>'
        for action, every, limit in operations
    )
    if agent == "Stateful":
        ops += f'<op id="{name}-monitor-p" name="monitor" interval="{interval + 1}s" timeout="2s" role="Promoted"/>'
    meta = _meta(name, {"allow-migrate": "true"}) if agent == "Moving" else ""
    parameters = (
        f'<instance_attributes id="{name}-ia"><nvpair id="{name}-ia-fixed" name="fixed" '
        f'value="0"/></instance_attributes>'
    )
    return (
        f'<primitive id="{name}" class="ocf" provider="sim" '
        f'type="{agent}">{parameters}{meta}<operations>{ops}</operations></primitive>'
    )


def _device(made: Configuration, rng: random.Random, number: int, nodes: list[str]) -> None:
    values = {"pcmk_host_list": " ".join(nodes)}
    if rng.random() < 0.3:
        values["pcmk_reboot_action"] = "off"
    if rng.random() < 0.3:
        values["pcmk_delay_max"] = "1s"
    name = f"fence{number}"
    made.resources.append(
        f'<primitive id="{name}" class="stonith" type="fence_sim"><instance_attributes id="{name}-ia">'
        f"{_nvpairs(name, values)}</instance_attributes></primitive>"
    )


def _constraint(made: Configuration, rng: random.Random, number: int, nodes: list[str]) -> None:
    one, other, score = rng.choice(made.tops), rng.choice(made.tops), rng.choice(SCORES)
    if one == other or rng.random() < 0.3:
        made.constraints.append(
            f'<rsc_location id="k{number}" rsc="{one}" node="{rng.choice(nodes)}" '
            f'score="{rng.choice(("100", "INFINITY", "-INFINITY"))}"/>'
        )
    elif rng.random() < 0.5:
        # Avoid contradictory colocations: a promoted role would move without end. Also avoid clones that must not run
        # together: their instances would move without end, as in Pacemaker.
        apart = score == "-INFINITY" and one[0] in "cm" and other[0] in "cm"
        if not apart and not any(
            "rsc_colocation" in known and f'"{one}"' in known and f'"{other}"' in known for known in made.constraints
        ):
            made.constraints.append(f'<rsc_colocation id="k{number}" rsc="{one}" with-rsc="{other}" score="{score}"/>')
    else:
        kind = rng.choice(("Mandatory", "Optional", "Serialize"))
        made.constraints.append(f'<rsc_order id="k{number}" first="{one}" then="{other}" kind="{kind}"/>')


def _meta(name: str, values: dict[str, str]) -> str:
    return f'<meta_attributes id="{name}-meta">{_nvpairs(name + "-meta", values)}</meta_attributes>'


def _nvpairs(owner: str, values: dict[str, str]) -> str:
    return "".join(f'<nvpair id="{owner}-{name}" name="{name}" value="{value}"/>' for name, value in values.items())
