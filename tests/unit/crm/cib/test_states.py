"""Four parts say whether a resource may be active on a node. They agree on all histories of up to three operations.

A real executor gets the answers of the agent. Its reports go to the status section and to the interlock.
"""

import json
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import pytest

from agents.types import AgentId, ExecStatus, OperationResult
from crm.cib import xml
from crm.cib.states import State, state_of
from crm.core.controller import messages, status
from crm.core.controller.interlock_guard import InterlockGuard
from crm.core.controller.transitions.graph import Action, ActionKind, ResourceDefinition
from crm.core.executor.core import Executor
from crm.core.executor.types import Order, Report, Run
from crm.policy.state import unpack
from messaging.types import Member, View, ViewId

NOW = 1_700_000_000
WEB = ResourceDefinition("web", None, "ocf", "vigil", "Dummy")
VIEW = View(ViewId(1, 1), (Member(1, "n1", 1), Member(2, "n2", 1)), frozenset((1, 2)), True, "")
ONLINE = 'in_ccm="true" crmd="online" join="member" expected="member"'
CIB = f"""<cib have-quorum="1"><configuration><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
<resources><primitive id="web" class="ocf" provider="vigil" type="Dummy"/></resources></configuration>
<status><node_state id="1" uname="n1" {ONLINE}/><node_state id="2" uname="n2" {ONLINE}/></status></cib>"""
ENDS = {
    "migrate_to": {"CRM_meta_migrate_source": "n1", "CRM_meta_migrate_target": "n2"},
    "migrate_from": {"CRM_meta_migrate_source": "n2", "CRM_meta_migrate_target": "n1"},
}


class Step(NamedTuple):
    """An operation with the agent's answer. `rc` None: it is under way."""

    task: str
    rc: int | None
    expected: int = 0
    interval_ms: int = 0
    status: ExecStatus = ExecStatus.DONE


TASKS = ("start", "stop", "promote", "demote", "migrate_to", "migrate_from")
ENDED = {
    **{task: Step(task, 0) for task in TASKS},
    **{f"{task} fails": Step(task, 1) for task in TASKS},
    **{f"probe {rc}": Step("monitor", rc, 7) for rc in (0, 5, 7, 8)},
    "probe times out": Step("monitor", 1, 7, status=ExecStatus.TIMEOUT),
    **{f"monitor {rc}": Step("monitor", rc, 0, 10_000) for rc in (0, 1, 7)},
    **{f"stopped-monitor {rc}": Step("monitor", rc, 7, 11_000) for rc in (0, 7)},
    "refresh": Step("delete", 0),
}
STEPS = ENDED | {f"{task} begins": Step(task, None) for task in TASKS}


class Played:
    """The node n1 after some steps. They all happen in the same second."""

    def __init__(self, names: Sequence[str]) -> None:
        self.names = names
        self.cib, self.executor, self.guard = xml.parse(CIB), Executor("n1", "1"), InterlockGuard("n1")
        for number, name in enumerate(names, 1):
            self._take(STEPS[name], number)
        self.state = state_of(status.lrm_resource(self.cib, "1", "web"))

    def _take(self, step: Step, number: int) -> None:
        key = f"1:{number}:{step.expected}:dc"
        repeated = self.executor.on_timer(f"web|monitor|{step.interval_ms}", number, NOW)
        effects = list(repeated or self._order(step, key))
        for run in [each for each in effects if isinstance(each, Run)]:
            if step.rc is not None:
                effects += self.executor.on_result(run.call_id, OperationResult(step.rc, step.status), number, NOW)
        for report in (each for each in effects if isinstance(each, Report)):
            entries = filter(None, (report.entry, report.failure_entry))
            updates: list[status.Update] = [status.Operation("1", "n1", WEB, entry) for entry in entries]
            updates += [status.ForgetOperation("1", "web", entry) for entry in report.forget]
            updates += [status.ForgetResource("1", "web")] * report.forget_resource
            status.apply(self.cib, updates)
            self.guard.on_changes("n1", messages.Changes(tuple(updates), (messages.Result(key, True),)))

    def _order(self, step: Step, key: str) -> Sequence[object]:
        ends, timing = ENDS.get(step.task, {}), (step.interval_ms, step.expected)
        order = Order("web", AgentId("ocf", "vigil", "Dummy"), step.task, key, *timing, ends)
        action = Action(1, ActionKind.RESOURCE, step.task, order.key, "n1", "1", None, ends, WEB, 20_000, *timing)
        self.guard.on_changes("n2", messages.Changes((status.EraseNode("2", "n2"),)))
        assert not self.guard.on_orders(messages.Orders(1, (messages.Order(key, action),), ()), self.cib, VIEW)
        status.apply(self.cib, filter(None, [status.pending(action, key)]))
        return self.executor.on_order(order, 0, NOW)

    def answers(self) -> dict[str, bool]:
        """Return for each of the other parts whether the resource may be active on n1."""
        cluster = unpack(self.cib, NOW)
        node = cluster.nodes_by_name["n1"]
        return {
            "engine": node in cluster.by_id["web"].active_nodes or node in cluster.unseen,
            "executor": self.executor.active(),
            "interlock": self.guard.is_taken("n1", "web") or self.guard.is_taken("n1", "web promoted"),
        }


