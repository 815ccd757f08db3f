"""The mutation check for whole clusters: each mutant breaks one rule of the daemons' code, in this process only. A
checker must notice it.
"""

import random
from contextlib import AbstractContextManager
from dataclasses import replace
from functools import partial
from typing import Any, Final

from crm.cib import xml
from crm.cib.records import reprobes
from crm.cib.records.reprobes import Finding
from crm.cib.replication.own_requests import OwnRequests
from crm.cib.replication.replica import KeepAside
from crm.core.controller import cleanup, join_rules, membership, remote
from crm.core.controller.core import Controller
from crm.core.controller.dc import Coordinator
from crm.core.controller.dispatch import Dispatch
from crm.core.controller.effects import Effect
from crm.core.controller.messages import Changes
from crm.core.controller.outbox import Outbox
from crm.core.controller.spare_checks import SpareChecks
from crm.core.controller.status import EraseNode, NodeState, Update
from crm.core.controller.transitions.engine import Transition
from crm.core.controller.transitions.graph import Action, ActionKind, Graph, ResourceDefinition, Synapse
from crm.core.executor import missing_agent
from crm.core.executor.core import Executor
from crm.core.remote_link.connection import Connection
from crm.daemon.base.group import Group
from crm.daemon.cib.replication import Replication
from crm.daemon.executor.local import LocalExecutor
from crm.daemon.fencing.watchdogs import SelfFencing
from crm.forecast.rehearsal.votes import Votes
from crm.forecast.review import plan
from crm.health.status import verdict
from crm.policy import reprobes as policy_looks
from crm.policy.reprobe_triggers import OCCASIONS
from crm.simulator.mutants import Mutant, Patch, install
lazy from crm.daemon.base.clock import epoch_s, now_ms

__all__ = ["MUTANTS", "installed"]

RANDOM_IDS: Final = 1_000_000
"""The first id of the actions that a mutant adds to a graph."""


def installed(name: str | None) -> AbstractContextManager[None]:
    """Install the mutant of this name. Raise KeyError if there is none."""
    return install(MUTANTS[name] if name else None)


# --- fencing


def _fence_on_request() -> tuple[Patch, ...]:
    fence = Controller.fence

    def hasty(self: Controller, action: Any, transition_key: str, *rest: Any, **more: Any) -> list[Effect]:
        effects = fence(self, action, transition_key, *rest, **more)
        return [*effects, *self.confirmed_off(action.node or "", "off", transition_key)]

    return ((Controller, "fence", hasty),)


def _believe_failed_fencing() -> tuple[Patch, ...]:
    on_fenced = Controller.on_fenced

    def trusting(self: Controller, token: int, ok: bool, *rest: Any) -> list[Effect]:
        return on_fenced(self, token, True, *rest)

    return ((Controller, "on_fenced", trusting),)


def _never_fence() -> tuple[Patch, ...]:
    updates_for = membership.updates_for

    def forgiving(document: Any, view: Any, *rest: Any) -> list[Update]:
        updates = updates_for(document, view, *rest)
        lost = [update for update in updates if isinstance(update, NodeState) and not update.in_ccm]
        # With resources in its history, the policy engine would fence the node nevertheless.
        emptied = [EraseNode(update.node_id, update.uname) for update in lost]
        return [*updates, *emptied, *(replace(update, expected="down") for update in lost)]

    return ((membership, "updates_for", forgiving),)


def _presume_at_once() -> tuple[Patch, ...]:
    ask = SelfFencing.ask

    async def hopeful(self: SelfFencing, target: str, reason: str) -> tuple[int, str]:
        wait_ms, why_not = await ask(self, target, reason)
        return min(wait_ms, 1), why_not

    return ((SelfFencing, "ask", hopeful),)


def _let_go_of_lost() -> tuple[Patch, ...]:
    """Return a mutant that counts a lost remote node as off without fencing it.

    A broken connection also counts as lost after one attempt, because connections are rarely cut for long. This second
    change alone would do no harm: the remote node would only be fenced earlier.
    """
    fence, handle = Controller.fence, Connection.handle

    def careless(self: Controller, action: Any, transition_key: str, *rest: Any, **more: Any) -> list[Effect]:
        if action.node in remote.known(self._cib.document):
            return self.confirmed_off(action.node, "off", transition_key)
        return fence(self, action, transition_key, *rest, **more)

    def impatient(self: Connection, event: Any, now_ms: int) -> list[Any]:
        self._patience_ms = 0
        return handle(self, event, now_ms)

    return ((Controller, "fence", careless), (Connection, "handle", impatient))


# --- acknowledged changes


def _acknowledge_before_write() -> tuple[Patch, ...]:
    def hasty(self: OwnRequests, number: int) -> list[Any]:
        return [self.end(number)]

    return ((OwnRequests, "_settle", hasty),)


