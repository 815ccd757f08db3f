"""A plan that shows a mistake is made again."""

import pytest
from history_cib import dummy, entry, history, state, text
from planned import Planned
from policy_cib import NOW, clone, parsed
from policy_parts import order

from crm.policy.schedule import plan_transition, schedule

RESTART = text(
    [dummy("disk"), clone("ms", dummy("db"), {"promotable": "true"})],
    [state(history("disk", entry("stop")), history("db", entry("promote")), transient={"master-db": "10"})],
    constraints=order("disk", "ms"),
)
"""Only the first plan shows that db restarts, and so needs a promotion."""


def test_the_corrected_plan_still_names_the_cause_of_a_restart() -> None:
    plan = Planned(RESTART)
    assert "promote db:0 on n1" in plan.real
    assert "Restart db:0 ( Promoted n1 ) due to required disk start" in plan.changes


def test_no_plan_with_a_known_mistake_is_returned_at_the_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(schedule.__globals__, "MAX_ROUNDS", 1)
    with pytest.raises(RuntimeError, match="still needs corrections"):
        Planned(RESTART)


def test_every_way_to_ask_gives_the_same_graph() -> None:
    usual = schedule(parsed(RESTART), NOW)
    others = [schedule(parsed(RESTART), NOW, for_dc=value) for value in (False, True)]
    others.append(plan_transition(usual.state, usual.constraints, usual.assignment))
    assert {each.to_xml() for each in others} == {usual.to_xml()}
