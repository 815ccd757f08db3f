"""Explain why a command was refused, and suggest similar names."""

import difflib
import sys
from collections.abc import Callable, Sequence

from agents.common.ipc import errors
from crm.admin.verbs.problems import VerbError
from crm.shell.session import Done, ShellError


def exit_code(command: Callable[[], object]) -> int:
    """Run a command and print its error. Return the exit code."""
    try:
        command()
    except SystemExit as ended:
        return ended.code if isinstance(ended.code, int) else int(ended.code is not None)
    except Done:
        return 0
    except (ShellError, errors.ApiError) as error:
        print(f"crm: {text_of(error)}", file=sys.stderr)
        return 1
    except RecursionError:
        print("crm: the input is nested too deeply", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    except BrokenPipeError:
        # The reader of our output has ended, as `head` does.
        sys.stderr.close()
        return 1
    except OSError as error:
        if error.filename is None:
            raise
        print(f"crm: {error.filename}: {error.strerror}", file=sys.stderr)
        return 1
    return 0


def text_of(error: Exception) -> str:
    """Return what the shell prints for an error that ends a command."""
    if isinstance(error, VerbError) and error.code == errors.NOT_FOUND and error.name:
        return f"there is no {error.subject} {error.name!r}{suggestion(error.name, error.known)}"
    return str(error)


def suggestion(name: str, known: Sequence[str]) -> str:
    """Return similar names (`; did you mean web-1?`), or a list of the known names."""
    close = difflib.get_close_matches(name, known, 3)
    if close:
        return f"; did you mean {' or '.join(close)}?"
    return f"; there are {', '.join(known[:20])}{'...' if len(known) > 20 else ''}" if known else "; there are none"
