"""A daemon frees its garbage after a burst of work, and does not wait for Python to count enough objects."""

import asyncio
import gc
import itertools
import weakref
from types import SimpleNamespace

from agents.common.process import heap


class Cycle:
    def __init__(self):
        self.own = self


def test_a_burst_ends_with_a_search_for_garbage(monkeypatch):
    monkeypatch.setattr(heap, "REST_S", 0)

    async def is_freed():
        released, garbage = asyncio.Event(), weakref.ref(Cycle())
        monkeypatch.setattr(heap, "release_free_memory", released.set)
        heap.Heap(collects=True).worked()
        await released.wait()
        return garbage() is None

    gc.disable()
    try:
        assert asyncio.run(is_freed())
    finally:
        gc.enable()


def test_a_search_that_is_not_due_yet_is_made_later(monkeypatch):
    clock, searches = itertools.count(), asyncio.Queue()
    monkeypatch.setattr(heap, "REST_S", 0)
    monkeypatch.setattr(heap, "time", SimpleNamespace(monotonic=lambda: next(clock)))
    monkeypatch.setattr(heap, "gc", SimpleNamespace(collect=lambda: searches.put_nowait(next(clock))))

    async def two_bursts():
        own = heap.Heap(collects=True)
        own.worked()
        first = await searches.get()
        own.worked()
        return await searches.get() - first

    assert asyncio.run(two_bursts()) > 1 / heap.COLLECTING_SHARE
