"""Background tasks of the daemons report their errors, and can be ended together."""

import asyncio

from crm.daemon.base.tasks import Tasks


def test_the_error_of_a_task_is_reported_and_a_cancellation_is_not() -> None:
    errors: list[BaseException] = []
    problem = RuntimeError("a fault of this program")

    async def fail() -> None:
        raise problem

    async def scene() -> None:
        tasks = Tasks(errors.append)
        tasks.start(fail())
        tasks.start(asyncio.Event().wait())
        await tasks.wait_for_one()
        await tasks.cancel()

    asyncio.run(scene())
    assert errors == [problem]


def test_finish_returns_when_a_task_has_only_just_ended() -> None:
    """With Python 3.12 and newer, `asyncio.gather` would loop forever here."""

    async def write() -> None:
        """End in the first turn. The task's callback runs only after the first turn of `finish`."""

    async def scene() -> bool:
        tasks = Tasks(print)
        task = tasks.start(write())
        await asyncio.gather(asyncio.create_task(tasks.finish()), task)
        return task.done()

    assert asyncio.run(scene())


def test_cancelling_also_ends_a_task_that_a_cancelled_one_starts() -> None:
    async def scene() -> list[asyncio.Task[bool]]:
        tasks, began = Tasks(print), asyncio.Event()
        later: list[asyncio.Task[bool]] = []

        async def spread_result() -> None:
            try:
                began.set()
                await asyncio.Event().wait()
            finally:
                later.append(tasks.start(asyncio.Event().wait()))

        tasks.start(spread_result())
        await began.wait()
        await tasks.cancel()
        return later

    assert [task.cancelled() for task in asyncio.run(scene())] == [True]
