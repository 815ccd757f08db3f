"""A decision falls between the probes of a refresh. No service stops before its colocated partners were looked for."""

import pytest
from history_cib import dummy, entry, history, state, text
from planned import Planned
from policy_cib import clone, colocation, group, location
from policy_parts import order

ABSENT = entry("monitor", 7)
PARTNERS = {
    "unmanaged": (dummy("db", meta={"is-managed": "false"}), colocation("web", "db", "INFINITY")),
    "prefers-another-node": (dummy("db"), colocation("web", "db", "INFINITY") + location("db", "n2", "100")),
    "depends-on-it": (dummy("db"), colocation("db", "web", "INFINITY") + location("db", "n2", "100")),
    "promotable": (
        clone("ms", dummy("db", agent="Stateful"), {"promotable": "true"}),
        colocation("web", "ms", "INFINITY", with_rsc_role="Promoted"),
    ),
}


def planned(partner: str, constraints: str, web: str = entry("start"), standby: str = "off") -> Planned:
    """Return the plan when only `db` on n1 has not been probed yet."""
    first = state(history("web", web), history("proxy", entry("start")), transient={"standby": standby})
    agent = "Stateful" if "Stateful" in partner else "Dummy"
    second = state(history("web", ABSENT), history("proxy", ABSENT), history("db", ABSENT, agent=agent))
    constraints += order("web", "proxy") + location("proxy", "n1", "100")
    return Planned(text([dummy("web"), dummy("proxy"), partner], [first, second], constraints=constraints))


@pytest.mark.parametrize(("partner", "constraints"), PARTNERS.values(), ids=PARTNERS)
@pytest.mark.parametrize("stop", ["stop web on n1", "stop proxy on n1"])
def test_a_stop_waits_for_the_probe(partner: str, constraints: str, stop: str) -> None:
    plan = planned(partner, constraints)
    (probe,) = (name for name in plan.real if name.startswith("monitor db"))
    assert plan.before(probe, stop)


def test_a_probe_of_an_unrelated_resource_delays_nothing() -> None:
    plan = planned(dummy("db"), location("web", "n2", "100"))
    assert not plan.before("monitor db on n1", "stop web on n1")


def test_the_stop_of_a_failed_service_does_not_wait() -> None:
    plan = planned(*PARTNERS["unmanaged"], web=entry("start") + entry("monitor", 1, every=10))
    assert not plan.before("monitor db on n1", "stop web on n1")


def test_a_standby_does_not_wait() -> None:
    plan = planned(*PARTNERS["unmanaged"], standby="on")
    assert not plan.before("monitor db on n1", "stop web on n1")


@pytest.mark.parametrize("gap", [0, 1, 2])
@pytest.mark.parametrize("cloned", [False, True])
def test_a_member_stops_after_the_probe_of_a_later_one_that_may_run(gap: int, cloned: bool) -> None:
    between = [f"idle{number}" for number in range(gap)]
    members = group("g", *map(dummy, ["disk", *between, "web"]))
    idle = [history(name, ABSENT) for name in between]
    leaving = state(history("disk", entry("start")), *idle, history("web"), transient={"standby": "on"})
    other = state(history("disk", ABSENT), *idle, history("web", ABSENT))
    plan = Planned(text([clone("c", members) if cloned else members], [leaving, other]))
    (probe,) = (name for name in plan.real if name.startswith("monitor web"))
    (stop,) = (name for name in plan.real if name.startswith("stop disk"))
    assert plan.before(probe, stop)


@pytest.mark.parametrize("score", ["-INFINITY", "-100"])
@pytest.mark.parametrize("refreshed", [False, True])
def test_a_service_makes_way_at_once_unless_the_other_one_may_run_already(score: str, refreshed: bool) -> None:
    states = [state(history("web", entry("start"))), state(history("web", ABSENT), history("db") * refreshed)]
    constraints = colocation("web", "db", score) + location("db", "n1", "1000")
    plan = Planned(text([dummy("db"), dummy("web")], states, constraints=constraints))
    assert plan.before("monitor db on n2", "stop web on n1") == refreshed


@pytest.mark.parametrize(
    ("meta", "started"),
    [({"target-role": "Stopped"}, entry("start")), ({}, entry("start", op_digest="other"))],
    ids=["disabled", "new parameters"],
)
def test_a_stop_that_no_probe_can_prevent_does_not_wait(meta: dict[str, str], started: str) -> None:
    resources, node = [dummy("db"), dummy("web", meta=meta)], state(history("web", started), history("db"))
    plan = Planned(text(resources, [node], constraints=colocation("web", "db", "INFINITY")))
    assert not plan.before("monitor db on n1", "stop web on n1")


@pytest.mark.parametrize(
    "first",
    [group("first", dummy("db")), clone("first", dummy("db")), clone("first", group("g", dummy("db")))],
    ids=["group", "clone", "cloned group"],
)
@pytest.mark.parametrize("stop", ["stop web on n1", "stop proxy on n1"])
def test_a_refresh_restarts_nothing_that_is_ordered_after_the_resource(first: str, stop: str) -> None:
    node = state(history("db"), history("web", entry("start")), history("proxy", entry("start")))
    constraints = order("first", "web") + order("web", "proxy")
    plan = Planned(text([first, dummy("web"), dummy("proxy")], [node], constraints=constraints))
    (probe,) = (name for name in plan.real if name.startswith("monitor db"))
    assert plan.before(probe, stop)


@pytest.mark.parametrize("asked", [False, True])
def test_a_refresh_delays_only_those_unrelated_moves_that_balance_the_load(asked: bool) -> None:
    states = [state(history("web", entry("start"))), state(history("db"), history("web", ABSENT))]
    plan = Planned(text([dummy("db"), dummy("web")], states, constraints=location("web", "n2", "100") * asked))
    assert plan.before("monitor db on n2", "stop web on n1") != asked
