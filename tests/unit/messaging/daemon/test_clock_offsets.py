"""Members whose clocks differ are named; a late message alone proves nothing."""

import pytest

from messaging.daemon.clock_offsets import TOLERATED_MS, ClockOffsets

NAMES = {1: "alpha", 2: "beta", 3: "gamma"}
NOW_MS = 1_800_000_000_000


def after(*offsets_ms: int) -> list[str]:
    """Return the report after messages from beta, whose clock was behind by these times."""
    clocks = ClockOffsets()
    for offset_ms in offsets_ms:
        clocks.told(2, NOW_MS - offset_ms, NOW_MS)
    return clocks.describe({1, 2}, NAMES)


@pytest.mark.parametrize(
    ("offset_ms", "words"),
    [
        (45_000, "beta is 45 s behind this node's"),
        (-45_000, "beta is 45 s ahead of this node's"),
        (3_600_000, "beta is 60 min behind"),
        (-2 * 3_600_000, "beta is 2 h ahead of"),
        (400 * 86_400_000, "beta is 400 days behind"),
    ],
)
def test_a_wrong_clock_is_named_with_its_difference(offset_ms: int, words: str) -> None:
    (text,) = after(offset_ms, offset_ms)
    assert words in text
    assert text.endswith("chronyc makestep")


@pytest.mark.parametrize(
    "offsets_ms", [(), (9000,), (0, 9000), (9000, 20), (9000, 9000, 0), (TOLERATED_MS, TOLERATED_MS)]
)
def test_a_late_message_or_a_corrected_clock_is_no_difference(offsets_ms: tuple[int, ...]) -> None:
    assert after(*offsets_ms) == []


def test_only_members_are_compared() -> None:
    clocks = ClockOffsets()
    for _ in range(2):
        clocks.told(3, 0, NOW_MS)
    assert clocks.describe({1, 2}, NAMES) == []


def test_members_with_the_same_difference_share_a_sentence() -> None:
    """On the node with the wrong clock, all others are different."""
    clocks = ClockOffsets()
    for peer in (2, 3, 2, 3):
        clocks.told(peer, NOW_MS + 90_000, NOW_MS)
    (text,) = clocks.describe({1, 2, 3}, NAMES)
    assert text.startswith("the clocks of beta, gamma are 90 s ahead of this node's: ")
