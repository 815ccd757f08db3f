"""The edits of the simulated administrator are valid. The cluster would refuse others, and they would test nothing."""

import random

import pytest
from lxml import etree

from crm.cib import xml
from crm.cib.operations import Applied, Kind, Operation, apply
from crm.cib.report import Severity
from crm.cib.validation import verify
from crm.simulator.cluster import cluster_edits, configuration, editing

NODES = ["n1", "n2"]


def with_every_kind() -> configuration.Configuration:
    """Return a configuration that has a resource for each letter of `editing.EDITS`."""
    drawn = (configuration.draw(random.Random(seed), NODES, fencing=True) for seed in range(1000))
    made = next(each for each in drawn if {top[0] for top in each.tops} == set("pgcm"))
    rng = random.Random(1)
    configuration.draw_remotes(made, rng, ["r1"])
    configuration.draw_guest(made, rng, "r2")
    configuration.draw_bundle(made, rng)
    while not made.storage:
        configuration.draw_storage(made, rng, NODES)
    return made


def errors(steps: tuple[Operation, ...]) -> list[object]:
    """Load the steps into an empty configuration, and return its errors."""
    document = xml.empty()
    assert isinstance(apply(document, Operation(Kind.TRANSACTION, steps=steps)), Applied)
    return [item for item in verify.verify(document) if item.severity is Severity.ERROR]


@pytest.mark.parametrize("name", editing.EDITS)
def test_an_edit_changes_the_configuration_and_keeps_it_valid(name: str) -> None:
    made = with_every_kind()
    resources = [etree.fromstring(text).get("id", "") for text in made.resources]
    fitting = [each for each in resources if each[0] in editing.EDITS[name][0]]
    assert fitting
    for resource in fitting:
        steps = editing.replacement(made, [(resource, name)])
        assert steps != editing.replacement(made)
        assert errors(steps) == [], resource


@pytest.mark.parametrize("name", cluster_edits.EDITS)
def test_an_edit_of_the_cluster_changes_the_configuration_and_keeps_it_valid(name: str) -> None:
    made = with_every_kind()
    made.options.update({"stonith-action": "reboot", "start-failure-is-fatal": "true"})
    made.levels.append('<fencing-level id="level" target="n1" index="1" devices="storage"/>')
    edited = cluster_edits.EDITS[name](made)
    assert edited.sections() != made.sections()
    nodes = cluster_edits.node_states({1: "n1", 2: "n2"}, ["r1"], random.Random(1))
    assert errors((*editing.replacement(edited), *editing.settings(edited), *nodes)) == []
