"""A rolling update is state of the cluster. The agent's state file tells where the service really runs."""

import json
import subprocess
from collections.abc import Iterator
from dataclasses import asdict
from itertools import pairwise
from typing import Any

import pytest
from conftest import LabCluster, make_labs

from crm.shell.cluster import rolling
from crm.shell.cluster.rolling_steps import Progress, Step
from crm.shell.lab import cluster

pytestmark = [pytest.mark.needs("namespaces"), pytest.mark.integration]

SERVICE = """property stonith-enabled=false
primitive web ocf:vigil:Dummy params state=/run/web.state op monitor interval=10s
location home web 1000: n2
"""


@pytest.fixture(scope="module")
def made() -> Iterator[LabCluster]:
    with make_labs() as make:
        made = make()
        made.configure(SERVICE)
        made.wait_idle("n1")
        yield made


def update(made: LabCluster, node: str, *words: str) -> subprocess.CompletedProcess[str]:
    """The command of `--run` works in the lab's shared folder."""
    typed = [f"cd {made.lab.shared}; {each}" if option == "--run" else each for option, each in pairwise(("", *words))]
    return cluster.run(made.lab, node, ["crm", "cluster", "update", *typed], text=True, capture_output=True)


def servers(made: LabCluster) -> list[str]:
    made.wait_idle("n1")
    return [n for n in made.lab.nodes if cluster.run(made.lab, n, ["test", "-e", "/run/web.state"]).returncode == 0]


def status(made: LabCluster, node: str) -> Any:
    return json.loads(made.crm(node, "status", "--json", check=False).stdout)


def test_a_stopped_update_survives_a_power_cut_and_a_file_and_goes_on_elsewhere(made: LabCluster) -> None:
    before = made.crm("n1", "configure", "show").stdout
    stopped = update(made, "n1", "--run", "echo hunter2; test -e repaired && uname -n >>updated")
    assert "n2: the command ended with code 1" in stopped.stderr
    assert "hunter2" not in made.crm("n1", "configure", "show", "xml").stdout
    during = made.crm("n1", "configure", "show").stdout
    for text in (before, during):
        made.crm("n1", "--force", "configure", "load", "replace", "-", text=text)
    for action in ("crash", "power-on"):
        for node in made.lab.nodes:
            made.ask(action, node=node)
    made.wait_formed()
    assert servers(made) == ["n1"]
    (finding,) = [each for each in status(made, "n2")["findings"] if each["code"] == "update-stopped"]
    assert finding["severity"] == "warning"
    assert finding["cause"].endswith("at n2 (0 of 2 nodes done): the command ended with code 1.")
    assert "--resume" in update(made, "n2", "--run", "true").stderr

    (made.lab.shared / "repaired").touch()
    resumed = update(made, "n2", "--resume")
    assert "all done: n2, n1" in resumed.stdout, resumed.stderr
    assert (made.lab.shared / "updated").read_text().split() == ["n2", "n1"]
    assert made.crm("n1", "configure", "show").stdout == before
    assert (servers(made), status(made, "n1")["update"]) == (["n2"], None)


@pytest.mark.extended
def test_a_running_update_is_shown_and_cannot_be_resumed(made: LabCluster) -> None:
    ended = update(made, "n1", "n2", "--run", "crm status >seen; ! crm cluster update --resume 2>>seen")
    assert ended.returncode == 0, ended.stderr
    seen = (made.lab.shared / "seen").read_text()
    assert "A rolling update is at n2" in seen and "still runs on n1" in seen


@pytest.mark.extended
def test_a_killed_update_can_be_cancelled_and_its_node_stays_away(made: LabCluster) -> None:
    assert update(made, "n2", "n2", "--run", "kill -9 $PPID").returncode != 0
    assert "stays on standby" in update(made, "n1", "--cancel").stdout
    assert (servers(made), status(made, "n2")["update"]) == (["n1"], None)
    made.crm("n1", "node", "online", "n2")
    assert servers(made) == ["n2"]


@pytest.mark.extended
def test_a_standby_that_an_administrator_sets_meanwhile_stays(made: LabCluster) -> None:
    ended = update(made, "n2", "n2", "--run", "crm node standby n2")
    assert ended.returncode == 0, ended.stderr
    assert servers(made) == ["n1"]
    made.crm("n1", "node", "online", "n2")


@pytest.mark.extended
def test_an_update_of_an_earlier_version_is_continued(made: LabCluster) -> None:
    place = made.lab.state_dir("n1") / rolling.PROGRESS
    place.parent.mkdir(exist_ok=True)
    place.write_text(json.dumps(asdict(Progress(("n2",), "true", step=Step.RUN))))
    made.crm("n1", "--wait", "node", "standby", "n2", "reboot")
    resumed = update(made, "n1", "--resume")
    assert "all done: n2" in resumed.stdout, resumed.stderr
    assert servers(made) == ["n2"] and not place.exists()


def test_no_node_is_touched_while_a_service_is_down(made: LabCluster) -> None:
    made.crm("n1", "--force", "--wait", "configure", "location", "nowhere", "web", "rule", "-inf:", "defined", "#uname")
    refused = update(made, "n1", "--run", "true", "--timeout", "1")
    made.crm("n1", "--wait", "configure", "delete", "nowhere")
    assert "n2 was not touched" in refused.stderr and "web" in refused.stderr
    assert status(made, "n1")["update"] is None
