"""Start, stop, promote, demote, manage and restart resources; forget failures, report one, wait; delete.

Theory of operation. The target role decides whether a resource runs. A resource with its own clone is started and
stopped through the clone. A member of a group is started and stopped alone. If members of a named resource have their
own value, it is removed, because it would take precedence. Actions that need a running cluster call the daemon.

A restart bans the resource from all nodes for a moment, or a clone's instance from one of them. The command removes the
ban even after an error, Ctrl-C or a signal. If the command's node dies, the ban ends by itself, and the resource runs
again. A stopped resource has no stickiness, so a preference for its node replaces it until the start is over. That
preference ends in the same ways. The services that stop with the resource get one, too.
"""

import signal
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from copy import deepcopy
from dataclasses import dataclass
from typing import Final

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs import resources, unmanaged, values
from crm.admin.verbs.nodes import spelled_in
from crm.admin.verbs.problems import NOT_SO, UNSAFE, VerbError, bad_request, no_resource
from crm.admin.verbs.target import Target, edit, read
from crm.admin.verbs.xmltext import element, quoted
from crm.cib import nvpairs, xml
from crm.cib.dates import show_utc
from crm.cib.settings import Reader
from crm.policy.reasons.facts import BAN
from crm.policy.settings import is_planned
lazy from crm.admin.verbs import restart_places
lazy from crm.admin.verbs.documents import DocumentTarget

TARGET_ROLE: Final = "target-role"
_CONTRARY: Final = {"is-managed": "maintenance", "maintenance": "is-managed"}
"""Meta-attributes that both stop the cluster from managing a resource.

Setting one removes the other. Otherwise the resource would stay unmanaged after the end of one of them.
"""
LIMIT_S: Final = 3600.0
"""Default time limit in seconds for a restart or a wait."""
_LOOK_AGAIN_S: Final = 0.1
_BUSY_S: Final = 2.0
RESTART: Final = "-restart"
"""End of the id of the ban that restarts a resource. `ended_restarts` finds the ban by it."""
BAN_S: Final = 20.0
"""Initial duration in seconds of the temporary ban that restarts a resource.

The resource stays stopped this long if the command's node dies. Half of it must suffice for a renewal on a busy node.
"""
ECHO_S: Final = 5
"""Further termination signals within this time belong to the first one."""
_ENDS: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
_BANNED: Final = ("clone", "master", "bundle")
"""Kinds of resources that can be restarted on one of their nodes."""


@dataclass(frozen=True, slots=True)
class Set:
    """Result of setting a meta-attribute.

    `resource`: the resource that has it now. For a cloned resource, this is the clone.
    `members`: the members whose own value was removed.
    `contrary`: the resources whose contrary setting was removed (`maintenance` instead of `is-managed`, or the
    reverse).
    """

    resource: str
    name: str
    value: str
    members: tuple[str, ...] = ()
    contrary: tuple[str, ...] = ()


# --- target role, management ------------------------------------------------------------------------------------------


def start(target: Target, *names: str) -> list[Set]:
    return set_meta(target, names, TARGET_ROLE, "Started")


def stop(target: Target, *names: str) -> list[Set]:
    return set_meta(target, names, TARGET_ROLE, "Stopped")


def promote(target: Target, *names: str) -> list[Set]:
    """Set the target role to Promoted. Raise VerbError (not-so) if a resource is no promotable clone."""
    return set_meta(target, names, TARGET_ROLE, "Promoted")


def demote(target: Target, *names: str) -> list[Set]:
    """Demote promotable clones, and keep them demoted.

    Raise VerbError (not-so) if a resource is no promotable clone.
    """
    return set_meta(target, names, TARGET_ROLE, "Unpromoted")


def manage(target: Target, *names: str) -> list[Set]:
    return set_meta(target, names, "is-managed", "true")


def unmanage(target: Target, *names: str) -> list[Set]:
    """Stop managing resources. The cluster neither starts nor stops them, but continues to monitor them."""
    return set_meta(target, names, "is-managed", "false")


def set_meta(target: Target, names: tuple[str, ...], name: str, value: str) -> list[Set]:
    """Set a meta-attribute of all named resources in one step."""
    return edit(target, lambda cib: [set_one(cib, each, name, value) for each in named(cib, names)], values.CLIENT)


