"""The conditions under which a change accepted by a group of crms counts as accepted with quorum."""

import pytest

from crm.core.controller.membership import speaks_for_all
from messaging.types import Member, View, ViewId


@pytest.mark.parametrize(
    ("members", "group", "quorate", "votes", "counts"),
    [
        ((1, 2, 3), (1, 2, 3), True, (1, 1, 1), True),
        ((1, 2, 3), (1, 2), True, (1, 1, 1), True),
        ((1, 2, 3), (1,), True, (1, 1, 1), False),
        ((1, 2), (1,), True, (1, 1, 1), False),
        ((1, 2), (1, 2), True, (1, 1, 1), True),
        ((1,), (1,), True, (1, 1), True),
        ((1, 2), (1,), True, (1, 1), False),
        ((1,), (1,), False, (1, 1, 1), False),
        ((1, 2, 3), (2, 3), True, (3, 1, 1), False),
        ((1, 2, 3), (1,), True, (3, 1, 1), True),
    ],
    ids=[
        "all",
        "a majority of crms",
        "one crm of three in a quorate view",
        "one crm of two members",
        "every crm of the members",
        "half of two nodes that may go on",
        "one crm beside a member without",
        "no quorum",
        "two crms of three with fewer votes than the third",
        "one crm of three with most of the votes",
    ],
)
def test_a_subset_of_the_crms_of_a_quorate_view_needs_a_majority_of_all_votes(
    members: tuple[int, ...], group: tuple[int, ...], quorate: bool, votes: tuple[int, ...], counts: bool
) -> None:
    everybody = tuple(Member(number, f"n{number}", 1) for number in members)
    view = View(ViewId(1, 1), everybody, frozenset(group), quorate, "")
    names = {f"n{number}": count for number, count in enumerate(votes, 1)}
    assert speaks_for_all(view, names) is counts


@pytest.mark.parametrize(
    ("nodes", "members", "unsaved", "counts"),
    [
        (3, 3, {1}, True),
        (3, 3, {1, 3}, False),
        (3, 2, {1}, False),
        (5, 4, {2}, True),
        (5, 3, {2}, False),
        (2, 2, {2}, False),
    ],
)
def test_members_that_may_forget_the_view_do_not_count(
    nodes: int, members: int, unsaved: set[int], counts: bool
) -> None:
    present = tuple(Member(number, f"n{number}", 1) for number in range(1, members + 1))
    view = View(ViewId(1, 1), present, frozenset(range(1, members + 1)), True, "")
    votes = {f"n{number}": 1 for number in range(1, nodes + 1)}
    assert speaks_for_all(view, votes, frozenset(unsaved)) is counts
