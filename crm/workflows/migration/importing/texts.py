"""Reads configuration files in all usual encodings, and splits them into lines.

A byte-order mark, CRLF, tabs and an older code page make no difference. A size limit quickly refuses a wrong file, such
as an image or a log.
"""

import codecs
from pathlib import Path
from typing import Final

from crm.workflows.migration.importing.result import NotUnderstoodError, Source

OLD_BYTES: Final = "vigil-import-cp1252"
"""Name of the error handler for `decode`."""
MAX_BYTES: Final = 4 * 1024 * 1024
TYPED: Final = str.maketrans(
    {**dict.fromkeys("“”„‟", '"'), **dict.fromkeys("\u200b\u200c\u200d\u200e\u200f\u2060\ufeff\x1a")}
)
"""Replacements for the quotes of word processors and web pages, and for invisible characters."""


def read(path: Path) -> Source:
    """Read a file. Raise NotUnderstoodError if it cannot be read, is too large, or is not text."""
    try:
        with path.open("rb") as file:
            data = file.read(MAX_BYTES + 1)
    except OSError as error:
        raise NotUnderstoodError(f"cannot read {path}: {error.strerror}") from None
    if len(data) > MAX_BYTES:
        raise NotUnderstoodError(
            f"{path} has more than {MAX_BYTES // 1024 // 1024} MiB; no configuration is that large"
        )
    return Source(str(path), decode(data, str(path)))


def decode(data: bytes, name: str) -> str:
    if data.startswith((b"\xff\xfe", b"\xfe\xff")):
        text = data.decode("utf-16", errors="replace")
    elif b"\0" in data:
        raise NotUnderstoodError(f"{name} is no text file")
    else:
        text = data.decode("utf-8", errors=OLD_BYTES)
    return text.replace("\r\n", "\n").replace("\r", "\n").translate(TYPED)


def _old_bytes(error: UnicodeError) -> tuple[str, int]:
    """Decode bytes that are not UTF-8 as cp1252, because comments may be in an old code page.

    cp1252 has a character for nearly every byte, and no byte of a comment ends its line.
    """
    assert isinstance(error, UnicodeDecodeError), "only `decode` uses it"
    return error.object[error.start : error.end].decode("cp1252", errors="replace"), error.end


codecs.register_error(OLD_BYTES, _old_bytes)


def logical_lines(source: Source, comment: str = "#") -> list[tuple[int, str]]:
    """Return the lines that are neither empty nor comments, with their numbers.

    A backslash at the end joins a line with the next.
    """
    found: list[tuple[int, str]] = []
    begun, waiting = 0, ""
    for number, line in enumerate(source.text.split("\n"), start=1):
        text = without_comment(line, comment).rstrip()
        begun = begun or number
        if text.endswith("\\"):
            waiting += text[:-1] + " "
            continue
        whole = (waiting + text).strip()
        if whole:
            found.append((begun, whole))
        begun, waiting = 0, ""
    if waiting.strip():
        found.append((begun, waiting.strip()))
    return found


def without_comment(line: str, comment: str = "#", *, anywhere: bool = False) -> str:
    """Return the line without a comment.

    The comment sign must be outside of quotes, and begin a word unless `anywhere` is set.
    """
    quote = ""
    for place, character in enumerate(line):
        if quote:
            quote = "" if character == quote else quote
        elif character in "\"'":
            # An apostrophe in a comment or a name is no quote, so only a quote that ends can hide a comment sign.
            quote = character if character in line[place + 1 :] else ""
        elif character in comment and (anywhere or place == 0 or line[place - 1].isspace()):
            return line[:place]
    return line
