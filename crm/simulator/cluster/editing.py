"""An administrator who edits the definitions of resources while they run, and during the faults.

Theory of operation. The first configuration of a run is the original. Each `Edit` changes one resource of it. The
administrator makes an edit or takes it back, and then replaces the resources and constraints, as `crm configure load
replace` does. One of `cluster_edits` may hold at the same time. The cluster must settle with the edits that remain.
Then the original is loaded again.

The rules of `watch` hold, with two exceptions. The order within an edited group is not checked, because it differs
between the versions of the configuration. And a resource that was once cloned to every node may run twice from then on.
"""

import random
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Final

from lxml import etree

from crm.cib.operations import Kind, Operation
from crm.simulator.cluster import cluster_edits
from crm.simulator.cluster.configuration import DEPENDENT

if TYPE_CHECKING:
    from crm.simulator.cluster.clients import Clients
    from crm.simulator.cluster.configuration import Configuration
    from crm.simulator.cluster.world import ClusterWorld

SHARE: Final = 0.3
"""The share of the seeds with such edits."""
HASTY: Final = 0.1
"""Share of administrators who often refresh all resources just before an edit."""
HASTE_MS: Final = (0, 2, 10, 50, 200)
"""Times from such a refresh to the edit."""
OF_THE_CLUSTER: Final = 0.35
"""The share of the edits that concern the whole cluster."""
GAP_MS: Final = (200, 4_000)
FAULTLESS_GAP_MS: Final = (200, 2_500)
DEPENDENTS: Final = 0.35
"""The share of the edits in a run without faults that also add a dependent service."""
OTHER_AGENT: Final = "Other"

Edit = Callable[[etree._Element], None]
"""Changes the element of a resource, which is a child of `<resources>`."""


def _set(owner: etree._Element, name: str, value: str) -> None:
    """Set a meta-attribute."""
    key = f"{owner.get('id')}-meta"
    meta = owner.find("meta_attributes")
    if meta is None:
        meta = etree.SubElement(owner, "meta_attributes", id=key)
    for pair in meta.findall(f"nvpair[@name='{name}']"):
        meta.remove(pair)
    etree.SubElement(meta, "nvpair", id=f"{key}-{name}", name=name, value=value)


def _setting(name: str, value: str) -> Edit:
    return lambda top: _set(top, name, value)


def _wrap(inner: etree._Element, tag: str) -> etree._Element:
    """Put a resource into a new group or clone, and return that."""
    outer = etree.Element(tag, id=f"{inner.get('id')}-{tag}")
    inner.addprevious(outer)
    outer.append(inner)
    return outer


def _into_group(top: etree._Element) -> None:
    _wrap(next(top.iter("primitive")), "group")


def _into_clone(top: etree._Element) -> None:
    _set(_wrap(top, "clone"), "clone-max", "1")


def _multiply(top: etree._Element) -> None:
    _set(_wrap(top, "clone"), "notify", "true")


def _reverse(top: etree._Element) -> None:
    top.extend(reversed(top.findall("primitive")))


def _release_member(top: etree._Element) -> None:
    top.addnext(top.findall("primitive")[0])


def _other_agent(top: etree._Element) -> None:
    next(top.iter("primitive")).set("type", OTHER_AGENT)


def _monitors(top: etree._Element) -> list[etree._Element]:
    return top.findall(".//op[@name='monitor']")


def _other_interval(top: etree._Element) -> None:
    for number, monitor in enumerate(_monitors(top)):
        monitor.set("interval", f"{1500 + 1000 * number}ms")


def _disable_monitors(top: etree._Element) -> None:
    for monitor in _monitors(top):
        monitor.set("enabled", "false")


def _second_monitor(**attributes: str) -> Edit:
    def edit(top: etree._Element) -> None:
        for holder in top.iter("operations"):
            identity = f"{holder[0].get('id')}-second"
            etree.SubElement(holder, "op", attributes, id=identity, name="monitor", interval="3500ms", timeout="2s")

    return edit


def _demote_on_failure(top: etree._Element) -> None:
    for operation in (*top.findall(".//op[@name='promote']"), *top.findall(".//op[@role='Promoted']")):
        operation.set("on-fail", "demote")


def _with_dependent(top: etree._Element) -> None:
    """Add a service that needs this resource on its node, as a file system needs the promoted instance of DRBD."""
    first, promotable = top.get("id", ""), top.get("id", "").startswith("m")
    then = DEPENDENT + first
    top.addnext(etree.Element("primitive", {"id": then, "class": "ocf", "provider": "sim", "type": "Dummy"}))
    constraints = top.getroottree().findall("constraints")[0]
    action = {"first-action": "promote", "then-action": "start"} if promotable else {}
    etree.SubElement(constraints, "rsc_order", action, id=f"{then}-order", first=first, then=then)
    place = {"with-rsc": first, **({"with-rsc-role": "Promoted"} if promotable else {})}
    etree.SubElement(constraints, "rsc_colocation", place, id=f"{then}-place", rsc=then, score="INFINITY")


