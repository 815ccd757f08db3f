"""Reads tickets and their constraints. A ticket is a permission from outside the cluster to run resources here.

Theory of operation. `read_tickets` reads the state of the tickets from the status section. `apply_tickets` reads the
`rsc_ticket` constraints, and changes the state of every primitive below their resources. A primitive without the
permission is banned from all nodes. If it is active, `loss-policy` decides what happens. This runs after all history is
read and before anything is assigned.

Spec: Tickets.
"""

from lxml.etree import _Element

from crm.policy.constraints.sets import read_role, read_sets
from crm.policy.history.bans import ban_everywhere
from crm.policy.history.fencing import request_fencing
from crm.policy.lookup import Lookup
from crm.policy.model import Bundle, Cause, Clone, ClusterState, Primitive, Resource, Role, Ticket
from crm.policy.values import truthy


def read_tickets(state: ClusterState, element: _Element) -> None:
    """Read the `tickets` element, or a single `ticket_state`."""
    for each in element.iter("ticket_state"):
        name = each.get("id")
        if name:
            state.tickets[name] = Ticket(
                name,
                granted=truthy(each.get("granted")),
                standby=truthy(each.get("standby")),
                last_granted=each.get("last-granted"),
            )


# --- constraints ------------------------------------------------------------------------------------------------------


def apply_tickets(state: ClusterState) -> bool:
    """Apply all ticket constraints. Return whether this fences nodes or freezes resources."""
    section = state.config.section("constraints")
    elements = [] if section is None else list(section.iterchildren("rsc_ticket"))
    if not elements:
        return False
    lookup = Lookup(state)
    changed = False
    for element in elements:
        changed |= _apply(state, lookup, element)
    return changed


def _apply(state: ClusterState, lookup: Lookup, element: _Element) -> bool:
    """Apply one constraint to all its primitives. Return whether this fences nodes or freezes resources."""
    name = element.get("ticket")
    if not name:
        message = "a ticket constraint needs a ticket"
        state.config.report("error", "ticket-missing", element, message, attribute="ticket")
        return False
    ticket = state.tickets.setdefault(name, Ticket(name))
    cause = Cause("ticket", element.get("id", ""), f"{_what(ticket)} (ticket constraint {element.get('id', '')})")
    changed = False
    for rsc, role in _targets(state, lookup, element):
        policy = _loss_policy(state, element, role)
        clone = rsc.inner_clone if isinstance(rsc, Bundle) else rsc
        if role is Role.PROMOTED and (not ticket.granted or ticket.standby) and isinstance(clone, Clone):
            state.missing_promotion_tickets.setdefault(clone, []).append(name)
        for leaf in rsc.leaves():
            changed |= _demand(state, leaf, ticket, role, policy, cause)
    return changed


def _targets(state: ClusterState, lookup: Lookup, element: _Element) -> list[tuple[Resource, Role]]:
    """Return the resources that a constraint names, each with the role that it concerns."""
    if element.find("resource_set") is not None:
        sets = read_sets(element, lookup, state.config.problems)
        return [(_whole(rsc), listed.role) for listed in sets for rsc in listed.resources]
    report = state.config.report
    role = read_role(element.get("rsc-role"))
    if role is None:
        message = f"'{element.get('rsc-role')}' is not a role; the constraint is ignored"
        report("error", "invalid-role", element, message, attribute="rsc-role")
        return []
    wanted = element.get("rsc", "")
    found = lookup.resource(wanted)
    resources = [found] if found is not None else list(map(lookup.resource, lookup.members(wanted) or ()))
    if not resources:
        message = f"there is no resource, template or tag '{wanted}'"
        report("error", "unknown-resource", element, message, attribute="rsc")
    return [(_whole(rsc), role) for rsc in resources if rsc is not None]


def _whole(rsc: Resource) -> Resource:
    """Return the bundle for the service inside it. No ban keeps that service from starting in a running container."""
    return rsc.parent if isinstance(rsc, Clone) and isinstance(rsc.parent, Bundle) else rsc


def active_without(state: ClusterState) -> dict[str, list[Primitive]]:
    """Return the primitives that are active although they lack a ticket for it, by the name of the ticket.

    They may be stopping, frozen, in maintenance or on a lost node. Meanwhile no other site may get the ticket.
    """
    section = state.config.section("constraints")
    found: dict[str, list[Primitive]] = {}
    lookup = None
    for element in () if section is None else section.iterchildren("rsc_ticket"):
        ticket = state.tickets.get(element.get("ticket", ""))
        if ticket is None or (ticket.granted and not ticket.standby):
            continue
        lookup = lookup or Lookup(state)
        for rsc, role in _targets(state, lookup, element):
            for leaf in rsc.leaves():
                if leaf.active_nodes and (role is not Role.PROMOTED or leaf.role is Role.PROMOTED):
                    found.setdefault(ticket.id, []).append(leaf)
    return found


def _what(ticket: Ticket) -> str:
    return f"ticket {ticket.id} is {'in standby' if ticket.granted else 'not granted'}"


def _loss_policy(state: ClusterState, element: _Element, role: Role) -> str:
    text = element.get("loss-policy")
    policy = text.lower() if text is not None else ""
    if policy == "fence" and not state.options.fencing_enabled:
        return "stop"
    if policy in ("stop", "demote", "fence", "freeze"):
        return policy
    if text is not None:
        message = f"loss-policy '{text}' is not one of stop, demote, fence, freeze; the default is used"
        state.config.report("warning", "loss-policy", element, message, attribute="loss-policy")
    return "demote" if role is Role.PROMOTED else "stop"


def _demand(state: ClusterState, leaf: Primitive, ticket: Ticket, role: Role, policy: str, cause: Cause) -> bool:
    """Apply one constraint to one primitive (spec: Tickets).

    Return whether this fences nodes or freezes the primitive.
    """
    if ticket.granted and not ticket.standby:
        return False
    if ticket.granted or not leaf.active_nodes:
        if role is not Role.PROMOTED or policy == "stop":
            ban_everywhere(state, leaf, cause)
        return False
    role_matches = role is Role.UNKNOWN or role is leaf.role
    if policy == "stop" or (policy == "demote" and role is not Role.PROMOTED):
        ban_everywhere(state, leaf, cause)
    elif policy == "fence" and role_matches:
        ban_everywhere(state, leaf, cause)
        for node in leaf.active_nodes:
            request_fencing(state, node, "deadman ticket was lost")
        return True
    elif policy == "freeze" and role_matches:
        leaf.managed = False
        leaf.blocked = True
        return True
    return False