def named(cib: _Element, names: Iterable[str]) -> list[str]:
    """Return the ids of the named resources. The name of a tag selects all resources with this tag."""
    found: list[str] = []
    for name in names:
        tag = next((each for each in xml.elements(xml.section(cib, "tags"), "tag") if each.get("id") == name), None)
        found += [name] if tag is None else [each.get("id", "") for each in tag.iterchildren("obj_ref")]
    return list(dict.fromkeys(found))


def set_one(cib: _Element, identity: str, name: str, value: str | None) -> Set:
    """Set a meta-attribute in a document. `value` None removes it, from members, too."""
    found = outermost(resource_in(cib, identity))
    if name == TARGET_ROLE and value in ("Promoted", "Unpromoted") and not is_promotable(found):
        text = f"{identity} is no promotable clone; only those can be promoted and demoted"
        raise VerbError(NOT_SO, text, subject="resource")
    losing = []
    for member in found.iterdescendants(*values.TAGS):
        own = _pairs(member, name)
        # Members of a clone should have no value of their own. In a group, a target role with the same value may stay.
        if own and (found.tag != "group" or name != TARGET_ROLE or any(pair.get("value") != value for pair in own)):
            nvpairs.take(own)
            losing.append(member.get("id", ""))
    contrary = []
    for each in (found, *found.iterdescendants(*values.TAGS)) if value is not None else ():
        if pairs := _pairs(each, _CONTRARY.get(name, "")):
            nvpairs.take(pairs)
            contrary.append(each.get("id", ""))
    _put(cib, found, name, value)
    for member in found.iterdescendants("primitive") if value is not None else ():
        # The value of a template takes precedence over that of a group or clone.
        if any(pair.get("value") != value for pair in _of_template(cib, member, name)):
            _put(cib, member, name, value)
    return Set(found.get("id", ""), name, value or "", tuple(losing), tuple(contrary))


def resource_in(cib: _Element, identity: str) -> _Element:
    """Return the element of a resource. Raise VerbError if there is none."""
    section = xml.section(cib, "resources")
    known = [] if section is None else [each for each in section.iter(*values.TAGS) if each.tag != "template"]
    for each in known:
        if each.get("id") == identity:
            return each
    raise no_resource(identity, [each.get("id", "") for each in known])


def outermost(found: _Element) -> _Element:
    """Return the clone of a cloned primitive or group, else the element itself.

    A meta-attribute of one of them applies to both.
    """
    parent = found.getparent()
    return parent if parent is not None and parent.tag in values.CLONES else found


def is_promotable(found: _Element) -> bool:
    if found.tag == "bundle":
        return found.find("primitive") is not None
    return Reader(found).is_promotable(found)


def _pairs(owner: _Element, name: str) -> list[_Element]:
    """Return the pairs of a meta-attribute that a command for now may change."""
    return [pair for pair in nvpairs.pairs(owner, nvpairs.META, name) if pair not in _planned(owner, name)]


def _planned(owner: _Element, name: str) -> list[_Element]:
    return list(filter(is_planned, nvpairs.pairs(owner, nvpairs.META, name))) if name in _CONTRARY else []


def _of_template(cib: _Element, member: _Element, name: str) -> list[_Element]:
    """Return the pairs of a meta-attribute that a primitive gets from its template."""
    templates = xml.elements(xml.section(cib, "resources"), "template")
    return [pair for each in templates if each.get("id") == member.get("template") for pair in _pairs(each, name)]


def _put(cib: _Element, owner: _Element, name: str, value: str | None) -> None:
    if value is None:
        nvpairs.take(_pairs(owner, name))
    else:
        nvpairs.put(cib, owner, nvpairs.META, name, value, _planned(owner, name))


# --- failures, waiting ------------------------------------------------------------------------------------------------


def forget(
    target: Target,
    resource: str | None = None,
    node: str | None = None,
    *,
    everything: bool = False,
    alone: bool = False,
    operation: str | None = None,
    interval_ms: int = 0,
) -> int:
    """Forget failures, and return the number of cleared histories.

    `everything`: forget the whole history, so that the cluster probes the resources again. For a member of a group or
    clone, this is done for the whole group or clone, unless `alone` is set. With a resource, one operation can be
    selected with its interval.
    """
    which: dict[str, object] = {"alone": alone or None}
    if operation is not None:
        which.update(operation=operation, interval_ms=interval_ms)
    if resource is not None:
        resource = known_id(target, resource)
    method = "resource.refresh" if everything else "resource.cleanup"
    return int(target.call(method, resource=resource, node=node, **which).get("cleared", 0))


