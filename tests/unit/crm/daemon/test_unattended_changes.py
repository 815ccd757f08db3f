"""A change of nodes or settings that has begun is completed, whatever happens to the client that asked for it."""

import asyncio
from types import SimpleNamespace
from typing import Any, cast

import pytest

from crm.daemon.methods.members import MemberMethods
from crm.daemon.node.assembly import Node


def methods(events: list[tuple[str, dict[str, Any]]]) -> MemberMethods:
    journal = SimpleNamespace(record=lambda name, details: events.append((name, details)))
    return MemberMethods(cast("Node", SimpleNamespace(journal=journal)))


async def interrupted(made: MemberMethods, work: Any, go_on: asyncio.Event) -> None:
    """Begin a change, cancel its client, and let the change end."""
    client = asyncio.create_task(made.to_the_end("nodes_changed", {"by": "root"}, work))
    await asyncio.sleep(0)
    client.cancel()
    with pytest.raises(asyncio.CancelledError):
        await client
    go_on.set()


def test_a_change_goes_on_without_its_client_and_is_recorded() -> None:
    asyncio.run(_goes_on())


async def _goes_on() -> None:
    events: list[tuple[str, dict[str, Any]]] = []
    made, go_on, done = methods(events), asyncio.Event(), asyncio.Event()

    async def work() -> dict[str, Any]:
        await go_on.wait()
        done.set()
        return {}

    await interrupted(made, work(), go_on)
    await done.wait()
    following: dict[str, Any] = {"second": True}

    async def second() -> dict[str, Any]:
        return following

    assert await made.to_the_end("settings_reloaded", {}, second()) == following
    assert [name for name, _ in events] == ["nodes_changed", "settings_reloaded"], "one change after the other"


def test_a_failure_without_a_waiting_client_is_harmless() -> None:
    asyncio.run(_fails_alone())


async def _fails_alone() -> None:
    events: list[tuple[str, dict[str, Any]]] = []
    troubles: list[dict[str, Any]] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: troubles.append(context))
    made, go_on = methods(events), asyncio.Event()

    async def work() -> dict[str, Any]:
        await go_on.wait()
        raise OSError("the disk is full")

    await interrupted(made, work(), go_on)

    async def second() -> dict[str, Any]:
        return {}

    await made.to_the_end("settings_reloaded", {}, second())
    assert troubles == []
    assert [name for name, _ in events] == ["settings_reloaded"]
