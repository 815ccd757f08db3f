"""The edits of the simulated administrator are valid. The cluster would refuse others, and they would test nothing."""

from __future__ import annotations

import random

import pytest
from lxml import etree

from crm.cib import verify, xml
from crm.cib.report import Severity
from crm.simulator.cluster import configuration, editing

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


@pytest.mark.parametrize("name", editing.EDITS)
def test_an_edit_changes_the_configuration_and_keeps_it_valid(name: str) -> None:
    made = with_every_kind()
    resources = [etree.fromstring(text).get("id", "") for text in made.resources]
    fitting = [each for each in resources if each[0] in editing.EDITS[name][0]]
    assert fitting
    for resource in fitting:
        steps = editing.replacement(made, [(resource, name)])
        assert steps != editing.replacement(made)
        document = xml.empty()
        for step in steps:
            section = document.findall(f"configuration/{step.scope}")[0]
            section[:] = etree.fromstring(step.xml or "")[:]
        assert [item for item in verify.verify(document) if item.severity is Severity.ERROR] == [], resource
