"""The one rule for text that an application controls: the names of its files, its log lines and its output.

Theory of operation. Such text is any sequence of bytes. Where it is used, it is a `str` with a lone surrogate for each
byte that is no UTF-8, as from `os.listdir`. It leaves its node in one of three forms. Each is one printable line:

| for | function | the way back |
|---|---|---|
| a person | `printable` | none |
| a path in a result, a `crm` command or the configuration | `escape_path` | `unescape_path`, on the node that uses it |
| a shell | `command_line` | the shell |

This module has no I/O.
"""

import re
import shlex
from collections.abc import Iterable
from typing import Final

_BYTES: Final = r"(?:\\x[0-9a-f]{2})+"
_LETTERS_END: Final = "\u0500"
"""All versions of Python agree on which characters below this one are printable."""


def decode(output: bytes) -> str:
    """Return a text that keeps all bytes."""
    return output.decode("utf-8", "surrogateescape")


def printable(text: str) -> str:
    """Return a text with visible escapes for control characters, line breaks, and bytes that are no UTF-8."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else ascii(each)[1:-1].replace("\\udc", "\\x") for each in text)


def escape_path(path: str) -> str:
    r"""Return a path with `\xNN` for each byte that is not printable. A path in a folder stays in it."""
    return "/".join(map(_escape_name, path.split("/")))


def unescape_path(written: str) -> str:
    r"""Return the real name. Escapes of plain letters are part of it, as systemd's `\x2d` is."""
    return re.sub(_BYTES, _unescape, written) if "\\" in written else written


def written_path(given: str) -> str:
    """Return the escaped form of a path that may have it already. People give real names."""
    return given if given.isprintable() else escape_path(given)


def command_line(words: Iterable[object]) -> str:
    """Return a command as one line, which a shell splits back into these words."""
    return " ".join(map(_quote, map(str, words)))


def _quote(word: str) -> str:
    if word.isprintable():
        return shlex.quote(word)
    # Octal escapes end after three digits in each shell. Hexadecimal ones may take a following letter.
    parts = (each if each.isprintable() and each not in "\\'!" else _as_bytes(each, "\\{:03o}") for each in word)
    return f"$'{''.join(parts)}'"


def _escape_name(name: str) -> str:
    def escape(also: str) -> str:
        return "".join(each if each.isprintable() and each != also else _as_bytes(each, "\\x{:02x}") for each in name)

    plain = name if name.isprintable() else escape("")
    return plain if unescape_path(plain) == name else escape("\\")


def _as_bytes(character: str, form: str) -> str:
    errors = "surrogateescape" if "\udc80" <= character <= "\udcff" else "surrogatepass"
    return "".join(map(form.format, character.encode("utf-8", errors)))


def _unescape(found: re.Match[str]) -> str:
    text = decode(bytes.fromhex(found[0].replace("\\x", "")))
    is_plain = text.isprintable() and max(text) < _LETTERS_END and "\\" not in text
    return found[0] if is_plain or "/" in text or "\0" in text else text
