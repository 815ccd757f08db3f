"""Remote nodes in a lab: two members, and machines that run services without being members.

A service on a remote node keeps its pid, whatever happens to the members and to `vigil-remote`. A lost machine is
fenced before its service runs elsewhere.
"""

import os
import signal
from collections.abc import Callable

import pytest
from conftest import UNHURRIED, LabCluster

from crm.shell.lab import cluster

pytestmark = pytest.mark.needs("namespaces")
MakeLab = Callable[..., LabCluster]
CONFIGURATION = """
property stonith-enabled=true stonith-action=reboot
primitive power stonith:fence_vigil_lab params ip={power} ipport={port} pcmk_host_list="n1 n2 r1" op monitor interval=60s
primitive r1 ocf:pacemaker:remote op monitor interval=5s timeout=30s op start timeout=60s op stop timeout=60s
primitive web ocf:vigil:WebServer params port=80 op monitor interval=2s
location web-there web 1000: r1
"""
SETTLED = 8
"""Maximum number of decisions after one change until the cluster is idle."""


@pytest.fixture
def room(make_lab: MakeLab) -> LabCluster:
    """Provide a lab whose web server runs on the remote machine r1."""
    made = make_lab(timers=UNHURRIED, remotes=1)
    made.configure(CONFIGURATION.format(power=made.lab.power_address, port=made.lab.power_port()))
    made.wait(lambda: made.place("web") == "r1", "web does not run on r1")
    made.wait_idle("n1")
    return made


def web_pids(made: LabCluster, node: str) -> list[int]:
    return made.pids_of(node).get("web", [])


def decisions(made: LabCluster, node: str) -> int:
    """Return how many transitions this node has begun."""
    with cluster.api(made.lab, node) as client:
        return sum(event["event"] == "transition" for event in client.call("events.recent", limit=10_000)["events"])


def online(made: LabCluster, node: str) -> bool:
    """Return whether `crm status` on a member shows the remote node as online."""
    said = made.crm(node, "status").stdout
    return any("online" in line.lower() and "r1" in line for line in said.splitlines())


def attribute_arrives(made: LabCluster, value: str) -> bool:
    """Set an attribute on the remote machine, and return whether a member has it."""
    words = ["attrd_updater", "-n", "seen", "-U", value]
    if cluster.run(made.lab, "r1", words, capture_output=True).returncode:
        return False
    living = next(node for node in made.lab.nodes if cluster.status(made.lab, node) is not None)
    with cluster.api(made.lab, living) as client:
        values: dict[str, dict[str, str]] = client.call("attribute.query", node="r1", name="seen")["values"]
    return values.get("r1", {}).get("seen") == value


@pytest.mark.workload("remote nodes")
def test_a_service_goes_on_whatever_happens_to_its_connection(room: LabCluster) -> None:
    """The connection is moved, both of its ends are killed, and the member that holds it loses its power."""
    before, holder = web_pids(room, "r1"), room.place("r1")
    assert before
    assert online(room, holder)
    assert attribute_arrives(room, "first")

    other = room.other(holder)
    room.crm(holder, "resource", "move", "r1", other)
    room.wait(lambda: room.place("r1") == other, "the connection does not move")
    room.wait_idle(other)
    assert web_pids(room, "r1") == before
    assert attribute_arrives(room, "moved")

    room.kill(other, "crm")
    room.wait_idle(other)
    (remote,) = room.pids_of("r1")["remote"]
    os.kill(remote, signal.SIGHUP)
    room.wait(lambda: attribute_arrives(room, "hangup"), "the machine does not answer after SIGHUP")
    assert room.pids_of("r1")["remote"] == [remote]
    os.kill(remote, signal.SIGKILL)
    room.wait(lambda: remote not in room.pids_of("r1").get("remote", [remote]), "vigil-remote is not started again")
    room.wait(lambda: attribute_arrives(room, "again"), "the machine is not connected again")
    room.wait_idle(other)
    assert web_pids(room, "r1") == before

    holder = room.place("r1")
    other = room.other(holder)
    room.crm(other, "resource", "clear", "r1")
    room.wait_idle(other)
    holder = room.place("r1")
    other = room.other(holder)
    room.ask("crash", node=holder)
    room.wait(lambda: room.place("r1") == other, "nobody takes the connection over")
    room.wait_formed()
    room.wait_idle(other)
    assert web_pids(room, "r1") == before
    assert room.place("web") == "r1"
    assert "r1" not in room.fenced_since(0.0)


