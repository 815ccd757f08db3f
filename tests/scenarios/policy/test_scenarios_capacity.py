"""A running DC does not stop a service in order to give its capacity to another one of the same priority."""

import random

import pytest
from planned import Planned
from policy_cib import NOW, cib, clone, colocation, group, location, parsed, primitive

from crm.forecast.rehearsal.fault_simulation import rest
from crm.policy.explain import explain_text

STRATEGIES = ("utilization", "minimal", "balanced")
ONE = "cpu=1"
ONCE_RESTLESS = (76, 135, 610, 739, 858, 1382, 1442, 1502, 1978, 2833, 2878)


def crowded(strategy: str, *resources: str, nodes: int = 2, cpu: int = 1, **active: tuple[str, ...]) -> str:
    capacity = {f"n{number}": {"cpu": str(cpu)} for number in range(1, nodes + 1)}
    return cib(*resources, nodes=nodes, options={"placement-strategy": strategy}, capacity=capacity, active=active)


def changes(text: str) -> list[str]:
    return [line.partition(" (")[0] for line in Planned(text).changes]


def grown(kind: str, priority: str = "0") -> str:
    """Return a resource whose part `first` runs, and that has a further part."""
    first, meta = primitive("first", utilization=ONE), {"priority": priority}
    if kind == "clone":
        return clone("whole", first, meta)
    return group("whole", first, primitive("second", utilization=ONE), meta=meta)


@pytest.mark.parametrize("strategy", STRATEGIES)
@pytest.mark.parametrize(("kind", "nodes", "cpu", "home"), [("clone", 2, 1, "n2"), ("group", 1, 2, "n1")])
def test_the_stopped_part_of_a_resource_waits_for_free_capacity(
    kind: str, nodes: int, cpu: int, home: str, strategy: str
) -> None:
    active: dict[str, tuple[str, ...]] = {"n1": ("first",)}
    active[home] = (*active.get(home, ()), "web")
    web = primitive("web", utilization=ONE)
    text = crowded(strategy, grown(kind), web, nodes=nodes, cpu=cpu, **active)
    assert changes(text) == []
    assert "Stop web" in changes(crowded(strategy, grown(kind, "1"), web, nodes=nodes, cpu=cpu, **active))


def test_the_explanation_names_the_service_that_keeps_the_capacity() -> None:
    text = crowded("minimal", grown("group"), primitive("web", utilization=ONE), nodes=1, cpu=2, n1=("first", "web"))
    said = explain_text(parsed(text), "second", None, NOW)
    assert "not enough capacity" in said and "web" in said, said


def test_a_service_still_moves_to_make_room() -> None:
    text = crowded("minimal", grown("group"), primitive("web", utilization=ONE), cpu=2, n1=("first", "web"))
    assert changes(text) == ["Start second", "Move web"]


@pytest.mark.parametrize("meta", [{"is-managed": "false"}, {"maintenance": "true"}], ids=str)
@pytest.mark.parametrize("strategy", STRATEGIES)
def test_no_priority_frees_the_capacity_of_an_unmanaged_service(strategy: str, meta: dict[str, str]) -> None:
    resources = primitive("vip", {"priority": "9"}, utilization=ONE), primitive("web", meta, utilization=ONE)
    assert changes(crowded(strategy, *resources, nodes=1, n1=("web",))) == []
    assert "start vip on n2" in Planned(crowded(strategy, *resources, n1=("web",))).real


def random_cluster(seed: int) -> str:
    """Return a cluster whose resources need about as much capacity as its nodes have. Some of them run anywhere."""
    dice = random.Random(seed)
    nodes = [f"n{number}" for number in range(1, dice.randint(2, 5) + 1)]
    resources, constraints, active = [], [], dict.fromkeys(nodes, tuple[str, ...]())
    for number in range(dice.randint(2, 5)):
        kind, name = dice.choice("pgc"), f"r{number}"
        parts = (
            [name] if kind == "p" else [f"{name}-{part}" for part in range(dice.randint(2, 3) if kind == "g" else 1)]
        )
        meta = {"priority": dice.choice("0001"), "resource-stickiness": dice.choice(("0", "100"))}
        made = [primitive(part, meta if kind == "p" else None, utilization=ONE) for part in parts]
        resources.append({"p": made[0], "g": group(name, *made, meta=meta), "c": clone(name, made[0], meta)}[kind])
        for node in dice.sample(nodes, dice.randint(0, len(nodes) if kind == "c" else 1)):
            active[node] += tuple(parts[: dice.randint(1, len(parts))])
        if dice.random() < 0.3:
            constraints.append(location(name, dice.choice(nodes), dice.choice((50, 200, "-INFINITY"))))
        if number and dice.random() < 0.3:
            constraints.append(f'<rsc_order id="o{number}" first="r{dice.randrange(number)}" then="{name}"/>')
        if number and kind != "c" and dice.random() < 0.2:
            constraints.append(colocation(name, f"r{dice.randrange(number)}", dice.choice(("INFINITY", "-INFINITY"))))
    text = crowded(dice.choice(STRATEGIES), *resources, nodes=len(nodes), cpu=dice.randint(1, 3), **active)
    return text.replace("<constraints>", f"<constraints>{''.join(constraints)}")


def test_random_clusters_without_spare_capacity_come_to_rest() -> None:
    seeds = (*range(40), *ONCE_RESTLESS)
    assert [seed for seed in seeds if rest(parsed(random_cluster(seed)), NOW, frozenset()).restless] == []


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_an_overload_beside_an_unmanaged_service_stops_nothing_and_does_not_grow(strategy: str) -> None:
    resources = [primitive(name, {"priority": rank}, utilization=ONE) for name, rank in (("new", "9"), ("db", "5"))]
    resources.append(primitive("web", {"is-managed": "false"}, utilization=ONE))
    assert changes(crowded(strategy, *resources, nodes=1, n1=("db", "web"))) == []


def beside_a_sticky_service(strategy: str, kind: str, *more: str, nodes: int = 3) -> list[str]:
    """Return the changes when `vip` has lost its node, and `web` fills n1."""
    meta = {"priority": "9"}
    vip = primitive("vip", meta, utilization=ONE)
    vip = group("whole", vip, primitive("tail"), meta=meta) if kind == "group" else vip
    web = primitive("web", {"resource-stickiness": "100"}, utilization=ONE)
    options, capacity = {"placement-strategy": strategy}, {f"n{each + 1}": {"cpu": "1"} for each in range(nodes)}
    return changes(
        cib(vip, web, constraints=more, nodes=nodes, options=options, capacity=capacity, active={"n1": ("web",)})
    )


@pytest.mark.parametrize("strategy", STRATEGIES)
@pytest.mark.parametrize("kind", ["primitive", "group"])
def test_a_higher_priority_takes_a_free_node_and_not_that_of_a_sticky_service(strategy: str, kind: str) -> None:
    assert set(beside_a_sticky_service(strategy, kind)) - {"Start tail"} == {"Start vip"}


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_a_higher_priority_still_gets_the_node_that_it_prefers_or_needs(strategy: str) -> None:
    assert "Move web" in beside_a_sticky_service(strategy, "primitive", location("vip", "n1", "10"))
    assert "Stop web" in beside_a_sticky_service(strategy, "primitive", nodes=1)
