"""Group events into stories: each one has everything that one cause has led to, on all nodes.

Theory of operation. Each record of the event log contains its cause (`crm.core.events.causes`). Records with the same
cause are one story. Its first important record gives the title. Equal records from several nodes are one step. If a
node died, the story begins with its last heartbeat, because its services were away from then on. This module has no
I/O.
"""

from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from crm.console import plain_events
from crm.core.events import words
from crm.health.row import Health
from crm.health.status.given_reason import reason_in
from crm.health.status.model import ClusterStatus, ResourceStatus
from crm.health.status.services import MAX_NAMED, everything, health, leaves, names_of, services
from crm.policy.reasons.words import listed

Record = Mapping[str, Any]
FAILED: Final = frozenset(("peer_lost", "fenced", "fence_failed", "remote_lost", "crm_absent"))
REQUESTS: Final = frozenset(("requested", "confirmed_off"))
"""Records of what a person has asked for. They have no cause, and a remark before them has the reason."""
REMARK_MS: Final = 10_000
"""Time in milliseconds within which a request follows its remark."""
TOGETHER_MS: Final = 1500
"""Time in milliseconds within which equal sentences from several nodes are one step."""


@dataclass(frozen=True, slots=True)
class Step:
    """An event of a story. `at_ms` counts from the beginning of the story. `level` is error, warning or info."""

    at_ms: int
    took_ms: int
    text: str
    nodes: tuple[str, ...]
    level: str
    is_decision: bool = False


@dataclass(frozen=True, slots=True)
class Story:
    """A story for the page History. `began_ms` is in milliseconds since 1970.

    `away_ms`: time from the last sign of life to the last start of a service; 0: no service was away, or some did
    not come back. `back`: the resources that did. `setback`: what went wrong with the others, in words.
    """

    cause: str
    title: str
    began_ms: int
    lasted_ms: int
    away_ms: int
    level: str
    steps: tuple[Step, ...]
    back: str = ""
    setback: str = ""
    reason: str = ""
    """What the person who began it gave as the reason."""
    change: Record | None = None
    """The record of the change of the configuration with which a person began it."""


def stories(records: Iterable[Record], status: ClusterStatus | None = None) -> list[Story]:
    """Return the stories worth reading, newest first."""
    by_cause: dict[str, list[Record]] = {}
    asked = []
    for record in records:
        if record["event"] in ("remark", *REQUESTS):
            asked.append(record)
        elif record.get("cause"):
            by_cause.setdefault(str(record["cause"]), []).append(record)
    found = [
        tell(cause, [*_before(each, by_cause), *each], status) for cause, each in by_cause.items() if _matters(each)
    ]
    return sorted([*found, *_requests(asked)], key=lambda story: -story.began_ms)


def _requests(records: Sequence[Record]) -> list[Story]:
    """Return a story without steps for each request, and for each remark that no request follows."""
    found: list[Story] = []
    remark: Record | None = None
    for record in sorted(records, key=lambda each: (each["node"], each["by"], each["time_ms"], each["order"])):
        reason = ""
        same = remark is not None and all(remark[key] == record[key] for key in ("node", "by"))
        if remark and same and record["event"] in REQUESTS and record["time_ms"] - remark["time_ms"] <= REMARK_MS:
            found.pop()
            reason = str(remark["text"])
        remark = record if record["event"] == "remark" else None
        found.append(Story("", words.sentence(record), int(record["time_ms"]), 0, 0, words.INFO, (), reason=reason))
    return found


def _before(records: Sequence[Record], by_cause: Mapping[str, Sequence[Record]]) -> list[Record]:
    """Return earlier events that are not part of a story, such as missing heartbeats before a node was lost."""
    causes = dict.fromkeys(str(cause) for record in records for cause in record.get("after") or ())
    return [record for cause in causes for record in by_cause.get(cause, ()) if not _matters(by_cause[cause])]


def _matters(records: Sequence[Record]) -> bool:
    """Return whether a story is worth telling: an action ran, a node was lost, or a person has changed something."""
    return any(
        (record["event"] in ("action_result", *FAILED) and not words.is_detail(record))
        or (record["event"] == "cib_changed" and record.get("by") != "the cluster")
        for record in records
    )


