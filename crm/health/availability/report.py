"""Report how long each service was down in each month, and why.

Theory of operation. The figures come from the cluster's availability record. Earlier versions kept none, so event logs
tell about the time before its beginning.
"""

import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Final

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.linux import presence
from crm.admin.verbs import target as targets
from crm.admin.verbs.overview.words import duration as crm_mon_duration
from crm.admin.verbs.problems import VerbError, bad_request
from crm.admin.verbs.target import Target
from crm.cib.inventory import Inventory
from crm.cib.settings import Reader
from crm.core.events import every_event, files
from crm.health.availability import from_events as events
from crm.health.availability import record
from crm.health.availability.from_events import LEAST_RANGE_MS, Period, Record, Row, Span
from crm.health.availability.record import Piece
from crm.health.availability.service_spans import joined
from crm.health.availability.services import is_part
from crm.policy import service_parts

MAX_RECORDS: Final = 500_000
"""Maximum number of records from event files in one report."""
MAX_FILE_BYTES: Final = 256 << 20
"""Maximum size of one file of the availability record."""


@dataclass(frozen=True, slots=True)
class Answer:
    """Result of a report. `limits` has a sentence for each gap in the records."""

    begin_ms: int
    end_ms: int
    rows: Sequence[Row]
    limits: Sequence[str]
    wholes: Sequence[Row] = ()
    """The rows of the services that consist of several primitives. `rows` has those of all primitives."""
    part_of: Mapping[str, str] = frozendict()

    @property
    def all_rows(self) -> list[Row]:
        """Each service, followed by its parts."""

        def place(row: Row) -> tuple[int, str]:
            return row.period.begin_ms, self.part_of.get(row.service, row.service)

        joint = {row.service for row in self.wholes}  # A primitive with a mirror has the name of its service.
        return sorted((*self.wholes, *(row for row in self.rows if row.service not in joint)), key=place)

    @property
    def service_rows(self) -> list[Row]:
        return [row for row in self.all_rows if row.service not in self.part_of]


@dataclass(frozen=True, slots=True)
class Known:
    """Everything that is known about the services between two times."""

    pieces: Sequence[Piece]
    begin_ms: int
    end_ms: int
    limits: Sequence[str]


def read(target: Target, services: Sequence[str] = (), since_ms: int = 0, until_ms: int = 0) -> Answer:
    """Return the report of a running cluster, as `report` does."""
    return report(of_cluster(target), services, since_ms, until_ms, targets.read(target))


def report(
    known: Known, services: Sequence[str] = (), since_ms: int = 0, until_ms: int = 0, cib: _Element | None = None
) -> Answer:
    """Return a row for each service and month. Raise VerbError if a name or the period has no records.

    The `cib` tells the members of groups, clones, bundles and tags, and which resources are fence devices.
    """
    if not known.begin_ms:
        raise VerbError(errors.NOT_FOUND, "there are no records of any service")
    begin_ms, end_ms = since_ms or known.begin_ms, min(known.end_ms, until_ms or known.end_ms)
    if begin_ms >= end_ms:
        raise bad_request("the report would end before it begins; the records end, or --until is, before --since")
    limits = list(known.limits)
    if begin_ms < known.begin_ms:
        limits.append(time.strftime("the records begin at %Y-%m-%d %H:%M:%S", time.localtime(known.begin_ms / 1000)))
    spans, periods = record.spans(known.pieces), tuple(months(begin_ms, end_ms))
    rows = events.rows(spans, periods)
    names = {row.service for row in rows}
    if services:
        names = {member for name in services for member in _meant(name, names, cib)}
    elif cib is not None:
        names -= {each.get("id", "") for each in Inventory.of(cib).fence_devices}
    every = {} if cib is None else _members(cib, {row.service for row in rows})
    members = {name: own for name, own in every.items() if len(own) > 1 and names.issuperset(own)}
    wholes = events.rows({name: joined([spans[each] for each in own]) for name, own in members.items()}, periods)
    part_of = {each: name for name, own in members.items() for each in own if each != name}
    if cib is not None:  # The outages of an accessory are none of its database.
        accessories = ((part, name) for part, name in service_parts.accessories(cib).items() if name in members)
        part_of |= {each: name for part, name in accessories for each in every.get(part, ()) if each in names}
    return Answer(begin_ms, end_ms, [row for row in rows if row.service in names], limits, wholes, part_of)


def _members(cib: _Element, recorded: Collection[str]) -> dict[str, list[str]]:
    """Return the recorded primitives of each service, without those that are switched off alone."""
    settings, owners, tops, found = (
        Reader(cib),
        service_parts.owners(cib),
        service_parts.tops(cib),
        dict[str, list[str]](),
    )
    for each in cib.iterfind("configuration/resources//primitive"):
        top = tops[name := each.get("id", "")].get("id", "")
        service = owners.get(top, top)
        is_off, all_off = (settings.meta(one, "target-role").text.lower() == "stopped" for one in (each, tops[service]))
        if name in recorded and (all_off or not is_off):
            found.setdefault(service, []).append(name)
    return found


def duration(length_ms: int) -> str:
    """Return a length such as `276ms`, `8.936s` or `1h2m3s`. From a minute on, fractions of a second are left out."""
    shown_ms = length_ms if length_ms < 60_000 else length_ms - length_ms % 1000
    return crm_mon_duration(shown_ms).replace("1000ms", "1s")


