"""The records of all nodes are grouped into stories.

A story has a title, ordered steps, and the downtime of services.
"""

from typing import Any

from crm.console.event_groups import stories

BEGIN = 1_800_000_000_000


def record(event: str, at_ms: int, cause: str, node: str = "n1", **more: Any) -> dict[str, Any]:
    return {"event": event, "time_ms": BEGIN + at_ms, "order": at_ms, "node": node, "cause": cause, **more}


LATE = "late-n2.1"
VIEW = "view-5.1"
FAILOVER = [
    record("peer_late", 600, LATE, peer="n2", silent_ms=600),
    record("peer_late", 602, LATE, "n3", peer="n2", silent_ms=600),
    record("peer_lost", 1000, VIEW, peer="n2", after=[LATE]),
    record("peer_lost", 1001, VIEW, "n3", peer="n2", after=[LATE]),
    record("fenced", 1500, VIEW, target="n2", action="off"),
    record("action_result", 1900, VIEW, "n3", resource="web", operation="start", rc=0, ok=True, exec_ms=300),
]


def test_a_failover_is_one_story_from_the_last_sign_of_life_on() -> None:
    (story,) = stories(FAILOVER)
    assert story.title == "n2 is lost"
    assert story.began_ms == BEGIN
    assert story.away_ms == 1900
    assert [step.at_ms for step in story.steps] == [0, 1000, 1500, 1600]
    assert story.steps[-1].took_ms == 300


def test_the_same_record_from_several_nodes_is_one_step() -> None:
    (story,) = stories(FAILOVER)
    assert story.steps[1].nodes == ("n1", "n3")


def test_stories_are_newest_first_and_omit_automatic_changes() -> None:
    changed = {"version": "0.2.0", "sections": ["nodes"], "on": "n1"}
    records = [
        record("cib_changed", 10, "cib-1", by="the cluster", **changed),
        record("cib_changed", 20, "cib-2", by="alice", **changed),
        record("cib_changed", 9000, "cib-3", by="bob", **changed),
    ]
    assert [story.cause for story in stories(records)] == ["cib-3", "cib-2"]


def test_records_without_a_cause_or_a_time_to_tell_are_left_out() -> None:
    assert stories([]) == []
    assert stories([record("dc", 1, "", dc="n1"), record("dc", 1, VIEW, dc="n1")]) == []
