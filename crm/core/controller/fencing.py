"""The controller's part of fencing: the requests to this node's fencer, and the changes of the status section after a
success.

Theory of operation. For each node there is at most one request to fence it and one to unfence it ("on"). A later equal
request shares the first one. When the fencer has confirmed that a node is off, everything that is known about its
resources is deleted, unless the node has returned meanwhile: then it reports for itself. After a node was unfenced, the
status section gets the devices that did it. Otherwise the next decision would request it again.

A confirmation is about the incarnation that the node had when the device began to act (`acts`). It also ends all
earlier incarnations, but no later one. So a node that returned after this moment and was lost again has not been
fenced. Neither has one whose new crm has joined and gone. Before its crm joins, a new incarnation runs nothing.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Final

from lxml import etree

from crm.core.controller import membership, remote, status
from crm.core.controller.effects import Effect, Fence, Record
from crm.core.controller.messages import Changes, Result
from crm.core.controller.status import Attributes, EraseNode, ForgetResource, NodeState, Update
from crm.core.controller.transitions.graph import Action
from crm.core.controller.types import Identity, Settings
from crm.core.events.causes import Causes
from messaging.types import View

FENCE_HOLD_BACK_MS: Final = 500
"""How long one half of an even split waits before it fences the half with the lowest node id. A power switch needs less
time to act on a request."""
UNFENCED: Final = "#node-unfenced"
DEVICES: Final = {"#digests-all": "digests_all", "#digests-secure": "digests_secure"}
"""Node attributes that describe the devices that unfenced a node, and the meta-attributes of the action with their
values."""


@dataclass(slots=True)
class FencingJob:
    """A request that this node's fencer is executing.

    `incarnation`: the target's incarnation when a device last began to act, or at the time of the request. None if the
    target was in no view. `outlived`: a later incarnation of the target has been seen since. `rejoined`: the crm of
    such an incarnation has been in the group.
    """

    token: int
    target: str
    action: str
    transition_key: str
    incarnation: int | None
    cause: str = ""
    outlived: bool = False
    rejoined: bool = False
    devices: Mapping[str, str] = frozendict()
    """For unfencing only: the node attributes to write, which describe the devices."""

    @property
    def lets_in(self) -> bool:
        return self.action == "on"

    def is_outdated(self, document: etree._Element, view: View | None) -> bool:
        """Return whether the target has come back after the device acted, and has gone again. It is not fenced then."""
        if self.rejoined:
            return not (self.lets_in or _is_in_group(view, self.target))
        here = incarnation_in(view, self.target) is not None or remote.is_up(document, self.target)
        return self.outlived and not (self.lets_in or here)


class FencingRequests:
    """The requests to this node's fencer, and the changes of the status section after a success."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._jobs: dict[tuple[str, bool], FencingJob] = {}
        """By target, and by whether the request is to unfence it."""
        self._tokens = 0
        self._ended_lives: dict[str, int | None] = {}
        """By node name: the incarnation that ended when the node was confirmed to be off. None if it was in no view."""
        self._to_settle: dict[str, int] = {}
        """By node name: the incarnation of a member that was fenced. It may still run (`survivors`)."""

    def use(self, settings: Settings) -> None:
        """Use new settings, because the nodes of the cluster have changed."""
        self._settings = settings

    @property
    def targets(self) -> Collection[str]:
        return {target for target, _ in self._jobs}

    def for_transition(
        self,
        action: Action,
        transition_key: str,
        delay_ms: int,
        view: View | None,
        cause: str = "",
        staying_off: Collection[str] = (),
    ) -> list[Effect]:
        """Begin the fencing of a transition. `staying_off`: the nodes that get `off` in place of `reboot`."""
        target = action.node or ""
        how = action.meta("stonith_action") or "reboot"
        how = "off" if how == "reboot" and target in staying_off else how
        devices = {name: action.meta(meta) or "" for name, meta in DEVICES.items()} if how == "on" else {}
        job = self._jobs.get((target, how == "on"))
        if job is not None:
            job.transition_key, job.devices = transition_key, devices
            return []
        if how != "on":
            delay_ms = max(delay_ms, self._hold_back_ms(target, view)) + priority_delay_ms(action)
        job = FencingJob(0, target, how, transition_key, incarnation_in(view, target), cause, devices=devices)
        return self._begin(job, action.reason or action.key, delay_ms)

    def on_request(
        self, target: str, how: str, view: View | None, cause: str = "", delay_ms: int = 0, reason: str = ""
    ) -> list[Effect]:
        """Fence a node on request. A fencing that is under way already answers this request, too.

        A negative delay means none at all.
        """
        if (target, how == "on") in self._jobs:
            return []
        job = FencingJob(0, target, how, "", incarnation_in(view, target), cause)
        return self._begin(job, reason or "somebody asked for it", delay_ms, asked=True)

    def acts(self, target: str, view: View | None) -> int | None:
        """Note that a device begins to act on the target, and return the incarnation that it will end.

        None if the target is in no view.
        """
        incarnation = incarnation_in(view, target)
        job = self._jobs.get((target, False))
        if job is not None:
            job.incarnation, job.outlived, job.rejoined = incarnation, False, False
        return incarnation

    def on_view(self, view: View) -> None:
        for job in self._jobs.values():
            if incarnation_in(view, job.target) not in (None, job.incarnation):
                job.outlived = True
                job.rejoined |= _is_in_group(view, job.target)

    def on_started(self, machines: Iterable[str]) -> None:
        """Note that these remote nodes have started again since their fencing was requested."""
        for name in machines:
            if (job := self._jobs.get((name, False))) is not None:
                job.outlived = True

    def ended(self, token: int) -> FencingJob | None:
        """Return and forget a request that the fencer has finished. None if this controller has no such request."""
        job = next((job for job in self._jobs.values() if job.token == token), None)
        if job is not None:
            del self._jobs[job.target, job.lets_in]
        return job

    def note_off(self, target: str, incarnation: int | None) -> None:
        """Note which incarnation of a node was fenced, or was confirmed to be off."""
        self._ended_lives[target] = incarnation
        if incarnation is not None:
            self._to_settle[target] = incarnation

    def survivors(self, document: etree._Element, view: View) -> list[Changes]:
        """Return the changes that clear the failures of members that were fenced but kept running.

        Only their storage was cut off. Such a member sends its history again, with the failure that led to the fencing.
        Without this, it would be fenced again and again.
        """
        found = []
        for member in view.members:
            if member.node_id not in view.group or self._to_settle.get(member.name) != member.incarnation:
                continue
            del self._to_settle[member.name]
            identity = str(member.node_id)
            history = status.history_of(document, identity)
            known = () if history is None else history.iter("lrm_resource")
            if updates := tuple(ForgetResource(identity, each.get("id", "")) for each in known):
                reason = f"{member.name} was fenced by its storage; what it runs is looked at again"
                found.append(Changes(updates, (), reason))
        return found

    def still_true(self, changes: Changes, view: View) -> Changes:
        """Return the part of undelivered changes that is still valid in the next view."""
        return still_true(changes, view, self._ended_lives)

    def _begin(self, job: FencingJob, reason: str, delay_ms: int, asked: bool = False) -> list[Effect]:
        self._tokens += 1
        job.token = self._tokens
        self._jobs[job.target, job.lets_in] = job
        return [
            Record("fence_requested", {"target": job.target, "action": job.action, "reason": reason}, job.cause),
            # The fencer chooses the timeout: `fencing-timeout`, or the device's own.
            Fence(job.token, job.target, job.action, reason, 0, delay_ms, job.cause, asked),
        ]

    def _hold_back_ms(self, target: str, view: View | None) -> int:
        """Return how long to wait before fencing in an even split.

        Both halves may be quorate, and would fence each other at the same moment. So the half without the lowest node
        id waits. If the other half is alive, it fences in that time.
        """
        if view is None or any(member.name == target for member in view.members) or not self.may_have_rival(view):
            return 0
        return FENCE_HOLD_BACK_MS if view.fences_later or min(self._settings.votes) not in view.member_ids else 0

    def may_have_rival(self, view: View) -> bool:
        """Return whether the absent nodes may have quorum, too."""
        votes = self._settings.votes
        present = sum(votes.get(node_id, 0) for node_id in view.member_ids)
        return view.fences_later or (bool(votes) and 2 * present == self._settings.expected_votes)


