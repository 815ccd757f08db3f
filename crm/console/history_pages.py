"""Read one page of the history.

Theory of operation. The daemon returns the last records before a time. So a page is read backwards in portions, until
it has enough stories. A story belongs to the page on which it begins. The reading goes a little beyond both ends of the
page, so that stories at its edges are complete.
"""

from dataclasses import dataclass, replace
from typing import Final

from crm.console.event_groups import Record, Story, stories
from crm.core.events import words
from crm.health.status.model import ClusterStatus
lazy from crm.admin.verbs.target import Target
lazy from crm.console.changes import Change, Changes

PAGE: Final = 25
PORTION: Final = 2000
MAX_PORTIONS: Final = 8
"""Maximum number of portions for one page. Then the page ends early, and the next one goes on there."""
EDGE_MS: Final = 600_000


@dataclass(frozen=True, slots=True)
class Sheet:
    """`older_ms`: the time before which the next page begins; 0 on the last. `missing`: nodes that did not answer."""

    stories: list[Story]
    older_ms: int
    missing: list[str]


def read(target: Target, status: ClusterStatus | None, before_ms: int = 0, last_ms: int = 0) -> Sheet:
    """Return the newest stories that began before a time, and within the last `last_ms`. 0 is no limit."""
    records: dict[tuple[str, int, int], Record] = {}
    missing: set[str] = set()
    reached_ms = before_ms + EDGE_MS if before_ms else 0
    for number in range(MAX_PORTIONS):
        if before_ms and number >= MAX_PORTIONS // 2:
            reached_ms = min(reached_ms, before_ms - 1)  # A flood at the edge must not use up all portions.
        answer = target.call("events.query", until_ms=reached_ms, last_ms=last_ms, details=False, limit=PORTION)
        portion = answer["events"]
        missing.update(answer["missing"])
        records |= {(each["node"], each["time_ms"], each["order"]): each for each in portion}
        found = [each for each in stories(records.values(), status) if not before_ms or each.began_ms < before_ms]
        reached_ms = _reached(portion, reached_ms)
        if not reached_ms or (len(found) > PAGE and reached_ms < found[PAGE].began_ms - EDGE_MS):
            break
    end_ms = max(reached_ms + 1 if reached_ms else 0, found[PAGE - 1].began_ms if len(found) > PAGE else 0)
    return Sheet([each for each in found if each.began_ms >= end_ms], end_ms, sorted(missing))


def _reached(portion: list[Record], until_ms: int) -> int:
    """Return the time after which no record is missing; 0 at the beginning of the logs."""
    if len(portion) < PORTION:
        return 0
    # The order is that of cause and effect. Clocks differ, so the cut is at another time on each node.
    first = {each["node"]: int(each["time_ms"]) for each in reversed(portion[: PORTION // 10])}
    return min(max(first.values()), until_ms - 1) if until_ms else max(first.values())


def change_of(record: Record | None, changes: Changes) -> Change | None:
    """Return what a person has done according to a record, if this node still has the versions."""
    if record is None or record["event"] != "cib_changed" or record["by"] == "the cluster":
        return None
    return None if record["sections"] == ["status"] else changes.leading_to(record["version"], record.get("user", ""))


def is_only_a_record(story: Story, changes: Changes) -> bool:
    """Return whether an agent has updated its record, and nothing has come of it."""
    change = change_of(story.change, changes)
    is_calm = story.level == words.INFO and not any(each.is_decision for each in story.steps)
    # A node keeps only the last of several versions with records, so the others are known by their author.
    by_agent = story.change is not None and str(story.change.get("by")).startswith("ocf:")
    return (change.is_record if change else by_agent) and is_calm


def worded(story: Story, changes: Changes) -> tuple[Story, Change | None]:
    """Return a story with a title that says what its author has done."""
    change = change_of(story.change, changes)
    if change is None:
        return story, None
    if change.deeds and not change.is_record:
        return replace(story, title=change.text), change
    # An agent's record and the second half of a restart are no deeds, but they can start something.
    decided = (each.text for each in story.steps if each.is_decision)
    return replace(story, title=next(decided, story.title)), None