def _acknowledge_own_disk() -> tuple[Patch, ...]:
    def selfish(self: OwnRequests, number: int) -> list[Any]:
        return [self.end(number)] if self._me in self._pending[number].durable else []

    return ((OwnRequests, "_settle", selfish),)


def _highest_version() -> tuple[Patch, ...]:
    def newest(facts: Any) -> int:
        return int(max(facts, key=lambda each: (each.version, -each.node_id)).node_id)

    return ((join_rules, "best_cib", newest),)


def _keep_nothing_aside() -> tuple[Patch, ...]:
    perform = Replication.perform

    def careless(self: Replication, effects: list[Any]) -> None:
        perform(self, [effect for effect in effects if not isinstance(effect, KeepAside)])

    return ((Replication, "perform", careless),)


# --- one DC, one history


def _two_dcs() -> tuple[Patch, ...]:
    check_synced = Controller._check_synced

    def vain(self: Controller, now_ms: int) -> list[Effect]:
        join = self._joining.join
        if join is not None and join.agreement is not None:
            join.agreement = replace(join.agreement, dc=self.me.node_id)
        return check_synced(self, now_ms)

    return ((Controller, "_check_synced", vain),)


def _forget_pending() -> tuple[Patch, ...]:
    return ((Dispatch, "_under_way", lambda self, action: None),)


def _lose_undelivered() -> tuple[Patch, ...]:
    return ((Outbox, "again", lambda self, changes: None),)


# --- the policy engine


def _start_at_random() -> tuple[Patch, ...]:
    on_decision = Coordinator.on_decision

    def whimsical(self: Coordinator, number: int, graph: Graph | str, epoch_ms: int, now_ms: int) -> list[Effect]:
        if isinstance(graph, Graph):
            graph = replace(graph, synapses=(*_random_starts(self, number), *graph.synapses))
        return on_decision(self, number, graph, epoch_ms, now_ms)

    return ((Coordinator, "on_decision", whimsical),)


def _random_starts(dc: Coordinator, number: int) -> list[Synapse]:
    """Return starts of resources on random nodes, without any ordering."""
    rng = random.Random(f"{dc.memory.uuid}:{number}")
    resources = xml.section(dc.cib.document, "resources")
    found: list[Synapse] = []
    for primitive in () if resources is None else resources.iter("primitive"):
        parent = primitive.getparent()
        if primitive.get("class") == "stonith" or (parent is not None and parent.tag == "clone") or rng.random() < 0.5:
            continue
        name, node = primitive.get("id", ""), rng.choice(sorted(dc.facts))
        definition = ResourceDefinition(name, None, "ocf", primitive.get("provider"), primitive.get("type", ""))
        # With other parameters, the agent would control another service, and report that this one does not run.
        pairs = primitive.iterfind("instance_attributes/nvpair")
        parameters = {pair.get("name", ""): pair.get("value", "") for pair in pairs} | {"CRM_meta_timeout": "3000"}
        place = (dc.facts[node].name, str(node), None)
        identity = RANDOM_IDS + len(found)
        start = Action(
            identity, ActionKind.RESOURCE, "start", f"{name}_start_0", *place, parameters, definition, 3000, 0, 0
        )
        found.append(Synapse(identity, 0, start, ()))
    return found


# --- the transition engine


def _no_result() -> tuple[Patch, ...]:
    publish = Controller.publish

    def mute(self: Controller, changes: Changes, *rest: Any) -> list[Effect]:
        return publish(self, replace(changes, results=()), *rest)

    return ((Controller, "publish", mute),)


def _ignore_inputs() -> tuple[Patch, ...]:
    init = Transition.__init__

    def eager(self: Transition, graph: Graph, *rest: Any) -> None:
        free = tuple(replace(synapse, inputs=()) for synapse in graph.synapses)
        init(self, replace(graph, synapses=free), *rest)

    return ((Transition, "__init__", eager),)


def _ignore_abort() -> tuple[Patch, ...]:
    return ((Transition, "abort", lambda self, priority, reason: None),)


# --- the executor


def _leave_orphans() -> tuple[Patch, ...]:
    async def careless(self: LocalExecutor) -> None:
        self._perform(self.core.restore(self._files.load(), now_ms(), epoch_s()))

    return ((LocalExecutor, "begin", careless),)


def _trust_in_flight() -> tuple[Patch, ...]:
    persist = Executor._persist

    def calm(self: Executor, resource: Any) -> Any:
        running, resource.running = resource.running, None
        effect = persist(self, resource)
        resource.running = running
        return effect

    return ((Executor, "_persist", calm),)


def _forget_absent() -> tuple[Patch, ...]:
    return ((cleanup, "_may_run", lambda history: False),)