def histories(names: tuple[str, ...]) -> Iterator[Played]:
    """Yield this history and all that continue it with orders that a DC can give."""
    played = Played(names)
    yield played
    if len(names) < 3 and names[-1] in ENDED:
        for name in STEPS:
            if played.state not in (State.NEVER_PROBED, State.STOPPED) or not needs_the_resource(name):
                yield from histories((*names, name))


def needs_the_resource(name: str) -> bool:
    return name.split()[0] in ("promote", "demote", "migrate_to", "monitor")


def reason(played: Played, part: str, answer: bool) -> str | None:
    """Return why a part may give another answer than the table."""
    names = played.names
    if part == "engine" and answer and "monitor 7" in names:
        return "the engine stops a resource that has died"
    if part == "engine" and not answer and names[-1] == "stop begins":
        return "the resource was stopped before, and a stop activates nothing"
    if part == "engine" and not answer and names[-1] == "migrate_from begins":
        return "the engine learns of an arrival from the source's migrate_to, and these histories have only one node"
    if part != "engine" and not answer and names[-2:] == ("monitor 7", "refresh"):
        return "they remember that the resource has died, and the history does not"
    if part == "interlock" and not answer and any(name.startswith(("stop ", "demote")) for name in names):
        since = max(index for index, name in enumerate(names) if name.startswith(("stop ", "demote")))
        if not Played(names[:since]).answers()[part]:
            return "a stop or a demotion takes no place that was free"
    return None


@pytest.mark.long
@pytest.mark.parametrize("first", [name for name in STEPS if not needs_the_resource(name)])
def test_all_parts_agree_or_have_a_reason(first: str) -> None:
    assert not [
        (played.names, played.state, part)
        for played in histories((first,))
        for part, answer in played.answers().items()
        if answer != played.state.may_be_active and not reason(played, part, answer)
    ]


EXAMPLES = {
    State.NEVER_PROBED: "probe 7, refresh",
    State.STOPPED: "start, monitor 0, stop",
    State.UNSEEN: "stop, stopped-monitor 0, refresh",
    State.STARTING: "probe 7, start begins",
    State.ACTIVE: "start, monitor 7, monitor 0",
    State.PROMOTED: "start, promote",
    State.FAILED: "stop, stopped-monitor 7, stopped-monitor 0",
    State.DIED: "start, monitor 0, monitor 7",
    State.STOPPING: "start, stop begins",
    State.SENDING: "start, migrate_to begins",
    State.ARRIVING: "probe 7, migrate_from begins",
    State.SENT: "start, migrate_to",
}


@pytest.mark.parametrize("state", State)
def test_each_state_is_reached(state: State) -> None:
    assert Played(EXAMPLES[state].split(", ")).state is state


def test_a_failure_in_the_second_of_the_last_success_is_recovered() -> None:
    assert unpack(Played(("start", "monitor 0", "monitor 7")).cib, NOW).by_id["web"].failed


@pytest.mark.parametrize("names", [(), ("probe 7",), ("start", "stop"), ("start",)], ids=str)
def test_a_request_to_probe_has_the_same_effect_on_members_of_all_versions(names: Sequence[str]) -> None:
    changes = messages.Changes((status.Probe("1", "web", "n1", WEB),))
    sent = messages.encode(changes)
    assert messages.decode(sent) == changes
    parts = json.loads(sent)["u"]
    assert [(part[0], len(part)) for part in parts] == [("op", 5), ("forget", 3)]
    old, new = Played(names).cib, Played(names).cib
    status.apply(old, map(status.decode, parts))
    status.apply(new, changes.updates)
    assert xml.to_bytes(old) == xml.to_bytes(new)
    assert state_of(status.lrm_resource(new, "1", "web")) is State.UNSEEN
