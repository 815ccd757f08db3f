"""Common agents, unmodified, on real nodes: address and web server, promotable clones, clones, init scripts. Also
parameters that change while a resource runs.
"""

import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import LabCluster

from crm.shell.lab import cluster

pytestmark = [
    pytest.mark.integration,
    pytest.mark.needs("root", "namespaces", "ocf:heartbeat:IPaddr2", "ocf:pacemaker:Dummy", "nginx"),
]
MakeLab = Callable[..., LabCluster]
BIN = Path(sys.executable).parent

NGINX = """
worker_processes 1;
pid {run}/nginx.pid;
error_log {log}/error.log;
events {{ worker_connections 64; }}
http {{
  access_log off;
  server {{
    listen 80;
    location / {{ add_header X-Vigil-Node $hostname always; return 200 "$hostname\\n"; }}
  }}
}}
"""


def fencing(made: LabCluster) -> str:
    lab = made.lab
    return (
        "property stonith-enabled=true stonith-action=off\n"
        f"primitive power stonith:fence_vigil_lab params ip={lab.power_address} ipport={lab.power_port()} "
        f'pcmk_host_list="{" ".join(lab.nodes)}" op monitor interval=60s\n'
    )


def tool(made: LabCluster, node: str, *words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    """Run one of the cluster's commands on a node."""
    command = [str(BIN / words[0]), *words[1:]]
    result = cluster.run(made.lab, node, command, text=True, capture_output=True)
    if check:
        assert result.returncode == 0, (
            f"{' '.join(words)} on {node}: {result.returncode} {result.stdout}{result.stderr}"
        )
    return result


def located(made: LabCluster, node: str, resource: str) -> set[str]:
    """Return where the resource runs according to `node`: `n1`, or `n1 Promoted`."""
    lines = tool(made, node, "crm_resource", "--locate", "-r", resource).stdout.splitlines()
    return {line.partition("on: ")[2] for line in lines}


def test_debians_address_and_nginx_serve_from_the_other_node_after_a_crash(make_lab: MakeLab, tmp_path: Path) -> None:
    made = make_lab()
    configuration = tmp_path / "nginx.conf"
    configuration.write_text(NGINX.format(run="/run", log="/var/log/nginx"))
    made.configure(
        fencing(made)
        + f"primitive ip ocf:heartbeat:IPaddr2 params ip={made.lab.service_address} cidr_netmask=24 op monitor interval=5s\n"
        + f"primitive web ocf:heartbeat:nginx params configfile={configuration} op monitor interval=5s timeout=30s\n"
        + "group service ip web\n"
    )
    made.watch()
    made.first_answer(0.0)
    made.wait_idle("n1")
    victim = made.server()
    survivor = made.other(victim)
    assert located(made, survivor, "service") == {victim}

    # The agent's stop leaves the workers of a dead master. They keep the port, unless Vigil ends them.
    def master() -> str:
        return cluster.run(
            made.lab, victim, ["pgrep", "-f", "^nginx: master"], text=True, capture_output=True
        ).stdout.strip()

    first = master()
    cluster.run(made.lab, victim, ["kill", "-KILL", first])
    made.wait(lambda: master() not in ("", first), "nginx did not start again on its node")
    made.wait_idle(survivor)
    assert located(made, survivor, "service") == {victim}

    at = made.ask("crash", node=victim)["at"]
    made.first_answer(at, by=survivor)
    assert victim in made.fenced_since(at)


@pytest.mark.parametrize("agent", ["ocf:vigil:Stateful", "ocf:pacemaker:Stateful"])
def test_the_other_instance_is_promoted_after_the_promoted_one_crashes(make_lab: MakeLab, agent: str) -> None:
    made = make_lab()
    made.configure(
        fencing(made)
        + f"primitive st {agent} op monitor interval=10s role=Promoted op monitor interval=11s role=Unpromoted\n"
        + "clone st-clone st meta promotable=true\n"
    )

    def promoted(seen_by: str) -> list[str]:
        there = located(made, seen_by, "st-clone")
        return [node for node in made.lab.nodes if f"{node} Promoted" in there]

    made.wait(lambda: len(promoted("n1")) == 1, "none was promoted")
    made.wait_idle("n1")
    assert len(located(made, "n1", "st-clone")) == 2
    (victim,) = promoted("n1")
    survivor = made.other(victim)

    def score(seen_by: str, *words: str) -> str:
        return tool(made, seen_by, "crm_attribute", *words, "-Gq", check=False).stdout.strip()

    asked = ("-N", victim, "-l", "reboot", "-n", "master-st")
    made.wait(lambda: score(survivor, *asked) == "10", "the agent sets its score through crm_attribute")
    made.wait(lambda: score(victim, "--promotion=st") == "10", "the node knows its own score")
    at = made.ask("crash", node=victim)["at"]
    made.wait(lambda: promoted(survivor) == [survivor], f"{survivor} was not promoted")
    assert victim in made.fenced_since(at)


LSB = """#!/bin/sh
state=/run/counter.state
case "$1" in
start) date +%s%N > $state ;;
stop) rm -f $state ;;
status) test -e $state || exit 3 ;;
*) exit 2 ;;
esac
"""


def test_a_clone_of_pacemakers_dummy_runs_on_both_nodes_and_an_init_script_on_one(
    make_lab: MakeLab, tmp_path: Path
) -> None:
    made = make_lab()
    script = tmp_path / "counter"
    script.write_text(LSB)
    script.chmod(0o755)
    for node in made.lab.nodes:
        mounted = cluster.run(made.lab, node, ["mount", "--bind", str(tmp_path), "/etc/init.d"])
        assert mounted.returncode == 0
    made.configure(
        fencing(made)
        + "primitive d ocf:pacemaker:Dummy op monitor interval=10s\n"
        + "clone d-clone d\n"
        + "primitive counter lsb:counter op monitor interval=1s\n"
    )
    made.wait(lambda: located(made, "n1", "d-clone") == {"n1", "n2"}, "the clone does not run on both nodes")
    made.wait(lambda: len(located(made, "n1", "counter")) == 1, "the init script was not started")
    (node,) = located(made, "n1", "counter")
    assert has_state(made, node) and not has_state(made, made.other(node))
    cluster.run(made.lab, node, ["rm", "/run/counter.state"])
    made.wait(lambda: has_state(made, node), "what the init script runs was not restarted after it died")
    made.wait_idle("n1")
    counted = ("crm_attribute", "-N", node, "-l", "reboot", "-P", "^fail-count-counter#")
    assert tool(made, "n1", *counted, "-Gq").stdout == "1\n"
    tool(made, "n1", "crm_resource", "--cleanup", "-r", "counter")
    made.wait(lambda: tool(made, "n1", *counted, "-G", check=False).returncode == 105, "the failure is not forgotten")
    tool(made, "n1", "crm_resource", "--move", "-r", "counter", "-N", made.other(node))
    tool(made, "n1", "crm_resource", "--wait")
    assert located(made, "n1", "counter") == {made.other(node)}
    assert has_state(made, made.other(node)) and not has_state(made, node)


def has_state(made: LabCluster, node: str) -> bool:
    return cluster.run(made.lab, node, ["test", "-e", "/run/counter.state"]).returncode == 0


def test_a_changed_parameter_reloads_or_restarts_as_the_agent_says(make_lab: MakeLab) -> None:
    """This holds for OCF 1.1 (reload-agent, reloadable) and OCF 1.0 (reload, unique)."""
    agents = {"a": "ocf:pacemaker:Dummy", "b": "ocf:heartbeat:Dummy", "c": "ocf:vigil:Dummy"}
    made = make_lab()
    made.configure(
        "property stonith-enabled=false\n"
        + "".join(f"primitive {rsc} {agent} params fake=1 op monitor interval=10s\n" for rsc, agent in agents.items())
    )
    made.wait(lambda: all(located(made, "n1", rsc) for rsc in agents), "the resources were not started")
    made.wait_idle("n1")
    before = {rsc: located(made, "n1", rsc) for rsc in agents}
    begun = time.time()
    # The second change must be noticed, too.
    for name, value in (("fake", "2"), ("fake", "3"), ("state", "/run/{}.state"), ("fake", "4")):
        for rsc in agents:
            tool(made, "n1", "crm_resource", "-r", rsc, "-p", name, "-v", value.format(rsc))
        tool(made, "n1", "crm_resource", "--wait")
    for rsc in agents:
        (node,) = before[rsc]
        assert operations(made, node, rsc, begun) == ["reload-agent", "reload-agent", "stop", "start", "reload-agent"]
        assert located(made, "n1", rsc) == {node}


def operations(made: LabCluster, node: str, resource: str, since: float) -> list[str]:
    """Return the node's operations of the resource since this time, without monitors."""
    with cluster.api(made.lab, node) as client:
        events = client.call("events.recent", since_ms=int(since * 1000))["events"]
    done = [event for event in events if event["event"] == "action_result" and event["resource"] == resource]
    return [event["operation"] for event in done if event["operation"] != "monitor"]


BAD = {
    "hangs": "sleep 1000",
    "stubborn": "trap '' TERM; while :; do sleep 0.1; done",
    "crashes": "kill -SEGV $$",
    "floods": "head -c 30000000 /dev/zero | tr '\\0' 'x' >&2; echo >&2; echo 'the end of a flood' >&2; exit 1",
    "escapes": "setsid sh -c 'sleep 1000' & exit 1",
}


def test_agents_that_misbehave_are_bounded_and_reported_and_the_cluster_goes_on(
    make_lab: MakeLab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "bad").mkdir()
    actions = "".join(f'<action name="{name}" timeout="2s"/>' for name in ("start", "stop", "monitor"))
    for name, start in BAD.items():
        agent = tmp_path / "bad" / name
        description = (
            f'<resource-agent name="{name}"><version>1.1</version><actions>{actions}</actions></resource-agent>'
        )
        cases = f"meta-data) echo '{description}' ;;\nstart) {start} ;;\nstop) exit 0 ;;\nmonitor) exit 7 ;;"
        agent.write_text(f'#!/bin/sh\ncase "$1" in\n{cases}\nesac\n')
        agent.chmod(0o755)
    monkeypatch.setenv("VIGIL_OCF_PATH", str(tmp_path))
    made = make_lab()
    limits_s = dict.fromkeys(BAD, 2) | {"floods": 120}  # The flood has to end, even on a busy machine.
    bad = "".join(f"primitive {name} ocf:bad:{name} op start timeout={limits_s[name]}s\n" for name in BAD)
    made.configure("property stonith-enabled=false\n" + bad + "primitive good ocf:vigil:Dummy op monitor interval=1s\n")
    made.wait(lambda: bool(located(made, "n1", "good")), "the good one does not run")
    made.wait_idle("n1")
    shown = " ".join(tool(made, "n1", "crm_mon", "-1").stdout.split())
    for name, reason in (
        ("hangs", "start did not end within 2 s"),
        ("stubborn", "start did not end within 2 s"),
        ("crashes", "start was ended by signal 11"),
        ("floods", "the end of a flood"),
        ("escapes", "'error'"),
    ):
        assert f"{name} start on" in shown and reason in shown.partition(f"{name} start on")[2][:250], shown
    assert made.online() == {"n1", "n2"}
