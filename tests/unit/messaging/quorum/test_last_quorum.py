"""A node that starts alone knows whether it has the newest state, and never claims it wrongly after a crash."""

import itertools
import random

import pytest

from messaging.quorum.last_quorum import LastQuorum, Record, read_record, record_document
from messaging.types import Member, View, ViewId

NAMES = {1: "n1", 2: "n2", 3: "n3"}


def view(sequence: int, *members: int, quorate: bool = True) -> View:
    return View(ViewId(sequence, 1), tuple(Member(each, NAMES[each], 1) for each in members), frozenset(), quorate, "")


def newer(known: LastQuorum, *present: int) -> list[str]:
    found = known.describe(frozenset(present), NAMES)
    assert found is not None
    return list(found["may_be_newer"])


def test_only_the_node_that_went_on_alone_claims_the_newest_state() -> None:
    first, second = LastQuorum(1, None), LastQuorum(2, None)
    for node in (first, second):
        assert node.installed(view(1, 1, 2), 1000), "it must be on disk at once"
    assert not first.installed(view(2, 1), 2000), "a failover does not wait for the disk"
    assert newer(first, 1) == []
    assert newer(second, 2) == ["n1"]
    assert first.own is not None
    second.told(1, first.own)
    assert newer(second, 1, 2) == []


def test_a_view_without_quorum_changes_nothing() -> None:
    node = LastQuorum(1, None)
    node.installed(view(1, 1, 2), 1000)
    before = node.own
    assert not node.installed(view(2, 1, quorate=False), 2000)
    assert node.own == before
    assert LastQuorum(1, None).describe(frozenset({1}), NAMES) is None


def test_a_node_that_left_knows_that_the_other_went_on() -> None:
    node = LastQuorum(2, None)
    node.installed(view(1, 1, 2), 1000)
    node.leave()
    found = node.describe(frozenset({2}), NAMES)
    assert found is not None
    assert found["went_on"]
    assert node.installed(view(3, 1, 2), 3000), "its return must be on disk at once"
    node.installed(view(4, 2), 4000)
    node.leave()
    assert newer(node, 2) == [], "the last one to leave"


@pytest.mark.parametrize("seed", range(40))
def test_after_any_crash_the_members_present_never_miss_a_newer_state(seed: int) -> None:
    """Nodes come and go. Records that can wait may be lost in the crash, the others are on disk."""
    rng = random.Random(seed)
    nodes = {each: LastQuorum(each, None) for each in NAMES}
    disks: dict[int, Record | None] = dict.fromkeys(NAMES)
    wrote: frozenset[int] = frozenset(NAMES)
    """The members of the last quorate view. Only they have the newest state."""
    for sequence in range(1, 30):
        members = frozenset(rng.sample(sorted(NAMES), rng.randint(1, 3)))
        if not members & wrote:
            continue  # No view continues without a member of the last quorate view.
        wrote = members
        for each in members:
            if nodes[each].installed(view(sequence, *sorted(members)), sequence) or rng.random() < 0.5:
                disks[each] = nodes[each].own
    for present in itertools.chain.from_iterable(itertools.combinations(NAMES, size) for size in (1, 2, 3)):
        started = LastQuorum(present[0], disks[present[0]])
        for other in present[1:]:
            record = disks[other]
            if record is not None:
                started.told(other, record)
        found = started.describe(frozenset(present), NAMES)
        if found is not None and not found["may_be_newer"]:
            assert wrote & set(present), f"seed {seed}: {present} claim the newest state, which {set(wrote)} have"


def test_a_record_survives_the_disk_and_the_network() -> None:
    record = Record(ViewId(7, 2), frozenset({1, 2}), 1_700_000_000_000, left=True)
    assert read_record(record_document(record)) == record