def known_id(target: Target, resource: str) -> str:
    """Return a resource's id. A deleted resource that is still in histories is accepted, too."""
    try:
        return values.find(target, resource).id
    except VerbError:
        name = values.base_name(resource)
        if any(values.base_name(each.get("id", "")) == name for each in _histories(target)):
            return name
        raise


def _histories(target: Target) -> Iterator[_Element]:
    return read(target).iterfind("status/node_state/lrm/lrm_resources/lrm_resource")


def fail(target: Target, resource: str, node: str | None = None) -> str:
    """Mark a resource as failed, as after a failed monitor. Return the node."""
    return str(target.call("resource.fail", resource=resource, node=node)["node"])


def settle(target: Target, limit_s: float = LIMIT_S) -> None:
    """Wait until the cluster is idle. Raise VerbError (timeout) after the limit."""
    _settle(target, time.monotonic() + limit_s)


def _settle(target: Target, deadline: float) -> None:
    if not idle_by(target, deadline):
        raise VerbError(errors.TIMEOUT, "the cluster is still busy")


def idle_by(target: Target, deadline: float) -> bool:
    """Wait until the cluster is idle. Return False if it is still busy at the deadline."""
    left_s = deadline - time.monotonic()
    try:
        if left_s > 0:
            target.call("wait", timeout_ms=max(1, int(left_s * 1000)))
        return left_s > 0
    except ApiError as error:
        if error.code != errors.TIMEOUT:
            raise
        return False


# --- restart ----------------------------------------------------------------------------------------------------------


def restart(
    target: Target, resource: str, node: str | None = None, limit_s: float = LIMIT_S, *, force: bool = False
) -> list[str]:
    """Stop a resource, wait, and start it again. Return where it runs afterwards.

    `node`: restart only the clone's instance on that node. The temporary setting is removed even if the wait is
    interrupted. Raise VerbError (not-so) if the resource is not running, or (unsafe) if the cluster would not start it
    again. `force`: stop it all the same.
    """
    owner = _restarted(target, resource)
    node = node and spelled_in(read(target), node)
    check_stops_for_restart(target, resource, node)
    if not force and (reason := unmanaged.stays_stopped(read(target), owner.id)):
        raise VerbError(UNSAFE, f"{owner.id} would stop and not start again: {reason}", subject="resource")
    deadline = time.monotonic() + limit_s
    ban = _Stop(target, owner.id, ban_for_restart(target, resource, node), whole=node is None)
    stays = preferences_for_restart(target, resource, node)
    with ended_as_interrupted(), ExitStack() as until_started:
        with _held(ban.renew, ban.remove):
            _await_stop(target, owner.id, node, ban, deadline)
            for stay in stays:
                until_started.enter_context(_held(stay.renew, stay.remove))
        while stays and time.monotonic() < deadline and not idle_by(target, min(deadline, stays[0].renewal)):
            with uninterrupted():
                for stay in stays:
                    stay.renew()
    _settle(target, deadline)
    return _active(target, owner.id, node)


def _await_stop(target: Target, resource: str, node: str | None, ban: _Stop, deadline: float) -> None:
    while True:
        # The cluster may stay busy long after this stop, with a slow operation of another service.
        is_idle = idle_by(target, min(deadline, ban.renewal, time.monotonic() + _BUSY_S))
        if not _active(target, resource, node):
            return
        if time.monotonic() >= deadline:
            raise VerbError(errors.TIMEOUT, "the cluster is still busy")
        if time.monotonic() >= ban.renewal:
            ban.renew()
        elif is_idle:
            time.sleep(_LOOK_AGAIN_S)


def preferences_for_restart(
    target: Target, resource: str, node: str | None = None, lasts_s: float = BAN_S
) -> list[TemporaryPreference]:
    """Return what keeps a running resource, and the services that stop with it, on their nodes."""
    state = resources.state_of(target)
    owner = _restarted(target, resource)
    banned = _with_ban(state.cib, owner.id, node if owner.tag in _BANNED else None)
    return [TemporaryPreference(target, *each, lasts_s) for each in restart_places.of(state, resource, banned)]


