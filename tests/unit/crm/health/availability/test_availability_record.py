"""The pieces of the availability record: merging, storing, and what older event logs add."""

import random
from pathlib import Path

import pytest

from crm.cib import xml
from crm.daemon.observers import availability_files
from crm.daemon.observers.availability_files import AvailabilityFiles
from crm.health.availability import record, report
from crm.health.availability.from_events import Kind, State, Why, logged
from crm.health.availability.record import DAY_MS, Evidence, Piece

MIDNIGHT = 20_000 * DAY_MS


def some(dice: random.Random, unit_ms: int = 1) -> list[Piece]:
    def one() -> Piece:
        begin, end = sorted(MIDNIGHT + each * unit_ms for each in dice.sample(range(-30, 30), 2))
        why = Why(dice.choice(list(Kind)), dice.choice(("", 'é"\n', "x")), dice.choice(("", "op-1")))
        return Piece(dice.choice("ab"), begin, end, dice.choice(list(Evidence)), why)

    return [one() for _ in range(dice.randrange(1, 20))]


@pytest.mark.parametrize("seed", range(40))
def test_a_merge_keeps_the_best_evidence_in_any_order(seed: int) -> None:
    dice = random.Random(seed)
    one, other = some(dice), some(dice)
    both = record.merged(one + other)
    assert record.merged(record.merged(other) + record.merged(one) + one) == both
    for at in range(MIDNIGHT - 30, MIDNIGHT + 30):
        given, kept = (
            sorted(each.evidence for each in pieces if each.service == "a" and each.begin_ms <= at < each.end_ms)
            for pieces in (one + other, both)
        )
        assert kept == given[-1:]


@pytest.mark.parametrize("seed", range(40))
def test_the_missing_lines_alone_give_the_same_text_as_a_whole_merge(seed: int) -> None:
    dice = random.Random(seed)
    own = record.merged(some(dice))
    other = record.merged(own + some(dice)[:2])
    stored = record.encode(own)
    assert not record.missing([stored], lambda _: stored)
    new = record.missing([record.encode(other)] * 2, lambda _: stored)
    assert len(new) == len(set(new))
    assert record.extended(stored, new) == record.encode(record.merged(own + other))


@pytest.mark.parametrize("seed", range(40))
def test_damage_costs_only_its_line(seed: int) -> None:
    dice = random.Random(seed)
    pieces = record.merged(some(dice))
    text = record.encode(pieces)
    line = text.partition("\n")[0]
    assert record.merged(record.decode(line[: dice.randrange(len(line))] + "\0\n[1]\n{}\n" + text)) == pieces
    damaged = "".join(each if dice.random() > 0.02 else dice.choice('9[]",-') for each in text)
    assert all(0 < each.begin_ms < each.end_ms < record.LATEST_MS for each in record.decode(damaged))


def test_members_get_equal_files_page_by_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(availability_files, "PAGE_BYTES", 300)
    dice, everything = random.Random(1), []
    members = [AvailabilityFiles(tmp_path / name) for name in ("n1", "n2")]
    for files in members:
        everything += (own := some(dice, DAY_MS // 7))
        files.offer(own)
        files.save()
        files.archive()
    for files, other in (members, members[::-1]):
        after = None
        while after != "":
            texts, after = other.page(after or "", files.checksums())
            files.take(texts)
    assert members[0].checksums() == members[1].checksums()
    assert record.merged(report.of_files([str(tmp_path / "n1")]).pieces) == record.merged(everything)


def test_a_name_stands_for_its_members() -> None:
    cib = xml.parse("""<cib><configuration><resources><clone id="c"><group id="g"><primitive id="a"/></group></clone>
      <bundle id="b"/><primitive id="b-other"/></resources>
      <tags><tag id="t"><obj_ref id="g"/><obj_ref id="b-other"/></tag></tags></configuration></cib>""")
    pieces = [Piece(name, MIDNIGHT, MIDNIGHT + 9, Evidence.SEEN_UP) for name in ("a", "b-podman-0", "b-other")]
    known = report.Known(pieces, MIDNIGHT, MIDNIGHT + 9, ())
    found = {name: [row.service for row in report.report(known, [name], cib=cib).rows] for name in "cgbt"}
    assert found == {"c": ["a"], "g": ["a"], "b": ["b-podman-0"], "t": ["a", "b-other"]}


@pytest.mark.parametrize("of_n2", [None, "crm_started", "change"], ids=["lost", "replaced", "rotated"])
def test_a_missing_event_log_is_no_downtime(of_n2: str | None) -> None:
    result = {"event": "action_result", "resource": "web", "ok": True, "rc": 0}
    lines = [{"event": "view", "members": ["n1", "n2"], "joined": ["n1", "n2"]}]
    lines += [{**result, "operation": each} for each in ("start", "stop", "start")]
    lines += [{"event": of_n2, "node": "n2", "seq": 99}] if of_n2 else []
    records = [{"node": "n1", "time_ms": MIDNIGHT + at, "order": at, **each} for at, each in enumerate(lines)]
    assert [each.state for each in logged(records)["web"]] == [State.ABSENT, State.UP, State.UNKNOWN, State.UP]
