"""Move and ban resources with constraints, which last until the move is done, their time ends or they are cleared.

Theory of operation. The constraints have the names of Pacemaker's (`cli-prefer-RSC`, `cli-ban-RSC-on-NODE`), so that
Pacemaker's tools and ours can undo each other's moves. Each verb is one transaction, so there is always either the old
or the new constraint. A move replaces an earlier one, and removes a ban from its target node. A ban removes a move to
its node. For a move, a promotable clone is where it is promoted, and its other instances run on.
"""

import time
from dataclasses import dataclass

from lxml import etree
from lxml.etree import _Element

from agents.common.ipc import errors
from crm.admin.verbs.problems import NOT_SO, SEVERAL, VerbError, bad_request
from crm.admin.verbs.resources import find, find_node, places, state_in
from crm.admin.verbs.target import Target, edit
from crm.admin.verbs.times import after
from crm.admin.verbs.values import CLIENT, base_name
from crm.api.node_names import spelled
from crm.cib import xml
from crm.cib.dates import parse_date, show_utc
from crm.cib.records import passing_moves
from crm.cib.settings import Reader
from crm.cib.states import State, state_of
from crm.policy.model import Bundle, Clone, ClusterState, Group, Primitive, Resource, Role
from crm.policy.reasons.facts import BAN, PREFER
from crm.policy.related import related
from crm.policy.replicas import copies, elections, holds


@dataclass(frozen=True, slots=True)
class Moved:
    """Constraint that was made.

    `until`: its end in the form of the CIB, empty if it has none. `banned`: the node that a forced move also bans.
    `passing`: the cluster ends it when the move is done.
    """

    id: str
    resource: str
    node: str
    until: str = ""
    banned: str = ""
    passing: bool = False


def move(
    target: Target,
    resource: str,
    node: str | None = None,
    *,
    until: str = "",
    promoted: bool = False,
    force: bool = False,
    may_stay: bool = False,
    passing: bool = False,
) -> Moved:
    """Move a resource to a node. Without `node`, ban it from its current node.

    Raise VerbError (exists) if the resource already runs there, unless `force` or `may_stay` is set. Raise VerbError
    (several) if it is unclear from which node it should move.
    `force`: if the resource runs on exactly one other node, ban that node, too. `may_stay` does so only for a clone or
    bundle. During a live migration, a move to either end is accepted. It bans nothing, because that would restart the
    resource. `passing`: the cluster removes the constraints when the move is over (`crm.policy.constraints.move_ends`).
    """

    def plan(cib: _Element) -> Moved:
        state, rsc = _meant(cib, resource, promoted)
        mark = passing_moves.mark(state.now) if passing else ""
        _remove(cib, *(each.constraint for each in passing_moves.read(cib) if each.resource == rsc.id))
        has_primary = isinstance(rsc, Clone) and bool(active_on(rsc, promoted=True))
        # Such an agent gives its standby no score, and can elect a node again on which only the role is banned.
        elects = any(elections.elects_late(data) for data in copies.read(state, rsc))
        if node is None:
            only_role = promoted or (has_primary and may_stay and not elects)
            return _ban(cib, rsc, _where_it_is(rsc, promoted), until, only_role, mark)
        there = find_node(state, node).name
        active = active_on(rsc, promoted or has_primary)
        migrating = there in active and _is_migrating(cib, rsc)
        if there in active and not (force or may_stay or migrating):
            raise VerbError(errors.EXISTS, f"{rsc.id} runs on {there} already", subject="resource")
        _remove(cib, f"{PREFER}{rsc.id}", f"{BAN}{rsc.id}-on-{there}")
        words = _consents(state, rsc, there) + mark
        _constrain(cib, f"{PREFER}{rsc.id}", rsc.id, there, until, promoted or (has_primary and elects), words)
        elsewhere = [name for name in active if name != there]
        bans = (force and not migrating) or (there in active and isinstance(rsc, Clone | Bundle) and not has_primary)
        banned = elsewhere[0] if bans and len(elsewhere) == 1 else ""
        if banned:
            _remove(cib, f"{BAN}{rsc.id}-on-{banned}")
            only_role = promoted or (has_primary and may_stay)
            _constrain(cib, f"{BAN}{rsc.id}-on-{banned}", rsc.id, banned, until, only_role, mark)
        return Moved(f"{PREFER}{rsc.id}", rsc.id, there, until, banned, passing)

    return edit(target, plan, CLIENT)


