"""Completes this node's availability record from the other members, and answers their questions.

Theory of operation. If each member asked each other one, the work would grow with the square of their number. So only
the DC *collects*: it asks all members, and merges their answers at once. The others *follow*: they ask the DC for a
record that it has collected recently enough. One that gets no such record collects itself. That happens if the DC's
disk fails. A report always collects.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final, Protocol

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.daemon.base import clock
from crm.daemon.observers.availability_files import AvailabilityFiles
from crm.health.availability.last_served import LastServed

Page = dict[str, Any]

LIMIT_S: Final = 10.0
"""Time for another member, or for the disk."""


class Host(Protocol):
    """What the exchange needs of its node."""

    def others(self) -> Collection[int]:
        """Return the other members of the group."""

    async def ask(self, member: int, params: dict[str, Any]) -> Page:
        """Return that member's `Exchange.answer`."""

    async def save(self) -> None:
        """Store what this node has seen until now."""

    async def on_disk[T](self, work: Callable[[], T]) -> T:
        """Do work on the files, after all earlier work."""


class Exchange:
    """One member's part. It adds what it fetches to `files` and to `served`."""

    def __init__(self, host: Host, files: AvailabilityFiles, served: LastServed) -> None:
        self._host, self._files, self._served = host, files, served
        self._collecting = asyncio.Lock()
        self._collected: tuple[int, frozenset[int], bool] | None = None
        """When the last shared collection began, the members that it asked, and whether all have answered."""

    async def collect(self) -> set[int]:
        """Merge the records of all other members into this one. Return the members for which that has failed."""
        others = self._host.others()
        try:
            known = await self._archive()
        except OSError:
            return set(others)
        return await self._fetch(dict.fromkeys(others, ""), known)

    async def collect_within(self, age_ms: int) -> bool:
        """Collect, unless that has begun at most so long ago. Return whether all members have answered."""
        oldest_ms = clock.now_ms() - age_ms
        async with self._collecting:
            others, last = frozenset(self._host.others()), self._collected
            if last is None or last[0] < oldest_ms or not others <= last[1]:
                began_ms = clock.now_ms()
                await self._host.save()
                last = self._collected = began_ms, others, not await self.collect()
            return last[2]

    async def follow(self, dc: int, age_ms: int) -> bool:
        """Merge the record that the DC has collected at most so long ago. Return whether all members are in it."""
        try:
            known = await self._archive()
            async with asyncio.timeout(2 * LIMIT_S):  # The DC may have to wait for a member.
                page = await self._host.ask(dc, {"after": "", "known": known, "collected_within_ms": age_ms})
            await self._take(page["texts"])
            if page.get("is_complete") and not await self._fetch({dc: page["next"]} if page["next"] else {}, known):
                return True
        except (ApiError, OSError) as error:  # also a timeout
            if isinstance(error, ApiError) and error.code == errors.UNAVAILABLE:
                return False  # The view has changed, so a failover may be under way.
        return not await self.collect()

    async def answer(self, params: Mapping[str, Any]) -> Page:
        """Answer another member. See `page`."""
        if (age_ms := params.get("collected_within_ms")) is None:
            return await self.page(params["after"], params["known"])
        is_complete = False
        with suppress(TimeoutError):  # Questions must not pile up behind a disk that hangs.
            async with asyncio.timeout(2 * LIMIT_S):
                is_complete = await self.collect_within(age_ms)
        return {**await self.page(params["after"], params["known"], saves=False), "is_complete": is_complete}

    async def page(self, after: str, known: Mapping[str, int], *, saves: bool = True) -> Page:
        """Return `AvailabilityFiles.page`. `saves`: it includes what this node has seen until now."""
        now_ms = clock.epoch_ms()
        try:
            async with asyncio.timeout(LIMIT_S):
                if saves:
                    await self._host.save()
                texts, following = await self._host.on_disk(partial(self._files.page, after, known))
        except OSError as error:
            problem = error.strerror or "the disk does not answer"
            raise ApiError(errors.FAILED, f"cannot read {self._files.folder}: {problem}; use another node") from None
        return {"texts": texts, "next": following, "now_ms": now_ms}

    async def _archive(self) -> dict[str, int]:
        await self._host.on_disk(self._files.archive)
        return await self._host.on_disk(self._files.checksums)

    async def _fetch(self, places: Mapping[int, str], known: Mapping[str, int]) -> set[int]:
        """Merge the pages of members, each after its own place. Return the members for which that has failed."""
        failed: set[int] = set()
        while places:
            answers = await asyncio.gather(*(self._ask(member, after, known) for member, after in places.items()))
            pages = {member: page for member, page in zip(places, answers, strict=True) if page is not None}
            failed |= places.keys() - pages.keys()
            try:
                await self._take([text for page in pages.values() for text in page["texts"]])
            except OSError:
                return failed | pages.keys()
            places = {member: page["next"] for member, page in pages.items() if page["next"]}
        return failed

    async def _ask(self, member: int, after: str, known: Mapping[str, int]) -> Page | None:
        try:
            async with asyncio.timeout(LIMIT_S):
                return await self._host.ask(member, {"after": after, "known": known})
        except ApiError, OSError:  # also a timeout
            return None

    async def _take(self, texts: list[str]) -> None:
        self._served.merge(await self._host.on_disk(partial(self._files.take, texts)))
