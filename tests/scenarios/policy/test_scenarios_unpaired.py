"""An interleaved instance cannot run where the clone before it does not. A running DC places the rest by that."""

import pytest
from history_cib import dummy, entry, history, state, text
from planned import Planned
from policy_cib import NOW, clone, colocation, group, location, parsed

from crm.policy.explain import Explanation
from crm.policy.forecast import until_idle

BELOW = clone("locks", dummy("dlm"))
NOT_ON_N1 = location("locks", "n1", "-INFINITY") + '<rsc_order id="o" first="locks" then="mounts"/>'
NO_PROBES = {"enable-startup-probes": "false"}
MOUNTS = pytest.mark.parametrize("mount", [dummy("fs"), group("both", dummy("lv"), dummy("fs"))], ids=["one", "group"])


def with_service(mount: str, *states: str) -> str:
    resources = [BELOW, clone("mounts", mount, {"interleave": "true"}), dummy("web")]
    constraints = NOT_ON_N1 + colocation("web", "mounts", "INFINITY") + location("web", "n1", 100)
    return text(resources, states, options=NO_PROBES, constraints=constraints)


def on_n1(plan: Planned) -> list[str]:
    return [name for name in plan.real if name.endswith("on n1")]


@MOUNTS
def test_a_service_does_not_start_where_its_file_system_cannot(mount: str) -> None:
    cib = with_service(mount, state(), state())
    plan = Planned(cib)
    assert on_n1(plan) == []
    assert "start web on n2" in plan.real


def test_a_running_service_leaves_together_with_its_file_system() -> None:
    base = [history(name, entry("start")) for name in ("dlm", "fs")]
    plan = Planned(with_service(dummy("fs"), state(*base, history("web", entry("start"))), state(*base)))
    assert plan.before("stop web on n1", "start web on n2")
    assert [name for name in plan.real if name.endswith("on n2")] == ["start web on n2"]


def test_the_only_instance_goes_to_a_node_with_a_partner() -> None:
    single = clone("mounts", dummy("fs"), {"interleave": "true", "clone-max": "1"})
    banned = NOT_ON_N1 + location("locks", "n2", "-INFINITY")
    plan = Planned(text([BELOW, single], [state()] * 3, options=NO_PROBES, constraints=banned))
    assert plan.real == ["start dlm:0 on n3", "start fs:0 on n3"]


def test_an_instance_that_can_run_is_promoted() -> None:
    database = clone("mounts", dummy("db"), {"interleave": "true", "promotable": "true"})
    nodes = state(transient={"master-db": "10"}), state(transient={"master-db": "5"})
    plan = Planned(text([BELOW, database], nodes, options=NO_PROBES, constraints=NOT_ON_N1))
    assert [name.rpartition(" on ")[2] for name in plan.real if name.startswith("promote")] == ["n2"]


def test_the_explanation_names_the_missing_clone() -> None:
    why = Explanation.of(parsed(with_service(dummy("fs"), state(), state())), NOW)
    said = " ".join(why.why_not(why.resource("mounts"), why.node("n1")))
    assert "it starts after locks on the same node (interleave), and locks is not to run on n1" in said


@pytest.mark.parametrize("nodes", [2, 3, 4])
@pytest.mark.parametrize("inside", [dummy("fs"), group("both", dummy("lv"), dummy("fs"))], ids=["one", "group"])
def test_an_interleaved_clone_keeps_away_from_all_instances_of_another_one(nodes: int, inside: str) -> None:
    resources = [clone("locks", dummy("dlm"), {"clone-max": "2"}), clone("mounts", inside, {"interleave": "true"})]
    apart = colocation("mounts", "locks", "-INFINITY")
    plan = Planned(text(resources, [state()] * nodes, options=NO_PROBES, constraints=apart))
    places = {word: {name.split()[-1] for name in plan.real if f"start {word}" in name} for word in ("dlm", "fs")}
    assert places == {"dlm": {"n1", "n2"}, "fs": {f"n{number}" for number in range(3, nodes + 1)}}


@pytest.mark.parametrize("score", [-2, -100])
@pytest.mark.parametrize(("nodes", "disliked", "instances"), [(2, 2, 1), (3, 2, 2), (3, 3, 1), (4, 3, 2), (4, 4, 3)])
def test_an_instance_that_dislikes_all_free_nodes_comes_to_rest(
    nodes: int, disliked: int, instances: int, score: int
) -> None:
    mounts = clone("mounts", dummy("fs"), {"interleave": "true", "clone-max": str(instances)})
    resources = [clone("locks", dummy("dlm"), {"clone-max": str(disliked)}), mounts]
    apart = colocation("mounts", "locks", score)
    plan = Planned(text(resources, [state()] * nodes, options=NO_PROBES, constraints=apart))
    assert len([name for name in plan.real if name.startswith("start fs")]) == instances
    assert list(until_idle(plan.cib, plan.transition, NOW)) == []


@pytest.mark.parametrize("home", [0, 1, 2])
@pytest.mark.parametrize("service", [dummy("web"), group("G", dummy("web"))], ids=["primitive", "group"])
def test_a_service_that_dislikes_every_node_stays_where_it_is(service: str, home: int) -> None:
    dlm, web = history("dlm", entry("start")), history("web", entry("start"))
    states = [state(dlm, web if number == home else "") for number in range(3)]
    apart = colocation("G" if "<group" in service else "web", "locks", -100)
    assert Planned(text([BELOW, service], states, options=NO_PROBES, constraints=apart)).real == []


@pytest.mark.parametrize("mounted", [True, False], ids=["first decision", "decision after the unmount"])
def test_a_service_does_not_run_on_when_its_file_system_can_run_nowhere(mounted: bool) -> None:
    """It would write into the empty mount point."""
    below = [history(name, entry("start" if mounted else "stop")) for name in ("dlm", "fs")]
    assert "stop web on n1" in Planned(with_service(dummy("fs"), state(*below, history("web", entry("start"))))).real
