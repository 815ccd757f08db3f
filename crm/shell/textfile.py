"""Read text files in all usual forms: compressed, with any byte-order mark, as UTF-16 from Windows, or with CRLF.

A file that is no text, or too large for a configuration, is refused with the reason.
"""

import codecs
import os
import sys
from pathlib import Path
from typing import Final
lazy from urllib.error import URLError
lazy from urllib.request import urlopen

from crm.cib import compressed, xml
from crm.shell.session import ShellError
lazy from agents.common import secret_input

MAX_BYTES: Final = 64 * 1024 * 1024
"""Maximum size of a file.

This is several times the largest configuration that a cluster can handle (10,000 primitives are about 5 MB).
"""
FETCH_S: Final = 30.0
"""Seconds that a web server may be silent."""
_MARKS: Final = (
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
"""Byte-order marks. UTF-32 comes before UTF-16, because its mark begins with that of UTF-16."""


def read(path: str) -> str:
    """Return the text of a file, or of standard input for '-'. Raise ShellError if it cannot be read, or is no text."""
    source = "standard input" if path == "-" else path
    try:
        if path == "-":
            data = sys.stdin.buffer.read(MAX_BYTES + 1) if hasattr(sys.stdin, "buffer") else sys.stdin.read().encode()
        else:
            with open(path, "rb") as file:  # noqa: PTH123 - a pipe or <(...) is welcome, too
                if os.fstat(file.fileno()).st_size > MAX_BYTES:
                    data = b" " * (MAX_BYTES + 1)
                else:
                    data = file.read(MAX_BYTES + 1)
    except OSError as error:
        raise ShellError(f"cannot read {path}: {error.strerror}") from None
    try:
        data = compressed.expand(data, MAX_BYTES)
    except ValueError as error:
        raise ShellError(f"cannot read {source}: {error}") from None
    if len(data) > MAX_BYTES:
        raise ShellError(f"{source} is larger than {MAX_BYTES // 1024**2} MiB; that is no configuration of a cluster")
    return decode(data, source)


def secret(path: str, *, first_line: bool = False, with_nul: bool = False) -> str:
    """Return the secret in a file; "" without a path. Raise ShellError."""
    file = os.path.expanduser(path)  # noqa: PTH111 - never raises
    try:
        return secret_input.read(file, first_line=first_line, with_nul=with_nul) if path else ""
    except secret_input.SecretError as error:
        raise ShellError(str(error)) from None


def limited(path: str | Path, limit: int) -> bytes:
    """Return the bytes of a file. Raise ShellError if there are more than `limit`, and OSError as `open` does."""
    with Path(path).open("rb") as file:
        data = file.read(limit + 1)
    if len(data) > limit:
        raise ShellError(f"{path} is larger than {limit // 1024**2} MiB; is it the right file?")
    return data


def decode(data: bytes, source: str) -> str:
    """Return data as text. Raise ShellError with the place where it is no text, and what the file probably is."""
    encoding = next((name for mark, name in _MARKS if data.startswith(mark)), "utf-8")
    if data.startswith(b"<?xml"):
        encoding = xml.encoding_of(data)[0]
    try:
        text = data.decode(encoding)
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        column = error.start - (data.rfind(b"\n", 0, error.start) + 1) + 1
        raise ShellError(f"{source}, line {line}, column {column}: {_reason(data, error.start, encoding)}") from None
    if "\0" in text:
        raise ShellError(f"{source} is not text: it has zero bytes in it{_without_mark(data)}")
    return text.replace("\r\n", "\n").replace("\r", "\n")


def _reason(data: bytes, place: int, encoding: str) -> str:
    if encoding != "utf-8":
        return f"this is not {encoding.removesuffix('-sig').upper()}, as the mark at the beginning says"
    found = f"the byte 0x{data[place]:02x} is not UTF-8"
    shown = data[place : place + 1].decode("cp1252", errors="replace")
    if shown.isprintable() and shown != "\ufffd":
        return (
            f"{found}; in the Windows code page 1252 it is {shown!r}. Save the file as UTF-8 (iconv -f cp1252 -t utf-8)"
        )
    return f"{found}; expected a text file"


def _without_mark(data: bytes) -> str:
    return " (UTF-16 without its mark? save it as UTF-8)" if data[1:2] == b"\0" or data[:1] == b"\0" else ""


def fetch(place: str) -> str:
    """Return the text of a file or of an http(s) address. Raise ShellError if it cannot be read."""
    if not place.startswith(("http://", "https://")):
        return read(place)
    try:
        with urlopen(place, timeout=FETCH_S) as answer:
            data = answer.read(MAX_BYTES + 1)
    except (URLError, OSError, ValueError) as error:
        raise ShellError(f"cannot read {place}: {getattr(error, 'reason', error)}") from None
    if len(data) > MAX_BYTES:
        raise ShellError(f"{place} is larger than {MAX_BYTES // 1024**2} MiB; that is no configuration of a cluster")
    return decode(data, place)
