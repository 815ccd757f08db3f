"""A reliable, ordered channel to one incarnation of a peer, over streams that may break and be replaced.

Each message gets a number and is kept until the peer acknowledges it. When a stream opens, both sides first report what
has arrived (`ChannelHello`), and send the missing messages again. So a broken TCP connection delays messages for a
moment, but does not change the view. Causes are, for example, an address that was removed and added again, or a change
to another link.

The channel lasts as long as both incarnations. `forget` drops everything that is not acknowledged: after a peer has
left the view, no old message may reach it when it returns.
"""

from collections import deque

from messaging.errors import Malformed
from messaging.wire.messages import ChannelAck, ChannelData, ChannelHello, encode

ACK_EVERY_MESSAGES = 64
ACK_EVERY_BYTES = 256 * 1024
HOLD_BYTES = 16 * 1024 * 1024
"""Limit of bytes without an acknowledgement. Above it, crm must wait before it sends more."""

MAX_UNACKED_BYTES = 512 * 1024 * 1024
"""Limit of bytes without an acknowledgement at which the caller gives up the peer."""


class Channel:
    """The messages in both directions between this node and one peer. The methods return payloads to send, in order."""

    def __init__(self) -> None:
        self.open = False
        self.unacked_bytes = 0
        self._unacked: deque[tuple[int, bytes]] = deque()
        self._next = 1
        self._received = 0
        self._hello_seen = False
        self._since_ack = 0
        self._bytes_since_ack = 0

    @property
    def full(self) -> bool:
        return self.unacked_bytes > HOLD_BYTES

    @property
    def overflowing(self) -> bool:
        return self.unacked_bytes > MAX_UNACKED_BYTES

    def opened(self) -> list[bytes]:
        """Start to use a new stream. Return the payloads to send on it."""
        self.open, self._hello_seen = True, False
        first = self._unacked[0][0] if self._unacked else self._next
        return [encode(ChannelHello(self._received, first))]

    def closed(self) -> None:
        """Note that the stream is gone. Messages without an acknowledgement wait for the next stream."""
        self.open = False

    def forget(self) -> None:
        """Give up everything that is not acknowledged."""
        self._unacked.clear()
        self.unacked_bytes = 0

    def send(self, body: bytes) -> list[bytes]:
        """Store a message under its number. Return the payloads to send now; without a stream, there are none."""
        sequence = self._next
        self._next += 1
        self._unacked.append((sequence, body))
        self.unacked_bytes += len(body)
        return [encode(ChannelData(sequence, body))] if self.open and self._hello_seen else []

    def hello(self, message: ChannelHello) -> list[bytes]:
        """Drop the messages that the peer already has, and return the others to send them again."""
        self._hello_seen = True
        self._received = max(self._received, message.first - 1)
        self._drop(message.received)
        return [encode(ChannelData(sequence, body)) for sequence, body in self._unacked]

    def acked(self, message: ChannelAck) -> None:
        self._drop(message.received)

    def received(self, message: ChannelData) -> tuple[bytes | None, list[bytes]]:
        """Return the message if it is the next one (None for a repeated one), and acknowledgements to send.

        Raise Malformed if numbers are missing, because the peer promised a complete stream.
        """
        if message.sequence <= self._received:
            return None, []
        if message.sequence != self._received + 1:
            raise Malformed(f"channel jumps from {self._received} to {message.sequence}")
        self._received += 1
        self._since_ack += 1
        self._bytes_since_ack += len(message.body)
        if self._since_ack < ACK_EVERY_MESSAGES and self._bytes_since_ack < ACK_EVERY_BYTES:
            return message.body, []
        self._since_ack = self._bytes_since_ack = 0
        return message.body, [encode(ChannelAck(self._received))]

    def _drop(self, received: int) -> None:
        while self._unacked and self._unacked[0][0] <= received:
            self.unacked_bytes -= len(self._unacked.popleft()[1])
