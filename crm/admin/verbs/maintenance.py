"""Start and end the maintenance of the whole cluster, one resource or one node."""

import time
from typing import Final

from lxml.etree import _Element

from agents.common.ipc import errors
from crm.admin.verbs import attributes, lifecycle, nodes
from crm.admin.verbs.problems import NOT_SO, VerbError, bad_request
from crm.admin.verbs.resources import state_of
from crm.admin.verbs.target import Target, edit, read
from crm.cib import windows, xml
from crm.cib.dates import show_utc
from crm.cib.lenient import truthy
from crm.cib.nvpairs import META
from crm.cib.settings import Reader
from crm.cib.windows import Scope
from crm.policy.settings import is_planned

OPTION: Final = "maintenance-mode"


def kind_of(cib: _Element, name: str) -> str:
    """Return `resource` or `node` for a name. A resource takes precedence. Raise VerbError if neither exists."""
    known: list[str] = []
    for kind, find in (("resource", lifecycle.resource_in), ("node", nodes.node_in)):
        try:
            find(cib, name)
        except VerbError as error:
            known += error.known
        else:
            return kind
    raise VerbError(errors.NOT_FOUND, f"there is no resource or node '{name}'", subject="name", known=known)


def on(target: Target, name: str | None = None, until: str = "") -> None:
    """Start maintenance: nothing is started, stopped or monitored. Running resources continue.

    `until`: when maintenance ends by itself, a date as `constraints.moves.end_of` returns it. Raise VerbError (not-so)
    if another value overrides the maintenance.
    """
    if until:
        if until <= (now := show_utc(int(time.time()))):
            raise bad_request(f"maintenance would end at once: {until} is past, it is {now}")
        edit(target, lambda cib: _open(cib, name, until))
    elif name is None:
        # The new value ends a window in the same step, so the cluster does not act in between.
        attributes.put(target, attributes.option(OPTION), "true")
    elif kind_of(read(target), name) == "node":
        nodes.maintain(target, name)
    else:
        edit(target, lambda cib: lifecycle.set_one(cib, name, "maintenance", "true"))
    _check_in_effect(read(target), name)


def _check_in_effect(cib: _Element, name: str | None) -> None:
    """Raise VerbError (not-so) if another value overrides a maintenance. A person would work on a managed service."""
    reader, (owner, scope) = Reader(cib), _owner(cib, name)
    if scope is Scope.CLUSTER:
        found = [reader.option(OPTION)]
    elif scope is Scope.NODE:
        found = [reader.attribute(owner.get("uname", ""), "maintenance")]
    else:
        found = [reader.meta(each, "maintenance") for each in (owner, *owner.iter("primitive"))]
    for setting in found:
        if not setting.is_true and (pair := setting.pair) is not None:
            text = f"{name or 'the cluster'} would not be in maintenance: the value {pair.get('id')} takes precedence"
            raise VerbError(NOT_SO, f"{text}. Change or delete that value", subject="maintenance")


def off(target: Target, name: str | None = None) -> None:
    """End maintenance, so that the cluster manages everything again.

    Raise VerbError (not-so) if there was no maintenance.
    """
    window = edit(target, lambda cib: windows.close_window(_owner(cib, name)[0]))
    if not is_on(target, name):
        if window is not None and window.end_s > time.time():
            return
        whole = name is not None and state_of(target).options.maintenance_mode
        also = " of its own: the whole cluster is, so end that first" if whole else ""
        raise VerbError(NOT_SO, f"{name or 'the cluster'} is not in maintenance{also}", subject="maintenance")
    if name is None:
        attributes.delete(target, attributes.option(OPTION), keep_planned=True)
    elif kind_of(read(target), name) == "node":
        nodes.unset(target, name, "maintenance")
    else:
        edit(target, lambda cib: lifecycle.set_one(cib, name, "maintenance", None))


def _owner(cib: _Element, name: str | None) -> tuple[_Element, Scope]:
    """Return the element that has the maintenance window, and its scope: the cluster options, a resource or a node.

    Raise VerbError if there is no element with this name.
    """
    if name is None:
        return xml.ensure_section(cib, "crm_config"), Scope.CLUSTER
    if kind_of(cib, name) == "node":
        return nodes.node_in(cib, name), Scope.NODE
    return lifecycle.outermost(lifecycle.resource_in(cib, name)), Scope.RESOURCE


def _open(cib: _Element, name: str | None, until: str) -> None:
    """Open a maintenance window. Remove older maintenance settings first, because they would override it."""
    owner, scope = _owner(cib, name)
    windows.close_window(owner)
    if scope is Scope.RESOURCE and name is not None:
        lifecycle.set_one(cib, name, "maintenance", "true")
        lifecycle.set_one(cib, name, "maintenance", None)
    said = OPTION if scope is Scope.CLUSTER else "maintenance"
    for pair in [pair for pair in owner.iterfind("*/nvpair") if pair.get("name") == said and not is_planned(pair)]:
        holder = pair.getparent()
        if holder is not None:
            holder.remove(pair)
    windows.open_window(owner, scope, until)


def is_on(target: Target, name: str | None = None) -> bool:
    """Return whether this object itself is in maintenance. Inherited maintenance does not count."""
    if name is None:
        return truthy(attributes.get(target, attributes.option(OPTION)))
    cib = read(target)
    if kind_of(cib, name) == "resource":
        found = lifecycle.resource_in(cib, name)
        return any(Reader(cib).own(each, META, "maintenance").is_true for each in (found, lifecycle.outermost(found)))
    places = (attributes.permanent(name, "maintenance"), attributes.transient(name, "maintenance"))
    return any(truthy(attributes.get(target, place)) for place in places)