def end_preferences(target: Target) -> None:
    """Remove the preferences of all restarts. Only a forecast may do so, because other commands may need theirs."""
    for each in read(target).findall("configuration/constraints/rsc_location"):
        if each.get("id", "").endswith(RESTART):
            TemporaryPreference(target, each.get("rsc", "")).remove()


def _restarted(target: Target, resource: str) -> values.Owner:
    owner = values.find(target, resource)
    return owner.clone or owner


def _active(target: Target, resource: str, node: str | None) -> list[str]:
    return [place.node for place in resources.locate(target, resource) if node in (None, place.node)]


def ban_for_restart(target: Target, resource: str, node: str | None, lasts_s: float = BAN_S) -> TemporaryBan:
    """Return the ban that stops a resource for its restart. It has no effect before `renew`."""
    owner = _restarted(target, resource)
    return TemporaryBan(target, owner.id, node if owner.tag in _BANNED else None, lasts_s)


def check_stops_for_restart(target: Target, resource: str, node: str | None = None) -> None:
    """Raise VerbError (not-so) if a resource does not run, or if the cluster would not stop it for its restart."""
    owner = _restarted(target, resource)
    if not _active(target, owner.id, node):
        where = f"on {node}" if node is not None else "anywhere"
        raise VerbError(NOT_SO, f"{owner.id} is not running {where} and so cannot be restarted", subject="resource")
    cib = read(target)
    if reason := unmanaged.reason(cib, owner.id, node):
        raise VerbError(
            NOT_SO, f"{reason}: the cluster does not stop it, so it cannot be restarted", subject="resource"
        )
    if reason := unmanaged.holds_up(_with_ban(cib, owner.id, node if owner.tag in _BANNED else None), owner.id):
        raise VerbError(NOT_SO, f"{owner.id} cannot be restarted. {reason}", subject="resource")


def _with_ban(cib: _Element, resource: str, node: str | None) -> _Element:
    """Return a copy of a CIB in which a resource is banned from a node, or from all."""
    banned = deepcopy(cib)
    TemporaryBan(DocumentTarget(banned, check=False), resource, node).renew()
    return banned


class TemporaryBan:
    """Temporary ban of a resource from one node, or from all.

    It ends by itself, so that the death of this command or its node leaves nothing stopped. Until then the command
    renews it. Each renewal lasts twice as long, so that the ban also works between nodes whose clocks differ.
    """

    def __init__(self, target: Target, resource: str, node: str | None, lasts_s: float = BAN_S) -> None:
        self._target = target
        self._resource = resource
        self._node = node
        self._id = f"{BAN}{resource}-on-{node or 'all-nodes'}{RESTART}"
        self._score = "-INFINITY"
        self._lasts_s = lasts_s
        self.renewal = 0.0

    def renew(self) -> None:
        """Create the ban, or set a later end."""
        self.renewal = time.monotonic() + self._lasts_s / 2
        end = show_utc(int(time.time() + self._lasts_s))
        parts = [element("date_expression", {"id": f"{self._id}-lifetime", "operation": "lt", "end": end})]
        if self._node is not None:
            place = {"attribute": "#uname", "operation": "eq", "value": self._node, "type": "string"}
            parts.insert(0, element("expression", {"id": f"{self._id}-expr"} | place))
        names = {"id": f"{self._id}-rule", "score": self._score, "boolean-op": "and"}
        text = element("rsc_location", {"id": self._id, "rsc": self._resource}, element("rule", names, *parts))
        self._apply(operation="modify", xml=text, scope="constraints", allow_create=True)
        self._lasts_s *= 2

    def remove(self) -> None:
        """Remove the ban, unless somebody has cleared it already."""
        path = f"/cib/configuration/constraints/rsc_location[@id={quoted(self._id)}]"
        try:
            self._apply(operation="delete", xpath=path)
        except ApiError as error:
            if error.code != errors.NOT_FOUND:
                raise

    def _apply(self, **change: object) -> None:
        """Make a change. It need not be on every disk, because it is temporary. So a full disk prevents no restart."""
        try:
            self._target.call("cib.apply", **change, client=values.CLIENT)
        except ApiError as error:
            if error.code != errors.UNSAVED:
                raise