def _delete(top: etree._Element) -> None:
    """Delete a resource and its constraints."""
    names = {each.get("id") for each in top.iter("primitive", "group", "clone")}
    constraints = top.getroottree().findall("constraints/*")
    for each in (top, *(each for each in constraints if names & set(each.values()))):
        parent = each.getparent()
        assert parent is not None
        parent.remove(each)


def _parameter(name: str, value: str) -> Edit:
    def edit(top: etree._Element) -> None:
        holder = top.findall("instance_attributes")[0]
        for pair in holder.findall(f"nvpair[@name='{name}']"):
            holder.remove(pair)
        etree.SubElement(holder, "nvpair", id=f"{top.get('id')}-{name}", name=name, value=value)

    return edit


def _container(name: str, value: str) -> Edit:
    return lambda top: top.findall("podman")[0].set(name, value)


def _no_guest(top: etree._Element) -> None:
    top.remove(top.findall("meta_attributes")[0])


EDITS: Final[Mapping[str, tuple[str, Edit]]] = {
    "into a group": ("pcm", _into_group),
    "into a clone": ("pg", _into_clone),
    "on every node": ("pg", _multiply),
    "reversed": ("g", _reverse),
    "a member released": ("g", _release_member),
    "another agent": ("pgcmvb", _other_agent),
    "another interval": ("pgcmrvb", _other_interval),
    "monitors disabled": ("pgcm", _disable_monitors),
    "a second monitor": ("pgcmrv", _second_monitor()),
    "monitored while stopped": ("pgcm", _second_monitor(role="Stopped")),
    "demoted after a failure": ("m", _demote_on_failure),
    "migrates live": ("pgcv", _setting("allow-migrate", "true")),
    "does not migrate": ("pr", _setting("allow-migrate", "false")),
    "with a dependent": ("pgcmvb", _with_dependent),
    "deleted": ("pgcmvb", _delete),  # After a restart of all members, nobody would know a deleted remote node.
    "fewer instances": ("cm", _setting("clone-max", "1")),
    "two on a node": ("c", _setting("clone-node-max", "2")),
    "ordered": ("cm", _setting("ordered", "true")),
    "only unpromoted": ("m", _setting("target-role", "Unpromoted")),
    "not promotable": ("m", _setting("promotable", "false")),
    "nothing promoted": ("m", _setting("promoted-max", "0")),
    "unique": ("cm", _setting("globally-unique", "true")),
    "stopped": ("frvb", _setting("target-role", "Stopped")),
    "a delay": ("fs", _parameter("pcmk_delay_base", "1s")),
    "slower to reconnect": ("r", _parameter("reconnect_interval", "7s")),
    "another port": ("r", _parameter("port", "3122")),
    "no guest": ("v", _no_guest),
    "one container": ("b", _container("replicas", "1")),
    "another image": ("b", _container("image", "other")),
    "unmanaged": ("pgcmfrvb", _setting("is-managed", "false")),
    "in maintenance": ("pgcmfrvb", _setting("maintenance", "true")),
}
"""By name: the first letters of the resources that an edit fits, and the edit.

The letters stand for primitive, group, clone, promotable clone (m), fence device, storage device, remote node, virtual
machine and bundle.
"""
NEED_FENCING: Final = ("unmanaged", "in maintenance")
"""Without fencing, a node that is cut off must stop its resources. It would not stop these."""


def replacement(configuration: Configuration, edits: Iterable[tuple[str, str]] = ()) -> tuple[Operation, ...]:
    """Return the steps that load the resources and constraints. `edits`: pairs of a resource and an edit."""
    sections = configuration.sections()
    root = etree.fromstring(f"<configuration>{sections['resources']}{sections['constraints']}</configuration>")
    for name, edit in edits:
        EDITS[edit][1](root.findall(f"resources/*[@id='{name}']")[0])
    return tuple(
        Operation(Kind.REPLACE, xml=etree.tostring(each, encoding="unicode"), scope=str(each.tag)) for each in root
    )


def settings(configuration: Configuration) -> list[Operation]:
    """Return the steps that load the options, the defaults and the fencing topology."""
    sections = {"fencing-topology": "<fencing-topology/>", **configuration.sections()}
    others = {name: text for name, text in sections.items() if name not in ("resources", "constraints")}
    return [Operation(Kind.REPLACE, xml=text, scope=name) for name, text in others.items()]


