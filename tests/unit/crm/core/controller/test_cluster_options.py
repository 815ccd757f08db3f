"""Cluster options that the controller obeys beside the policy engine."""

import pytest
from controller_world import World, idle

from crm.cib import xml
from crm.core.controller import properties
from crm.core.controller.effects import Decide
from crm.core.controller.transitions.durations import duration_ms


def with_option(name: str, value: str) -> str:
    document = xml.empty()
    pair = f'<cluster_property_set id="o"><nvpair id="o-1" name="{name}" value="{value}"/></cluster_property_set>'
    xml.ensure_section(document, "crm_config").append(xml.parse_fragment(pair))
    return xml.to_text(document)


def cluster(cib: str | None = None) -> World:
    world = World(idle)
    for number in (1, 2, 3):
        world.add(number, cib)
    world.install(1, 2, 3)
    return world


def asked(world: World) -> list[Decide]:
    """Return the decisions that the DC requests from now on."""
    world.deciding = False
    dc = world.dc()
    dc.decisions.clear()
    return dc.decisions


def test_transition_delay_gathers_events_before_a_decision() -> None:
    world = cluster(with_option("transition-delay", "2s"))
    world.pass_time(3_000)
    dc, decisions = world.dc(), asked(world)
    for value in "123":
        world.perform(dc, dc.controller.set_attributes("2", "n2", {"ping": value}, "ping"))
        world.pass_time(500)
    assert decisions == []
    world.pass_time(600)
    assert len(decisions) == 1
    world.pass_time(5_000)
    assert len(decisions) == 1


def test_transition_delay_does_not_hold_up_the_stops_of_a_node_without_quorum() -> None:
    """Seed 2930003037: without fencing, the other side started a service that still ran here."""
    world = cluster(with_option("transition-delay", "60s"))
    world.pass_time(61_000)
    world.deciding = False
    world.nodes[1].decisions.clear()
    world.install(1, quorate=False)
    world.pass_time(30_000)
    assert world.nodes[1].decisions


def test_without_transition_delay_the_decision_is_made_at_once() -> None:
    world = cluster()
    dc, decisions = world.dc(), asked(world)
    world.perform(dc, dc.controller.set_attributes("2", "n2", {"ping": "1"}, "ping"))
    assert len(decisions) == 1 and not decisions[0].panics


def test_only_a_node_that_has_lost_quorum_panics() -> None:
    world = cluster()
    world.deciding = False
    world.install(1, quorate=False)
    world.pass_time(30_000)
    assert world.nodes[1].decisions[-1].panics
    alone = World(idle, deciding=False)
    alone.add(1)
    alone.install(1, quorate=False)
    alone.pass_time(30_000)
    assert alone.nodes[1].decisions and not alone.nodes[1].decisions[-1].panics


@pytest.mark.parametrize(("text", "expected"), [("INFINITY", 1_000_000), ("+infinity", 1_000_000), ("7", 7), ("x", 10)])
def test_limits_may_be_infinite(text: str, expected: int) -> None:
    document = xml.parse(with_option("fencing-max-attempts", text))
    assert properties.fencing_max_attempts(document) == expected


@pytest.mark.parametrize(("text", "expected"), [("90s", 90_000), ("PT3M", 180_000), ("soon", 5), ("", 5), (None, 5)])
def test_durations_are_those_of_the_policy_engine(text: str | None, expected: int) -> None:
    assert duration_ms(text, 5) == expected


def test_of_several_sets_the_same_option_counts_as_in_the_policy_engine() -> None:
    def options(*sets: str) -> str | None:
        document = xml.empty()
        for each in sets:
            xml.ensure_section(document, "crm_config").append(xml.parse_fragment(each))
        return properties.option(document, "dc-deadtime")

    def made(name: str, value: str, more: str = "", rule: str = "") -> str:
        return f'<cluster_property_set id="{name}" {more}>{rule}<nvpair id="{name}-1" name="dc-deadtime" value="{value}"/></cluster_property_set>'

    never = '<rule id="r"><date_expression id="d" operation="gt" start="2199-01-01"/></rule>'
    assert options(made("a", "1s"), made("b", "2s")) == "2s"
    assert options(made("a", "1s", 'score="5"'), made("b", "2s")) == "1s"
    assert options(made("cib-bootstrap-options", "1s"), made("b", "2s", 'score="5"')) == "1s"
    assert options(made("a", "1s"), made("b", "2s", rule=never)) == "1s"
    assert options(made("b", "2s", rule=never)) is None
    shared = '<cluster_property_set id="c"><nvpair id-ref="a-1"/></cluster_property_set>'
    assert options(made("a", "1s", 'score="-1"'), shared) == "1s"
