"""Which versions may go to the bin, and which are set aside for a person."""

import pytest

from agents.storage.mirror import keeping
from agents.storage.mirror.keeping import Found
from agents.storage.mirror.rules import Row

ROW = Row("stamp", 10, 100.0, "term", 5)
RECEIVED = Found("stamp", 10, 100.0, ROW)
STAMPED = RECEIVED._replace(stamp="another")
RENAMED = STAMPED._replace(row=None, row_before_rename=ROW)
EXAMPLES = {
    "as it was received": (RECEIVED, True),
    "made on the spare": (RECEIVED._replace(row=None), False),
    "edited": (STAMPED._replace(size=11, mtime=200.0), False),
    "edited, with its old size and time": (STAMPED, False),
    "unlocked after a failed attempt": (STAMPED._replace(has_failed=True), True),
    "unlocked and edited": (STAMPED._replace(has_failed=True, mtime=200.0), False),
    "another name of it is in the bin": (STAMPED._replace(names=2), True),
    "edited through another name": (STAMPED._replace(names=2, size=11), False),
    "renamed on the spare": (RENAMED, True),
    "renamed over a file that the source has had": (
        RENAMED._replace(row=ROW, row_before_rename=ROW._replace(tick=9)),
        False,
    ),
}


@pytest.mark.parametrize("example", EXAMPLES)
def test_only_a_version_that_the_source_has_had_goes_to_the_bin(example):
    found, may_go = EXAMPLES[example]
    assert keeping.may_go_to_bin(found, {"term": 5}, was_leading=False) is may_go


@pytest.mark.parametrize("history", [{}, {"term": 4}, {"other": 9}])
def test_nothing_goes_to_the_bin_that_is_later_than_the_history_of_the_source(history):
    assert not any(keeping.may_go_to_bin(found, history, was_leading=False) for found, _ in EXAMPLES.values())


def test_a_rename_on_a_crashed_source_is_the_work_of_the_application():
    assert not keeping.may_go_to_bin(RENAMED, {"term": 5}, was_leading=True)
    assert keeping.may_go_to_bin(RECEIVED, {"term": 5}, was_leading=True)
