"""An action runs once for each plan, and always ends."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from agents.common.ipc.errors import ApiError
from crm.console.daemon import Daemon
from crm.console.jobs import REPEAT_MS, Jobs


class Idle(Daemon):
    def call(self, method: str, **params: object) -> None:
        assert method == "wait"

    async def job(self, session: str, verb: Callable[..., Any], warn: object, reason: str = "") -> Any:
        return verb(self)


def test_only_a_second_click_on_the_same_plan_is_left_out() -> None:
    jobs, runs = Jobs(Idle(None), lambda user: None), []

    async def click() -> None:
        for user, form in (("ann", "1"), ("ann", "1"), ("bob", "1"), ("ann", ""), ("ann", ""), ("ann", "2")):
            last = await jobs.begin("session", user, "Restart", runs.append, form=form)
        assert len(runs) == 5
        last.ended_ms -= REPEAT_MS + 1
        assert jobs.begun_by("2", "ann") is None

    asyncio.run(click())


def test_a_fault_of_the_console_ends_the_action_and_it_can_be_repeated() -> None:
    jobs = Jobs(Idle(None), lambda user: None)
    with pytest.raises(ApiError, match="the console has a fault"):
        asyncio.run(jobs.begin("session", "ann", "Restart", lambda target: 1 / 0, form="1"))
    assert jobs.begun_by("1", "ann") is None
