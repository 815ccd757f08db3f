"""Reads a secret from a file or from standard input. Unlike an argument, it does not appear in `ps`.

The text is UTF-8, with or without a byte-order mark. No other encoding is guessed, since a wrong guess would change the
secret. A line ends with LF or CRLF. Blanks are part of the secret. No error shows any part of it.
"""

import getpass
import sys
from pathlib import Path
from typing import BinaryIO, Final

MAX_BYTES: Final = 64 * 1024
"""Maximum size of a secret. Agents get it in their environment."""


class SecretError(ValueError):
    """Raised if a secret cannot be read. The text names its source, and what was expected."""


def read(path: str, *, first_line: bool = False, with_nul: bool = False) -> str:
    """Return the text of a file, or of standard input for '-'. A password or token is its `first_line`."""
    try:
        if path == "-":
            return read_from(sys.stdin.buffer, "standard input", first_line=first_line, with_nul=with_nul)
        with Path(path).open("rb") as file:
            return read_from(file, path, first_line=first_line, with_nul=with_nul)
    except OSError as error:
        raise SecretError(f"cannot read {path}: {error.strerror}") from None


def read_from(file: BinaryIO, source: str, *, first_line: bool = False, with_nul: bool = False) -> str:
    """Return the text of an open file, or its first line without the line end. `with_nul`: a NUL is no error."""
    data = (file.readline if first_line else file.read)(MAX_BYTES + 1)
    if len(data) > MAX_BYTES:
        raise SecretError(f"{source} is too large; expected a secret of at most {MAX_BYTES // 1024} KiB")
    refusal = SecretError(f"{source} is not saved as UTF-8; expected UTF-8 text, not UTF-16 or a Windows code page")
    try:
        text = data.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise refusal from None
    if "\0" in text and not with_nul:  # UTF-16 without a mark can be valid UTF-8.
        raise refusal
    return text.rstrip("\r\n") if first_line else text.replace("\r\n", "\n")


def ask(name: str) -> str:
    """Return a value from standard input, without its last line end. A terminal asks for it."""
    try:
        text = getpass.getpass(f"{name}: ") if sys.stdin.isatty() else read("-")
    except (UnicodeDecodeError, EOFError):  # fmt: skip  # An alert agent that is run by hand has the system's Python.
        text = ""
    if not (value := text.rstrip("\r\n")):
        raise SecretError(f"expected the value of {name} on standard input: a text that is not empty")
    return value