def _no_goodbye() -> tuple[Patch, ...]:
    async def silent(self: Group) -> None:
        pass

    return ((Group, "say_goodbye", silent),)


# --- a person who meddles


def _without_occasions(*names: str) -> tuple[Patch, ...]:
    table: Any = tuple(each for each in OCCASIONS if each.name not in names)
    return ((policy_looks, "OCCASIONS", table),)


def _trust_blind_stop() -> tuple[Patch, ...]:
    return ((missing_agent, "confirmation", lambda resource, order, result: None),)


def _skip_spares() -> tuple[Patch, ...]:
    return ((SpareChecks, "next", lambda self, now_ms: None),)


def _recover(answer: bool) -> tuple[Patch, ...]:
    return ((reprobes, "recovers", lambda settings: answer),)


def _overlook(finding: Finding) -> tuple[Patch, ...]:
    judge = SpareChecks._judge

    def careless(self: SpareChecks, check: Action, report: Any, before: Finding | None) -> Finding | None:
        found = judge(self, check, report, before)
        return before if found is finding else found

    return ((SpareChecks, "_judge", careless),)


# --- statements


def _plan_first_step() -> tuple[Patch, ...]:
    return ((plan, "course", lambda cib, first, *rest, **more: [first]),)


def _rehearse_without_votes() -> tuple[Patch, ...]:
    return ((Votes, "winners", lambda self, sides, **more: list(sides[:1])),)


def _overlook_outages() -> tuple[Patch, ...]:
    return ((verdict, "_services", lambda status: ()),)


MUTANTS: Final = {
    mutant.name: mutant
    for mutant in (
        Mutant("fence-on-request", "a node counts as off when its fencing was asked for", _fence_on_request),
        Mutant("believe-failed-fencing", "fencing that failed counts as confirmed", _believe_failed_fencing),
        Mutant("never-fence", "a lost node counts as one that left on purpose", _never_fence),
        Mutant("let-go-of-lost", "a remote node that is lost counts as off", _let_go_of_lost),
        Mutant("presume-at-once", "a lost node has reset itself at once", _presume_at_once),
        Mutant("acknowledge-before-write", "a change is acknowledged when it is applied", _acknowledge_before_write),
        Mutant("acknowledge-own-disk", "a change is acknowledged when it is on one disk", _acknowledge_own_disk),
        Mutant("highest-version", "after a partition the CIB with the highest version is taken", _highest_version),
        Mutant("keep-nothing-aside", "a configuration that is not taken is thrown away", _keep_nothing_aside),
        Mutant("two-dcs", "each member takes itself for the DC", _two_dcs),
        Mutant("forget-pending", "the next decision does not know of operations under way", _forget_pending),
        Mutant("lose-undelivered", "what was not delivered is not sent again", _lose_undelivered),
        Mutant("start-at-random", "the policy engine also starts things at random", _start_at_random),
        Mutant("no-result", "the end of an action is not told", _no_result),
        Mutant("ignore-inputs", "actions do not wait for those before them", _ignore_inputs),
        Mutant("ignore-abort", "a transition goes on whatever happens", _ignore_abort),
        Mutant("leave-orphans", "agents of a killed crm are not ended", _leave_orphans),
        Mutant("trust-in-flight", "an operation under way is not written down before it runs", _trust_in_flight),
        Mutant("forget-absent", "a refresh also deletes what absent nodes may still run", _forget_absent),
        Mutant("no-goodbye", "a crm that leaves on purpose does not tell messaging", _no_goodbye),
        Mutant("plan-first-step", "a plan ends after its first transition", _plan_first_step),
        Mutant("rehearse-without-votes", "in a rehearsal, the rest always has quorum", _rehearse_without_votes),
        Mutant("overlook-outages", "the verdict has no findings about services", _overlook_outages),
        Mutant(
            "trust-maintenance", "nobody looks after maintenance", partial(_without_occasions, reprobes.MANAGED_AGAIN)
        ),
        Mutant(
            "trust-vanishing",
            "nobody looks for a service that has vanished",
            partial(_without_occasions, "vanished", "machine-vanished"),
        ),
        Mutant("trust-blind-stop", "the stop of an agent that cannot see its service counts", _trust_blind_stop),
        Mutant("skip-spares", "spare nodes are never checked", _skip_spares),
        Mutant("ignore-copies", "a second copy is only reported, whatever the option says", partial(_recover, False)),
        Mutant("always-recover", "a second copy is stopped, whatever the option says", partial(_recover, True)),
        Mutant("overlook-missing", "a check does not see missing software", partial(_overlook, Finding.MISSING)),
        Mutant("overlook-repairs", "a check does not see a repair", partial(_overlook, Finding.REPAIRED)),
    )
}