def _consents(state: ClusterState, rsc: Resource, there: str) -> str:
    """Return the words that let a move promote the copies on a node although they may lack data, this one time.

    The plan of the move then has the promotion, so its review asks about the loss.
    """
    node, numbers = find_node(state, there), related(state.cib)
    along = (data for data in copies.read(state) if numbers.get(data.clone.id) == numbers.get(rsc.outermost.id))
    return "".join(f"-{word}" for data in along if holds.doubted(data, node) and (word := holds.consent(data, node)))


def ban(target: Target, resource: str, node: str | None = None, *, until: str = "", promoted: bool = False) -> Moved:
    """Ban a resource from a node (default: its current one). `promoted`: it may run there, but not be promoted."""

    def plan(cib: _Element) -> Moved:
        state, rsc = _meant(cib, resource, promoted)
        where = _where_it_is(rsc, promoted) if node is None else find_node(state, node).name
        return _ban(cib, rsc, where, until, promoted)

    return edit(target, plan, CLIENT)


def _ban(cib: _Element, rsc: Resource, node: str, until: str, promoted: bool, mark: str = "") -> Moved:
    identity = f"{BAN}{rsc.id}-on-{node}"
    preferred = next((each for each in _locations(cib) if each.get("id") == f"{PREFER}{rsc.id}"), None)
    _remove(cib, identity)
    if preferred is not None and _names(preferred, node):
        _remove(cib, f"{PREFER}{rsc.id}")
    _constrain(cib, identity, rsc.id, node, until, promoted, mark)
    return Moved(identity, rsc.id, node, until, passing=bool(mark))


def clear(
    target: Target,
    resource: str,
    node: str | None = None,
    *,
    promoted: bool = False,
    expired: bool = False,
    force: bool = False,
) -> list[str]:
    """Remove the constraints of moves and bans, and return their ids.

    The options restrict this to a node, to the promoted role, or to constraints that have ended.
    `force`: also remove a move that leads to another node than the named one.
    With `expired`, an empty `resource` means all resources.
    """

    def plan(cib: _Element) -> list[str]:
        state = state_in(cib)
        # Pacemaker's constraint names the resource in a clone, and ours names the clone.
        wanted = (resource, find(state, resource).id) if resource or not expired else None
        gone = []
        for each in _locations(cib):
            identity, rsc = each.get("id", ""), each.get("rsc")
            ours = identity == f"{PREFER}{rsc}" or identity.startswith(f"{BAN}{rsc}-on-")
            if not ours or (wanted is not None and rsc not in wanted):
                continue
            if node is not None and not _names(each, node) and not (force and identity.startswith(PREFER)):
                continue
            if promoted and each.get("role") not in ("Promoted", "Master"):
                continue
            if expired and not _expired(each, state.now):
                continue
            gone.append(identity)
        _remove(cib, *gone)
        return gone

    return edit(target, plan, CLIENT)


def end_of(lifetime: str, now_s: int | None = None) -> str:
    """Return the end of a lifetime in the format of the CIB. Raise VerbError if the text is not a lifetime.

    `lifetime`: 30s, 5min, 2h, 1d, an ISO 8601 duration such as PT5M, or a date.
    """
    words = lifetime.strip()
    now_s = int(time.time()) if now_s is None else now_s
    end_s = None if words.isdigit() else after(now_s, words)
    if end_s is not None:
        return show_utc(end_s)
    if "-" in words and (date := parse_date(words, now_s)) is not None:
        return show_utc(date)
    text = f"{lifetime!r} is no lifetime; expected 30s, 5min, 2h, 1d, PT5M or a date such as 2030-01-31 12:00"
    raise bad_request(text)


def default_end(cib: _Element) -> str:
    """Return the default end of a move, from the option `move-lifetime`. The text is empty if there is no limit."""
    lifetime = Reader(cib).option("move-lifetime").given or ""
    end_s = after(int(time.time()), lifetime)
    return "" if end_s is None else show_utc(end_s)


# --- finding the resource and node ------------------------------------------------------------------------------------