def tell(cause: str, records: Sequence[Record], status: ClusterStatus | None = None) -> Story:
    """Return the story of these records. The present `status` shows services that no node has tried to start."""
    told = sorted(
        (each for each in records if not words.is_detail(each)), key=lambda each: (_begin(each), each["order"])
    )
    told = told or list(records)
    begin = min(_begin(each) for each in told)
    steps: list[Step] = []
    last: dict[str, int] = {}
    for each in told:
        at, text, node = _begin(each) - begin, plain_events.sentence(each), str(each.get("node", ""))
        if (same := last.get(text)) is not None and at - steps[same].at_ms <= TOGETHER_MS:
            step = steps[same]
            nodes = tuple(dict.fromkeys((*step.nodes, node)))
            steps[same] = Step(step.at_ms, step.took_ms, text, nodes, step.level, step.is_decision)
            continue
        last[text] = len(steps)
        decided = each["event"] == "transition" and bool(each.get("plan"))
        steps.append(Step(at, int(each["time_ms"]) - begin - at, text, (node,), words.level(each), decided))
    end = max(int(each["time_ms"]) for each in told) - begin
    levels = {step.level for step in steps}
    level = next((each for each in (words.ERROR, words.WARNING) if each in levels), words.INFO)
    story = Story(cause, _title(told), begin, end, 0, level, tuple(steps))
    lost = any(each["event"] in ("peer_late", "peer_lost") for each in told)
    if lost:
        return _with_outcome(story, told, status)
    own = (each for each in told if each["event"] == "cib_changed" and each.get("cause") == cause)
    if (change := next((each for each in own if each.get("by") != "the cluster"), None)) is None:
        return story
    failed = {_resource(each): None for each in told if _decides(each) and not each.get("ok")}
    return replace(
        story,
        title=plain_events.sentence(change),
        setback=f"{listed(list(failed), MAX_NAMED)} failed" if failed else "",
        reason=reason_in(str(change.get("by"))),
        change=change,
    )


def _with_outcome(story: Story, records: Sequence[Record], status: ClusterStatus | None) -> Story:
    """Add to the story of a lost node whether its services came back. The last result of each resource counts."""
    found = [] if status is None else services(status)
    devices = {part.id for part in everything(status.resources if status else ())}
    devices -= {part.id for part in everything(found)}
    last = {_resource(each): each for each in records if _decides(each) and _resource(each) not in devices}
    back = {name: each for name, each in last.items() if each.get("ok")}
    if failed := [name for name in last if name not in back]:
        return replace(story, setback=f"{listed(failed, MAX_NAMED)} failed during the recovery")
    if down := [each for each in found if _stayed_down(each, back, story.began_ms + story.lasted_ms)]:
        return replace(story, setback=f"{names_of(down)} {'is' if len(down) == 1 else 'are'} down now")
    if not back:
        return story
    away_ms = max(int(each["time_ms"]) for each in back.values()) - story.began_ms
    return replace(story, away_ms=away_ms, back=listed(list(back), MAX_NAMED))


def _stayed_down(service: ResourceStatus, back: Container[str], end_ms: int) -> bool:
    """Return whether a service is down, and nothing shows that it ran at the end of a story."""
    ran = (leaf.id in back or leaf.since * 1000 > end_ms for leaf in leaves(service))
    return health(service) is Health.DOWN and not all(ran)


def _resource(record: Record) -> str:
    return str(record.get("resource", "")).partition(":")[0]


def _begin(record: Record) -> int:
    """Return when an event began. An operation begins before its result, and a silence before it is noticed."""
    took = record.get("exec_ms") if record["event"] in ("action_result", "fence_device") else record.get("silent_ms")
    return int(record["time_ms"]) - int(took or 0)


def _decides(record: Record) -> bool:
    """Return whether a record is the result of a start or a promotion, or a failure of a recurring monitor."""
    if record["event"] != "action_result":
        return False
    return record.get("operation") in ("start", "promote") or (not record.get("ok") and bool(record.get("interval_ms")))


def _title(records: Sequence[Record]) -> str:
    """Return the title of a story: its lost node, or else its failure, or else the change that a person made."""
    for wanted in ("peer_lost", "remote_lost", "crm_absent"):
        for record in records:
            if record["event"] == wanted:
                return plain_events.sentence(record)
    view = next((each for each in records if each["event"] == "view" and each.get("members")), None)
    if view is not None:
        return plain_events.members(view)
    failed = next((each for each in records if each["event"] == "action_result" and not each.get("ok")), None)
    changed = next((each for each in records if each["event"] == "cib_changed"), None)
    if changed is not None:
        return plain_events.sentence(changed)
    return plain_events.sentence(failed if failed is not None else records[0])
