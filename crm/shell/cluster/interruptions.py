"""Keep commands from stopping half way, and tell the administrator how to go on after one that has.

A command of several steps would do harm if it ended between two of them. For example, a node would stay down after
`crm cluster restart`. So such a command continues when its terminal is closed, or when its output cannot be written.
"""

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from agents.common.ipc.errors import ApiError
from crm.shell.error_text import text_of
from crm.shell.session import ShellError
lazy from crm.shell.shell import Shell


@contextmanager
def enduring(shell: Shell) -> Iterator[None]:
    """Carry out the block to its end, even if the terminal is closed or nobody reads the output.

    Ctrl-C still ends it.
    """
    before, shell.enduring = shell.enduring, True
    # Processes that the block starts do not inherit a function, but they would inherit SIG_IGN.
    is_main = threading.current_thread() is threading.main_thread()
    handler = signal.signal(signal.SIGHUP, lambda number, frame: None) if is_main else None
    try:
        yield
    finally:
        shell.enduring = before
        if is_main:
            signal.signal(signal.SIGHUP, handler or signal.SIG_DFL)


@contextmanager
def advising(shell: Shell, *advice: str) -> Iterator[None]:
    """Carry out the block to its end (see `enduring`).

    If it ends with an error or by Ctrl-C, print these lines. Each one names a command to type.
    """
    try:
        with enduring(shell):
            yield
    except KeyboardInterrupt:
        shell.warn("interrupted")
        for line in advice:
            shell.warn(f"  {line}")
        raise
    except ShellError as error:
        raise ShellError(error.message, (*error.items, *advice)) from None
    except ApiError as error:
        raise ShellError(text_of(error), advice) from None
