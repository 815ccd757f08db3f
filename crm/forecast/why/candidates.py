"""Lists the commands that could make a resource run where it is wanted. Each can be tried on a copy of the CIB.

Theory of operation. There is a candidate for everything that could keep a resource from running: its target role,
failures, bans, a node's standby. `proposals` tries which of them help. Candidates also cover what the resource depends
on: members of its group, partners in its constraints, and the host of its node.

No candidate weakens a protection. There is none for constraints that depend on attributes or dates, for colocations and
orderings, or for limits of capacity, quorum or fencing. None deletes a value that an agent measures, or a constraint
that DRBD has set. A move to a node is no candidate if a rule or the node's health gives that node a negative score.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from enum import IntEnum
from functools import partial

from lxml.etree import SubElement, _Element

from crm.admin.commands import resources
from crm.admin.commands.cluster import ChangeTicket, EndMaintenance
from crm.admin.commands.command import Command
from crm.admin.commands.nodes import Online, Ready
from crm.admin.commands.resources import Cleanup, Clear
from crm.admin.commands.values import DeleteConstraint, DeleteNodeValue, DeleteValue, SetOption
from crm.admin.verbs import tickets
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.unmanaged import services_on
from crm.cib import xml
from crm.cib.nvpairs import META
from crm.cib.rules import Context, passes
from crm.cib.settings import Reader
from crm.forecast.why.needed import setters_for
from crm.health.remedy import line_of
from crm.health.status.steps import ADD_FENCE_DEVICE
from crm.health.status.waiting import START_NODE, grant_condition
from crm.policy import inject
from crm.policy.model import INFINITY, ClusterState, Node, Primitive, Resource
from crm.policy.options import health_colours
from crm.policy.reasons.facts import BAN, PREFER, attribute_setter, depends_on_circumstances, last_words, where_set
from crm.policy.related import related
from crm.policy.replicas import drbd_bans
from crm.policy.values import parse_score, truthy


class Kind(IntEnum):
    """The kind of change that a proposal makes. The first kinds are preferred."""

    REPAIR = 1
    """Brings back what is broken: a node, a failed resource, a missing device."""
    UNDO = 2
    """Takes back what a person set by hand."""
    MOVE = 3
    CHANGE = 4
    """Changes what was configured on purpose."""


@dataclass(frozen=True, slots=True)
class Proposal:
    """A command for a person. `condition`: what the person must check first; "" if nothing.

    `setting`: the id of the setting that the command removes. `origin`: its author and time. Both are "" if unknown.
    `does`: the command, as in a `Step`. `effect`: what it does to a copy of the CIB, if it is only a line. `failed_on`:
    the nodes whose failures a clean-up is meant for.
    """

    kind: Kind
    does: Command[object] | str
    condition: str = ""
    setting: str = ""
    origin: str = ""
    effect: Callable[[DocumentTarget], object] | None = field(default=None, compare=False, repr=False)
    failed_on: tuple[str, ...] = field(default=(), compare=False, repr=False)

    @property
    def command(self) -> str:
        return line_of(self.does)

    @property
    def about(self) -> tuple[str, ...]:
        """Return the resources and nodes that the command names."""
        match self.does:
            case Cleanup(resource=str(name)) | EndMaintenance(name=str(name)):
                return (name,)
            case Command():
                return self.does.named
        return ()

    @property
    def notes(self) -> str:
        """Return what a person should know before typing the command."""
        return "; ".join(filter(None, (self.condition, self.origin)))

    def __str__(self) -> str:
        return f"{self.command}     ({self.notes})" if self.notes else self.command

    def make(self, target: DocumentTarget) -> None:
        """Apply the command to a document. Raise ApiError if it is refused."""
        if isinstance(self.does, Command):
            self.does.assume(target)
        elif self.effect is not None:
            self.effect(target)


def candidates(cib: _Element, state: ClusterState, rsc: Resource, node: str | None) -> Iterator[Proposal]:
    """Yield all commands that could help. `node`: where the resource is wanted; None means any node."""
    own = {leaf.config_id for leaf in rsc.leaves()}
    kin = _kin(cib, state, own | {_id(rsc.outermost)})
    names = {str(element.get("id")) for element in kin}
    family = [each for each in state.all_resources if _id(each) in names and not each.removed]
    places = {place.name for leaf in rsc.leaves() for place in leaf.active_nodes}
    yield from _of_failures(cib, state, own, node, places)
    yield from _of_failures(cib, state, names - own, node, places)
    yield from _of_resources(kin, state.now)
    yield from _of_defaults(state, family)
    yield from _of_nodes(cib, state, node, places)
    yield from _of_options(cib, state.now)
    yield from _of_tickets(cib)
    if state.options.fencing_enabled and not state.has_fence_device:
        yield Proposal(Kind.REPAIR, ADD_FENCE_DEVICE, effect=_add_fence_device)
    yield from _of_constraints(cib, state, names)
    yield from _moves(cib, state, rsc, family, node)


def _id(rsc: Resource) -> str:
    return rsc.config_id if isinstance(rsc, Primitive) else rsc.id


def _kin(cib: _Element, state: ClusterState, own: set[str]) -> list[_Element]:
    """Return the elements of a resource, of what is connected with it, and of the hosts of guest and remote nodes that
    are down.
    """
    numbers = related(cib)
    hosts = {_id(host) for node in state.nodes if (host := _host_of(node)) is not None}
    wanted = {numbers[name] for name in own | hosts if name in numbers}
    tied = {name for name, number in numbers.items() if number in wanted}
    wanted |= {numbers[name] for name in setters_for(cib, state.now, tied) if name in numbers}
    return [each for each in cib.iterfind("configuration/resources//*") if numbers.get(str(each.get("id"))) in wanted]


def _host_of(node: Node) -> Resource | None:
    """Return the container of a guest node, or the connection of a remote node, if it is not active."""
    connection = node.connection
    host = connection.launcher or connection if isinstance(connection, Primitive) else None
    return host if host is not None and not host.active_nodes else None


# --- moves ------------------------------------------------------------------------------------------------------------


def _moves(
    cib: _Element, state: ClusterState, rsc: Resource, family: Sequence[Resource], node: str | None
) -> Iterator[Proposal]:
    """Yield moves to the wanted node.

    If no node is wanted, yield moves only in an opt-in cluster: to each online node, for resources without any location
    constraint. Such a resource may run nowhere, and the move permits it.
    """
    if node is not None:
        if not _is_discouraged(cib, state, family, state.nodes_by_name[node.lower()]):
            yield from _make_room(cib, state, rsc, family, node)
            yield _move(_top(rsc), node)
        return
    if state.options.symmetric:
        return
    for top in dict.fromkeys(_top(each) for each in family):
        names = {_id(each) for each in family if _top(each) == top}
        if not any(_touches(each, state, names) for each in cib.iterfind("configuration/constraints/rsc_location")):
            yield from (_move(top, each.name) for each in state.nodes if each.online and not each.is_remote)


def _make_room(
    cib: _Element, state: ClusterState, rsc: Resource, family: Sequence[Resource], node: str
) -> Iterator[Proposal]:
    """Yield moves that take other resources off the wanted node, because they must not run together with this one."""
    others = [each.name for each in state.nodes if each.online and not each.is_remote and each.name != node]
    own = {_id(each) for each in family if _top(each) == _top(rsc)}
    apart: set[str] = set()
    for constraint in cib.iterfind("configuration/constraints/rsc_colocation"):
        pair = {constraint.get("rsc") or "", constraint.get("with-rsc") or ""}
        if (parse_score(constraint.get("score")) or 0) < 0 and pair & own:
            apart |= pair - own
    there = [each for each in family if _id(each) in apart and any(place.name == node for place in each.active_nodes)]
    for top in dict.fromkeys(_top(each) for each in there):
        yield from (_move(top, other) for other in others[:1])


def _is_discouraged(cib: _Element, state: ClusterState, family: Sequence[Resource], node: Node) -> bool:
    """Return whether a rule or the node's health advises against a node. A move would override their scores."""
    colours = health_colours(state.options)
    if any(
        -INFINITY < (parse_score(value, colours) or 0) < 0
        for name, value in node.attributes.items()
        if name.startswith("#health") and state.options.health_strategy != "none"
    ):
        return True
    names = {_id(each) for each in family}
    context = Context(state.now, attributes=node.attributes, resolve=state.config.resolve)
    for constraint in cib.iterfind("configuration/constraints/rsc_location"):
        if not depends_on_circumstances(constraint) or not _touches(constraint, state, names):
            continue
        if str(constraint.get("id")).startswith((PREFER, BAN)):
            # A person made it for a limited time, and a new move replaces it.
            continue
        rules = list(constraint.iterchildren("rule"))
        if any((parse_score(rule.get("score")) or 0) < 0 and passes(rule, context) for rule in rules):
            return True
        if not state.options.symmetric and not any(passes(rule, context) for rule in rules):
            return True
    return False


