"""Reads a large CIB in a thread, while the event loop goes on.

Theory of operation. The text of a CIB with 30,000 results takes 0.3 s to write, and decisions, joins and clients all
need it. lxml lets other threads run meanwhile. Several threads may read a tree, but none may change it then. Only
events from messaging change the CIB. So each of them first waits until no thread reads (`until_free`).
"""

import asyncio
from collections.abc import Callable
from typing import Final

from lxml import etree

from crm.daemon.base.own_thread import in_own_thread

MANY_HISTORIES: Final = 5000
"""Number of histories, over all nodes, from which a CIB is large. Its text then takes about 50 ms."""


class Reader:
    """Reads the document that `document()` returns."""

    def __init__(self, document: Callable[[], etree._Element]) -> None:
        self._document = document
        self._turn = asyncio.Lock()

    @property
    def is_slow(self) -> bool:
        """Whether `read` would use a thread."""
        holders = self._document().iterfind("status/node_state/lrm/lrm_resources")
        return self._turn.locked() or sum(map(len, holders)) >= MANY_HISTORIES

    async def read[T](self, work: Callable[[etree._Element], T]) -> T:
        """Call a function with the document, and return its result. The function must not change the document."""
        if not self.is_slow:
            return work(self._document())
        # A thread cannot be cancelled. So the document stays locked, even if the caller is cancelled.
        return await asyncio.shield(self._in_turn(work))

    async def _in_turn[T](self, work: Callable[[etree._Element], T]) -> T:
        async with self._turn:
            document = self._document()
            return await in_own_thread(lambda: work(document))

    async def until_free(self) -> None:
        """Return when no thread reads. The caller may change the document until it awaits anything else."""
        async with self._turn:
            return