def priority_delay_ms(action: Action) -> int:
    """Return the delay that protects the more valuable half (`priority-fencing-delay`).

    The policy engine writes it into the action, in seconds.
    """
    text = action.meta("priority_fencing_delay") or "0"
    return int(text) * 1000 if text.isdecimal() else 0


def changes_when_let_in(
    document: etree._Element, view: View | None, job: FencingJob, epoch_s: int, causes: Causes = ()
) -> Changes:
    """Return the changes after a node was unfenced: the devices, the time, and the end of the action."""
    results = (Result(job.transition_key, True),) if job.transition_key else ()
    identity = membership.id_of(document, view, job.target)
    values: dict[str, str | None] = {UNFENCED: str(epoch_s), **job.devices}
    updates: tuple[Update, ...] = (Attributes(identity, job.target, values),) if identity else ()
    return Changes(updates, results, f"{job.target} was unfenced", bool(job.transition_key), causes=causes)


def changes_when_off(
    document: etree._Element,
    view: View | None,
    target: str,
    action: str,
    transition_key: str = "",
    incarnation: int | None = None,
    causes: Causes = (),
    outlived: bool = False,
) -> Changes:
    """Return the changes after a node is off, because it was fenced or an operator has confirmed it. It runs no
    resources.

    `outlived`: a later incarnation of the node has been seen. A remote node has then reported everything that it runs.
    A member has not joined the group since, unless it is in the group now (`FencingJob.is_outdated`).
    """
    results = (Result(transition_key, True),) if transition_key else ()
    identity = membership.id_of(document, view, target)
    came_back = incarnation_in(view, target) not in (None, incarnation)
    updates: list[Update] = []
    if action != "on" and target in remote.known(document):
        updates = [] if outlived else list(remote.changes_when_off(target))
        return Changes(tuple(updates), results, f"{target} was fenced", bool(transition_key), causes=causes)
    # If the node came back but has not reported yet, the recorded resources are of its old incarnation, and have ended.
    if action != "on" and identity and not (came_back and _is_in_group(view, target)):
        updates = [EraseNode(identity, target)]
        if outlived or not came_back:
            updates.insert(0, NodeState(identity, target, False, "offline", "down", "down"))
    return Changes(tuple(updates), results, f"{target} was fenced", bool(transition_key), causes=causes)