def _move(name: str, node: str) -> Proposal:
    return Proposal(Kind.MOVE, resources.Move(name, node))


def _top(rsc: Resource) -> str:
    while rsc.parent is not None:
        rsc = rsc.parent
    return _id(rsc)


# --- resources --------------------------------------------------------------------------------------------------------


def _undo(command: Command[object], setting: _Element | None) -> Proposal:
    """Return the proposal to take back a setting of the configuration."""
    identity = str(setting.get("id") or "") if setting is not None else ""
    return Proposal(Kind.UNDO, command, setting=identity)


def _of_resources(elements: Sequence[_Element], now: int) -> Iterator[Proposal]:
    """Yield ways to undo what an operator set by hand on these resources."""
    for element in elements:
        name = str(element.get("id"))
        settings = Reader(element, now)
        options = settings.all_own(element, META)
        pairs = {key: settings.own(element, META, key).pair for key in options}
        if options.get("target-role", "").lower() == "stopped":
            yield _undo(resources.start(name), pairs["target-role"])
        if options.get("target-role", "").lower() in ("unpromoted", "slave"):
            yield _undo(resources.promote(name), pairs["target-role"])
        if "is-managed" in options and not truthy(options["is-managed"]):
            yield _undo(resources.manage(name), pairs["is-managed"])
        if truthy(options.get("maintenance")):
            yield _undo(EndMaintenance(name), pairs["maintenance"])
        for limit in ("clone-max", "clone-node-max", "promoted-max", "promoted-node-max"):
            if options.get(limit, "").strip() == "0":
                yield Proposal(Kind.CHANGE, DeleteValue(name, "meta", limit))


