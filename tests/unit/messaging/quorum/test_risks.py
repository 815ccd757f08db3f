"""Risks to quorum at the next fault are reported in advance, and only if they are real."""

from dataclasses import replace

import pytest

from messaging.quorum import forecast, risks
from messaging.quorum.forecast import Standing
from messaging.quorum.votes import Rules


def cluster(count: int, rules: Rules, *, silent: frozenset[int] | None = None) -> Standing:
    standing = forecast.whole(dict.fromkeys(range(1, count + 1), 1), count, rules)
    return replace(standing, silent=frozenset(standing.votes) if silent is None else silent)


def found(standing: Standing, members: frozenset[int] | None = None, trouble: str = "no route") -> tuple[str, ...]:
    names = {node_id: f"n{node_id}" for node_id in standing.votes}
    return risks.find(standing, names, members or frozenset(standing.votes), trouble, [])


ARBITER = Rules(tie_breaker="arbiter")


@pytest.mark.parametrize(
    ("count", "members", "expected"),
    [
        (2, {1, 2}, "if a node is lost now"),
        (2, {1}, "loses its quorum without it"),
        (4, {1, 2, 3, 4}, "if 2 nodes are lost now"),
        (4, {1, 2, 3}, "if a node is lost now"),
        (32, set(range(1, 33)), "if 16 nodes are lost now"),
    ],
)
def test_a_silent_tie_breaker_is_a_risk_where_votes_can_be_even(count: int, members: set[int], expected: str) -> None:
    (text,) = found(cluster(count, ARBITER), frozenset(members))
    assert "the tie-breaker (arbiter) does not answer: no route" in text
    assert expected in text


@pytest.mark.parametrize("count", [3, 5])
def test_an_odd_number_of_votes_needs_no_tie_breaker(count: int) -> None:
    assert found(cluster(count, ARBITER)) == ()


def test_a_tie_breaker_with_votes_of_its_own_is_needed_in_odd_clusters_too() -> None:
    assert "if a node is lost now" in found(cluster(3, Rules(tie_breaker="qdisk", tie_breaker_votes=2)))[0]


def test_a_working_or_absent_tie_breaker_is_no_risk() -> None:
    assert found(cluster(2, ARBITER, silent=frozenset())) == ()
    assert found(cluster(2, Rules(two_node=True))) == ()


def test_one_node_without_its_tie_breaker_is_named() -> None:
    (text,) = found(cluster(2, ARBITER, silent=frozenset({2})), trouble="")
    assert "does not answer to n2" in text


def test_a_ping_target_that_no_node_reached_before_the_split_leaves_the_decision_to_fencing() -> None:
    standing = replace(cluster(2, Rules(tie_breaker="ping", tie_shared=True)), excused=True)
    assert "fencing alone decides" in found(standing)[0]
    assert [side.quorate for side in forecast.forecast(standing, [frozenset({1})])] == [True]


def test_a_forecast_promises_nothing_from_a_silent_arbiter() -> None:
    (side,) = forecast.forecast(cluster(2, ARBITER), [frozenset({1})])
    assert side.quorate is False
    one, other = forecast.forecast(cluster(2, ARBITER, silent=frozenset({1})), [frozenset({1}), frozenset({2})])
    assert (one.quorate, other.quorate) == (False, True)


def test_a_standing_survives_a_round_trip() -> None:
    standing = replace(cluster(4, ARBITER, silent=frozenset({3})), excused=True)
    assert forecast.read_standing(forecast.standing_document(standing)) == standing


def test_a_node_without_a_connection_for_messages_cannot_join() -> None:
    (text,) = risks.find(cluster(3, Rules()), {}, frozenset({1, 2}), "", ["n3"])
    assert text.startswith("n3 cannot join")


def test_a_removal_counts_only_on_evidence_that_is_there_before_it() -> None:
    """The members drop the vote while the node is still there, and an arbiter gives no evidence before a split."""
    four = forecast.whole(dict.fromkeys((1, 2, 3, 4), 1), 4, ARBITER)
    staying = frozenset({1, 2})
    assert forecast.keeps_quorum(four, staying).quorate, "a member that only leaves"
    assert forecast.keeps_quorum_without(four, staying, 3, evidence=False).quorate, "two of three votes"
    five = forecast.whole(dict.fromkeys((1, 2, 3, 4, 5), 1), 5, ARBITER)
    assert not forecast.keeps_quorum_without(five, staying, 3, evidence=False).quorate
    assert forecast.keeps_quorum_without(five, staying, 3, evidence=True).quorate
