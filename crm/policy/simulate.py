"""Simulates the execution of a transition (spec: Simulated execution). Every action succeeds at once, and its result is
added to the status section.

Theory of operation. The synapses are processed in document order, again and again, until a pass executes no action. A
completed action counts at once for later synapses of the same pass. The given CIB is changed in place, so callers pass
a copy. An action in `failures` gets the result given there, and adds a fail count. From then on, actions with a
priority below INFINITY are skipped.
"""

import heapq
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import cast

from lxml.etree import SubElement, _Element

from crm.cib.digest import digested_parameters, operation_digest
from crm.cib.history import WITH_PENDING, pending_entries, result_attributes
from crm.cib.records.live_migrations import SOURCE
from crm.policy.actions.model import PSEUDO, Action
from crm.policy.graph import FEATURE_SET
from crm.policy.inject import NO_UUID, OperationSpec, child, count_failure
from crm.policy.model import INFINITY, Primitive
from crm.policy.replicas import elections
from crm.policy.schedule import Transition
from crm.policy.values import base_name, parse_integer


@dataclass(slots=True)
class Execution:
    """The result of a simulated execution: the lines of "Executing Cluster Transition", and whether the graph ran to
    its end.
    """

    lines: list[str] = field(default_factory=list)
    complete: bool = True
    failed: bool = False
    executed: list[Action] = field(default_factory=list)

    @property
    def had_effect(self) -> bool:
        """Whether the next transition can differ. Of all pseudo-actions, only the fencing of a guest has an effect."""
        return any(not action.flags & PSEUDO or action.task == "stonith" for action in self.executed)


def execute(
    cib: _Element,
    transition: Transition,
    now: int,
    failures: tuple[OperationSpec, ...] = (),
    realistic: bool = False,
    report: Callable[[int, int], None] | None = None,
    unfenceable: Collection[str] = (),
) -> Execution:
    """Execute the transition's graph on `cib`, and change its status section. `report` gets the number of finished and
    of all actions.

    `crm_simulate` leaves out the actions of the cluster itself: clean-ups, clearing of fail counts, cancellations and
    shutdowns. With `realistic`, these and an unfencing also change the CIB, and the operations that are under way on
    healthy nodes succeed first. The fencing of the nodes in `unfenceable` never ends, so the actions that wait for it
    are left out.
    """
    return _Simulation(cib, transition, now, failures, realistic).run(report, unfenceable)