def _of_defaults(state: ClusterState, family: Sequence[Resource]) -> Iterator[Proposal]:
    """Yield ways to override a value from a template, rsc_defaults or a shared set by a value of the
    resource itself.
    """
    known = {_id(each) for each in state.all_resources}
    seen: set[Command[object]] = set()
    for leaf in family:
        if not isinstance(leaf, Primitive):
            continue
        role = leaf.meta.get("target-role", "").lower()
        for name, off, make in (
            ("target-role", role == "stopped", resources.start),
            ("target-role", role in ("unpromoted", "slave"), resources.promote),
            ("is-managed", not truthy(leaf.meta.get("is-managed", "true")), resources.manage),
            ("maintenance", truthy(leaf.meta.get("maintenance")), resources.end_maintenance),
        ):
            where = where_set(state, leaf, name) if off else ""
            if not off or where in known:
                continue
            default = state.cib.find(f"configuration/rsc_defaults//nvpair[@name='{name}']")
            setting = str(default.get("id")) if default is not None and where == "rsc_defaults" else ""
            # A value of the whole group prevails over rsc_defaults, and not over the template of a member.
            for own in dict.fromkeys((_top(leaf), leaf.config_id)):
                if (command := make(own)) not in seen:
                    seen.add(command)
                    yield Proposal(Kind.UNDO, command, setting=setting)


# --- failures ---------------------------------------------------------------------------------------------------------


def _of_failures(
    cib: _Element, state: ClusterState, names: set[str], node: str | None, places: set[str]
) -> Iterator[Proposal]:
    """Propose to clear failures where the resource should run, and where it runs. A failure can block it there.

    Nodes often fail for the same reason, so one command clears the failures of all of them. A clean-up does not help if
    an absent node may still run the resource (`crm.core.controller.cleanup`).
    """
    held = {(leaf.config_id, node.name) for node in state.nodes if not node.online for leaf in services_on(node)}
    places_of: dict[str, list[str]] = {}
    for element in cib.iterfind("status/node_state"):
        where = str(element.get("uname"))
        if node not in (None, where) and where not in places:
            continue
        failed = {
            (pair.get("name") or "").removeprefix("fail-count-").partition("#")[0].partition(":")[0]
            for pair in element.iterfind("transient_attributes//nvpair")
            if (pair.get("name") or "").startswith("fail-count-")
        }
        for name in failed & names:
            if (name, where) not in held:
                places_of.setdefault(name, []).append(where)
    for name, there in sorted(places_of.items()):
        condition = "once the cause is repaired" if any(_words(state, name, where) for where in there) else ""
        command = Cleanup(name, there[0] if len(there) == 1 else None)
        yield Proposal(Kind.REPAIR, command, condition, failed_on=tuple(there))


def _words(state: ClusterState, name: str, node: str) -> str:
    leaves = [rsc for rsc in state.all_resources if isinstance(rsc, Primitive) and rsc.config_id == name]
    where = state.nodes_by_name.get(node.lower())
    return last_words(state, leaves[0], where) if leaves and where is not None else ""


# --- nodes, options, tickets ------------------------------------------------------------------------------------------