class TemporaryPreference(TemporaryBan):
    """Keeps a resource off other nodes, as long as its own node may run it.

    It has the id of a ban, so it is cleared like one. A user who may not change constraints restarts without it.
    """

    def __init__(
        self, target: Target, resource: str, node: str | None = None, score: int = 0, lasts_s: float = BAN_S
    ) -> None:
        super().__init__(target, resource, node, lasts_s)
        self._id = f"{BAN}{resource}-on-other-nodes{RESTART}"
        self._score = str(score)

    def _apply(self, **change: object) -> None:
        try:
            super()._apply(**change)
        except ApiError as error:
            if error.code != errors.PERMISSION_DENIED:
                raise


class _Stop:
    """Keeps a resource stopped for its restart.

    A ban is the first choice, because it ends by itself. Access control lists may only permit the target role, which
    stops the `whole` resource.
    """

    def __init__(self, target: Target, resource: str, ban: TemporaryBan, *, whole: bool) -> None:
        self._target, self._resource, self._ban, self._whole = target, resource, ban, whole
        self._undo: Callable[[], object] | None = ban.remove
        self.renewal = 0.0

    def renew(self) -> None:
        try:
            self._ban.renew()
            self.renewal = self._ban.renewal
        except ApiError as error:
            if error.code != errors.PERMISSION_DENIED or self.renewal or not self._whole:
                raise
            self._stop_by_role()

    def _stop_by_role(self) -> None:
        before = values.get(self._target, self._resource, TARGET_ROLE, "meta")
        self._undo, self.renewal = lambda: self._set_role(before), float("inf")
        try:
            self._set_role("Stopped")
        except ApiError as error:
            if error.code == errors.PERMISSION_DENIED:
                self._undo = None
            raise

    def _set_role(self, role: str | None) -> None:
        if role is None:
            values.delete(self._target, self._resource, TARGET_ROLE, "meta", exactly=True)
        else:
            values.put(self._target, self._resource, TARGET_ROLE, role, "meta", exactly=True)

    def remove(self) -> None:
        if self._undo is not None:
            self._undo()


@contextmanager
def ended_as_interrupted() -> Iterator[None]:
    """Treat termination signals like Ctrl-C, so that an interrupted restart does not leave the resource stopped.

    `timeout` and closed terminals send such signals. They and systemd signal each process of the command, so one
    request can arrive twice. It must not count as a second interruption.
    """
    echo_until = 0.0

    def interrupt(number: int, frame: object) -> None:
        nonlocal echo_until
        if time.monotonic() >= echo_until:
            echo_until = time.monotonic() + ECHO_S
            raise KeyboardInterrupt

    if threading.current_thread() is not threading.main_thread():
        yield
        return
    heeded = (number for number in _ENDS if signal.getsignal(number) != signal.SIG_IGN)  # `nohup` ignores SIGHUP.
    before = {number: signal.signal(number, interrupt) for number in heeded if number != signal.SIGINT}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


@contextmanager
def uninterrupted() -> Iterator[None]:
    """Delay termination signals until a change has been answered.

    Otherwise it would be unknown whether there is something to undo.
    """
    before = signal.pthread_sigmask(signal.SIG_BLOCK, _ENDS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


@contextmanager
def _held(hold: Callable[[], object], give_back: Callable[[], object]) -> Iterator[None]:
    """Give something back after the block.

    This is also tried if `hold` has failed. Its change may have taken effect although the answer is an error, for
    example if a disk is full or the connection broke.
    """
    held = False
    try:
        with uninterrupted():
            hold()
            held = True
        yield
    finally:
        with uninterrupted(), nullcontext() if held else suppress(ApiError):
            give_back()


# --- delete -----------------------------------------------------------------------------------------------------------


def delete(target: Target, resource: str, tag: str) -> bool:
    """Delete the element of a resource. `tag`: its kind, such as `primitive` or `group`.

    Return False if the resource is of another kind. Raise ApiError while a constraint refers to the resource.
    """
    if tag not in values.TAGS:
        raise bad_request(f"'{tag}' is no kind of resource ({', '.join(values.TAGS)} expected)")
    path = f"//resources//{tag}[@id={quoted(resource)}]"
    try:
        target.call("cib.apply", operation="delete", xpath=path, client=values.CLIENT)
    except ApiError as error:
        if error.code != errors.NOT_FOUND:
            raise
        values.find(target, resource)
        return False
    return True
