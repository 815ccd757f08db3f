"""Prepares standard output for text of the users, and reports output that cannot be written.

Each command that prints names or values calls `accept_every_character` at its start.
"""

import errno
import io
import os
import sys
lazy from collections.abc import Callable
lazy from contextlib import suppress
lazy from typing import Final

_LOST: Final = frozenset((errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO))
"""Errors of output: the disk is full, or the terminal is gone."""


def accept_every_character() -> None:
    """Configure standard output so that it accepts every character.

    Otherwise a character that is missing in the locale's encoding would end the command with an error. A terminal shows
    it as `\\u0141`. Files and pipes get UTF-8, because Vigil's commands expect this encoding in files.
    """
    if not isinstance(sys.stdout, io.TextIOWrapper) or sys.stdout.errors != "strict":
        return
    sys.stdout.reconfigure(encoding=None if sys.stdout.isatty() else "utf-8", errors="backslashreplace")


def open_missing() -> None:
    """Open /dev/null for each standard stream that was closed before the start of this command.

    Otherwise the command would fail at the first text, or its files would get the numbers of these streams.
    """
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            setattr(sys, name, open(os.devnull, mode, encoding="utf-8"))  # noqa: PTH123, SIM115 (pathlib costs 10 ms)


def written[T](name: str, command: Callable[[], T], code: int) -> T | int:
    """Run a command and write its output. If the output cannot be written, print why, and return `code`.

    A reader that ends early, as `head` does, is no error.
    """
    try:
        try:
            return command()
        finally:
            sys.stdout.flush()
    except BrokenPipeError:
        _discard()
        return 0
    except OSError as error:
        if error.errno not in _LOST or error.filename is not None:
            raise
        _discard()
        with suppress(OSError):  # standard error may be on the same disk
            sys.stderr.write(f"{name}: the output cannot be written: {os.strerror(error.errno or 0)}\n")
        return code


def _discard() -> None:
    """Send the rest of the output to nowhere. Otherwise Python would try to write it again at its end."""
    target = os.open(os.devnull, os.O_WRONLY)
    os.dup2(target, 1)
    os.close(target)
