"""The interlock must allow every transition that Pacemaker decides.

The situations and Pacemaker's transition graphs are beside the checkout (../shared/conformance) and not part of it.
This test reports if they are missing.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest
from lxml import etree

from crm.core.controller.election import Facts
from crm.core.controller.interlock_guard import InterlockGuard
from crm.core.controller.messages import Changes, Order, Orders, Result
from crm.core.controller.status import EraseNode, Operation
from crm.core.controller.transitions.engine import Run, Transition
from crm.core.controller.transitions.graph import Action, ActionKind, ResourceDefinition, parse
from messaging.types import Member, View, ViewId

CASES = Path(__file__).resolve().parents[6] / "shared" / "conformance"


class Walk:
    """One case: a guard that has received the histories, and a transition in which every action succeeds."""

    def __init__(self, situation: Path, graph: Path) -> None:
        self.document = etree.parse(situation).getroot()
        # Remote nodes are left out. Nodes that left or were fenced are known to be off.
        states = [state for state in self.document.iter("node_state") if state.get("remote_node") != "true"]
        members = tuple(Member(number, state.get("uname", ""), 1) for number, state in enumerate(states, 1))
        online = frozenset(n for n, state in enumerate(states, 1) if state.get("crmd") == "online")
        self.view = View(ViewId(1, 1), members, online, True, "test", members, ())
        self.guard = InterlockGuard("")
        self.guard.on_synchronised({member.node_id: _facts(member) for member in members} or {1: _facts()}, 1, ())
        for state in states:
            name = state.get("uname", "")
            if state.get("crmd") != "online" and state.get("expected") != "member":
                self.guard.on_changes(name, Changes((EraseNode("", name),)))
            else:
                for operation in _history(state):
                    self.guard.on_changes(operation.uname, Changes((operation,)))
        self.transition = Transition(parse(graph.read_bytes()), 1, "test")

    def refusals(self) -> list[str]:
        refused: list[str] = []
        runs = self.transition.step(0)
        while runs:
            for run in runs:
                refused += self._carry_out(run)
                self.transition.confirm(run.action.id)
            runs = self.transition.step(0)
        return refused

    def _carry_out(self, run: Run) -> list[str]:
        action, node = run.action, run.action.node or ""
        if action.kind is ActionKind.CLUSTER and action.task == "stonith" and action.meta("stonith_action") != "on":
            self.guard.on_changes(node, Changes((EraseNode("", node),)))
        if action.kind is not ActionKind.RESOURCE:
            return []
        refused = self.guard.on_orders(Orders(1, (Order(run.transition_key, action),)), self.document, self.view)
        ended = Changes((_ended(action),), (Result(run.transition_key, True),))
        self.guard.on_changes(node, ended)
        return [f"{action.key} on {node}: {refusal}" for refusal in refused.values()]


def _facts(member: Member | None = None) -> Facts:
    name = "" if member is None else member.name
    return Facts(1, name, 1, "", "", None, (0, 0, 0, 0), "", True, 1, False, 1, True, places={name: {}})  # type: ignore[arg-type]


def _history(state: etree._Element) -> Iterator[Operation]:
    """Yield the operations that one node has reported, oldest first."""
    for resource in state.iter("lrm_resource"):
        definition = ResourceDefinition(resource.get("id", ""), None, resource.get("class", ""), None, "")
        for entry in sorted(resource.iterchildren("lrm_rsc_op"), key=_call):
            yield Operation(
                state.get("id", ""),
                state.get("uname", ""),
                definition,
                {"op-status": "0", "interval": "0", **entry.attrib},
            )  # type: ignore[dict-item]


def _call(entry: etree._Element) -> int:
    text = entry.get("call-id", "")
    return int(text) if text.isdigit() else -1


def _ended(action: Action) -> Operation:
    assert action.resource is not None
    entry = {"operation": action.task, "rc-code": str(action.target_rc), "interval": str(action.interval_ms)}
    return Operation(action.node_id or "", action.node or "", action.resource, {**entry, "op-status": "0"})


@pytest.mark.needs("../shared/conformance")
@pytest.mark.parametrize("folder", ["cases", "random", "reduced"])
def test_nothing_that_pacemaker_decides_is_refused(folder: str) -> None:
    refused = {
        graph.stem: refusals
        for graph in sorted((CASES / folder).glob("*.exp"))
        if (refusals := Walk(graph.with_suffix(".xml"), graph).refusals())
    }
    assert refused == {}
