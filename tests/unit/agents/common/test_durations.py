"""The parser of durations is strict for user input, and as loose as Pacemaker for a CIB."""

import pytest

from agents.common.durations import iso_seconds, loosely, milliseconds


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        *(
            ("7", 7_000),
            ("7s", 7_000),
            ("250 ms", 250),
            ("3 Minutes", 180_000),
            ("2hr", 7_200_000),
            ("PT1H2M", 3_720_000),
        ),
        *(("1.5s", 1_000), ("3000us", 3), ("", None), (None, None), ("2month", None), ("-4s", None), ("4d", None)),
    ],
)
def test_user_input_needs_a_known_unit(text: str | None, expected: int | None) -> None:
    assert milliseconds(text) == expected


def test_fractions_and_days_count_where_they_are_asked_for() -> None:
    assert milliseconds("0.25s", fractions=True) == 250
    assert milliseconds("1.5min", fractions=True) == 90_000
    assert milliseconds("4d", days=True) == 4 * 86_400_000


@pytest.mark.parametrize(
    ("text", "expected"), [("2month", 120_000), ("-4s", -4_000), ("8 sheep", 8_000), ("4d", None), ("s", None)]
)
def test_a_configuration_is_read_as_loosely_as_pacemaker_reads_it(text: str, expected: int | None) -> None:
    assert loosely(text) == expected


@pytest.mark.parametrize("text", ["P", "P5", "PT5", "5M", "P1X", ""])
def test_an_invalid_iso_duration_is_not_parsed(text: str) -> None:
    assert iso_seconds(text) is None
