"""Processes die at random moments while clients change the configuration: nothing acknowledged is lost, nothing runs
twice.
"""

import os
import random
import signal
import threading
import time
from contextlib import suppress
from pathlib import Path

import pytest
from harness import Cluster, wait_for
from test_daemon_cluster import POWER, WEB

from agents.common.ipc.errors import ApiError

pytestmark = pytest.mark.integration

DURATION_S = 40.0
PAUSES_S = (0.05, 0.3, 1.0, 2.0)
BURST_S = 0.1
"""Time before and after a death in which the clients write as fast as they can."""
GAPS_S = (0.02, 0.4)
"""Pauses of a client during a burst, and otherwise. Each change makes the configuration larger and all nodes slower."""
OPTIONS = '<cluster_property_set id="cib-bootstrap-options"><nvpair id="o1" name="stonith-enabled" value="true"/></cluster_property_set>'


class Witness:
    """Watches where `web` runs, and changes the configuration on every node. Most changes are made around a death."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.twice: list[list[str]] = []
        self.acknowledged: list[str] = []
        self._over = threading.Event()
        self._burst = threading.Event()
        self._burst.set()
        self._threads = [threading.Thread(target=self._watch)]
        self._threads += [threading.Thread(target=self._change, args=(name,)) for name in cluster.nodes]
        for thread in self._threads:
            thread.start()

    def stop(self) -> None:
        self._over.set()
        for thread in self._threads:
            thread.join()

    def pause(self, seconds: float) -> None:
        """Wait between two deaths. The clients slow down in the middle of a long pause."""
        self._over.wait(min(seconds, BURST_S))
        if seconds > 2 * BURST_S:
            self._burst.clear()
            self._over.wait(seconds - 2 * BURST_S)
            self._burst.set()
            self._over.wait(BURST_S)

    def _watch(self) -> None:
        while not self._over.wait(0.005):
            where = self.cluster.at_once("web")
            if where:
                self.twice.append(where)

    def _change(self, node: str) -> None:
        number = 0
        path = "//cluster_property_set[@id='cib-bootstrap-options']"
        while not self._over.wait(GAPS_S[0]):
            self._burst.wait(GAPS_S[1])
            number += 1
            name = f"change-{node}-{number}"
            with suppress(ApiError):
                self.cluster.call(
                    node,
                    "cib.apply",
                    30,
                    operation="create",
                    xpath=path,
                    xml=f'<nvpair id="{name}" name="{name}" value="1"/>',
                )
                self.acknowledged.append(name)


def disturb(cluster: Cluster, dice: random.Random, power: bool) -> None:
    """Kill a random process or a whole node. A node without vigild gets a new vigild instead."""
    name = dice.choice(sorted(cluster.nodes))
    node = cluster.nodes[name]
    part = dice.choice(["crm", "crm", "messaging", "messaging", "vigild", "policy", *(["power"] if power else [])])
    if node.process is None or node.process.poll() is not None:
        cluster.start(name)
    elif part == "power":
        cluster.crash(name)
    else:
        pid = _policy_of(node.pids()) if part == "policy" else node.pid_of(part)
        with suppress(ProcessLookupError):
            if pid is not None:
                os.kill(pid, signal.SIGKILL)


def _policy_of(pids: list[int]) -> int | None:
    for pid in pids:
        with suppress(OSError):
            if Path(f"/proc/{pid}/comm").read_text().strip() == "vigil-policy":
                return pid
    return None


def revive(cluster: Cluster) -> bool:
    """Start the nodes that are off. Return whether all nodes see each other."""
    for name, node in cluster.nodes.items():
        if node.process is None or node.process.poll() is not None:
            cluster.start(name)
    return all(cluster.online(name) == set(cluster.nodes) for name in cluster.nodes)


@pytest.mark.parametrize(
    ("nodes", "power", "seed"),
    [
        pytest.param(2, False, 1, marks=pytest.mark.extended),
        pytest.param(2, True, 2, marks=pytest.mark.extended),
        (3, True, 3),
    ],
)
def test_random_deaths_under_load(tmp_path: Path, nodes: int, power: bool, seed: int) -> None:
    dice = random.Random(seed)
    with Cluster(tmp_path / "cluster", nodes) as cluster:
        cluster.start()
        cluster.wait_online()
        cluster.apply("n1", OPTIONS, "modify", scope="crm_config", allow_create=True)
        cluster.apply("n1", POWER.replace("n1 n2", " ".join(cluster.nodes)), scope="resources")
        cluster.apply("n1", WEB, scope="resources")
        wait_for(lambda: len(cluster.running("web")) == 1, "web to be started")
        witness = Witness(cluster)
        try:
            until = time.monotonic() + DURATION_S
            while time.monotonic() < until:
                disturb(cluster, dice, power)
                witness.pause(dice.choice(PAUSES_S))
            witness.stop()
            wait_for(lambda: revive(cluster), "everybody to be back")
            cluster.wait_idle("n1")
            wait_for(lambda: len(cluster.running("web")) == 1, "web to be running")
            texts: set[str] = set()

            def agree() -> bool:
                texts.clear()
                with suppress(ApiError):
                    texts.update(cluster.call(name, "cib.query")["xml"] for name in cluster.nodes)
                    return len(texts) == 1
                return False

            wait_for(agree, "the members' copies of the CIB to be the same")
            # A change that half of the cluster accepted without quorum may have been set aside in a file. It is never
            # lost silently.
            kept = "".join(path.read_text() for path in cluster.folder.glob("n*/state/cib/aside/*.xml"))
            known = texts.pop() + kept
            lost = [name for name in witness.acknowledged if f'id="{name}"' not in known]
            assert lost == [] and len(witness.acknowledged) > 5
            assert witness.twice == []
            for word in ("CRITICAL", "Traceback", "gave no result", "differs from"):
                assert word not in cluster.logs()
        finally:
            witness.stop()
