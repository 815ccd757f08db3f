"""The input of a decision has only those additional attributes that the DC gives it for this decision."""

import pytest
from calm_cluster import fence_device, play, primitive, seed_for

from crm.cib.operations import Kind, Operation
from crm.simulator.cluster import course
from crm.simulator.cluster.configuration import Configuration


def test_a_cluster_with_watchdogs_names_them_only_by_the_option() -> None:
    options = {"stonith-enabled": "true", "fencing-watchdog-timeout": "-1"}
    configuration = Configuration(options=options, resources=[primitive("p0")], primitives=["p0"], tops=["p0"])
    inputs: list[bytes] = []

    def story(run: course.Course) -> None:
        dc = run.world.dc()
        assert dc is not None and dc.node is not None
        inputs.append(dc.node.deciding.last.document)

    assert play(story, configuration, watchdogs=True).failure == "", f"seed {seed_for(3, True)}"
    assert b'name="have-watchdog"' in inputs[0] and b"dc-has-watchdog" not in inputs[0]


@pytest.mark.parametrize(
    "copied",
    [
        'fencing-refused="n1 n2 n3"',
        'no-quorum-panic="1"',
        'dc-has-watchdog="1"',
        'execution-date="5"',
        'never-quorate="n1"',
        'may-run-elsewhere="p0"',
    ],
)
def test_what_a_client_copies_from_a_stored_input_affects_no_decision(copied: str) -> None:
    resources = [fence_device("n1 n2 n3"), primitive("p0")]
    configuration = Configuration(
        options={"stonith-enabled": "true"}, resources=resources, primitives=["p0"], tops=["p0"]
    )

    def story(run: course.Course) -> None:
        world = run.world
        run.clients.ask(world.boxes[1], lambda node: node.cib.request(Operation(Kind.MODIFY, xml=f"<cib {copied}/>")))
        world.run_for(2_000)
        (lost,) = (box for box in world.boxes.values() if "p0" in box.running)
        lost.burnt_out = True
        world.cut_power(lost.node_id)
        world.run_for(30_000)
        dc = world.dc()
        assert dc is not None and dc.node is not None
        name = copied.partition("=")[0]
        assert name in dc.node.cib.document.attrib
        assert name.encode() not in dc.node.deciding.last.document
        assert any("p0" in box.running for box in world.boxes.values() if box is not lost)

    assert play(story, configuration).failure == "", f"seed {seed_for(3)}"
