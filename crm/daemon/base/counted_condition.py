"""A condition that counts its waiters, so that an event without waiters costs nothing."""

import asyncio
from typing import Literal


class CountedCondition(asyncio.Condition):
    """A condition whose `waiting` is the number of tasks that wait for the next change."""

    waiting = 0

    async def wait(self) -> Literal[True]:
        self.waiting += 1
        try:
            return await super().wait()
        finally:
            self.waiting -= 1