def _meant(cib: _Element, resource: str, promoted: bool) -> tuple[ClusterState, Resource]:
    state = state_in(cib)
    rsc = find(state, resource)
    if base_name(resource) != resource and isinstance(rsc.parent, Clone):
        raise VerbError(NOT_SO, f"Cannot operate on clone resource instance '{resource}'", subject="resource")
    if isinstance(rsc, Clone) and isinstance(rsc.parent, Bundle):  # The service runs wherever the containers do.
        rsc = rsc.parent
    if promoted and not (isinstance(rsc, Clone) and rsc.promotable) and not isinstance(rsc, Bundle):
        raise VerbError(NOT_SO, f"{rsc.id} is no promotable clone", subject="resource")
    return state, rsc


def active_on(rsc: Resource, promoted: bool) -> list[str]:
    """Return the nodes where a resource is active. `promoted`: only those where it is promoted."""
    if promoted and isinstance(rsc, Bundle):  # Constraints name the machine, not the node of the container.
        leading = (each for each in rsc.replicas if each.inner is not None and each.inner.role is Role.PROMOTED)
        return list(dict.fromkeys(node.name for each in leading for node in each.container.active_nodes))
    return list(dict.fromkeys(place.node for place in places(rsc) if place.promoted or not promoted))


def _is_migrating(cib: _Element, rsc: Resource) -> bool:
    names = {leaf.id for leaf in rsc.leaves()}
    histories = (each for each in cib.iterfind("status/node_state/lrm/*/lrm_resource") if each.get("id") in names)
    return any(state_of(each) in (State.SENDING, State.SENT, State.ARRIVING) for each in histories)


def _where_it_is(rsc: Resource, promoted: bool) -> str:
    """Return the node where a resource runs. For a promotable clone, return the node of its only promoted instance.

    Raise VerbError (several) if there is not exactly one such node.
    """
    active = active_on(rsc, promoted)
    if isinstance(rsc, Primitive | Group) and len(active) == 1:
        return active[0]
    masters = active_on(rsc, promoted=True)
    if len(masters) == 1 and (isinstance(rsc, Clone) or promoted):
        return masters[0]
    count = f"{len(masters)} promoted" if masters else f"{len(active)}"
    raise VerbError(
        SEVERAL,
        f"Resource '{rsc.id}' not moved: active in {count} locations.\n"
        f"To prevent '{rsc.id}' from running on a specific location, specify a node.",
        subject="node",
    )


# --- constraints ------------------------------------------------------------------------------------------------------


def _constrain(cib: _Element, identity: str, rsc: str, node: str, until: str, promoted: bool, words: str) -> None:
    """Create a location constraint.

    With a lifetime or `words` it has a rule, whose id ends with these words. Otherwise the rule's ids follow Pacemaker,
    which uses different ones for moves and bans.
    """
    moves = identity.startswith(PREFER)
    score = "INFINITY" if moves else "-INFINITY"
    constraint = etree.SubElement(xml.ensure_section(cib, "constraints"), "rsc_location", id=identity, rsc=rsc)
    constraint.set("role", "Promoted" if promoted else "Started")
    if not until and not words:
        constraint.set("node", node)
        constraint.set("score", score)
        return
    names = {part: f"{PREFER}{part}-{rsc}" if moves else f"{identity}-{part}" for part in ("rule", "expr")}
    end = f"{PREFER}lifetime-end-{rsc}" if moves else f"{identity}-lifetime"
    rule = etree.SubElement(constraint, "rule", {"id": names["rule"] + words, "score": score, "boolean-op": "and"})
    if promoted:
        rule.set("role", "Promoted")  # The role of a constraint does not apply to its rule.
    place = {"id": names["expr"], "attribute": "#uname", "operation": "eq", "value": node, "type": "string"}
    etree.SubElement(rule, "expression", place)
    if until:
        etree.SubElement(rule, "date_expression", id=end, operation="lt", end=until)


def _locations(cib: _Element) -> list[_Element]:
    return list(xml.elements(xml.section(cib, "constraints"), "rsc_location"))


def _remove(cib: _Element, *identities: str) -> None:
    for each in _locations(cib):
        parent = each.getparent()
        if each.get("id") in identities and parent is not None:
            parent.remove(each)


def _names(constraint: _Element, node: str) -> bool:
    named = [constraint.get("node", ""), *(each.get("value", "") for each in constraint.iter("expression"))]
    return spelled(node, named) in named


def _expired(constraint: _Element, now: int) -> bool:
    ends = [parse_date(each.get("end"), now) for each in constraint.iter("date_expression")]
    return any(end is not None and end <= now for end in ends)
