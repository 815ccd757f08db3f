"""A stream to another node uses this node's own address on the link, and segments that every path takes."""

import asyncio
import socket

from messaging_nodes import KEY, free_ports, own_network

from crm import config as vigil_toml
from messaging.config import from_document
from messaging.links.tcp import SEGMENT_BYTES, Streams
from messaging.wire import keyring
from messaging.wire.frame import FrameCodec


def test_a_stream_comes_from_the_nodes_own_address() -> None:
    """The kernel alone would choose 127.0.0.1 here.

    On a real interface it may choose an address that the cluster moves.
    """
    network, (port,) = own_network(), free_ports(1)
    nodes = [(name, [f"{network}.{number}:{port}"]) for number, name in ((1, "alpha"), (2, "beta"))]
    config = from_document(vigil_toml.example("c", nodes, this_node="alpha").to_document())

    async def connected() -> tuple[str, int]:
        caller: asyncio.Future[tuple[str, int]] = asyncio.get_running_loop().create_future()

        def accept(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            made = writer.get_extra_info("socket")
            caller.set_result(
                (writer.get_extra_info("peername")[0], made.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG))
            )
            writer.close()

        server = await asyncio.start_server(accept, f"{network}.2", port)
        frames = FrameCodec(keyring.parse(KEY, "keys"), "c", 1, 1, [1, 2])
        streams = Streams(config, frames, 1, lambda _: None, lambda _: [0], lambda *_: None)
        streams.open(2)
        try:
            return await caller
        finally:
            streams.shut()
            server.close()

    address, segment = asyncio.run(connected())
    assert address == f"{network}.1"
    assert segment <= SEGMENT_BYTES
