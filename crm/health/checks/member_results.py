"""Keeps the results of all members. They are in memory only, so they wake no policy engine and cause no write.

Members send ages and no times, because their clocks may differ.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import asdict
from typing import Any, Final

from agents.checks.check import Result
from agents.checks.node_comparison import ABSENT, LISTED
from crm.health.checks.check_schedule import INSPECTED, CheckSchedule, Key

Row = Mapping[str, Any]
"""One check of one member, in JSON values."""
_OF_APPLICATIONS: Final = ("settings", "settings_since_s", "written", "contents", "chosen", "generated", "has_drbd")
_OF_WRITES: Final = ("follows", "dispensable", "observed_s")
_OF_UNITS: Final = ("runs_s", "unordered", "containers", "project_folder", "versions", "read")
_OF_FIREWALLS: Final = ("forwarded", "own", "open_on", "silence")


def rows_of(rounds: CheckSchedule, now_ms: int) -> list[Row]:
    return [
        {
            "kind": kind,
            "subject": subject,
            "checked": entry.is_checked,
            "age_s": (now_ms - entry.at_ms) // 1000,
            "limit_s": entry.limit_ms // 1000,
            **({"occasion": entry.occasion} if kind in INSPECTED else {}),
            "obstacles": list(map(asdict, entry.result.obstacles)),
            **{name: getattr(entry.result, name) for name in ("shared", "files", "listens", "answered")},
            **({"written": entry.result.written} if entry.result.written else {}),
            **({} if entry.result.udp is None else {"udp": entry.result.udp}),
            **{name: value for name in (*_OF_FIREWALLS, *_OF_UNITS) if (value := getattr(entry.result, name))},
            **{name: getattr(entry.result, name) for name in _OF_WRITES if entry.result.writers},
            **{
                name: getattr(entry.result, name)
                for name in _OF_APPLICATIONS
                if entry.result.settings_since_s is not None
            },
        }
        for (kind, subject), entry in rounds.entries.items()
    ]


class MemberResults:
    def __init__(self) -> None:
        self._rows: dict[str, dict[Key, Row]] = {}
        self._posted_ms: dict[str, int] = {}

    @property
    def members(self) -> Collection[str]:
        """The members that have posted their checks."""
        return self._rows.keys()

    def post(self, member: str, rows: Sequence[Row], now_ms: int) -> None:
        self._rows[member] = {(each["kind"], each["subject"]): each for each in rows}
        self._posted_ms[member] = now_ms

    def keep(self, members: Collection[str]) -> None:
        self._rows = {name: rows for name, rows in self._rows.items() if name in members}

    def results(self, key: Key, members: Collection[str]) -> Iterator[Result]:
        return (Result.of(rows[key]) for name, rows in self._rows.items() if name in members and key in rows)

    def described(self, now_ms: int) -> dict[str, list[Row]]:
        """Return the rows for clients. Numbers replace the digests, from which one could guess a password."""
        numbers = {each: each for each in (ABSENT, LISTED, "0")}

        def numbered(digests: Mapping[str, str]) -> dict[str, str]:
            return {
                path: " ".join(numbers.setdefault(each, str(len(numbers))) for each in text.split())
                for path, text in digests.items()
            }

        def shown(row: Row, since_s: int) -> Row:
            hidden = {name: numbered(row[name]) for name in ("files", "contents") if name in row}
            if "settings" in row:
                hidden["settings"] = numbered(self._unequal(row))
            return {**row, "age_s": row["age_s"] + since_s, **hidden}

        return {
            name: [shown(each, (now_ms - self._posted_ms[name]) // 1000) for each in rows.values()]
            for name, rows in sorted(self._rows.items())
        }

    def _unequal(self, row: Row) -> dict[str, str]:
        """Return the settings of a row without those that are equal everywhere. They would fill each status."""
        alike = (rows.get((row["kind"], row["subject"]), {}) for rows in self._rows.values())
        others = [each["settings"] for each in alike if "settings" in each and each["settings"] != row["settings"]]
        marks = row["settings"].items() if others else ()
        return {path: mark for path, mark in marks if mark == LISTED or any(each.get(path) != mark for each in others)}
