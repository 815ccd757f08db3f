"""The availability report agrees with a client that asks the service all the time, under random faults.

`VIGIL_AVAILABILITY_SEED` and `VIGIL_AVAILABILITY_ROUNDS` give other and longer runs. `pytest -s` prints the figures.
"""

# ruff: noqa: T201  (the figures of the manual)

import os
import random
import shutil
import signal
import time
from bisect import bisect_left
from collections.abc import Callable
from itertools import pairwise

import pytest
from conftest import LabCluster, web_service

from crm.health.availability import record
from crm.health.availability import report as availability
from crm.health.availability.from_events import Span, State
from crm.shell.cluster import backup_file
from crm.shell.lab import cluster

pytestmark = [pytest.mark.extended, pytest.mark.needs("namespaces"), pytest.mark.integration]

SEED = int(os.environ.get("VIGIL_AVAILABILITY_SEED", "1"))
ROUNDS = int(os.environ.get("VIGIL_AVAILABILITY_ROUNDS", "1"))
STEADY_ANSWERS = 40
"""Number of answers between two faults."""


def now_ms() -> int:
    return int(time.time() * 1000)


def report(made: LabCluster, node: str, since_ms: int, until_ms: int = 0) -> list[Span]:
    with cluster.api(made.lab, node) as client:
        return [span for row in availability.read(client, ["web"], since_ms, until_ms).rows for span in row.spans]


def states(spans: list[Span], moments: list[int]) -> list[State]:
    return [next(span.state for span in spans if span.begin_ms <= at < span.end_ms) for at in moments]


def steady(made: LabCluster) -> int:
    """Wait until the service has answered for a while in an idle cluster. Return the time of one answer."""
    made.wait_formed()
    made.server()
    made.wait_idle("n1")
    begun = time.time()
    made.wait(lambda: len(made.answers(begun)) >= STEADY_ANSWERS, "the service does not answer")
    return int(made.answers(begun)[STEADY_ANSWERS // 4][0] * 1000)


def kill_service(made: LabCluster, node: str) -> None:
    for pid in made.pids_of(node)["web"]:
        os.kill(pid, signal.SIGKILL)
    made.wait(lambda: "operation-failed" in made.crm(node, "status", "--json", check=False).stdout, "nothing failed")


def stop_service(made: LabCluster, node: str) -> None:
    made.crm(node, "--wait", "resource", "stop", "web", "--reason", "CHG-7")
    made.crm(node, "--wait", "resource", "start", "web")


def standby(made: LabCluster, node: str) -> None:
    made.crm(made.other(node), "--wait", "node", "standby", node, "reboot")
    made.crm(node, "--wait", "node", "online", node)


def replace_node(made: LabCluster, node: str) -> None:
    made.ask("crash", node=node)
    made.first_answer(time.time(), by=made.other(node))
    made.wait_idle(made.other(node))
    shutil.rmtree(made.lab.state_dir(node))
    made.lab.state_dir(node).mkdir()
    made.ask("power-on", node=node)


def cut_all_power(made: LabCluster, node: str) -> None:
    for action in ("crash", "power-on"):
        for each in (made.other(node), node):
            made.ask(action, node=each)


def stop_cluster(made: LabCluster, node: str) -> None:
    for each in (made.other(node), node):
        made.crm(each, "--force", "cluster", "stop")
    for each in made.lab.nodes:
        made.ask("start-vigild", node=each)


FAULTS: dict[Callable[[LabCluster, str], None], tuple[State, str]] = {
    kill_service: (State.DOWN, "of web failed"),
    stop_service: (State.DOWN, "CHG-7"),
    standby: (State.DOWN, "was put on standby"),
    replace_node: (State.DOWN, "was lost"),
    cut_all_power: (State.UNKNOWN, ""),
    stop_cluster: (State.DOWN, "shut down"),
}
"""The state that each fault causes, and words of its reason."""


def test_the_report_has_the_outages_that_a_client_saw(make_lab: Callable[..., LabCluster]) -> None:
    made = make_lab()
    made.configure(web_service(made.lab))
    made.watch(interval_ms=50)
    faults = random.Random(SEED).sample(list(FAULTS) * ROUNDS, len(FAULTS) * ROUNDS)
    served = [steady(made)]
    for fault in faults:
        for node in made.lab.nodes:
            report(made, node, served[0])  # Else a power cut could take the answer in `served` with it.
        fault(made, made.server())
        served.append(steady(made))
    for node in made.lab.nodes:
        for log in (made.lab.state_dir(node) / "events").iterdir():
            log.unlink()

    end_ms = now_ms()
    spans = report(made, "n1", served[0], end_ms)
    answers = [int(at * 1000) for at, _ in made.answers()]
    print_figures(spans, answers)
    assert report(made, "n2", served[0], end_ms) == spans
    assert set(states(spans, served)) == {State.UP}
    for fault, (begin_ms, until_ms) in zip(faults, pairwise(served), strict=True):
        state, words = FAULTS[fault]
        found = [span for span in spans if begin_ms < span.begin_ms < until_ms and span.state is state]
        assert any(words in span.why.text for span in found), (fault.__name__, spans)
        if fault in (replace_node, cut_all_power, stop_cluster):  # No pause of a busy machine is as long as these.
            silence = max(
                pairwise(at for at in answers if begin_ms <= at <= until_ms), key=lambda ends: ends[1] - ends[0]
            )
            assert states(spans, [sum(silence) // 2]) != [State.UP], (fault.__name__, silence, spans)

    file = made.lab.shared / "backup"
    made.crm("n1", "cluster", "backup", str(file), "--password-file", "-", text="long enough\n")
    saved = record.decode(backup_file.unpack(file.read_bytes(), "long enough")["availability"])
    moments = [span.begin_ms for span in spans]
    assert states(record.spans(saved)["web"], moments) == states(spans, moments)


def print_figures(spans: list[Span], answers: list[int]) -> None:
    """Print for how long report and client agree. A tenth of a second counts as served if an answer is near it."""
    moments = list(range(spans[0].begin_ms, spans[-1].end_ms, 100))
    near = [bisect_left(answers, at - 150) < bisect_left(answers, at + 150) for at in moments]
    pairs = list(zip(states(spans, moments), near, strict=True))
    for state in (State.UP, State.DOWN, State.UNKNOWN):
        print(
            f"{state}: answered for {pairs.count((state, True)) / 10} s, silent for {pairs.count((state, False)) / 10} s"
        )
    for span in spans:
        print(span.state, span.length_ms, span.why.text)
