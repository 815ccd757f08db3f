"""A fencing explains only the absence that it belongs to, at every member."""

from collections.abc import Awaitable, Callable

import pytest
from test_fence_members import Cluster, cib, play

from crm.api.status_answer import FenceRequest
from crm.core.controller.status import NodeState
from crm.core.events import words
from crm.health import absence
from crm.health.status.model import ClusterStatus, NodeStatus
from crm.health.status.verdict import why_absent

FENCED, CONFIRMED = "n2 is offline: it was fenced", "n2 is offline: somebody has confirmed that it is off"
UNEXPLAINED = "n2 is offline"
DONE = FenceRequest("n2", "off", "done", "test", "power", "", 930, 931)


def sentence(history: list[FenceRequest], node: str = "n2", state: str = "offline") -> str:
    status = ClusterStatus("c", "n1", True, "n1", True, "", "", "", "", 0, fencing=tuple(history))
    return why_absent(status, NodeStatus(node, node, "", state))


def history(cluster: Cluster, member: int = 1) -> list[FenceRequest]:
    return list(map(FenceRequest.decode, cluster.fencing[member].history()))


async def take(cluster: Cluster, step: str) -> None:
    match step:
        case "leave":
            cluster.see(1, 3, life=cluster.lived)
        case "boot":
            cluster.see(1, 2, 3, life=cluster.lived + 1)
        case "reconnect":
            cluster.see(1, 2, 3, life=cluster.lived)
        case "off" | "on":
            cluster.fence(1, "n2", step, token=len(cluster.answers[1]) + 1)
        case "confirm":
            cluster.fencing[1].confirm("n2", "root")
        case "restart-n3":
            cluster.see(1, life=cluster.lived)
            cluster.restart(3)
            cluster.see(1, 3, life=cluster.lived)
    await cluster.settle()


def story(steps: str, check: Callable[[Cluster], None]) -> Callable[[Cluster], Awaitable[None]]:
    async def scene(cluster: Cluster) -> None:
        for step in steps.split():
            await take(cluster, step)
        check(cluster)

    return scene


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ("leave off", FENCED),
        ("leave off boot leave", UNEXPLAINED),
        ("leave off boot leave off", FENCED),
        ("leave off on", FENCED),
        ("leave on", UNEXPLAINED),
        ("leave confirm", CONFIRMED),
        ("leave confirm reconnect leave", UNEXPLAINED),
        ("leave off boot leave confirm", CONFIRMED),
        ("leave off restart-n3", FENCED),
        ("leave off boot leave restart-n3", UNEXPLAINED),
        ("leave confirm reconnect leave restart-n3", UNEXPLAINED),
    ],
)
def test_all_members_name_only_the_fencing_since_the_last_return(steps: str, expected: str) -> None:
    said: list[str] = []
    play(cib(), story(steps, lambda cluster: said.extend(sentence(history(cluster, each)) for each in (1, 3))))
    assert said == [expected, expected]


def test_the_confirmation_for_a_remote_node_ends_with_its_next_connection() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.fencing[1].confirm("r1", "root")
        cluster.fencing[1].news.on_status([NodeState("r1", "r1", False, remote=True, fenced=True)])
        assert "confirmed" in sentence(history(cluster), "r1")
        cluster.fencing[1].news.on_status([NodeState("r1", "r1", True, remote=True, fenced=False)])
        assert sentence(history(cluster), "r1") == "r1 is offline"

    play(cib(), scene)


def test_a_node_that_has_to_be_fenced_again_is_not_called_fenced() -> None:
    assert sentence([DONE], state="UNCLEAN") == "n2 is lost"


def test_the_failures_of_an_earlier_absence_do_not_count() -> None:
    failed = DONE.changed(outcome="failed")
    assert absence.requests_for([failed.changed(outdated=True), failed], "n2") == [failed]


def test_the_event_of_a_confirmation_does_not_say_fenced() -> None:
    record = {"event": "fenced", "target": "n2", "action": "off", "text": "n2 is off on the word of root"}
    assert words.sentence(record) == "n2 is off on the word of root"
