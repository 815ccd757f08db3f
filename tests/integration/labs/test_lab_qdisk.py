"""Two machines that share a quorum disk: whatever happens to one, exactly one side goes on and serves.

All nodes see the disk unless a test breaks it, also when the network between them is cut. Each lab goes through
several faults, so that each fault meets the state that the previous one left.
"""

import re
import time
from collections.abc import Callable

import pytest
from conftest import LabCluster, web_service

from crm.shell.lab import cluster
from crm.shell.lab.layout import TieBreaker

pytestmark = pytest.mark.needs("namespaces")
MakeLab = Callable[..., LabCluster]


@pytest.fixture
def web(make_lab: MakeLab) -> LabCluster:
    """Provide two nodes with a quorum disk, a power switch and a running service."""
    made = make_lab(tie_breaker=TieBreaker.QDISK)
    made.configure(web_service(made.lab, action="off"))
    made.watch()
    made.first_answer(0.0)
    made.wait_idle("n1")
    return made


def master(made: LabCluster) -> str:
    """Return the node that reports evidence from the quorum disk."""
    found: list[str] = []

    def said() -> bool:
        # The nodes are asked one after the other, and the role may move in between. So a node counts only if it still
        # has evidence after the other node has answered.
        first, second = ([node for node in made.lab.nodes if quorum_of(made, node).get("evidence")] for _ in range(2))
        found[:] = [node for node in first if node in second]
        assert len(found) < 2, "both nodes have evidence"
        return len(found) == 1 and len(second) == 1

    made.wait(said, "nobody is master on the quorum disk")
    return found[0]


def quorum_of(made: LabCluster, node: str) -> dict[str, object]:
    try:
        with cluster.api(made.lab, node, timeout_s=5.0) as client:
            answer: dict[str, object] = client.call("messaging.query", name="quorum")
            return answer
    except cluster.ApiError:
        return {}


def wait_fenced(made: LabCluster, victim: str, since: float) -> None:
    made.wait(lambda: bool(made.fenced_since(since)), f"{victim} was not fenced")
    made.wait_idle(made.other(victim))
    assert set(made.fenced_since(since)) == {victim}


def come_back(made: LabCluster, node: str) -> None:
    made.ask("heal")
    made.ask("power-on", node=node)
    made.wait(lambda: made.online() == set(made.lab.nodes), f"{node} has not rejoined")
    made.wait_idle(made.other(node))


def views_of(made: LabCluster, node: str) -> list[str]:
    text = made.lab.log(node).read_text(errors="replace")
    return re.findall(r"messaging INFO view [\d.]+: (.*)", text)


def quorate_alone(made: LabCluster, node: str) -> bool:
    members, _, rest = views_of(made, node)[-1].partition(";")
    return members.split() == [node] and rest.startswith(" quorate:")


def test_when_either_node_dies_the_other_is_quorate_and_serves(web: LabCluster) -> None:
    for victim in (master(web), web.other(master(web)), master(web)):
        survivor = web.other(victim)
        at = web.ask("crash", node=victim)["at"]
        web.wait(lambda s=survivor: quorate_alone(web, s), "it does not go on alone")  # type: ignore[misc]
        wait_fenced(web, victim, at)
        web.first_answer(time.time(), by=survivor)
        assert master(web) == survivor
        come_back(web, victim)


def test_a_node_with_a_cut_cable_gives_up_the_disk_and_only_the_other_continues(web: LabCluster) -> None:
    for cut_the_master in (False, True):
        first = master(web)
        winner = web.other(first) if cut_the_master else first
        loser = web.other(winner)
        cut = web.ask("partition", nodes=[loser])["at"]
        wait_fenced(web, loser, cut)
        web.ask("heal")
        web.first_answer(time.time(), by=winner)
        alone = [view for view in views_of(web, loser) if len(view.split(";")[0].split()) == 1]
        assert not [view for view in alone[-1:] if "; quorate:" in view], f"{loser} claimed quorum: {alone}"
        come_back(web, loser)


def test_a_paused_node_is_replaced_and_claims_nothing_when_it_resumes(web: LabCluster) -> None:
    for victim in (master(web), web.other(master(web))):
        survivor = web.other(victim)
        at = web.ask("pause", node=victim)["at"]
        wait_fenced(web, victim, at)
        web.first_answer(time.time(), by=survivor)
        web.ask("resume", node=victim)
        assert master(web) == survivor
        come_back(web, victim)


@pytest.mark.extended
def test_a_master_that_is_stopped_or_whose_messaging_is_killed_costs_the_other_no_quorum(make_lab: MakeLab) -> None:
    made = make_lab(tie_breaker=TieBreaker.QDISK)
    made.configure("property stonith-enabled=false\n")
    first = master(made)
    second = made.other(first)
    before = len(views_of(made, second))
    made.ask("power-off", node=first)
    made.wait(lambda: len(views_of(made, second)[-1].split(";")[0].split()) == 1, "no view alone")
    assert not [view for view in views_of(made, second)[before:] if "; quorate:" not in view]
    assert master(made) == second
    come_back(made, first)
    made.kill(second, "messaging")
    made.wait(lambda: master(made) in made.lab.nodes, "nobody takes over")
    # The node may return before its old incarnation counts as dead. Then the other node is alone without evidence for
    # some milliseconds.
    made.wait(lambda: views_of(made, first)[-1].startswith("n1 n2; quorate:"), "they do not find together")


