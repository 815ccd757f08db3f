"""Two administrators change the list of nodes at the same time, on different nodes. At most one change begins."""

import asyncio
from typing import Any

import pytest

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.daemon.methods.change_lock import ChangeLock


class Cluster:
    """Members with their turns. The members in `lost` do not answer."""

    def __init__(self, *numbers: int) -> None:
        self.turns = {number: ChangeLock() for number in numbers}
        self.lost: dict[int, str] = {}

    async def ask(self, leader: int) -> dict[str, Any]:
        if leader in self.lost:
            raise ApiError(self.lost[leader], "lost")
        return await self.turns[leader].current({})

    async def admitted(self, leader: int, *members: int) -> list[bool]:
        """Return which members let a leader prepare its change."""
        ticket = self.turns[leader].ticket(leader)
        tried = (self.turns[each].admit(ticket, self.ask) for each in members)
        return [answer is None for answer in await asyncio.gather(*tried, return_exceptions=True)]


async def _second_waits() -> None:
    cluster = Cluster(1, 2, 3)
    with cluster.turns[1].leading():
        assert await cluster.admitted(1, 1, 2, 3) == [True, True, True]
        assert await cluster.admitted(1, 2) == [True], "asked again after a change of the view"
        with cluster.turns[3].leading():
            assert await cluster.admitted(3, 1, 2, 3) == [False, False, False]
    with cluster.turns[3].leading():
        assert await cluster.admitted(3, 1, 2, 3) == [True, True, True], "the first one has ended"


def test_a_second_change_is_refused_until_the_first_one_has_ended() -> None:
    asyncio.run(_second_waits())


async def _together() -> None:
    cluster = Cluster(1, 2, 3)
    with cluster.turns[1].leading(), cluster.turns[3].leading():
        first, second = await asyncio.gather(cluster.admitted(1, 1, 2, 3), cluster.admitted(3, 3, 2, 1))
    assert not (all(first) and all(second))
    assert first[1] != second[1], "the middle member admits exactly one change"


def test_of_two_changes_that_begin_together_one_goes_on_at_most() -> None:
    asyncio.run(_together())


@pytest.mark.parametrize(("code", "allowed"), [(errors.UNAVAILABLE, True), (errors.TIMEOUT, False)])
def test_only_a_leader_that_is_gone_has_ended_its_change(code: str, allowed: bool) -> None:
    async def run() -> None:
        cluster = Cluster(1, 2, 3)
        with cluster.turns[1].leading():
            await cluster.admitted(1, 2)
            cluster.lost[1] = code
            with cluster.turns[3].leading():
                assert await cluster.admitted(3, 2) == [allowed]

    asyncio.run(run())