def _of_nodes(cib: _Element, state: ClusterState, node: str | None, places: set[str]) -> Iterator[Proposal]:
    """Propose commands that make nodes usable again, for example by ending their maintenance or standby.

    `places` has the nodes on which the resource is now. A node in maintenance keeps its resources.
    """
    for each in state.nodes:
        name = each.name
        if each.is_guest:
            continue
        if truthy(each.attributes.get("maintenance")) and (node in (None, name) or name in places):
            yield _undo(Ready((name,)), _attribute(cib, name, "maintenance"))
        if (not each.online or each.shutdown) and not each.is_remote and (node in (None, name) or not state.quorate):
            off = f"if {name} is off, switch it on"
            begin = f"when {name} has shut down, switch it on again" if each.online else off
            condition = f"{begin}; if it does not join within a minute, type this there"
            yield Proposal(Kind.REPAIR, START_NODE, condition, effect=partial(_bring_back, name=name))
        if node not in (None, name):
            continue
        if truthy(each.attributes.get("standby")):
            undone = _undo(Online((name,)), _attribute(cib, name, "standby"))
            yield replace(undone, condition=f"if nobody works on {name} any more")
        for attribute in sorted(each.attributes):
            # Do not propose to delete a value that an agent measures.
            if attribute.startswith("#health") and not attribute_setter(state, attribute):
                command = DeleteNodeValue(name, "status-attr", attribute)
                condition = f"if {name} is healthy again"
                yield Proposal(Kind.UNDO, command, condition)


def _attribute(cib: _Element, node: str, name: str) -> _Element | None:
    """Return a permanent attribute of a node."""
    for each in cib.iterfind("configuration/nodes/node"):
        if each.get("uname") == node:
            return each.find(f"instance_attributes/nvpair[@name='{name}']")
    return None


def _bring_back(target: DocumentTarget, name: str) -> None:
    """Add a node to the simulated cluster. The cluster has quorum if more than half of the members are online then."""
    cib = target.load()
    inject.node_up(cib, name)
    DeleteNodeValue(name, "status-attr", "shutdown").assume(target)
    members = [
        each.get("uname") for each in cib.iterfind("configuration/nodes/node") if each.get("type", "member") == "member"
    ]
    there = [
        each
        for each in cib.iterfind("status/node_state")
        if each.get("uname") in members and each.get("in_ccm") == "true"
    ]
    if 2 * len(there) > len(members):
        inject.quorum(cib, "true")


def _of_options(cib: _Element, now: int) -> Iterator[Proposal]:
    """Yield ways to undo temporary cluster options. Limits and protections stay."""
    settings = Reader(cib, now)
    if (found := settings.option("maintenance-mode")).is_true:
        yield _undo(EndMaintenance(), found.pair)
    if (found := settings.option("stop-all-resources")).is_true:
        yield _undo(SetOption("stop-all-resources", "false"), found.pair)


def _of_tickets(cib: _Element) -> Iterator[Proposal]:
    for ticket in tickets.tickets_in(cib):
        if not ticket.granted:
            yield Proposal(Kind.UNDO, ChangeTicket("grant", ticket.id), grant_condition(ticket.id))
        if ticket.standby:
            yield _undo(ChangeTicket("activate", ticket.id), None)


def _add_fence_device(target: DocumentTarget) -> None:
    """Add a fence device with the placeholder AGENT. Only the owner of the machines knows its agent and parameters."""
    device = {"id": "fence-device", "class": "stonith", "type": "AGENT"}
    SubElement(xml.ensure_section(target.load(), "resources"), "primitive", device)


# --- constraints ------------------------------------------------------------------------------------------------------


def _of_constraints(cib: _Element, state: ClusterState, names: set[str]) -> Iterator[Proposal]:
    """Yield ways to undo moves, bans and plain locations. Other constraints protect something and stay."""
    cleared: set[str] = set()
    for constraint in cib.iterfind("configuration/constraints/rsc_location"):
        identity, about = str(constraint.get("id")), constraint.get("rsc", "")
        if not _touches(constraint, state, names) or identity.startswith(drbd_bans.PREFIX):
            continue
        if identity.startswith((PREFER, BAN)):
            if about not in cleared:
                cleared.add(about)
                yield _undo(Clear(about), constraint)
        elif constraint.get("resource-discovery", "always") == "always" and not depends_on_circumstances(constraint):
            condition = f"only if the reason for {identity} no longer holds"
            yield Proposal(Kind.CHANGE, DeleteConstraint(identity), condition)


def _touches(constraint: _Element, state: ClusterState, names: set[str]) -> bool:
    """Return whether a location constraint applies to one of these resources, by id, tag, template or pattern."""
    named = {constraint.get("rsc") or "", *(each.get("id") or "" for each in constraint.iter("resource_ref"))}
    members = {member for name in named for table in (state.tags, state.templates) for member in table.get(name, ())}
    if names & (named | members):
        return True
    pattern = constraint.get("rsc-pattern")
    try:
        return pattern is not None and any(re.search(pattern, name) for name in names)
    except re.error:
        return False
