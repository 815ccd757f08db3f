"""The DC's graph contains a stop, demotion or promotion that still runs, so that other actions wait for it."""

from __future__ import annotations

from history_cib import dummy, entry, history, pending, state, text
from planned import Planned
from policy_cib import location
from policy_parts import order

OPTIONS = {"enable-startup-probes": "false"}
STOPPING = (entry("start"), pending("stop"))
MIGRATES = {"allow-migrate": "true"}


def test_only_the_graph_of_the_dc_has_the_running_stop() -> None:
    cib = text([dummy("A"), dummy("B")], [state(history("A", *STOPPING))], options=OPTIONS, constraints=order("A", "B"))
    assert Planned(cib).real == ["start B on n1"], "as crm_simulate of Pacemaker"
    plan = Planned(cib, overlapping=True)
    assert plan.real == ["start A on n1", "start B on n1", "stop A on n1"]
    assert plan.before("stop A", "start A")
    assert plan.before("start A", "start B")


def test_an_unrelated_resource_does_not_wait() -> None:
    plan = Planned(text([dummy("A"), dummy("B")], [state(history("A", *STOPPING))], options=OPTIONS), overlapping=True)
    assert not plan.before("stop A", "start B")


def test_a_resource_that_is_stopping_does_not_migrate_live() -> None:
    states = [state(history("A", *STOPPING)), state()]
    cib = text([dummy("A", meta=MIGRATES)], states, options=OPTIONS, constraints=location("A", "n2", 100))
    assert Planned(cib, overlapping=True).real == ["start A on n2", "stop A on n1"]


def test_the_stop_after_a_live_migration_does_not_restart_the_resource_on_the_target() -> None:
    ends = {"migrate_source": "n1", "migrate_target": "n2"}
    source = history("A", entry("migrate_to", like=ends), pending("stop"))
    states = [state(source), state(history("A", entry("migrate_from", like=ends)))]
    cib = text([dummy("A", meta=MIGRATES)], states, options=OPTIONS, constraints=location("A", "n2", 100))
    assert Planned(cib, overlapping=True).real == []


def test_maintenance_leaves_a_resource_alone_that_is_stopping() -> None:
    cib = text([dummy("A")], [state(history("A", *STOPPING))], options={**OPTIONS, "maintenance-mode": "true"})
    assert Planned(cib, overlapping=True).real == []