class _Simulation:
    def __init__(
        self, cib: _Element, transition: Transition, now: int, failures: tuple[OperationSpec, ...], realistic: bool
    ) -> None:
        self.transition = transition
        self.realistic = realistic
        self.now = now
        self.failures = failures
        self.result = Execution()
        self.status = StatusSection(cib, now)
        self.known_names = transition.known_names()
        self._known: dict[tuple[object, ...], tuple[Mapping[str, str], str]] = {}  # by the kind of action

    def run(self, report: Callable[[int, int], None] | None, unfenceable: Collection[str]) -> Execution:
        if self.realistic:
            plan = self.transition.plan
            for node in self.transition.state.nodes:
                if plan.clean(node):
                    self.status.finish_operations(node.name)
        synapses, inputs = self.transition.synapses, self.transition.inputs
        waiting = [0] * len(synapses)
        followers: list[list[int]] = [[] for _ in synapses]
        ready: list[int] = []
        for number, firsts in enumerate(inputs):
            waiting[number] = len(firsts)
            for first in firsts:
                if first.synapse >= 0:
                    followers[first.synapse].append(number)
            if not firsts:
                ready.append(number)
        later: list[int] = []
        while ready or later:
            if not ready:
                ready, later = later, []
            number = heapq.heappop(ready)
            action = synapses[number]
            stuck = action.task == "stonith" and action.node is not None and action.node.name in unfenceable
            if not stuck and (not self.result.failed or self._priority(action) >= INFINITY):
                self._fire(action)
            else:
                self.result.complete = False
                continue
            if report is not None:
                report(len(self.result.executed), len(synapses))
            for follower in followers[number]:
                waiting[follower] -= 1
                if not waiting[follower]:
                    heapq.heappush(ready if follower > number else later, follower)
        if any(waiting) and not self.result.failed:
            self.result.complete = False
        if self.realistic and self.result.complete:
            for node, name, score in elections.scores_after(self.transition):
                self.status.set_attributes(node.name, node.id, {name: score})
        return self.result

    def _priority(self, action: Action) -> int:
        return self.transition.priority_of(action)

    # --- one action ---------------------------------------------------------------------------------------------------

    def _fire(self, action: Action) -> None:
        self.result.executed.append(action)
        if action.flags & PSEUDO:
            where = f" on {action.node.name}" if action.task == "stonith" and action.node is not None else ""
            self.result.lines.append(f"Pseudo action:   {self.transition.operation_key(action)}{where}")
            if where and self.realistic and action.node is not None:
                self.status.forget_all(action.node.name, action.node.id)
        elif action.task == "stonith":
            self._fence(action)
        elif action.task in ("do_shutdown", "clear_failcount", "lrm_delete"):
            whose = f" for {self._primitive_id(action)}" if isinstance(action.rsc, Primitive) else ""
            self.result.lines.append(f"Cluster action:  {action.task}{whose} on {_node_name(action)}")
            if self.realistic:
                self._do_cluster_action(action)
        else:
            self._operate(action)

    def _do_cluster_action(self, action: Action) -> None:
        node = action.node
        if node is None:
            return
        if action.task == "do_shutdown":
            locks = {rsc.id: since for rsc, (where, since) in self.transition.plan.locks.items() if where is node}
            self.status.shut_down(node.name, node.id, locks)
        elif action.task == "lrm_delete":
            self.status.forget(node.name, node.id, self._name(action))
        else:
            names = {self._name(action), self._primitive_id(action)}
            if isinstance(action.rsc, Primitive) and not action.rsc.unique:
                names.add(action.rsc.config_id)  # Its instances share their failures.
            self.status.clear_failures(node.name, node.id, names)

    def _fence(self, action: Action) -> None:
        operation = action.get_meta("stonith_action") or ""
        self.result.lines.append(f"Fencing {_node_name(action)} ({operation})")
        node = action.node
        if node is not None and operation != "on":
            self.status.fence(node.name, node.id)
            if self.realistic and node.is_remote:
                self.status.node_state(node.name, node.id).set("node_fenced", "1")
        elif node is not None and self.realistic:
            devices = {f"#{name}": action.get_meta(name) or "" for name in ("digests-all", "digests-secure")}
            self.status.set_attributes(node.name, node.id, {"#node-unfenced": str(self.now), **devices})

    def _ids(self, action: Action) -> tuple[str, str | None]:
        assert isinstance(action.rsc, Primitive)
        return self.transition.writer.primitive_ids(action.rsc, action)

    def _primitive_id(self, action: Action) -> str:
        return self._ids(action)[0]

    def _name(self, action: Action) -> str:
        """Return the name under which a result is shown and recorded (spec: Order of execution)."""
        identity, long_id = self._ids(action)
        if identity in self.known_names:
            return identity
        return long_id if long_id is not None and long_id in self.known_names else identity

    def _operate(self, action: Action) -> None:
        name = self._name(action)
        interval = action.get_meta("interval") or "0"
        suffix = f"={interval}" if interval != "0" and action.task != "delete" else ""
        self.result.lines.append(f"Resource action: {name:<15} {action.task}{suffix} on {_node_name(action)}")
        if action.node is None:
            return
        if action.task == "delete":
            if self.realistic:
                self.status.forget(action.node.name, action.node.id, self.transition.plan.deletes.get(action, name))
            return
        if action.task == "cancel" and self.realistic:
            self.status.cancel(action.node.name, action.node.id, name, action.get_meta("operation") or "", interval)
            return
        if self.realistic and action.task in ("start", "stop") and isinstance(action.rsc, Primitive):
            self._renew_remote_node(action.rsc)
        attributes, digest = self._definition(action)
        rc = int(attributes.get("CRM_meta_op_target_rc", "0"))
        outcome = rc
        for failure in self.failures:
            if (
                failure.task == action.task
                and failure.interval_ms == int(interval)
                and failure.node == action.node.name
                and failure.resource in (name, self._primitive_id(action))
            ):
                outcome = failure.rc
                self.result.failed = True
                self.result.lines.append(f"Pretending action {action.id} failed with rc={failure.rc}")
        self._record(action, name, attributes, digest, rc, outcome)

    def _definition(self, action: Action) -> tuple[Mapping[str, str], str]:
        """Return the attributes of an action and their digest.

        Most actions are probes that differ only in the node. They share one result, so the attributes of the node in it
        may be those of another node.
        """
        kind = self.transition.kind_of(action)
        known = self._known.get(kind) if kind is not None else None
        if known is None:
            attributes = self.transition.attributes(action)
            interval_ms = int(attributes.get("CRM_meta_interval", "0"))
            known = attributes, operation_digest(digested_parameters(attributes, interval_ms))
            if kind is not None:
                self._known[kind] = known
        return known

    def _renew_remote_node(self, rsc: Primitive) -> None:
        """Remove the history of a remote node whose connection starts or stops.

        Its resources are probed when it is back. The history stays if the connection only moves or restarts while
        services run on there.
        """
        node, plan = rsc.remote_node, self.transition.plan
        if node is None:
            return
        staying = (each for each in node.running if all(stop.optional for stop in plan.by_task(each, "stop")))
        if plan.node[rsc.index] is None or plan.unclean[node.index] or not any(plan.managed[e.index] for e in staying):
            self.status.forget_all(node.name, node.id)

    def _record(
        self, action: Action, name: str, attributes: Mapping[str, str], digest: str, rc: int, outcome: int
    ) -> None:
        rsc, node = action.rsc, action.node
        assert isinstance(rsc, Primitive) and node is not None
        identity = self._primitive_id(action)
        interval = int(attributes.get("CRM_meta_interval", "0"))
        task = _recorded_as(action.task)
        entry_id = _entry_id(identity, task, interval)
        if action.task == "notify":
            kind, about = attributes.get("CRM_meta_notify_type", ""), attributes.get("CRM_meta_notify_operation", "")
            entry_id = f"{identity}_{kind}_notify_{about}_0"
        if outcome != rc:
            entry_id = f"{identity}_last_failure_0"
            state = self.status.node_state(node.name, node.id)
            self.result.lines += count_failure(state, identity, task, interval, self.now)
        values = {
            "id": entry_id,
            "operation_key": f"{identity}_{task}_{interval}",
            "operation": task,
            "crm-debug-origin": "crm_simulate",
            "crm_feature_set": FEATURE_SET,
            "transition-key": f"{action.id}:-1:{rc}:{NO_UUID}",
            "transition-magic": f"0:{outcome};{action.id}:-1:{rc}:{NO_UUID}",
            "exit-reason": "" if outcome == rc else "User-injected result",
            "on_node": node.name,
            "call-id": "",
            **result_attributes(outcome),
            "interval": str(interval),
            "last-rc-change": str(self.now),
            "op-digest": digest,
        }
        if task in ("migrate_to", "migrate_from"):
            values["migrate_source"] = attributes.get("CRM_meta_migrate_source", "")
            values["migrate_target"] = attributes.get("CRM_meta_migrate_target", "")
        self.status.record(node.name, node.id, name, identity, rsc, values, cancelled=action.task == "cancel")


