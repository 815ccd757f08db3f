"""Carries a backup between two keepers that know the same secret. mariadb-backup only reads local files.

Each side sends a random number. The keys follow from both and from the secret, one for each direction. Each message is
sealed with AES-GCM and its serial number, so none can be read, changed, repeated or left out.
"""

import hmac
import itertools
import os
import socket
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

MAX_MESSAGE_BYTES: Final = 1 << 20
_RANDOM_BYTES: Final = 32
_TAG_BYTES: Final = 16


class BackupChannel:
    """Each method can raise OSError. The constructor returns only if the other side knows the secret."""

    def __init__(self, connection: socket.socket, secret: str, *, donor: bool) -> None:
        self._socket = connection
        connection.sendall(own := os.urandom(_RANDOM_BYTES))
        other = self._read(_RANDOM_BYTES)
        both = own + other if donor else other + own
        keys = [AESGCM(hmac.digest(secret.encode(), side + both, "sha256")) for side in (b"standby", b"donor")]
        self._sealing, self._opening = keys[donor], keys[not donor]
        self._sent, self._received = itertools.count(), itertools.count()
        self.send(b"")
        self.receive()

    def send(self, message: bytes) -> None:
        sealed = self._sealing.encrypt(next(self._sent).to_bytes(12), message, None)
        self._socket.sendall(len(message).to_bytes(4) + sealed)

    def receive(self) -> bytes:
        if (length := int.from_bytes(self._read(4))) > MAX_MESSAGE_BYTES:
            raise ConnectionError("another program answers on this port")
        try:
            return self._opening.decrypt(next(self._received).to_bytes(12), self._read(length + _TAG_BYTES), None)
        except InvalidTag:
            raise ConnectionError("the other node has another password, or the data were changed") from None

    def _read(self, count: int) -> bytes:
        data = bytearray()
        while len(data) < count:
            if not (more := self._socket.recv(count - len(data))):
                raise ConnectionError("the other node has closed the connection")
            data += more
        return bytes(data)
