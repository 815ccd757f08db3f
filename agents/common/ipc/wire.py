"""The format of the local API: frames of JSON.

Theory of operation. A frame is a length (4 bytes, big-endian) and that many bytes of UTF-8 JSON, always an object. A
request is `{"id", "method", "params"}`. Its answer is one frame with `result` or `error`. A subscription can have any
number of frames with `event` before that. Answers carry the id of their request and may arrive in any order.

`Decoder` turns received bytes into objects and does not use sockets. It refuses a length beyond the limit before it
stores any byte of the frame. A `WireError` is final for its connection, since the start of the next frame is unknown.

The quick tools import this module, like `agents.common.ipc.errors`: no heavy imports.
"""

import json
import struct
lazy from collections.abc import Iterator
lazy from typing import Any, Final

MAX_REQUEST_BYTES: Final = 64 * 1024 * 1024
"""Size of the largest request that a server accepts: a whole CIB to replace."""
MAX_ANSWER_BYTES: Final = 256 * 1024 * 1024
"""Size of the largest answer that a client accepts: a whole CIB with status."""
PIECE_CHARACTERS: Final = 1 << 20
"""Length of the pieces in which a long text is encoded. One takes about 20 ms."""
SOCKET_NAME: Final = "crm.sock"

_LENGTH = struct.Struct(">I")
_encoder = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))


class WireError(Exception):
    """The peer does not use the protocol, or the frame is too large. The connection must be closed."""


def encode(message: dict[str, Any]) -> bytes:
    """Return a message as one frame. Raise ValueError or TypeError if it is not JSON, which is an internal error."""
    body = _json(message)
    return _LENGTH.pack(len(body)) + body


def encode_in_pieces(message: dict[str, Any]) -> Iterator[bytes]:
    """Yield the JSON of a message in pieces, so that the caller can do other work in between. `head` precedes them.

    Only a long text in the result, such as a CIB, is divided.
    """
    result = message.get("result")
    items = result.items() if isinstance(result, dict) else ()
    name, text = next(((n, t) for n, t in items if isinstance(t, str) and len(t) > PIECE_CHARACTERS), ("", ""))
    if not text or not isinstance(result, dict):
        yield _json(message)
        return
    others = {key: value for key, value in message.items() if key != "result"}
    rest = {key: value for key, value in result.items() if key != name}
    end = b'"}}'
    yield _json({**others, "result": {**rest, name: ""}}).removesuffix(end)
    for start in range(0, len(text), PIECE_CHARACTERS):
        yield _json(text[start : start + PIECE_CHARACTERS])[1:-1]
    yield end


def head(pieces: list[bytes]) -> bytes:
    """Return the beginning of the frame with these pieces."""
    return _LENGTH.pack(sum(map(len, pieces)))


def _json(value: object) -> bytes:
    # UTF-8 has no lone surrogates, which stand for the bytes of a file's name. Python's escape for one is JSON's, too.
    return _encoder.encode(value).encode("utf-8", "backslashreplace")


class Decoder:
    """Turns received bytes into objects. `limit` is the size of the largest accepted body, in bytes."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._buffer = bytearray()
        self._failed = False

    @property
    def pending(self) -> int:
        """Number of bytes of an incomplete frame. If it is not 0 at the end of a connection, the frame was cut off."""
        return len(self._buffer)

    def feed(self, data: bytes) -> list[dict[str, Any]]:
        """Return the objects that `data` completes. After a WireError, every further call raises one too."""
        if self._failed:
            raise WireError("the connection has already failed")
        self._buffer += data
        messages: list[dict[str, Any]] = []
        start = 0
        try:
            while len(self._buffer) - start >= _LENGTH.size:
                (length,) = _LENGTH.unpack_from(self._buffer, start)
                if length > self._limit:
                    raise WireError(f"a frame of {length} bytes is larger than the limit of {self._limit}")
                end = start + _LENGTH.size + length
                if len(self._buffer) < end:
                    break
                messages.append(_object(bytes(self._buffer[start + _LENGTH.size : end])))
                start = end
        except WireError:
            self._failed = True
            raise
        if start:
            del self._buffer[:start]
        return messages


def _object(body: bytes) -> dict[str, Any]:
    try:
        value = json.loads(body.decode("utf-8"), parse_constant=_no_constant)
    except UnicodeDecodeError:
        raise WireError("a frame is not UTF-8 text") from None
    except RecursionError:
        raise WireError("a frame is nested too deeply") from None
    except ValueError as error:
        raise WireError(f"a frame is not JSON: {error}") from None
    if not isinstance(value, dict):
        raise WireError("a frame is not a JSON object")
    return value


def _no_constant(name: str) -> None:
    raise ValueError(f"{name} is not JSON")