def original(world: ClusterWorld) -> list[Operation]:
    """Return the steps that take all edits back."""
    return [*replacement(world.configuration), *settings(world.configuration), *_node_states(world, None)]


def _node_states(world: ClusterWorld, rng: random.Random | None) -> list[Operation]:
    members = {number: box.name for number, box in world.boxes.items()}
    guests = world.configuration.guests.values()
    remotes = [box.name for box in world.remotes.boxes.values() if box.name not in guests]
    return cluster_edits.node_states(members, remotes, rng)


class Editor:
    """Edits the resources of a run at random times."""

    def __init__(self, world: ClusterWorld, clients: Clients) -> None:
        self._world = world
        self._clients = clients
        self._rng = world.dice.of("edits")
        self._edits: dict[str, str] = {}
        self._base: Configuration | None = None
        """The configuration with the present edit of the whole cluster, if there is one."""
        self._at_work = False
        self._hasty = world.dice.of("hasty edits").random() < HASTY
        self.needs_help = False
        """Whether the cluster may not settle until the original is loaded again.

        A stopped device fences nothing. A changed storage device that is in maintenance unfences at every decision.
        An unmanaged resource keeps a failure with outdated parameters, so its monitor is ordered at every decision.
        """

    def begin(self) -> None:
        self._at_work = self._world.cluster_swarm.edited
        self._next()

    def end(self) -> None:
        self._at_work = False

    def _next(self) -> None:
        if self._at_work:
            gap_ms = FAULTLESS_GAP_MS if self._world.cluster_swarm.faultless else GAP_MS
            after_ms = self._rng.randint(*gap_ms)
            if self._hasty and (rng := self._world.dice.of("hasty edits")).random() < 0.5:
                self._world.clock.after(max(0, after_ms - rng.choice(HASTE_MS)), self._refresh)
            self._world.clock.after(after_ms, self._edit)

    def _refresh(self) -> None:
        if self._at_work:
            self._clients.cleanup(self._world.dice.of("hasty edits").choice(list(self._world.boxes.values())))

    def _edit(self) -> None:
        if not self._at_work:
            return
        world = self._world
        steps: list[Operation] = []
        if self._rng.random() < OF_THE_CLUSTER:
            steps = self._edit_cluster()
        else:
            self._edit_resource()
            if world.cluster_swarm.faultless and (rng := world.dice.of("dependents")).random() < DEPENDENTS:
                self._edits.setdefault(rng.choice(world.configuration.tops), "with a dependent")
        box = self._rng.choice(list(world.boxes.values()))
        world.note(f"{box.name}   administrator loads the resources; edits: {self._edits or 'none'}")
        self._clients.load(box, (*replacement(self._base or world.configuration, self._edits.items()), *steps))
        self._next()

    def _edit_cluster(self) -> list[Operation]:
        """Choose another edit of the whole cluster, or none. Return the steps beyond resources and constraints."""
        world, rng = self._world, self._rng
        barred = cluster_edits.NEED_HELP if world.cluster_swarm.sound else ()
        name = rng.choice([each for each in cluster_edits.EDITS if each not in barred])
        undone = self._base is not None and rng.random() < 0.3
        self._base = None if undone else cluster_edits.EDITS[name](world.configuration)
        self.needs_help |= name in cluster_edits.NEED_HELP
        world.note(f"administrator edits the cluster: {'as at first' if undone else name}")
        return [*settings(self._base or world.configuration), *_node_states(world, rng)]

    def _edit_resource(self) -> None:
        """Choose an edit of one resource, or take one back."""
        world, rng = self._world, self._rng
        top = rng.choice([etree.fromstring(text).get("id", "") for text in world.configuration.resources])
        fitting = [name for name, (kinds, _) in EDITS.items() if top[0] in kinds]
        barred = {*(() if world.cluster_swarm.fencing else NEED_FENCING)}
        if world.configuration.tickets and top[0] == "g":
            # These would start without the ticket, and get their nodes fenced later.
            barred |= {"a member released", "into a clone", "on every node"}
        if world.cluster_swarm.sound:
            barred.add("stopped")  # A remote node that leaves while an agent is missing is fenced, and rightly so.
        name = rng.choice([each for each in fitting if each not in barred])
        if self._edits.pop(top, None) is None or rng.random() < 0.5:
            self._edits[top] = name
        self.needs_help |= name in NEED_FENCING or (top[0], name) in (
            ("f", "stopped"),
            ("s", "stopped"),
            ("s", "a delay"),
        )
        if name == "on every node":
            world.configuration.multiplied.add(top)
        if top[0] == "g":
            world.configuration.follows -= {pair for pair in world.configuration.follows if pair[0].startswith(top)}
