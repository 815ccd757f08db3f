"""Reads and writes compressed CIB files, such as stored inputs of decisions (`pe-input-*.bz2`) and attachments of bug
reports.
"""

from importlib import import_module
from typing import Any, Final
lazy import zlib

_MAGIC: Final = ((b"BZh", "bz2"), (b"\x1f\x8b", "gzip"), (b"\xfd7zXZ\x00", "lzma"))

_OTHERS: Final = (
    (b"\x28\xb5\x2f\xfd", "compressed with zstd; unpack it first: zstd -d FILE"),
    (b"PK\x03\x04", "a zip archive; unpack it first: unzip FILE"),
    (b"7z\xbc\xaf\x27\x1c", "a 7z archive; unpack it first"),
)
"""The first bytes of compression formats that are not supported, each with the way to unpack it."""
_TAR: Final = (257, b"ustar")
"""Mark of a tar archive, and its place."""
MAGIC_BYTES: Final = 6
"""Number of bytes at the beginning of a file that show its compression."""


def expand(data: bytes, limit: int) -> bytes:
    """Return the text of a file with any supported compression, at most `limit` + 1 bytes.

    Raise ValueError if it is damaged, or packed in another way.
    """
    text = _expanded(data, limit)
    if how := next((how for magic, how in _OTHERS if text.startswith(magic)), ""):
        raise ValueError(f"the file is {how}")
    place, mark = _TAR
    if text[place : place + len(mark)] == mark:
        raise ValueError(
            "the file is a tar archive, such as a crm_report; unpack it (tar xf FILE), and name a file in it"
        )
    return text


def _expanded(data: bytes, limit: int) -> bytes:
    kind = next((name for magic, name in _MAGIC if data.startswith(magic)), None)
    if kind is None:
        return data
    machine = _machine(kind)
    try:
        text: bytes = machine.decompress(data, limit + 1)
    except Exception as error:  # each library has an error of its own
        raise ValueError(f"the file is compressed ({kind}) and damaged: {error}") from None
    if not machine.eof and len(text) <= limit:
        raise ValueError(f"the file is compressed ({kind}) and ends too early")
    return text


def compress_like(before: bytes, text: bytes) -> bytes:
    """Return the new text with the compression that the old file has. `before`: the beginning of the old file."""
    kind = next((name for magic, name in _MAGIC if before.startswith(magic)), None)
    return text if kind is None else bytes(import_module(kind).compress(text))


def _machine(kind: str) -> Any:
    if kind == "bz2":
        import bz2

        return bz2.BZ2Decompressor()
    if kind == "gzip":
        return zlib.decompressobj(zlib.MAX_WBITS | 16)
    import lzma

    return lzma.LZMADecompressor()