def test_a_secret_parameter_reaches_only_the_machines_that_need_it(room: LabCluster) -> None:
    def has(path: str) -> bool:
        return cluster.run(room.lab, "r1", ["test", "-e", path]).returncode == 0

    room.configure("""
primitive there ocf:vigil:Dummy op monitor interval=1s meta target-role=Stopped
location there-r1 there inf: r1
primitive withheld ocf:vigil:Dummy meta target-role=Stopped
location not-r1 withheld resource-discovery=never -inf: r1
""")
    for resource in ("there", "withheld"):
        room.crm("n1", "resource", "secret", resource, "set", "state", f"/run/{resource}-first")
        room.crm("n1", "resource", "start", resource)
    room.wait(lambda: has("/run/there-first"), "the agent on r1 has not got the secret")
    room.wait_idle("n1")
    assert [each.name for each in (room.lab.run_dir("r1") / "secrets").iterdir()] == ["there"]
    room.crm(room.other(room.place("r1")), "resource", "secret", "there", "set", "state", "/run/there-second")
    room.wait(lambda: has("/run/there-second"), "the monitor on r1 has not got the new value")


def test_services_of_a_machine_that_shuts_down_do_not_wait_for_it(room: LabCluster) -> None:
    """Each member tries to reconnect for a minute. The second resource of a group must not wait for that."""
    room.configure("""
primitive first ocf:vigil:Dummy
primitive second ocf:vigil:Dummy
group shop first second
location shop-there shop 1000: r1
""")
    room.wait(lambda: room.place("second") == "r1", "the group does not run on r1")
    room.wait_idle("n1")
    room.ask("stop-vigild", node="r1")
    room.wait(lambda: room.place("second") in room.lab.nodes, "half of the group waits for r1", limit_s=30)


def test_a_remote_machine_is_shut_down_then_lost_and_fenced_then_deleted(
    room: LabCluster,
) -> None:
    room.crm("n1", "node", "standby", "r1")
    room.wait(lambda: room.place("web") in room.lab.nodes, "web stays on r1 in standby")
    room.crm("n1", "node", "online", "r1")
    room.wait(lambda: room.place("web") == "r1", "web does not return to r1 after standby")
    room.wait_idle("n1")

    room.ask("stop-vigild", node="r1")
    room.wait(lambda: room.place("web") in room.lab.nodes, "web does not leave r1 before vigil-remote ends")
    room.wait(lambda: "remote" not in room.pids_of("r1"), "vigil-remote does not end")
    assert not web_pids(room, "r1")
    room.ask("start-vigild", node="r1")
    room.wait(lambda: room.place("web") == "r1", "web does not return to r1 when vigil-remote runs again")
    room.wait_idle("n1")
    assert room.fenced_since(0.0) == []

    room.ask("crash", node="r1")
    room.wait(lambda: room.place("web") in room.lab.nodes, "web is not recovered")
    assert room.fenced_since(0.0) == ["r1"]
    room.wait(lambda: room.place("web") == "r1", "web does not return to r1 when that is back")
    room.wait_idle("n1")
    assert not any(web_pids(room, node) for node in room.lab.nodes)

    before = {node: decisions(room, node) for node in room.lab.nodes}
    room.crm("n1", "configure", "delete", "--force", "r1")
    room.wait(lambda: room.place("web") in room.lab.nodes, "web does not leave r1")
    room.wait_idle("n1")
    assert not web_pids(room, "r1")
    assert "r1" not in room.crm("n1", "status").stdout
    assert sum(decisions(room, node) - before[node] for node in room.lab.nodes) <= SETTLED
    assert room.fenced_since(0.0) == ["r1"]
