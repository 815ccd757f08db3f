"""A page never looks current while the console cannot read the status."""

import asyncio
from contextlib import nullcontext
from types import SimpleNamespace

from crm.console import live


def test_a_fault_is_shown_and_the_status_is_read_again(monkeypatch, caplog):
    attempts = asyncio.Queue()

    async def follow(watch, client):
        attempts.put_nowait(watch.sign_of_life)
        raise KeyError("shop")

    async def two_attempts():
        watch = live.Watch(SimpleNamespace(user=nullcontext), "root")
        watch.enter(live.Viewer("session", live.Frame()))
        return await attempts.get(), await attempts.get()

    monkeypatch.setattr(live, "ASK_AGAIN_S", 0)
    monkeypatch.setattr(live.Watch, "_follow", follow)
    first, second = asyncio.run(two_attempts())
    assert first == live.ALIVE and b"could not read the status" in second and "KeyError" in caplog.text