@pytest.mark.extended
def test_without_fencing_the_node_that_lost_is_evicted_and_stands_alone_until_it_is_heard_again(
    make_lab: MakeLab,
) -> None:
    made = make_lab(tie_breaker=TieBreaker.QDISK)
    made.configure("property stonith-enabled=false\n")
    winner = master(made)
    loser = made.other(winner)
    made.ask("partition", nodes=[loser])
    made.wait(lambda: quorum_of(made, loser).get("quorate") is False, f"{loser} still claims quorum")
    made.wait(lambda: quorum_of(made, winner).get("quorate") is True, f"{winner} does not go on")
    made.wait(
        lambda: f"node {winner} has evicted this node" in made.lab.log(loser).read_text(errors="replace"),
        f"{loser} has not found the mark against it",
    )
    made.ask("heal")
    made.wait(lambda: made.online() == {"n1", "n2"}, "they do not find together")
    made.wait(lambda: all(quorum_of(made, node).get("quorate") for node in made.lab.nodes), "no quorum")

    def mark() -> object:
        detail = quorum_of(made, loser).get("evidence_detail")
        return detail.get("evicted_by") if isinstance(detail, dict) else None

    made.wait(lambda: mark() == "", "the mark stays")


def disk_error(made: LabCluster, node: str) -> bool:
    detail = quorum_of(made, node).get("evidence_detail")
    return isinstance(detail, dict) and bool(detail.get("error"))


@pytest.mark.needs("root", "loop devices", "/dev/fuse")
@pytest.mark.parametrize("fault", ["hang", pytest.param("fail", marks=pytest.mark.extended)])
def test_a_disk_that_breaks_in_operation_harms_nobody_and_the_node_that_has_it_wins(
    make_lab: MakeLab, fault: str
) -> None:
    made = make_lab(tie_breaker=TieBreaker.QDISK, forgetting_disks=True)
    made.configure(web_service(made.lab, action="off"))
    made.watch()
    made.first_answer(0.0)
    made.wait_idle("n1")
    server = made.server()

    made.ask("quorum-disk", fault=fault)
    made.wait(lambda: all(disk_error(made, node) for node in made.lab.nodes), "the fault is not noticed")
    made.wait(lambda: not any(quorum_of(made, node)["evidence"] for node in made.lab.nodes), "a node stays master")
    assert all(quorum_of(made, node)["quorate"] for node in made.lab.nodes)
    made.ask("quorum-disk", fault="resume")

    loser = master(made)
    winner = made.other(loser)
    made.ask("quorum-disk", fault=fault, node=loser)
    made.wait(lambda: disk_error(made, loser) and master(made) == winner, "the other node does not become master")
    assert made.server() == server and not made.fenced_since(0)

    at = made.ask("crash", node=loser)["at"]
    wait_fenced(made, loser, at)
    made.first_answer(time.time(), by=winner)


@pytest.mark.extended
@pytest.mark.needs("root", "loop devices", "/dev/fuse")
def test_the_last_node_needs_no_disk_after_it_has_fenced_the_other_one(make_lab: MakeLab) -> None:
    made = make_lab(tie_breaker=TieBreaker.QDISK, forgetting_disks=True)
    made.configure(web_service(made.lab, action="off"))
    made.watch()
    made.first_answer(0.0)
    wait_fenced(made, "n2", made.ask("crash", node="n2")["at"])
    made.wait_idle("n1")
    made.ask("quorum-disk", fault="fail")
    made.wait(lambda: disk_error(made, "n1") and not quorum_of(made, "n1")["evidence"], "n1 stays master")
    made.wait_idle("n1")
    assert quorum_of(made, "n1")["quorate"]
    made.first_answer(time.time(), by="n1")


@pytest.mark.extended
@pytest.mark.needs("root", "loop devices", "/dev/fuse")
@pytest.mark.parametrize("fault", ["hang", "fail"])
def test_after_a_split_without_the_disk_nobody_is_fenced_until_one_node_has_it_again(
    make_lab: MakeLab, fault: str
) -> None:
    made = make_lab(tie_breaker=TieBreaker.QDISK, forgetting_disks=True)
    made.configure(web_service(made.lab, action="off"))
    made.watch()
    made.first_answer(0.0)
    made.ask("quorum-disk", fault=fault)
    made.wait(lambda: not any(quorum_of(made, node)["evidence"] for node in made.lab.nodes), "a node stays master")
    at = made.ask("partition", nodes=["n1"])["at"]
    made.wait(lambda: not any(quorum_of(made, node)["quorate"] for node in made.lab.nodes), "a half claims quorum")
    assert not made.fenced_since(at)
    made.ask("quorum-disk", fault="resume", node="n2")
    wait_fenced(made, "n1", at)
    made.first_answer(time.time(), by="n2")
