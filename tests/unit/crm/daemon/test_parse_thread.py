"""Nothing changes a large CIB while a thread reads it."""

import asyncio
import threading

import pytest

from crm.cib import xml
from crm.daemon.cib.parse_thread import MANY_HISTORIES, Reader


def reader(histories: int) -> Reader:
    lrm = f"<lrm><lrm_resources>{'<lrm_resource/>' * histories}</lrm_resources></lrm>"
    document = xml.parse(f"<cib><status><node_state>{lrm}</node_state></status></cib>")
    return Reader(lambda: document)


@pytest.mark.parametrize(("histories", "beside"), [(MANY_HISTORIES - 1, False), (MANY_HISTORIES, True)])
def test_only_a_large_document_is_read_in_a_thread(histories: int, beside: bool) -> None:
    thread = asyncio.run(reader(histories).read(lambda _: threading.current_thread()))
    assert (thread is not threading.current_thread()) is beside


@pytest.mark.parametrize("cancelled", [False, True])
def test_a_change_waits_for_the_thread_even_if_its_client_is_gone(cancelled: bool) -> None:
    async def run() -> list[str]:
        large, loop = reader(MANY_HISTORIES), asyncio.get_running_loop()
        begun, may_end, order = asyncio.Event(), threading.Event(), []

        def read(_: object) -> None:
            loop.call_soon_threadsafe(begun.set)
            may_end.wait()
            order.append("read")

        async def change() -> None:
            loop.call_soon(may_end.set)
            await large.until_free()
            order.append("changed")

        client = asyncio.create_task(large.read(read))
        await begun.wait()
        if cancelled:
            client.cancel()
            await asyncio.wait([client])
        await change()
        return order

    assert asyncio.run(run()) == ["read", "changed"]
