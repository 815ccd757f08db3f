"""Members complete their availability records through the DC, and by themselves if it cannot help."""

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.daemon.observers import availability_files
from crm.daemon.observers.availability_exchange import Exchange, Page
from crm.daemon.observers.availability_files import AvailabilityFiles
from crm.health.availability import last_served, report
from crm.health.availability.fetch_times import CALM_MS, HOUR_MS, PAUSE_MS, FetchTimes
from crm.health.availability.last_served import LastServed
from crm.health.availability.record import DAY_MS, Evidence, Piece

DC, SIZE = 1, 6


class Member:
    """Has seen its own service on three days."""

    def __init__(self, number: int, folder: Path, members: dict[int, Member]) -> None:
        self.number, self.members = number, members
        self.files, self.served = AvailabilityFiles(folder / str(number)), LastServed()
        self.exchange = Exchange(self, self.files, self.served)
        self.asked: list[int] = []
        self.error = ""
        self.files.offer([Piece(f"r{number}", DAY_MS, 4 * DAY_MS, Evidence.SEEN_UP, last_served.on([f"n{number}"]))])

    def others(self) -> list[int]:
        return [each for each in self.members if each != self.number]

    async def ask(self, member: int, params: dict[str, Any]) -> Page:
        self.asked.append(member)
        other = self.members[member]
        await asyncio.sleep(0)
        if other.error:
            raise ApiError(other.error, "no answer")
        return await other.exchange.answer(params)

    async def save(self) -> None:
        self.files.save()

    async def on_disk[T](self, work: Callable[[], T]) -> T:
        return work()

    def services(self) -> set[str]:
        return {each.service for each in report.of_files([str(self.files.folder)]).pieces}


@pytest.fixture
def members(tmp_path: Path) -> dict[int, Member]:
    made: dict[int, Member] = {}
    made.update({number: Member(number, tmp_path, made) for number in range(1, SIZE + 1)})
    return made


def follow(*followers: Member) -> list[bool]:
    async def together() -> list[bool]:
        return await asyncio.gather(*(each.exchange.follow(DC, HOUR_MS) for each in followers))

    return asyncio.run(together())


@pytest.mark.parametrize("page_bytes", [1, 1 << 20])
def test_each_member_gets_everything_from_the_dc_alone(
    members: dict[int, Member], page_bytes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(availability_files, "PAGE_BYTES", page_bytes)
    _, *followers = members.values()
    assert all(follow(*followers))
    assert all(each.files.checksums() == members[DC].files.checksums() for each in followers)
    assert members[2].services() == {f"r{number}" for number in members}
    assert members[2].served.last(["r3"], "n3").at_ms == 4 * DAY_MS
    assert {member for each in followers for member in each.asked} == {DC}
    assert sorted(members[DC].asked) == members[DC].others()


def test_the_dc_collects_again_for_a_new_member(members: dict[int, Member]) -> None:
    late = members.pop(SIZE)
    assert follow(members[2]) == [True]
    members[SIZE] = late
    assert follow(members[2]) == [True]
    assert f"r{SIZE}" in members[2].services()


@pytest.mark.parametrize("broken", [DC, 3])
def test_a_broken_disk_costs_only_its_own_record(members: dict[int, Member], broken: int) -> None:
    members[broken].error = errors.FAILED
    assert follow(members[2]) == [False]
    assert members[2].services() >= {f"r{number}" for number in members[2].others() if number != broken}


def test_nobody_else_is_asked_when_the_view_changes(members: dict[int, Member]) -> None:
    members[DC].error = errors.UNAVAILABLE
    assert follow(members[2]) == [False]
    assert members[2].asked == [DC]


def test_a_fetch_waits_until_the_services_are_calm() -> None:
    times, began = FetchTimes(0), 2 * PAUSE_MS
    times.on_change(began)
    times.on_change(began + 1000)
    assert times.take(began + CALM_MS) is None
    assert times.take(began + 1000 + CALM_MS) == CALM_MS
    assert times.take(HOUR_MS) is None
    assert times.take(2 * HOUR_MS) == PAUSE_MS


def test_endless_changes_are_fetched_with_pauses() -> None:
    times, fetched = FetchTimes(0), []
    for now_ms in range(0, 4 * PAUSE_MS, 1000):
        times.on_change(now_ms)
        fetched += [] if times.take(now_ms) is None else [now_ms]
    assert fetched == [PAUSE_MS, 2 * PAUSE_MS + 1000, 3 * PAUSE_MS + 2000]


def test_a_join_is_fetched_at_once() -> None:
    times = FetchTimes(0)
    times.on_join(100)
    assert times.take(300) == 200
    assert times.take(400) is None
