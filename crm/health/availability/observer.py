"""Follows one member's CIB, membership and events, and tells its witness how each service is.

Theory of operation. Events only mark what has to be read again. `look` reads it, in small steps, so that the daemon can
do its work in between. The status section counts only while the members are synchronised. Until then, nodes can only
be lost.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from lxml.etree import _Element

from agents.common.formats.replication_record import CONDITION, Condition
from crm.api.status_answer import FenceRequest
from crm.cib.history import NOT_RUNNING, HistoryEntry, is_plain_probe, rc_of, sorted_entries
from crm.cib.records import lapses, node_faults
from crm.core.controller import membership, properties, status
from crm.core.controller.status import reading
from crm.core.events import words
from crm.health import absence
from crm.health.availability import hang_onsets, services
from crm.health.availability.fault_onsets import FaultOnsets
from crm.health.availability.from_events import Kind, Reasons, Why, ended_by
from crm.health.availability.hang_onsets import HangOnsets
from crm.health.availability.recorder import Loss, Onset, PieceRecorder
from crm.health.availability.service_state import Ending, Members, Role, ServiceState, role_of, service_of
from crm.policy import service_parts
from crm.policy.history import stalls
from crm.policy.related import related
from crm.policy.values import truthy

SILENT_DEADTIMES: Final = 3
"""A missed heartbeat belongs to the loss of a node if that follows within so many times `deadtime`."""


@dataclass(frozen=True, slots=True)
class Situation:
    """What the daemon knows now. `history` finds that of a resource, by the ids of node and resource."""

    document: _Element
    history: Callable[[str, str], _Element | None]
    remotes: frozenset[str]
    group: frozenset[str]
    quorate: bool
    synced: bool
    fencings: Callable[[], Iterable[Mapping[str, Any]]]
    """Returns the fencing history."""


class AvailabilityObserver:
    """Keeps the sightings of one member up to date. `recorded`: the services that have a record which has not ended."""

    def __init__(self, me: str, deadtime_ms: int, witness: PieceRecorder, now: Callable[[], Situation]) -> None:
        self.recorded: set[str] = set()
        self.news = False
        """Set when a sighting has changed."""
        self._deadtime_ms = deadtime_ms
        self._witness = witness
        self._now = now
        self._read_ms = 0
        self._faults = FaultOnsets()
        self._hangs = HangOnsets()
        self._sight = ServiceState(me, self._explain)
        self._reasons = Reasons()
        self._causes: dict[str, str] = {}
        """By instance: the cause of the stop, demotion or failure that this member has just recorded."""
        self._silent_ms: dict[str, int] = {}
        self._deaf_ms: dict[str, int] = {}
        """When each member was found not to hear this one."""
        self._silences: dict[str, tuple[str, Onset]] = {}
        self._losses: dict[str, Loss] = {}
        self._document: _Element | None = None
        self._names: dict[str, str] = {}
        self._related: dict[str, int] | None = None
        self._tops: dict[str, str] | None = None
        self._changed_nodes: set[str] = set()
        self._changed_attributes: set[str] = set()
        self._changed: set[tuple[str, str]] = set()
        self._reconfigured = self._regrouped = True
        self._reread = False

    @property
    def has_joined(self) -> bool:
        return self._document is not None

    def places(self, service: str, *, watched: bool) -> set[str]:
        return self._sight.places(service, watched=watched)

    def is_last(self) -> bool:
        """Return whether no other member runs on."""
        document, members = self._now().document, self._sight.members
        others = members.present - {members.me}
        return members.complete and all(self._is_leaving(each) or membership.is_off(document, each) for each in others)

    def on_silence(self, service: str, node: str, onset: Onset | None) -> None:
        """Note since when a service on a node has not answered the other members. None: it answers."""
        if onset is None:
            self._silences.pop(service, None)
        else:
            self._silences[service] = node, onset

    def on_record(self, record: Mapping[str, Any]) -> None:
        self._reasons.on_record(record)
        at_ms = int(record["time_ms"])
        match record["event"]:
            case "action" if record["operation"] in ("stop", "demote"):
                self._causes[record["resource"]] = record["cause"]
            case "action_result" if record["ok"] and record["operation"] in ("stop", "start"):
                self._causes.pop(record["resource"], None)
            case "action_result" if not record["ok"]:
                self._causes[record["resource"]] = record["cause"]
            case "peer_late":
                self._silent_ms[record["peer"]] = at_ms - record["silent_ms"]
            case "peer_deaf":
                self._deaf_ms[record["peer"]] = at_ms
            case "peer_lost":
                self._losses.setdefault(record["peer"], self._loss(record["peer"], at_ms, record["cause"]))
            case "view" if record["joined"] and not self._sight.members.quorate:
                self._losses.clear()  # The others may have heard these nodes all the time.
            case "cib_changed":
                self._reconfigured = True
                self._reread |= "status" in record["sections"]

    def _loss(self, name: str, at_ms: int, cause: str) -> Loss:
        """Return the loss of a member. One that was deaf has sent heartbeats for a deadtime without any input."""
        earliest_ms = at_ms - SILENT_DEADTIMES * self._deadtime_ms
        silent_ms, deaf_ms = self._silent_ms.pop(name, at_ms), self._deaf_ms.pop(name, 0)
        since_ms = silent_ms if earliest_ms <= silent_ms <= at_ms else at_ms
        doubt_ms = since_ms - (deaf_ms - self._deadtime_ms) if earliest_ms <= deaf_ms <= at_ms else 0
        return Loss(name, since_ms, cause, max(0, doubt_ms))

    def on_status(self, updates: Iterable[status.Update]) -> None:
        for update in updates:
            match update:
                case status.Operation(node_id, name, resource, entry):
                    # Most results are probes that find nothing.
                    nothing = entry.get("interval") == "0" and entry.get("operation") == "monitor"
                    if not (nothing and rc_of(entry) == NOT_RUNNING) or self._sight.has(name, resource.id):
                        self._changed.add((node_id, resource.id))
                case status.ForgetOperation() | status.ForgetResource():
                    nodes = self._names if update.node_id is None else (update.node_id,)
                    known = (each for each in nodes if self._sight.has(self._names.get(each, ""), update.resource_id))
                    cancelled = isinstance(update, status.ForgetOperation)
                    self._changed.update((each, update.resource_id) for each in (nodes if cancelled else known))
                case status.History() | status.EraseNode():
                    self._changed_nodes.add(update.node_id)
                case status.Attributes():
                    self._reconfigured |= update.replace or "maintenance" in update.values
                    if update.replace or any(map(_dates_outages, update.values)):
                        self._changed_attributes.add(update.node_id)
                case status.NodeState():
                    self._regrouped = True

    def on_time(self) -> None:
        """Note that time has passed, in which a rule may have begun or ended a maintenance."""
        self._reconfigured |= self._sight.services.scheduled

    def look(self, now_ms: Callable[[], int]) -> Iterator[None]:
        """Read what has changed, and judge the services that it concerns. Yield after each instance and service."""
        sight, due = self._sight, set[str]()
        before = sight.services, sight.members
        while (now := self._now()).synced and self._has_unread(now):
            self._read_ms = now_ms()
            yield from self._read(now, self._read_ms // 1000, due)
        if not self.has_joined:
            return
        self._witness.tick(now_ms())
        for remote in due & sight.remotes:
            due.update(map(service_of, sight.instances_on(remote)))
            if sight.is_heard(remote):
                self._losses.pop(remote, None)
            elif sight.has_failed(remote):
                onset = sight.onset(remote)
                self._losses.setdefault(remote, Loss(remote, onset.down_ms if onset else now_ms()))
        sight.members = self._members(now)
        if before != (sight.services, sight.members):
            due |= sight.services.primitives | self.recorded
        for service in due:
            self._judge(service)
            yield

    def _judge(self, service: str) -> None:
        if self._sight.services.configured(service):
            self.recorded.add(service)
            self.news |= self._witness.see(service, self._sight.judge(service))
        elif service in self.recorded:
            self.recorded.discard(service)
            self._sight.forget(service)
            self._witness.delete(service)
            self.news = True

    def _has_unread(self, now: Situation) -> bool:
        is_marked = bool(self._changed_nodes or self._changed_attributes or self._changed)
        return now.document is not self._document or self._reconfigured or is_marked

    def _read(self, now: Situation, now_s: int, due: set[str]) -> Iterator[None]:
        """Read the marked parts of the CIB. Add the services with a changed instance to `due`."""
        if now.document is not self._document or self._reread:
            self._document, self._reconfigured, self._reread = now.document, True, False
            self._changed_nodes.update(self._names, (each.get("id", "") for each in reading.node_states(now.document)))
        if self._reconfigured:
            self._reconfigured, self._regrouped, self._related, self._tops = False, True, None, None
            self._sight.services, self._sight.remotes = services.read(now.document, now_s), now.remotes
        reporting, self._changed_attributes = self._changed_attributes | self._changed_nodes, set()
        for node, instance, history in self._marked(now):
            if self._sight.note(node, instance, history):
                due.add(service_of(instance))
            yield
        # This comes last, because a fencing erases a node's faults together with the instances that they explain.
        for node_id in reporting:
            due.update(self._read_attributes(now, node_id))

    def _read_attributes(self, now: Situation, node_id: str) -> set[str]:
        """Read what a node says about itself. Return the services that have to be judged again."""
        node, attributes = status.node_name(now.document, node_id), status.transient_attributes(now.document, node_id)
        self._hangs.note(node, attributes, self._read_ms)
        if node in now.group or not self._sight.instances_on(node):
            self._faults.note(node, node_faults.read(attributes), self._read_ms)
        return self._sight.note_stalls(node, stalls.read(node, attributes), self._read_ms)

    def _marked(self, now: Situation) -> Iterator[tuple[str, str, _Element | None]]:
        nodes, instances, self._changed_nodes, self._changed = self._changed_nodes, self._changed, set(), set()
        for node_id in nodes:
            earlier, name = self._names.get(node_id, ""), status.node_name(now.document, node_id)
            self._names[node_id] = name
            histories = reading.histories_by_id(now.document, node_id)
            found = {instance: each for instance, each in histories.items() if not is_plain_probe(each)}
            gone = self._sight.instances_on(earlier).difference(found if earlier == name else ())
            yield from ((earlier, instance, None) for instance in gone)
            yield from ((name, instance, each) for instance, each in found.items())
        for node_id, instance in instances:
            if node_id not in self._names:
                self._names[node_id] = status.node_name(now.document, node_id)
            yield self._names[node_id], instance, now.history(node_id, instance)

    def _members(self, now: Situation) -> Members:
        before = self._sight.members
        present = now.group if now.synced else now.group & before.present
        if now.synced:
            self._losses = {name: loss for name, loss in self._losses.items() if name not in present}
        quorate = now.quorate and (now.synced or before.quorate)
        found = replace(before, present=present, quorate=quorate, losses=dict(self._losses))
        if not self._regrouped and present == before.present:
            return found
        self._regrouped = False
        absent = membership.configured_nodes(now.document) - present
        complete = all(membership.is_off(now.document, each) for each in absent)
        return replace(found, complete=complete, fencing=properties.fencing_enabled(now.document))

    def _explain(self, node: str, instance: str, history: _Element | None) -> Ending:
        """Return why an instance has ended, and since when it had not worked."""
        ending = self._explain_by_node(node, instance, history)
        silent_on, silence = self._silences.pop(service_of(instance), ("", None))
        loss = self._losses.get(node)
        worked_ms = ending.onset.worked_ms if ending.onset else loss.since_ms if loss else self._read_ms
        # A heartbeat or a monitor after an unanswered request proves nothing. An earlier one dates the outage better.
        if silence is not None and silent_on == node and silence.down_ms < worked_ms:
            return ending._replace(onset=silence)
        return ending

    def _explain_by_node(self, node: str, instance: str, history: _Element | None) -> Ending:
        """Return what the node's own results, probes and heartbeats say about the end of an instance."""
        why, onset, loss = self._reason(node, history), None, self._losses.get(node)
        if history is not None and role_of(history) is Role.FAILED:
            lapse = lapses.read(_last_failure(history).xml)
            onset = Onset(self._read_ms - lapse.down_ms - lapse.doubt_ms, self._read_ms - lapse.down_ms)
        elif history is None and node in self._sight.remotes:
            onset = self._sight.onset(node)
        elif history is None and loss is not None and loss.doubt_ms and self._sight.members.fencing:
            onset = Onset(loss.since_ms - loss.doubt_ms, loss.since_ms)
        if history is not None and service_of(instance) in self._sight.services.promotable:
            self._hangs.note(node, self._attributes(node), self._read_ms)  # They may have come with this result.
        # The monitors have only repeated the keeper's verdict, so their times say nothing about a hang.
        onset = self._hangs.of(node, service_of(instance)) or onset
        fault = self._faults.has_any(node) and self._faults.first(node, self._top(instance), self._read_ms)
        if not fault:
            return Ending(why, onset)
        since, cause = fault
        if why.kind is not Kind.FAILURE:
            why = Why(Kind.NODE, f"on {node}, {cause}" + (f", and {why.text}" if history is None else ""), why.cause)
        return Ending(why, since.earliest(onset), unfit=True)

    def _top(self, instance: str) -> str:
        if self._tops is None:
            self._tops = {name: top.get("id", "") for name, top in service_parts.tops(self._now().document).items()}
        return self._tops.get(self._sight.services.configured(service_of(instance)), "")

    def _reason(self, node: str, history: _Element | None) -> Why:
        """Return why an instance has ended. Only the member that ran the operation knows the id of its cause."""
        now = self._now()
        if history is None:
            return self._explain_absence(node, now)
        instance = history.get("id", "")
        own = node == self._sight.members.me or node in now.remotes
        cause = self._causes.get(instance, "") if own else ""
        if role_of(history) is Role.FAILED:
            return Why(Kind.FAILURE, _failure(instance, history), cause)
        if is_plain_probe(history):
            return Why(Kind.OTHER, f"a probe found it stopped on {node}")
        if not now.quorate:
            return Why(Kind.NODE, f"{node} had no quorum", cause)
        if self._is_leaving(node):
            return Why(Kind.CHANGE, f"{node} was shut down", cause)
        # A keeper withdraws the score of a failed primary at once. The demotion often comes before any monitor fails.
        if self._attributes(node).get(CONDITION.format(service_of(instance))) == Condition.FAILED:
            return Why(Kind.FAILURE, f"its server failed on {node}", cause)
        why = self._reasons.of_stop(node, cause)
        # One transition may handle several events, and its actions carry the cause of only one of them.
        if (failed := self._reasons.failed_resource(cause)) and not self._are_related(failed, instance):
            why = Why(Kind.OTHER, f"the cluster stopped it on {node}", cause)
        if truthy(self._attributes(node).get("standby")):
            change = f": {why.text}" if cause.startswith("cib-") else ""
            return Why(Kind.CHANGE, f"{node} was put on standby{change}", cause)
        return why

    def _explain_absence(self, node: str, now: Situation) -> Why:
        """Return why the history of a node is gone."""
        is_away = node in now.remotes or membership.is_off(now.document, node)
        entry = absence.explanation(map(FenceRequest.decode, now.fencings()), node, is_off=is_away)
        loss = self._losses.get(node)
        if entry is not None:
            text = ended_by(node, lost=loss is not None, by_hand=not entry.device)
        elif loss is not None:
            text = f"{node} was lost"
        else:
            text = f"{node} was away" if is_away else f"it did not run when {node} was back"
        return Why(Kind.NODE, text, loss.cause if loss else "")

    def _are_related(self, one: str, other: str) -> bool:
        if self._related is None:
            self._related = related(self._now().document)
        return (
            self._related.get(service_of(one), -1) == self._related.get(service_of(other)) or one in self._now().remotes
        )

    def _is_leaving(self, node: str) -> bool:
        return self._attributes(node).get("shutdown", "0") != "0"

    def _attributes(self, node: str) -> dict[str, str]:
        document = self._now().document
        node_id = next((each for each, name in self._names.items() if name == node), node)
        permanent = status.permanent_attributes(document, node_id, self._read_ms // 1000)
        return permanent | status.transient_attributes(document, node_id)


def _dates_outages(attribute: str) -> bool:
    return attribute == node_faults.ATTRIBUTE or stalls.concerns(attribute) or hang_onsets.concerns(attribute)


def _last_failure(history: _Element) -> HistoryEntry:
    return max(reversed(sorted_entries(history)), key=lambda each: each.failed)


def _failure(instance: str, history: _Element) -> str:
    """Return the last failure of a history in the words of the event log."""
    entry = _last_failure(history)
    fields = {"operation": entry.operation, "interval_ms": entry.interval_ms, "rc": entry.rc, "status": entry.status}
    said = {"text": entry.xml.get("exit-reason"), "exec_ms": entry.xml.get("exec-time")}
    return words.sentence({"event": "action_result", "resource": instance, "ok": False, **fields, **said})
