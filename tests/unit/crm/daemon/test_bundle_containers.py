"""A container is configured with Pacemaker's parameters. Its agent gets Vigil's equivalents."""

from dataclasses import replace
from pathlib import Path

import pytest
from lxml import etree

from agents.types import AgentId, Operation
from crm.cib import connections
from crm.core.controller.transitions.graph import parse
from crm.daemon.executor import containers
from crm.policy.schedule import schedule

CIB = """<cib validate-with="pacemaker-3.9" have-quorum="1" dc-uuid="1"><configuration><crm_config>
<cluster_property_set id="o"><nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/></nodes><resources>
<bundle id="my-web"><{engine} image="i" replicas="2" replicas-per-host="2" {command}/><network ip-range-start="10.0.0.5" {port}/>
<primitive id="page" class="ocf" provider="pacemaker" type="Dummy"/></bundle></resources><constraints/></configuration>
<status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="1"><lrm_resources/></lrm></node_state></status></cib>"""


def containers_of(engine: str, command: str = "", port: str = "") -> list[Operation]:
    """Return the start actions of the containers, as the policy engine orders them."""
    cib = etree.fromstring(CIB.format(engine=engine, command=command, port=port))
    found = []
    for synapse in parse(schedule(cib, 1_700_000_000).to_xml()).synapses:
        action, resource = synapse.action, synapse.action.resource
        if action.task == "start" and resource is not None and resource.type == engine:
            agent = AgentId(resource.standard, resource.provider or "", resource.type)
            found.append(Operation(agent, action.task, resource.id, action.parameters))
    return sorted(found, key=lambda each: each.resource)


@pytest.mark.parametrize("engine", ["docker", "podman"])
def test_a_container_gets_its_certificate_and_vigil_remote(engine: str) -> None:
    first, second = containers_of(engine)
    assert containers.has_node(first) and containers.has_node(second)
    made = containers.furnished(first, Path("/run/vigil/containers/my-web-0.pem")).parameters
    assert made["run_cmd"] == "vigil-remote --port 3121"
    assert " -v /run/vigil/containers/my-web-0.pem:/etc/vigil/remote.pem:ro " in made["run_opts"]
    assert "pacemaker/authkey" not in made["run_opts"]
    assert {name for name, value in made.items() if first.parameters[name] != value} == {"run_cmd", "run_opts"}


def test_the_administrators_own_command_and_port_stay() -> None:
    (first, _) = containers_of("podman", 'run-command="/sbin/init"', 'control-port="3999"')
    assert containers.furnished(first, Path("x.pem")).parameters["run_cmd"] == "/sbin/init"
    (first, _) = containers_of("podman", port='control-port="3999"')
    assert containers.furnished(first, Path("x.pem")).parameters["run_cmd"] == "vigil-remote --port 3999"


def test_other_containers_are_left_alone() -> None:
    (first, _) = containers_of("docker")
    assert not containers.has_node(replace(first, action="monitor"))
    assert not containers.has_node(replace(first, parameters={"image": "i", "run_opts": "-v /a:/b"}))
    assert not containers.has_node(replace(first, agent=AgentId("ocf", "heartbeat", "IPaddr2")))


@pytest.mark.parametrize("taken", ["", '<primitive id="my-web-1" class="ocf" provider="pacemaker" type="Dummy"/>'])
def test_a_container_is_known_by_the_node_that_the_policy_engine_connects_to(taken: str) -> None:
    """Pacemaker renames the node if a resource already has its name. The certificate must have the new name."""
    cib = etree.fromstring(
        CIB.format(engine="podman", command="", port="").replace("</resources>", f"{taken}</resources>")
    )
    actions = [synapse.action for synapse in parse(schedule(cib, 1_700_000_000).to_xml()).synapses]
    connected = {each.resource.id for each in actions if each.resource is not None and each.resource.type == "remote"}
    nodes = connections.containers(cib)
    assert set(nodes) == connected == set(connections.remote_nodes(cib))
    assert set(nodes.values()) == {"my-web-podman-0", "my-web-podman-1"}
    assert ("my-web-1" in nodes) is not bool(taken)


def test_a_certificate_is_stored_for_root_only_and_renewed(tmp_path: Path) -> None:
    for text in ("old", "new"):
        path = containers.keep(tmp_path, "web-podman-0", text)
        assert (path.read_text(), path.stat().st_mode & 0o777) == (text, 0o600)
