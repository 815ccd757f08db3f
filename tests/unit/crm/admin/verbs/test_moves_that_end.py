"""What the review says about a move without a lifetime, and how the move of a primary ends."""

import time
from typing import Any

import pytest
from test_old_data import Paper, following

from crm.admin.commands.costs import Kind, sentences
from crm.admin.commands.resources import Move
from crm.admin.verbs.constraints.bans import read_bans
from crm.admin.verbs.resources import locate
from crm.cib.records import passing_moves
from crm.forecast.review.command import review
from crm.policy import inject
from crm.policy.constraints.move_ends import AGENTS_S
from crm.policy.replicas.records import MARIADB, REDIS
from crm.policy.schedule import ends_of_moves, schedule


def with_web(stickiness: int, more: str = "") -> tuple[Paper, str, str]:
    """Return a cluster, the node of its web server, and the other node."""
    paper = following(REDIS, f"primitive web ocf:vigil:Dummy meta resource-stickiness={stickiness}\n{more}")
    (place,) = locate(paper, "web")
    return paper, place.node, "n2" if place.node == "n1" else "n1"


def said(paper: Paper, move: Move, kind: Kind = Kind.MOVES_BACK) -> str:
    return sentences(review(move, paper).costs(frozenset((kind,))))


def left(paper: Paper) -> list[str]:
    paper.call("wait")
    return [each.constraint for each in read_bans(paper.cib, 0)]


@pytest.mark.parametrize("names_node", [True, False])
@pytest.mark.parametrize(
    ("stickiness", "more", "reason"),
    [
        (1, "", ""),
        (
            0,
            "primitive load ocf:vigil:Dummy meta priority=9\nlocation busy load 100: n2",
            "it has no resource-stickiness",
        ),
        (1, "location home web 100: n1", "home prefers n1"),
    ],
)
def test_the_review_says_why_a_service_would_move_back(
    stickiness: int, more: str, reason: str, names_node: bool
) -> None:
    paper, _, other = with_web(stickiness, more)
    text = said(paper, move := Move("web", other if names_node else None))
    assert text.startswith(f"web would move back at once, because {reason}.") if reason else not text
    assert not said(paper, Move("web", other, "forever"))
    paper.do(move)
    assert bool(left(paper)) == bool(reason)
    assert [each.node for each in locate(paper, "web")] == [other]
    assert "no-spare-node" not in paper.findings()


def test_a_second_move_replaces_one_that_holds() -> None:
    paper, home, _ = with_web(1, "location home web 100: n1")
    paper.do(Move("web"))
    paper.do(Move("web"))
    assert (left(paper), [each.node for each in locate(paper, "web")]) == ([], [home])


def test_a_move_away_is_refused_if_no_other_node_can_run_the_service() -> None:
    paper, _, _ = with_web(1, "location never web -inf: n2")
    assert said(paper, Move("web"), Kind.NO_MOVE) == "web cannot move, because no other node can run it now."


@pytest.mark.parametrize("move", [Move("datas"), Move("datas", "n2"), Move("datas", "n2", promoted=True)], ids=str)
@pytest.mark.parametrize("agent", [REDIS, MARIADB])
def test_a_primary_keeps_its_role_without_the_move(agent: str, move: Move) -> None:
    paper = following(agent)
    paper.set("n2", "master-data", "1")
    assert not said(paper, move)
    paper.do(move)
    assert (left(paper), paper.roles()) == ([], "n1 n2*")


def test_a_move_waits_for_the_agents_but_not_for_ever_and_not_for_a_lost_node() -> None:
    paper = following(REDIS)
    paper.set("n2", "master-data", "-INFINITY")
    paper.do(Move("datas", promoted=True), force=True)
    assert paper.roles() == "n1 n2"
    (move,) = passing_moves.read(paper.cib)
    assert schedule(paper.cib, int(time.time())).recheck_by == move.begin_s + AGENTS_S
    late = schedule(paper.cib, move.begin_s + AGENTS_S, masked=False)
    assert [each.change for each in late.summary.changes] == ["Promote"]
    assert ends_of_moves(late, masked=False).over == (move,)
    inject.node_down(paper.cib, "n2")
    assert (paper.roles(), left(paper)) == ("n1*", [])


def test_beside_an_older_node_a_move_also_has_an_end_in_time(monkeypatch: pytest.MonkeyPatch) -> None:
    paper, _, other = with_web(1, "location home web 100: n1")
    call = paper.call

    def with_older_node(method: str, /, **params: Any) -> Any:
        return {"releases": {"n2": "0.6.0"}} if method == "status" else call(method, **params)

    monkeypatch.setattr(paper, "call", with_older_node)
    paper.do(Move("web", other))
    (ban,) = read_bans(paper.cib, int(time.time()) + 3600)
    assert ban.passing and ban.expired