def changes_when_cut_off(document: etree._Element, me: Identity, why: str, alive: Iterable[str]) -> Changes:
    """Return the changes after a node found out that it lost its storage. It has to be unfenced.

    Nodes that may have cut this one off count as lost and are fenced again.
    """
    lost = changes_when_alive(document, why, alive).updates
    return Changes((Attributes(str(me.node_id), me.name, {UNFENCED: None}), *lost), (), why)


def changes_when_alive(document: etree._Element, why: str, alive: Iterable[str]) -> Changes:
    """Return the changes after which fenced nodes count as lost again, because they may use their storage."""
    known = ((membership.id_of(document, None, name), name) for name in alive)
    return Changes(
        tuple(NodeState(id_, name, False, "offline", "down", "member") for id_, name in known if id_), (), why
    )


def still_true(changes: Changes, view: View, ended: Mapping[str, int | None]) -> Changes:
    """Return the part of undelivered changes that is still valid in the next view.

    `ended`: by node, the incarnation that its last fencing has ended. A member that has sent its own data since then is
    not off. Its old resources have ended only if the incarnation is a new one; otherwise only its storage was cut off.
    """
    here = {str(member.node_id): member.incarnation for member in view.members if member.node_id in view.group}
    off = {update.node_id for update in changes.updates if isinstance(update, EraseNode)}

    def holds(update: Update) -> bool:
        match update:
            case NodeState():
                doubted = update.expected == "member"
                return update.remote or ((doubted or update.node_id in off) and update.node_id not in here)
            case EraseNode():
                return update.node_id not in here or ended.get(update.uname) == here[update.node_id]
            case _:
                return True

    return replace(changes, updates=tuple(filter(holds, changes.updates)))


def incarnation_in(view: View | None, name: str) -> int | None:
    if view is None:
        return None
    return next((member.incarnation for member in view.members if member.name == name), None)


def _is_in_group(view: View | None, name: str) -> bool:
    return view is not None and any(member.name == name and member.node_id in view.group for member in view.members)
