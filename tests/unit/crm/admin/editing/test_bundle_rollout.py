"""A bundle keeps serving during a change of its image, and while one of its nodes is away."""

import time

import pytest
from test_ownership import loaded

from crm.admin.editing.configuration import Mode
from crm.admin.verbs.target import attribute_node
from crm.cib import xml
from crm.forecast.rehearsal import assumed
from crm.forecast.rehearsal.fault_simulation import rest
from crm.forecast.review import node_removal
from crm.policy import inject
from crm.policy.explain import explain_text
from crm.policy.schedule import schedule
from crm.policy.simulate import execute

NOW = int(time.time())
SITE = "node 1: n1\nnode 2: n2\nnode 3: n3\nprimitive power stonith:fence_apc_snmp\n"
BUNDLE = "bundle web podman image={} replicas=3"
SHAPES = {
    "plain": f"{BUNDLE} network ip-range-start=10.0.0.150",
    "inside": f"primitive page ocf:vigil:Dummy\n{BUNDLE} network ip-range-start=10.0.0.150 primitive page",
    "promotable": f"primitive page ocf:vigil:Stateful\n{BUNDLE} promoted-max=1 network control-port=3124 primitive page",
}


def running(shape):
    cib = loaded(xml.empty(), SITE + SHAPES[shape].format("one"))
    assumed.all_is_well(cib)
    return rest(cib, NOW, frozenset()).cib


def with_image(cib, shape, image):
    return loaded(cib, SHAPES[shape].format(image), Mode.UPDATE)


def stopped_in_turn(cib, failures=()):
    """Return the containers that each transition stops. A resource inside may stop only with its own container."""
    turns = []
    for _ in range(12):
        transition = schedule(cib, NOW, masked=False)
        stops = [each for each in transition.synapses if each.task == "stop" and each.node is not None]
        containers = {each.rsc.id for each in stops if "podman" in each.rsc.id}
        assert len({each.node for each in stops if each.node.is_remote}) <= max(1, len(containers))
        turns += [containers] if containers else []
        execute(cib, transition, NOW, tuple(map(inject.parse_spec, failures)), realistic=True)
    return turns


@pytest.mark.parametrize("shape", SHAPES)
def test_a_new_image_reaches_one_replica_after_the_other(shape):
    cib = with_image(running(shape), shape, "two")
    replicas = schedule(cib, NOW).state.by_id["web"].replicas
    promoted = [{each.container.id} for each in replicas if each.inner and each.inner.promoted_on]
    turns = stopped_in_turn(cib)
    assert sorted(map(sorted, turns)) == [[f"web-podman-{number}"] for number in range(3)]
    assert promoted == (turns[-1:] if shape == "promotable" else [])


@pytest.mark.parametrize(
    ("shape", "failures"),
    [
        ("plain", [f"web-podman-0_start_0@n{number}=1" for number in (1, 2, 3)]),
        ("inside", [f"web-podman-0_start_0@n{number}=1" for number in (1, 2, 3)]),
        ("inside", [f"web-0_start_0@n{number}=1" for number in (1, 2, 3)]),
        ("inside", ["page_start_0@web-0=1"]),
    ],
)
def test_a_wrong_image_costs_one_replica(shape, failures):
    cib = with_image(running(shape), shape, "wrong")
    assert set().union(*stopped_in_turn(cib, failures)) == {"web-podman-0"}
    assert "keeps its former definition until web-podman-0 runs" in explain_text(cib, "web-podman-1", None, NOW)
    assert set().union(*stopped_in_turn(with_image(cib, shape, "one"))) <= {"web-podman-0"}


def test_a_new_port_restarts_all_replicas_at_once():
    cib = loaded(running("promotable"), SHAPES["promotable"].format("one").replace("3124", "3125"), Mode.UPDATE)
    assert [len(each) for each in stopped_in_turn(cib)] == [3]


@pytest.mark.parametrize("shape", SHAPES)
def test_only_the_last_replica_is_a_stranded_service(shape):
    cib = running(shape)
    assert [node_removal.lost_services(cib, [node], standby=True) for node in ("n1", "n2", "n3")] == [""] * 3
    assert "No other node can run web" in node_removal.lost_services(cib, ["n1", "n2", "n3"], standby=True)


@pytest.mark.parametrize(("wanted", "node"), [("host", "n1"), ("", "web-0")])
def test_the_attributes_of_an_agent_follow_container_attribute_target(wanted, node, monkeypatch):
    for name, value in {"on_node": "web-0", "physical_host": "n1", "container_attribute_target": wanted}.items():
        monkeypatch.setenv(f"OCF_RESKEY_CRM_meta_{name}", value)
    assert attribute_node(None) == node
