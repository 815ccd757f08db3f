"""The DC's graph contains an operation that still runs, so that other actions wait for it."""

import pytest
from history_cib import OFFLINE, PLAIN, dummy, entry, history, pending, state, text
from planned import Planned
from policy_cib import clone, group, location
from policy_parts import order

from crm.policy.explain import explain_text

OPTIONS = {"enable-startup-probes": "false"}
STOPPING = (entry("start"), pending("stop"))
MIGRATES = {"allow-migrate": "true"}


def test_the_graph_has_the_running_stop() -> None:
    cib = text([dummy("A"), dummy("B")], [state(history("A", *STOPPING))], options=OPTIONS, constraints=order("A", "B"))
    plan = Planned(cib)
    assert plan.real == ["start A on n1", "start B on n1", "stop A on n1"]
    assert plan.before("stop A", "start A")
    assert plan.before("start A", "start B")


def test_an_unrelated_resource_does_not_wait() -> None:
    plan = Planned(text([dummy("A"), dummy("B")], [state(history("A", *STOPPING))], options=OPTIONS))
    assert not plan.before("stop A", "start B")


def test_a_resource_that_is_stopping_does_not_migrate_live() -> None:
    states = [state(history("A", *STOPPING)), state()]
    cib = text([dummy("A", meta=MIGRATES)], states, options=OPTIONS, constraints=location("A", "n2", 100))
    assert Planned(cib).real == ["start A on n2", "stop A on n1"]


def test_the_stop_after_a_live_migration_does_not_restart_the_resource_on_the_target() -> None:
    ends = {"migrate_source": "n1", "migrate_target": "n2"}
    source = history("A", entry("start"), entry("migrate_to", like=ends), pending("stop"))
    states = [state(source), state(history("A", entry("migrate_from", like=ends)))]
    cib = text([dummy("A", meta=MIGRATES)], states, options=OPTIONS, constraints=location("A", "n2", 100))
    assert Planned(cib).real == ["stop A on n1"]


def test_maintenance_leaves_a_resource_alone_that_is_stopping() -> None:
    cib = text([dummy("A")], [state(history("A", *STOPPING))], options={**OPTIONS, "maintenance-mode": "true"})
    assert Planned(cib).real == []


@pytest.mark.parametrize(
    "first",
    [
        group("C", dummy("A")),
        clone("C", dummy("A")),
        clone("C", dummy("A"), {"notify": "true"}),
        clone("C", dummy("A"), {"clone-min": "1"}),
        clone("C", group("G", dummy("A"))),
    ],
    ids=["group", "clone", "notify", "clone-min", "cloned group"],
)
@pytest.mark.parametrize("step", [1, -1], ids=["configured first", "configured last"])
def test_a_resource_waits_for_a_collective_that_is_starting(first: str, step: int) -> None:
    starting = [state(history("A", pending("start")))]
    resources = [first, dummy("B")][::step]
    plan = Planned(text(resources, starting, options=OPTIONS, constraints=order("C", "B")))
    assert plan.before("start A" if first.startswith("<group") else "start A:0", "start B")


def test_a_starting_instance_restarts_nothing_that_runs_after_its_clone() -> None:
    states = [state(history("A", entry("start")), history("B", entry("start"))), state(history("A", pending("start")))]
    cib = text([clone("C", dummy("A")), dummy("B")], states, options=OPTIONS, constraints=order("C", "B"))
    assert Planned(cib).real == ["start A:1 on n2"]


@pytest.mark.parametrize("policy", ["block", "stop_only"])
@pytest.mark.parametrize("target_first", [False, True])
def test_the_two_ends_of_a_live_migration_are_no_double_start(policy: str, target_first: bool) -> None:
    source, target = ("n2", "n1") if target_first else ("n1", "n2")
    sent = entry("migrate_to", like={"migrate_source": source, "migrate_target": target})
    states = [state(history("A", sent)), state(history("A", entry("monitor", 0)))]
    service = dummy("A", meta={**MIGRATES, "multiple-active": policy})
    cib = text([service], states[:: -1 if target_first else 1], options=OPTIONS, constraints=location("A", target, 100))
    assert Planned(cib).real == [f"migrate_from A on {target}", f"stop A on {source}"]


@pytest.mark.parametrize("arrival", ["start", "migrate_from", "monitor"])
def test_a_service_with_changed_parameters_does_not_migrate_live(arrival: str) -> None:
    def cib(digest: str) -> str:
        states = [state(history("A", entry(arrival, op_digest=digest))), state()]
        return text([dummy("A", meta=MIGRATES)], states, options=OPTIONS, constraints=location("A", "n2", 100))

    assert "migrate_to A on n1" in Planned(cib(PLAIN)).real
    changed = Planned(cib("of-other-parameters"))
    assert changed.real == ["start A on n2", "stop A on n1"]
    said = explain_text(changed.cib, "A", None, changed.now)
    assert "A cannot migrate live: its agent or its parameters have changed" in said


def test_no_resource_arrives_by_a_migration_that_nobody_begins() -> None:
    """The connection to the target has just moved, and its stop on the old member cancels only `migrate_to`."""
    ends = {"migrate_source": "n1", "migrate_target": "n2"}
    old = state(history("A", entry("start")), history("r1", entry("migrate_to", like=ends), agent="remote"))
    new = state(history("r1", entry("migrate_from", like=ends), agent="remote"))
    resources = [dummy("A", meta=MIGRATES), '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/>']
    wishes = location("A", "r1", 100) + location("r1", "n2", 100)
    cib = text(resources, [old, new, state(remote="r1", in_ccm="true")], options=OPTIONS, constraints=wishes)
    assert [name for name in Planned(cib).real if " A " in name] == ["start A on r1", "stop A on n1"]


@pytest.mark.parametrize("target", [{}, OFFLINE], ids=["rebooted", "off"])
@pytest.mark.parametrize("found", [0, 7], ids=["it is back", "it runs elsewhere"])
def test_a_probe_that_has_replaced_the_stop_on_the_source_ends_an_old_live_migration(
    found: int, target: dict[str, str]
) -> None:
    left = entry("migrate_to", like={"migrate_source": "n1", "migrate_target": "n2"})
    states = [
        state(history("A", left, entry("monitor", found, name="last_0"))),
        state(like=target),
        state(*[history("A", entry("start"))] if found else ()),
    ]
    cib = text([dummy("A", meta={**MIGRATES, "resource-stickiness": "1"})], states, options=OPTIONS)
    assert Planned(cib).real == []
