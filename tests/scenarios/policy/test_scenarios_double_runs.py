"""People are told of a service that has really run on two nodes, and of nothing that only looks like it."""

import pytest
from history_cib import dummy, entry, history, state, text
from planned import Planned
from policy_cib import clone, group

from crm.policy.history.activity import double_runs

MIGRATION = {"migrate_source": "n1", "migrate_target": "n2"}
STARTED = state(history("A", entry("start")))
PROMOTED = state(history("A", entry("promote")))
PROMOTABLE = clone("C", dummy("A"), {"promotable": "true"})


def found(resource: str, *states: str) -> dict[str, list[str]]:
    return double_runs(Planned(text([resource], list(states))).transition.state)


@pytest.mark.parametrize(
    ("resource", "node", "service"),
    [
        (dummy("A"), STARTED, "A"),
        (dummy("A", meta={"multiple-active": "block"}), STARTED, "A"),
        (group("G", dummy("A")), STARTED, "G"),
        (PROMOTABLE, PROMOTED, "C"),
    ],
    ids=["primitive", "blocked", "group", "two primaries"],
)
def test_the_service_is_named_with_its_nodes(resource: str, node: str, service: str) -> None:
    assert found(resource, node, node) == {service: ["n1", "n2"]}


def test_clones_may_run_everywhere() -> None:
    assert found(clone("C", dummy("A"), {}), STARTED, STARTED) == found(PROMOTABLE, PROMOTED, STARTED) == {}
    assert found(clone("C", dummy("A"), {"promotable": "true", "promoted-max": "2"}), PROMOTED, PROMOTED) == {}


def test_a_failed_probe_proves_no_second_copy() -> None:
    assert found(dummy("A"), STARTED, state(history("A", entry("monitor", 1)))) == {}


@pytest.mark.parametrize("target", [(), (entry("migrate_from", 1, like=MIGRATION),)], ids=["under way", "failed"])
def test_a_live_migration_is_no_double_run(target: tuple[str, ...]) -> None:
    source = state(history("A", entry("start"), entry("migrate_to", like=MIGRATION)))
    assert found(dummy("A", meta={"allow-migrate": "true"}), source, state(history("A", *target))) == {}
