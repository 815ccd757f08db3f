"""A crm says goodbye and closes its connection at once. Messaging may write to it in between."""

import asyncio
import socket
from unittest.mock import Mock

import pytest

from messaging.daemon.socket import LocalClient, LocalServer
from messaging.effects import CrmAttached, CrmDetached
from messaging.wire import ipc
from messaging.wire.ipc import Kind


@pytest.mark.parametrize("goodbye", [True, False])
def test_a_failed_write_does_not_hide_a_goodbye(goodbye, tmp_path):
    async def scene():
        events = asyncio.Queue()
        server = LocalServer(tmp_path / "unused", {}, events.put_nowait, Mock(), Mock())
        crm, accepted = socket.socketpair()
        _, client = await asyncio.get_running_loop().connect_accepted_socket(lambda: LocalClient(server), accepted)
        with crm:
            crm.sendall(ipc.json_frame(Kind.ATTACH, {}))
            assert await events.get() == CrmAttached()
            crm.sendall(ipc.frame(Kind.LEAVE) if goodbye else b"")
        client.write(b"an event")
        return await events.get(), events.empty()

    assert asyncio.run(scene()) == (CrmDetached(graceful=goodbye), True)
