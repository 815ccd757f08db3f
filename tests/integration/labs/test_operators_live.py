"""Changes that administrators make to a running cluster, and their previews. All tests share one cluster of three
nodes.
"""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness import Cluster, wait_for

from agents.common.ipc.errors import ApiError
from agents.common.linux.process_start import start_time
from crm.shell.lab.configuration import check

pytestmark = pytest.mark.integration

BIN = Path(sys.executable).parent
NOBODY = 65534
TEXT = """\
primitive power stonith:fence_test params pcmk_host_list="n1 n2 n3"
primitive web ocf:vigil:Dummy params fake=hidden meta target-role=Started op monitor interval=1s
primitive db ocf:vigil:Dummy
rsc_defaults resource-stickiness=100
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(tmp_path_factory.mktemp("operators") / "cluster", count=3) as made:
        for node in made.nodes.values():
            file = node.folder / "vigil.toml"
            file.write_text(file.read_text() + f'\n[api]\ngroup = "{NOBODY}"\n')
            check(file)
        made.start()
        made.wait_online()
        crm(made, "n1", "configure load update -", text=TEXT)
        wait_for(lambda: len(made.running("web")) == 1 and len(made.running("db")) == 1, "resources to run")
        made.wait_idle("n1")
        yield made


def run(
    cluster: Cluster, node: str, line: str, text: str | None = None, **environment: str
) -> subprocess.CompletedProcess[str]:
    command, *words = line.split()
    surroundings = {
        "PATH": os.environ["PATH"],
        "VIGIL_RUN_DIR": str(cluster.nodes[node].run_dir),
        "VIGIL_FENCE_PATH": str(cluster.folder / "fence"),
        "CRM_SHADOW_DIR": str(cluster.folder / "shadows"),
        **environment,
    }
    return subprocess.run(
        [str(BIN / command), *words],
        env=surroundings,
        input=text,
        capture_output=True,
        text=True,
        check=False,
        timeout=240,
    )


def say(cluster: Cluster, node: str, line: str, **environment: str) -> str:
    ran = run(cluster, node, line, **environment)
    assert ran.returncode == 0, f"{line}: {ran.returncode} {ran.stdout}{ran.stderr}"
    return ran.stdout


def wait_says(cluster: Cluster, node: str, line: str, expected: str) -> None:
    """Wait until a command prints this text. A change may reach this node a moment later than the node that made it."""
    wait_for(lambda: run(cluster, node, line).stdout == expected, f"{line} on {node}: {expected}")


def crm(cluster: Cluster, node: str, line: str, text: str | None = None, **environment: str) -> str:
    ran = run(cluster, node, f"crm {line}", text, **environment)
    assert ran.returncode == 0, f"crm {line}: {ran.returncode} {ran.stdout}{ran.stderr}"
    return ran.stdout


def where(cluster: Cluster, resource: str) -> str:
    (node,) = cluster.running(resource)
    return node


def test_a_rollback_is_shown_before_it_is_applied(cluster: Cluster) -> None:
    version = cluster.call("n1", "cib.history")["versions"][0]["serial"]
    crm(cluster, "n2", "--wait resource stop web")
    crm(cluster, "n2", "configure primitive late ocf:vigil:Dummy")
    history = crm(cluster, "n1", "cib history -n 3").splitlines()
    assert history[1].endswith(": +late") and history[2].endswith(": web") and " on n2:" in history[2]
    assert "+primitive late ocf:vigil:Dummy" in crm(cluster, "n1", "cib diff")
    cluster.wait_idle("n1")
    preview = crm(cluster, "n1", f"cib rollback {version} --preview")
    assert "-primitive late" in preview and "* Start      web" in preview and "* Stop       late" in preview
    assert cluster.running("web") == [] and len(cluster.running("late")) == 1, "nothing has happened"
    assert run(cluster, "n1", f"crm cib rollback {version}").returncode == 1, "the rollback needs a confirmation"
    crm(cluster, "n1", f"--wait cib rollback {version} --force")
    wait_for(lambda: len(cluster.running("web")) == 1 and not cluster.running("late"), "the way back to be taken")
    assert "is that of version" in crm(cluster, "n1", f"cib rollback {version} --force")
    assert "no usable version" in run(cluster, "n1", "crm cib rollback 99999").stderr


def test_the_end_of_maintenance_can_be_previewed(cluster: Cluster) -> None:
    crm(cluster, "n1", "maintenance on")
    assert "web still runs on" in run(cluster, "n1", "crm --wait resource stop web").stderr
    assert len(cluster.running("web")) == 1, "maintenance keeps it running"
    shown = crm(cluster, "n1", "maintenance off --preview")
    assert "* Stop       web" in shown and "maintenance-mode=true" in crm(cluster, "n1", "configure show")
    assert "* Stop       web" in crm(cluster, "n1", "--wait maintenance off")
    assert cluster.running("web") == []
    crm(cluster, "n1", "--wait resource start web")
    assert "is not in maintenance" in run(cluster, "n1", "crm maintenance off").stderr
    node = where(cluster, "web")
    crm(cluster, "n1", "maintenance on")
    assert "end that first" in run(cluster, "n1", "crm maintenance off db").stderr
    say(cluster, node, "crm_resource --force-stop -r web")
    found = run(cluster, next(name for name in cluster.nodes if name != node), "crm maintenance off --preview")
    assert f"web on {node}: expected running, found not running. The cluster will repair that." in found.stderr
    crm(cluster, "n1", "--wait maintenance off")
    wait_for(lambda: cluster.running("web") == [node], "web to be repaired")
    crm(cluster, "n1", "--wait resource cleanup web")
    crm(cluster, "n1", f"node maintenance {node} reboot")
    assert run(cluster, "n1", "crm --wait resource stop web").returncode == 1
    assert cluster.running("web") == [node]
    assert "* Stop       web" in crm(cluster, "n1", f"maintenance off {node} --preview")
    assert "* Stop       web" in crm(cluster, "n1", f"maintenance off {node}")
    wait_for(lambda: cluster.running("web") == [], "web to be stopped when the maintenance of its node has ended")
    assert "is not in maintenance" in run(cluster, "n1", f"crm maintenance off {node}").stderr
    crm(cluster, "n1", "--wait resource start web")
    assert "nothing was done" in run(cluster, "n1", "crm --preview --force node fence n2").stderr
    assert cluster.fenced() == []


@pytest.mark.parametrize("in_maintenance", [False, True])
def test_a_resource_that_gets_another_agent_is_stopped_by_its_former_one(
    cluster: Cluster, tmp_path: Path, in_maintenance: bool
) -> None:
    pid_file = tmp_path / "pid"
    service = f"primitive swap ocf:vigil:Process params command='echo $$ > {pid_file}; exec sleep 600'\n"
    crm(cluster, "n1", "--wait configure load update -", text=service)
    wait_for(lambda: pid_file.exists() and pid_file.read_text().endswith("\n"), "the service to write its id")
    process = int(pid_file.read_text())
    if in_maintenance:
        crm(cluster, "n1", "maintenance on")
    crm(cluster, "n1", "--wait configure load update -", text="primitive swap ocf:vigil:Dummy\n")
    if in_maintenance:
        crm(cluster, "n1", "--wait resource refresh swap")
        assert "swap still runs with its former agent ocf:vigil:Process" in run(cluster, "n1", "crm status").stdout
        crm(cluster, "n1", "--wait --force maintenance off")
    wait_for(lambda: len(cluster.running("swap")) == 1, "the new agent to start")
    assert start_time(process) == "", "the former service has ended"
    crm(cluster, "n1", "--wait resource stop swap")
    crm(cluster, "n1", "--wait configure delete swap")


def test_a_switch_that_would_lose_data_asks_first(cluster: Cluster) -> None:
    text = "primitive data ocf:vigil:Stateful op monitor interval=10s role=Promoted\nclone datas data meta promotable=true\n"
    crm(cluster, "n1", "--wait configure load update -", text=text)
    held = json.loads(say(cluster, "n1", "crm status --json"))["resources"]
    rows = next(each for each in held if each["id"] == "datas")["children"]
    primary = next(row["nodes"][0] for row in rows if row["state"] == "Promoted")
    other = next(name for name in cluster.nodes if name != primary)
    say(cluster, primary, f"attrd_updater -N {other} -n replication-data -U disconnected")
    refused = run(cluster, primary, f"crm resource move datas {other} --promoted")
    assert refused.returncode == 1
    assert f"{other} is not connected to the primary. If it replaces {primary}" in refused.stderr
    say(cluster, primary, f"attrd_updater -N {other} -n replication-data -U 0")
    say(cluster, primary, f"crm --wait resource move datas {other} --promoted")
    say(cluster, primary, "crm --force configure delete datas data")
    cluster.wait_idle("n1")


def test_a_report_has_the_decisions_of_all_nodes(cluster: Cluster, tmp_path: Path) -> None:
    say(cluster, "n1", f"crm report -f 1h --as-directory {tmp_path}/report")
    files = {str(path.relative_to(tmp_path / "report")) for path in (tmp_path / "report").rglob("*") if path.is_file()}
    assert {"nodes/n2/vigil.toml", "nodes/n3/vigil.toml", "vigil.toml", "events.json"} <= files
    assert any("decisions/pe-" in each for each in files)


def test_a_shadow_is_tried_and_committed(cluster: Cluster) -> None:
    crm(cluster, "n1", "cib new trial")
    crm(cluster, "n1", "configure primitive tried ocf:vigil:Dummy", CIB_shadow="trial")
    assert "tried" in say(cluster, "n1", "crm_resource -l", CIB_shadow="trial")
    assert "tried" not in say(cluster, "n1", "crm_resource -l")
    assert "+primitive tried" in crm(cluster, "n1", "cib diff trial")
    crm(cluster, "n1", "--wait cib commit trial")
    assert len(cluster.running("tried")) == 1
    crm(cluster, "n1", "--force --wait configure delete tried")
    crm(cluster, "n1", "cib reset trial")
    assert crm(cluster, "n1", "cib diff trial") == "no difference\n"
    crm(cluster, "n1", "cib delete trial")
    assert "there is no shadow" in run(cluster, "n1", "crm status", CIB_shadow="trial").stderr


def test_a_resource_declared_failed_is_recovered_and_cleaned_up(cluster: Cluster) -> None:
    node = where(cluster, "web")
    crm(cluster, "n1", f"--wait resource fail web {node}")
    assert f"web on {node}: 1" in crm(cluster, "n2", "resource failcount web")
    assert len(cluster.running("web")) == 1
    assert "0 histories" in say(cluster, "n1", "crm_resource -C -r web -n monitor -I 1s")
    assert "1 histories" in say(cluster, "n1", "crm_resource -C -r web -n asyncmon")
    assert f"web on {node}: 0" in crm(cluster, "n2", "resource failcount web")


def test_a_monitor_is_traced_without_a_restart(cluster: Cluster, tmp_path: Path) -> None:
    since_ms = int(time.time() * 1000)
    crm(cluster, "n1", f"--wait resource trace web monitor --dir {tmp_path}")
    wait_for(lambda: list(tmp_path.glob("Dummy/web.monitor.*")), "a trace")
    crm(cluster, "n1", "--wait resource untrace web")
    cluster.wait_idle("n1")
    done = [
        event["operation"]
        for name in cluster.nodes
        for event in cluster.call(name, "events.recent", since_ms=since_ms)["events"]
        if event["event"] in ("action", "action_result") and event.get("resource") == "web"
    ]
    assert "monitor" in done and "stop" not in done


def test_a_node_that_was_shut_down_gets_its_resources_back(cluster: Cluster) -> None:
    dc = cluster.call("n1", "membership")["dc"]
    node = next(name for name in ("n2", "n3") if name != dc)
    crm(cluster, "n1", "configure property shutdown-lock=true")
    crm(cluster, "n1", f"--wait resource move web {node}")
    crm(cluster, "n1", "--wait resource clear web")
    assert cluster.running("web") == [node]
    cluster.stop(node)
    cluster.wait_idle("n1")
    assert cluster.running("web") == []
    assert f"locked to {node}" in crm(cluster, "n1", "why web")
    cluster.start(node)
    wait_for(lambda: cluster.running("web") == [node], "it to come back")
    crm(cluster, "n1", "configure property shutdown-lock=false")


def test_a_preview_gets_the_refusal_of_the_daemon(cluster: Cluster) -> None:
    before = cluster.cib("n1", "/cib").get("epoch")
    crm(cluster, "n1", "--preview resource stop web")
    step = {"operation": "modify", "scope": "nodes", "xml": '<node id="2" uname="other"/>'}
    with pytest.raises(ApiError, match=r"vigil\.toml"):
        cluster.call("n1", "cib.check", steps=[step])
    assert cluster.cib("n1", "/cib").get("epoch") == before


def test_acls_limit_what_another_user_sees_and_does(cluster: Cluster) -> None:
    """The commands run as the user `nobody`, whose group has access.

    Only root can change the user. Without root, the test only inspects the lists.
    """
    crm(
        cluster,
        "n1",
        "configure load update -",
        text="role op read xpath:/cib deny params:web write meta:web:target-role\nacl_target nobody op\n"
        "property enable-acl=true\n",
    )
    if os.geteuid() == 0:
        for parent in (cluster.nodes["n1"].run_dir, *cluster.nodes["n1"].run_dir.parents):
            if "pytest" in str(parent):
                parent.chmod(0o755)
        program = (
            "import json, os, sys; from crm.api.client import Client; from agents.common.ipc.errors import ApiError\n"
            f"os.setgroups([]); os.setgid({NOBODY}); os.setuid({NOBODY})\n"
            "client, answers = Client(sys.argv[1]), []\n"
            "for method, params in json.loads(sys.argv[2]):\n"
            "    try: answers.append(client.call(method, **params))\n"
            "    except ApiError as error: answers.append(error.code)\n"
            "print(json.dumps(answers))"
        )
        path = "/cib/configuration/resources/primitive[@id='web']/meta_attributes/nvpair[@name='target-role']"
        pair = cluster.cib("n1", path).get("id")
        change = {"operation": "modify", "xml": f'<nvpair id="{pair}" value="Stopped"/>'}
        calls = [
            ["cib.query", {}],
            ["cib.check", {"steps": [change]}],
            ["cib.apply", change],
            ["cib.check", {"steps": [{"operation": "delete", "xpath": "//acl_target"}]}],
            ["cib.apply", {"operation": "bump"}],
            ["attribute.update", {"name": "x", "value": "1"}],
            ["node.fence", {"node": "n2"}],
            ["resource.refresh", {}],
        ]
        ran = subprocess.run(
            [sys.executable, "-c", program, str(cluster.nodes["n1"].run_dir), json.dumps(calls)],
            capture_output=True,
            text=True,
            check=True,
        )
        seen, checked, changed, *refused = json.loads(ran.stdout)
        assert "target-role" in seen["xml"] and "hidden" not in seen["xml"]
        assert checked == {} and "version" in changed
        assert refused == ["permission-denied"] * 5
        wait_for(lambda: cluster.running("web") == [], "web to be stopped on his word")
        assert " nobody on n1: web" in crm(cluster, "n1", "cib history -n 1")
    crm(cluster, "n1", "configure property enable-acl=false")
    crm(cluster, "n1", "--wait resource start web")


def test_a_copy_that_was_started_by_hand_is_reported_and_then_recovered(cluster: Cluster) -> None:
    crm(cluster, "n1", "--wait configure property spare-check-interval=2s spare-check-action=report")
    spare = next(name for name in cluster.nodes if name != where(cluster, "db"))
    say(cluster, spare, "crm_resource --force-start --force -r db")

    def health() -> str:
        return run(cluster, "n1", "crm cluster health").stdout

    found = f"db runs on {spare}, where the cluster has not started it"
    wait_for(lambda: found in health(), "health to name the copy")
    assert found in crm(cluster, "n1", "events --kind spare_checked")
    assert len(cluster.running("db")) == 2
    crm(cluster, "n1", "--wait configure property spare-check-action=recover")
    wait_for(lambda: len(cluster.running("db")) == 1 and found not in health(), "one copy to be left")
    crm(cluster, "n1", "--wait configure property spare-check-interval=0")


def test_private_and_dampened_attributes_and_the_death_of_the_dc(cluster: Cluster) -> None:
    """This test must be the last one, because it takes a node away."""
    say(cluster, "n1", "attrd_updater -n own -p -U 7")
    wait_says(cluster, "n2", "attrd_updater -n own -A -Q", 'name="own" host="n1" value="7"\n')
    say(cluster, "n2", "attrd_updater -n own -N n1 -U value++")
    wait_says(cluster, "n3", "attrd_updater -n own -A -Q", 'name="own" host="n1" value="8"\n')
    assert 'name="own"' not in say(cluster, "n1", "cibadmin -Q")
    dc = cluster.call("n1", "membership")["dc"]
    left = [name for name in cluster.nodes if name != dc]
    say(cluster, left[0], "attrd_updater -n ping -U 1 -d 60")
    say(cluster, left[1], "attrd_updater -n ping -U 2")
    shown = [f'name="ping" host="{name}" value="{number}"\n' for number, name in enumerate(left, 1)]
    wait_says(cluster, dc, "attrd_updater -n ping -A -Q", "".join(shown))
    assert 'name="ping"' not in say(cluster, dc, "cibadmin -Q -o status"), "both are held back"
    say(cluster, left[0], "attrd_updater -n ping -Y -d 2")
    cluster.crash(dc)
    for number, name in enumerate(left, 1):
        wait_says(cluster, name, f"crm_attribute -N {name} -l reboot -n ping -Gq", f"{number}\n")
