"""The reason of a fencing keeps the failure that the fencing erases."""

import pytest
from history_cib import DEVICE, FENCING, OFFLINE, dummy, entry, history, read, state
from policy_cib import NOW

from crm.api.status_answer import StatusAnswer
from crm.forecast.why.answer import answer
from crm.policy.model import FenceNode
from crm.policy.reasons.words import why_fenced

DEAD = entry("monitor", 1, every=10, call=2, like={"exit-reason": "no answer"})
BUSY = entry("stop", 1, call=3, like={"exit-reason": "/srv is busy"})


@pytest.mark.parametrize(
    ("on_fail", "entries", "evidence"),
    [
        ("restart", [DEAD, BUSY], "stop: /srv is busy"),
        ("restart", [entry("stop", 1, status=2, call=3)], "stop: timed out"),
        ("fence", [DEAD], "monitor: no answer"),
    ],
)
def test_the_reason_names_the_action_that_demands_the_fencing(on_fail: str, entries: list[str], evidence: str) -> None:
    nodes = [state(history("r", entry("start", call=1), *entries)), state()]
    found = read([dummy("r", f"monitor 10s on-fail={on_fail}"), DEVICE], nodes, options=FENCING)
    reasons = [why_fenced(each) for each in found.state.requests if isinstance(each, FenceNode)]
    assert reasons == [f"r failed there ({evidence})"]


@pytest.mark.parametrize("off", [True, False])
def test_why_tells_the_reason_while_the_node_is_off(off: bool) -> None:
    cib = read([dummy("r"), DEVICE], [state(like=OFFLINE) if off else state(), state()], options=FENCING).state.cib
    fenced = {"target": "n1", "outcome": "done", "device": "f", "ended": NOW, "reason": "r failed there (stop: busy)"}
    lines = answer(cib, NOW, "r", about=StatusAnswer.decode({"fencing": {"history": [fenced]}})).lines()
    assert any("stop: busy" in line for line in lines) is off