def length_of(span: Span) -> str:
    """Return the length of an outage in words. It is a range if the beginning is uncertain."""
    is_uncertain = span.length_ms - span.shortest_ms >= LEAST_RANGE_MS
    return f"{duration(span.shortest_ms)} to {duration(span.length_ms)}" if is_uncertain else duration(span.length_ms)


def months(begin_ms: int, end_ms: int) -> Iterator[Period]:
    """Yield the calendar months between two moments, in local time; the first and the last may be partial."""
    while begin_ms < end_ms:
        year, month = time.localtime(begin_ms / 1000)[:2]
        next_ms = int(time.mktime((year, month + 1, 1, 0, 0, 0, 0, 0, -1))) * 1000
        yield Period(f"{year}-{month:02d}", begin_ms, min(next_ms, end_ms))
        begin_ms = next_ms


def _meant(name: str, recorded: Collection[str], cib: _Element | None) -> set[str]:
    """Return the recorded services that a name stands for."""
    wanted, bundles = {name.partition(":")[0]}, []
    if cib is not None:
        tags = (tag for tag in cib.iterfind("configuration/tags/tag") if tag.get("id") == name)
        wanted.update(each.get("id", "") for tag in tags for each in tag.iterchildren("obj_ref"))
        wanted.update(service_parts.outside(cib, wanted))
        named = [each for each in cib.iter("group", "clone", "master", "bundle") if each.get("id") in wanted]
        wanted.update(each.get("id", "") for top in named for each in top.iter("primitive"))
        bundles = [each.get("id", "") for each in named if each.tag == "bundle"]
    found = {each for each in recorded if each in wanted or any(is_part(each, bundle) for bundle in bundles)}
    if not found:
        others = ", ".join(sorted(recorded)) or "none"
        raise VerbError(errors.NOT_FOUND, f"there are no records of {name!r}; there are some of {others}")
    return found


def of_cluster(target: Target) -> Known:
    """Return what the members know."""
    pieces, missing, now_ms = _record(target)
    first_ms = min((each.begin_ms for each in pieces), default=0)
    logged, silent, complete = every_event.gather(partial(target.call, "events.query"), events.KINDS, first_ms)
    limits = [] if complete else [f"only the last {len(logged)} records were read"]
    if names := ", ".join(sorted(missing | silent)):
        limits.append(f"{names} did not answer: events that only these nodes recorded are missing")
    return _joined(pieces, logged, now_ms, limits)


def outages_ms(target: Target, primitives: Collection[str], moments_ms: Sequence[int]) -> list[int | None]:
    """Return for how long a service was down from each moment to the next, and from the last one until now.

    None: the record of the node that answers does not tell.
    """
    pieces, _, now_ms = _record(target, after=record.day_file(moments_ms[0] // record.DAY_MS - 1))
    spans = record.spans(each for each in pieces if each.service in primitives)
    whole, found = joined(list(spans.values())), list[int | None]()
    for begin_ms, end_ms in pairwise((*moments_ms, now_ms)):
        lengths = ((each.state, min(each.end_ms, end_ms) - max(each.begin_ms, begin_ms)) for each in whole)
        within = [(state, length_ms) for state, length_ms in lengths if length_ms > 0]
        is_known = bool(within) and all(state in (events.State.UP, events.State.DOWN) for state, _ in within)
        found.append(sum(each for state, each in within if state is events.State.DOWN) if is_known else None)
    return found


def _record(target: Target, **part: str) -> tuple[list[Piece], set[str], int]:
    """Return the cluster's record, the nodes that did not answer, and the cluster's time."""
    pages = [target.call("availability.record", **part)]
    while pages[-1]["next"]:
        pages.append(target.call("availability.record", after=pages[-1]["next"]))
    pieces = [piece for page in pages for text in page["texts"] for piece in record.decode(text)]
    return pieces, set(pages[0]["missing"]), pages[0]["now_ms"]


def of_files(paths: Sequence[str]) -> Known:
    """Return what copies of event logs, or of a node's folder with the record, know. Raise VerbError if unreadable."""
    folders = [path for path in paths if presence.is_dir(Path(path))]
    try:
        pieces = [piece for folder in folders for piece in _stored(Path(folder))]
        logs = [path for path in paths if path not in folders]
        logged = files.query(logs, {"kinds": sorted(events.KINDS), "limit": MAX_RECORDS})
    except OSError as error:
        raise bad_request(f"cannot read {error.filename}: {error.strerror}") from None
    limits = [f"only the last {MAX_RECORDS} records were read"] if len(logged) == MAX_RECORDS else []
    ends = [each.end_ms for each in pieces] or [int(each["time_ms"]) for each in logged]
    return _joined(pieces, logged, max(ends, default=0), limits)


def _stored(folder: Path) -> Iterator[Piece]:
    for path in folder.iterdir():
        if path.name == record.RECENT_FILE or record.DAY_FILE.fullmatch(path.name):
            if path.stat().st_size > MAX_FILE_BYTES:
                raise bad_request(f"{path} is no availability record; expected at most {MAX_FILE_BYTES >> 20} MiB")
            yield from record.decode(path.read_text("ascii", "replace"))


def _joined(pieces: list[Piece], logged: Sequence[Record], end_ms: int, limits: list[str]) -> Known:
    """Return the record, with what event logs say about the time before it."""
    first_ms = min((each.begin_ms for each in pieces), default=end_ms)
    older = [each for name, spans in events.logged(logged).items() for each in record.of_log(name, spans, first_ms)]
    begin_ms = min((int(each["time_ms"]) for each in logged), default=first_ms if pieces else 0)
    return Known([*older, *pieces], min(begin_ms, first_ms), end_ms, limits)
