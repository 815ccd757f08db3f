"""A daemon frees its garbage after a burst of work, and does not wait for Python to count enough objects."""

import asyncio
import gc
import weakref

from agents import heap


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
