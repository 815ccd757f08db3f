"""A change is confirmed only by reports of the present view, whatever the numbers of the views are."""

import pytest
from lxml import etree

from crm.cib.operations import Applied, Kind, Operation
from crm.cib.replication.own_requests import OwnRequests
from crm.cib.replication.replica_effects import GroupView, Reply
from crm.cib.replication.wire import Mark, Unsaved
from crm.cib.xml import Version

ME, PEER, ALONE = 1, 2, 50
BOTH = frozenset({ME, PEER})
either_number = pytest.mark.parametrize("joined", [ALONE - 1, ALONE + 1], ids=["lower", "higher"])


def enter(requests: OwnRequests, sequence: int, group: frozenset[int]) -> OwnRequests:
    requests.on_view(GroupView(sequence, ME, group, quorate=True))
    requests.group = group
    return requests


def alone() -> OwnRequests:
    return enter(OwnRequests(ME, "session"), ALONE, frozenset({ME}))


def change(requests: OwnRequests, mark: Mark) -> list[object]:
    requests.add(7, Operation(Kind.MODIFY, "<nodes/>"), automatic=False)
    result = Applied(etree.Element("cib"), Version(0, 2, 0), frozenset({"nodes"}), durable=True)
    return [*requests.applied(1, mark, result, doubt=None)]


@either_number
def test_a_write_of_the_last_view_confirms_no_change_of_this_one(joined: int) -> None:
    requests, mark = enter(alone(), joined, BOTH), Mark(joined, ME, 3)
    early = [
        *requests.acknowledged(ME, Mark(ALONE, ME, 9)),
        *change(requests, mark),
        *requests.acknowledged(PEER, mark),
    ]
    assert early == []
    assert requests.acknowledged(ME, mark) == [Reply(7, Version(0, 2, 0))]


@either_number
def test_a_change_of_the_last_view_is_confirmed_when_all_have_the_agreed_document(joined: int) -> None:
    requests, agreed = alone(), Mark(joined, ME, 0)
    assert change(requests, Mark(ALONE, ME, 9)) == []
    assert enter(requests, joined, BOTH).acknowledged(ME, agreed) == []
    assert requests.acknowledged(PEER, agreed) == [Reply(7, Version(0, 2, 0))]


@either_number
def test_a_disk_that_refused_in_the_last_view_counts_as_repaired_after_a_write(joined: int) -> None:
    requests = enter(alone(), joined, BOTH)
    requests.refused_by_disk(ME, Unsaved(Mark(ALONE, ME, 9), "read-only"))
    requests.acknowledged(ME, Mark(joined, ME, 0))
    assert requests.unsaved == {}