def _recorded_as(task: str) -> str:
    return "start" if task in ("reload", "reload-agent") else task


def _entry_id(identity: str, task: str, interval_ms: int) -> str:
    """Return the id of a good result (spec: Recorded history)."""
    has_own_entry = interval_ms or task in ("migrate_to", "migrate_from")
    return f"{identity}_{task}_{interval_ms}" if has_own_entry else f"{identity}_last_0"


def _node_name(action: Action) -> str:
    return action.node.name if action.node is not None else ""


class StatusSection:
    """The status section of a CIB, indexed for writing results."""

    def __init__(self, cib: _Element, now: int) -> None:
        found = cib.find("status")
        self.status: _Element = found if found is not None else SubElement(cib, "status")
        self.now = now
        self.by_name = {str(e.get("uname")): e for e in self.status.iterchildren("node_state") if e.get("uname")}
        self.by_id = {str(e.get("id")): e for e in self.status.iterchildren("node_state") if e.get("id")}
        self.resources: dict[tuple[_Element, str], _Element | None] = {}
        self.indexed: set[_Element] = set()
        self.histories: dict[_Element, _Element] = {}  # node_state -> its lrm_resources

    def node_state(self, name: str, identity: str) -> _Element:
        state = self.by_name.get(name)
        if state is None:
            state = self.by_id.get(identity)
            if state is None:
                state = SubElement(self.status, "node_state", id=identity)
                self.by_id[identity] = state
            state.set("uname", name)
            self.by_name[name] = state
        return state

    def fence(self, name: str, identity: str) -> None:
        state = self.node_state(name, identity)
        for attribute, value in (
            ("in_ccm", "false"),
            ("crmd", "offline"),
            ("join", "down"),
            ("expected", "down"),
        ):
            state.set(attribute, value)
        self.forget_all(name, identity)

    def shut_down(self, name: str, identity: str, locks: Mapping[str, int]) -> None:
        """Record that a node has left. Only the histories with a shutdown lock stay. `locks`: their times."""
        state = self.node_state(name, identity)
        locked = [(self._find(state, resource), since) for resource, since in locks.items()]
        self.fence(name, identity)
        for history, since in locked:
            if history is not None:
                history.set("shutdown-lock", str(since))
                self._resources_of(state).append(history)

    def set_attributes(self, name: str, identity: str, values: Mapping[str, str | None]) -> None:
        """Set transient attributes of a node. None deletes one."""
        holder = child(self.node_state(name, identity), "transient_attributes", id=identity)
        pairs = {pair.get("name"): pair for pair in holder.iter("nvpair")}
        for key, value in values.items():
            if value is None:
                if key in pairs and (parent := pairs[key].getparent()) is not None:
                    parent.remove(pairs[key])
                continue
            if key not in pairs:
                block = child(holder, "instance_attributes", id=f"status-{identity}")
                pairs[key] = SubElement(block, "nvpair", id=f"status-{identity}-{key.replace('#', '.')}", name=key)
            pairs[key].set("value", value)

    def forget_all(self, name: str, identity: str) -> None:
        """Delete the whole history of a node, and its transient attributes."""
        state = self.node_state(name, identity)
        for tag in ("lrm", "transient_attributes"):
            for element in list(state.iterchildren(tag)):
                state.remove(element)
        self.indexed.discard(state)
        self.histories.pop(state, None)
        for key in [key for key in self.resources if key[0] is state]:
            del self.resources[key]

    def _resources_of(self, state: _Element) -> _Element:
        found = self.histories.get(state)
        if found is None:
            lrm = child(state, "lrm", id=str(state.get("id")))
            found = self.histories[state] = child(lrm, "lrm_resources")
        return found

    def _find(self, state: _Element, name: str) -> _Element | None:
        if state not in self.indexed:
            self.indexed.add(state)
            for element in state.iterfind("lrm/lrm_resources/lrm_resource"):
                key = (state, str(element.get("id")))
                # a name that occurs twice counts as missing (spec: Exactly one match)
                self.resources[key] = None if key in self.resources else element
        return self.resources.get((state, name))

    def forget(self, node: str, node_id: str, name: str) -> None:
        """Delete the whole history of a resource on a node, as a cleanup does."""
        state = self.node_state(node, node_id)
        element = self._find(state, name)
        if element is not None:
            parent = element.getparent()
            assert parent is not None
            parent.remove(element)
            del self.resources[state, name]

    def cancel(self, node: str, node_id: str, name: str, task: str, interval: str) -> None:
        """Remove a cancelled recurring action from the history."""
        element = self._find(self.node_state(node, node_id), name)
        if element is not None:
            for entry in list(element.iterchildren("lrm_rsc_op")):
                if entry.get("operation") == task and entry.get("interval") == interval:
                    element.remove(entry)

    def clear_failures(self, node: str, node_id: str, names: set[str]) -> None:
        """Remove the fail counts of a resource, and its failures from the history."""
        state = self.node_state(node, node_id)
        for pair in list(state.iterfind("transient_attributes//nvpair")):
            prefix, _, rest = (pair.get("name") or "").partition("-count-")
            if prefix != "fail":
                prefix, _, rest = (pair.get("name") or "").partition("-failure-")
            parent = pair.getparent()
            whose = rest.partition("#")[0]
            if prefix in ("fail", "last") and not names.isdisjoint((whose, base_name(whose))) and parent is not None:
                parent.remove(pair)
        for element in state.iterfind("lrm/lrm_resources/lrm_resource"):
            whose = element.get("id", "")
            for entry in list(element) if whose in names or base_name(whose) in names else ():
                if (entry.get("id") or "").endswith("_last_failure_0"):
                    element.remove(entry)

    def record(
        self,
        node: str,
        node_id: str,
        name: str,
        identity: str,
        rsc: Primitive,
        values: dict[str, str],
        cancelled: bool,
    ) -> None:
        state = self.node_state(node, node_id)
        element = self._find(state, name)
        if element is None:
            element = self._find(state, identity)
        if element is None:
            agent = {"class": rsc.standard, "provider": rsc.provider or "", "type": rsc.type}
            known = {name: value for name, value in agent.items() if value or name != "provider"}
            element = SubElement(self._resources_of(state), "lrm_resource", {"id": identity, **known})
            key = (state, identity)
            self.resources[key] = None if key in self.resources else element
        _store(element, values)

    def finish_operations(self, node: str) -> None:
        """Replace each pending operation of a node by its expected result."""
        state = self.by_name.get(node)
        for history in [] if state is None else cast("list[_Element]", WITH_PENDING(state)):
            for entry in pending_entries(history):
                history.remove(entry.xml)
                task, rc = _recorded_as(entry.operation), max(entry.expected_rc, 0)
                result = {
                    "id": _entry_id(history.get("id", ""), task, entry.interval_ms),
                    "operation": task,
                    "transition-magic": f"0:{rc};{entry.xml.get('transition-key', '')}",
                    **result_attributes(rc),
                    # Only the time orders the results of two nodes, and the graph's actions come later.
                    "last-rc-change": str(self.now - 1),
                }
                _store(history, {**{str(name): str(value) for name, value in entry.xml.items()}, **result})


def _store(history: _Element, values: Mapping[str, str]) -> None:
    """Add a result as the newest entry of a history. It replaces an entry with the same id."""
    history.attrib.pop(SOURCE, "")
    highest = 0
    old: _Element | None = None
    for entry in history:
        highest = max(highest, parse_integer(entry.get("call-id")) or 0)
        if entry.get("id") == values["id"]:
            old = entry
    numbered = {**values, "call-id": str(highest + 1)}
    if old is None:
        SubElement(history, "lrm_rsc_op", numbered)
        return
    old.attrib.clear()
    for attribute, value in numbered.items():
        old.set(attribute, value)
