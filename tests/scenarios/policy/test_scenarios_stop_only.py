"""The DC's graph names the resources that `multiple-active=stop_only` keeps stopped."""

import pytest
from history_cib import dummy, entry, history, state, text
from planned import Planned
from policy_cib import clone, group

from crm.core.controller.transitions.graph import Graph, parse

STOP_ONLY = {"multiple-active": "stop_only"}
MIGRATION = {"migrate_source": "n1", "migrate_target": "n2"}
TWICE = [state(history("A", entry("start")))] * 2


def graph_of(resource: str, states: list[str]) -> Graph:
    cib = text([resource], states, options={"enable-startup-probes": "false"})
    return parse(Planned(cib).transition.to_xml())


@pytest.mark.parametrize(
    "resource",
    [
        dummy("A", meta=STOP_ONLY),
        dummy("A", meta=STOP_ONLY | {"allow-migrate": "true"}),
        group("G", dummy("A", meta=STOP_ONLY)),
    ],
    ids=["primitive", "migratable", "member"],
)
def test_a_primitive_is_kept_stopped(resource: str) -> None:
    assert graph_of(resource, TWICE).keep_stopped == ["A"]


@pytest.mark.parametrize("meta", [{}, STOP_ONLY | {"is-managed": "false"}], ids=["stop_start", "unmanaged"])
def test_other_doubles_are_not_named(meta: dict[str, str]) -> None:
    assert graph_of(dummy("A", meta=meta), TWICE).keep_stopped == []


def test_a_disabled_primitive_is_not_named_again() -> None:
    assert graph_of(dummy("A", meta=STOP_ONLY | {"target-role": "Stopped"}), TWICE).keep_stopped == []


def test_an_instance_of_a_clone_is_not_kept_stopped() -> None:
    unique = clone("C", dummy("A", meta=STOP_ONLY), {"globally-unique": "true", "clone-max": "1"})
    graph = graph_of(unique, [state(history("A:0", entry("start")))] * 2)
    assert graph.keep_stopped == []


def test_a_failed_live_migration_is_no_double_start() -> None:
    source = state(history("A", entry("start"), entry("migrate_to", like=MIGRATION)))
    target = state(history("A", entry("migrate_from", 1, like=MIGRATION)))
    graph = graph_of(dummy("A", meta=STOP_ONLY | {"allow-migrate": "true"}), [source, target])
    assert graph.keep_stopped == []
