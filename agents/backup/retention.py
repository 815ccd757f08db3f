"""Decides which backups stay (sans-I/O).

Theory of operation. Each service is judged alone, and all ages count from its newest backup. So a service that is no
longer backed up loses nothing. restic's own policy cannot do this: a backup is several snapshots, and an emptied
service must not push its last good backup out.
"""

import re
import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final

from agents.backup.layout import FORMAT, SHORT, Backup, Reason, Snapshot, list_backups

DEFAULT: Final = "hourly=48 daily=30 monthly=12"
DAY_S: Final = 24 * 3600
ALL_S: Final = DAY_S
"""All backups of this age stay."""
ORDERED_S: Final = 30 * DAY_S
"""For so long those stay that a person, an update or a restore has ordered."""
LOOSE_S: Final = 8 * DAY_S
"""A younger snapshot without a backup may belong to one that is still being made."""
SHRUNK: Final = 2
"""Data have shrunk if they were so many times as large."""
STEP: Final = 1.1
"""Of the backups from before that, those stay that are so many times as large as all later ones."""
_PERIODS: Final = {"hourly": "%F %H", "daily": "%F", "weekly": "%G %V", "monthly": "%Y %m", "yearly": "%Y"}


def parse(text: str) -> dict[str, int]:
    """Return the counts in words such as `daily=30`. Raise ValueError."""
    found = [re.fullmatch(rf"({'|'.join(_PERIODS)})=([0-9]{{1,4}})", each) for each in text.replace(",", " ").split()]
    if not found or not all(found):
        raise ValueError(f"keep is {text!r}; expected words such as {DEFAULT}, or weekly and yearly")
    return {each[1]: int(each[2]) for each in found if each}


def before_shrinking(backups: Sequence[Backup]) -> set[str]:
    """Return the last backups of a service that had far more data than its newest one. The oldest is the first."""
    found = set()
    for sizes in ([each.files for each in backups], [each.size for each in backups]):
        largest = 0
        for backup, size in zip(reversed(backups), reversed(sizes), strict=True):
            if size > SHRUNK * sizes[-1] and size > STEP * largest:
                found.add(backup.id)
                largest = size
    return found


def choose_kept(backups: Sequence[Backup], counts: Mapping[str, int]) -> set[str]:
    """Return the ids that stay among the backups of one service."""
    ages = ((each, backups[-1].time_s - each.time_s) for each in backups)
    kept = {each.id for each, age_s in ages if age_s <= (ALL_S if each.reason == Reason.SCHEDULE else ORDERED_S)}
    for period, count in counts.items():
        last = {time.strftime(_PERIODS[period], time.localtime(each.time_s)): each.id for each in backups}
        kept.update(list(reversed(last.values()))[:count])
    return kept | before_shrinking(backups)


def choose_forgotten(
    snapshots: Iterable[Snapshot], site: str, counts: Mapping[str, int], pinned: Collection[str], now_s: int
) -> list[str]:
    """Return the snapshots of a site that may go. `pinned`: backups that stay in any case."""
    own = [each for each in snapshots if each.tags.get("site") == site]
    backups = list_backups(own)
    if any(each.format != FORMAT for each in backups):  # Nobody knows here which snapshots that one needs.
        return []
    kept = {*pinned, *(each for series in by_service(backups) for each in choose_kept(series, counts))}
    needed = {part for each in backups if each.id in kept for part in each.snapshots}
    known = {part for each in backups for part in each.snapshots}

    def may_go(snapshot: Snapshot) -> bool:
        short = snapshot.id[:SHORT]
        return short not in needed and (short in known or now_s - snapshot.number("time_s") > LOOSE_S)

    # A backup goes before its parts, so that an interruption leaves none without them.
    return [each.id for each in sorted(filter(may_go, own), key=lambda each: each.tags.get("part") != "backup")]


def by_service(backups: Sequence[Backup]) -> Iterator[list[Backup]]:
    for name in dict.fromkeys(each.service for each in backups):
        yield [each for each in backups if each.service == name]
