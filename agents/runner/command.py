"""Defines what each class of agents implements: the command for an operation, and the meaning of its exit code.

Theory of operation. Each of `standards.ocf`, `standards.lsb`, `systemd.units` and `standards.stonith` is a
`Convention`. It converts an operation to a `Command`, or directly to a result if there is nothing to run. It converts
an `Ended` to a result in OCF terms. It starts no processes. The runner does everything else for all classes. Errors
before an agent even runs are converted here.
"""

import errno
import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Protocol

from agents.common.foreign_text import decode, printable
from agents.runner.environment import EXIT_REASON_PREFIX
from agents.runner.process import Ended
from agents.types import ExecStatus, OcfCode, Operation, OperationResult

REASON_LIMIT: Final = 256
"""Maximum number of characters of an exit reason, which is stored in the CIB of every node."""
MAX_REASONS: Final = 20
"""Maximum number of exit reasons of one run that are searched for a cause. The last ones are searched."""
_NOT_IMPORTED: Final = re.compile(r"(ModuleNotFound|Import|Syntax|Indentation|Tab)Error: ")
"""Errors of Python that can mean that it could not load a script."""
_GENERAL: Final = re.compile(
    r"environment is invalid, resource considered stopped|\[[^\]]+\] failed|failed initial monitor action\.?"
    r"|newly created (podman|docker) container exited after start",
    re.IGNORECASE,
)
_BINARY = re.compile(rb"[\x00-\x08\x7f]")
_BREAKS = re.compile(r"[\t\r\n]+")


@dataclass(frozen=True, slots=True)
class Command:
    """Program to run. `stdin` None means an empty standard input."""

    argv: tuple[str, ...]
    environment: Mapping[str, str]
    stdin: bytes | None = None


class Convention(Protocol):
    def prepare(self, operation: Operation) -> Command | OperationResult:
        """Return the command for this operation, or its result if no command is needed."""

    def interpret(self, operation: Operation, ended: Ended) -> OperationResult | Operation | None:
        """Interpret a command that ended by itself: return its result, or what must run next.

        None means that the same command runs again a little later. An `Operation` means that this one runs next, and
        that its output gives the result.
        """


def not_found(what: str) -> OperationResult:
    """Return the result for an agent that is not installed."""
    return OperationResult(OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED, f"{what} is not installed")


def as_shell_script(argv: tuple[str, ...], error: OSError) -> tuple[str, ...] | None:
    """Return the command that runs a script without a `#!` line in the shell, as execvp(3) does.

    Return None for other errors, binary files and empty files. A crash of the machine or a full disk can leave an empty
    file behind. The shell would run it and report a success. A fence agent would then "fence", and a stop would
    "succeed".
    """
    if error.errno != errno.ENOEXEC:
        return None
    try:
        with Path(argv[0]).open("rb") as file:
            begin = file.read(512)
    except OSError:
        return None
    return None if _BINARY.search(begin) or not begin.strip() else ("/bin/sh", *argv)


def not_executable(path: str, error: OSError) -> OperationResult:
    """Return the result for an agent that the system refuses to execute."""
    if error.errno == errno.ENOENT and not os.path.exists(path):  # noqa: PTH110 - a text, not a path of ours
        return not_found(path)
    if error.errno == errno.ENOENT:
        reason = f"the interpreter that {path} names is not installed{_windows_lines(path)}"
        return OperationResult(OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED, reason)
    if error.errno in (errno.EACCES, errno.EPERM):
        return OperationResult(OcfCode.INSUFFICIENT_PRIV, ExecStatus.ERROR, f"{path} is not executable")
    if error.errno == errno.ENOEXEC:
        reason = f"{path} is damaged or empty, or no program for this machine: install it again"
        return OperationResult(OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED, reason)
    reason = f"{path} cannot be executed: {error.strerror or error}"
    return OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, reason)


def _windows_lines(path: str) -> str:
    """Return a hint if the script's `#!` line ends with CR LF, else "".

    The system then searches for an interpreter with CR in its name, and reports it as missing.
    """
    try:
        with Path(path).open("rb") as file:
            return ": its lines end as on Windows (CR LF)" if file.readline(512).endswith(b"\r\n") else ""
    except OSError:
        return ""


def not_loaded(operation: Operation, argv: Sequence[str], ended: Ended) -> OperationResult | None:
    """Return the result of a script that its interpreter could not load. Return None for all other programs.

    Such a script has not tried anything. Its exit code is the interpreter's, and means nothing in terms of OCF or LSB.
    A shell runs a script line by line. So it may have started the service before the error, and a failed start counts.
    """
    lines = ended.stderr.decode("utf-8", "replace").rstrip().splitlines() if ended.code else []
    if not lines:
        return None
    paths = [word for word in argv if word.startswith("/")]
    error = _compiler_error(paths, lines) or ("" if operation.action == "start" else _shell_error(paths, lines))
    reason = f"the agent cannot be loaded: {error}"
    return finished(ended, OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED, reason) if error else None


def _compiler_error(paths: Sequence[str], lines: Sequence[str]) -> str:
    """Return the error with which Python or Perl refused to load one of the scripts in `paths`; "" if there is none.

    The place of the error must be in the script itself, and outside of its functions. Otherwise the script was running,
    or a service or tool that it had called has failed.
    """
    places = [line for line in lines if line.startswith(tuple(f'  File "{path}", line ' for path in paths))]
    if places and _NOT_IMPORTED.match(lines[-1]):
        inside = [place for place in places if ", in " in place and not place.endswith(", in <module>")]
        return "" if inside else lines[-1]
    script = f"({'|'.join(map(re.escape, paths))})"
    perl = (
        rf"(BEGIN failed--compilation aborted at {script} line \d+|Execution of {script} aborted due to .*|{script} "
        rf"has too many errors)\."
    )
    if re.fullmatch(perl, lines[-1]):
        return next((line for line in lines if line.startswith("Can't locate ")), lines[-1])
    return ""


def _shell_error(paths: Sequence[str], lines: Sequence[str]) -> str:
    """Return the error with which a shell ended one of the scripts in `paths` too early; "" if there is none.

    bash continues after an error in a file that the script reads, and then names that file.
    """
    script = "|".join(map(re.escape, paths))
    error = re.compile(rf"({script}): (line )?\d+: (\.: [Cc]an(no|')t open |(\S+: )?[Ss]yntax error)")
    return next(filter(error.match, lines[-2:]), "")  # Some shells show the wrong line after the error.


def too_slow(operation: Operation) -> str:
    """Return the exit reason for an operation that reached its timeout.

    The time is in seconds, as in the configuration.
    """
    return f"{operation.action} did not end within {operation.timeout_ms / 1000:g} s"


def cut_short(operation: Operation, ended: Ended) -> OperationResult | None:
    """Return the result of a program that timed out or was killed by a signal. Return None if it ended by itself."""
    if ended.timed_out or ended.undead:
        reason = too_slow(operation)
        if ended.undead:
            reason += " and could not be killed"
        if ended.busy_with:
            reason += f"; it was waiting for: {ended.busy_with}"
        return finished(ended, OcfCode.UNKNOWN_ERROR, ExecStatus.TIMEOUT, reason)
    if ended.code is None:
        reason = f"{operation.action} was ended by signal {ended.signal}"
        return finished(ended, OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, reason)
    return None


def finished(ended: Ended, rc: int, status: ExecStatus = ExecStatus.DONE, reason: str = "") -> OperationResult:
    """Return a result with the output and the running time of a program that has ended."""
    return OperationResult(
        rc=rc,
        status=status,
        exit_reason=clean_reason(reason),
        stdout=ended.stdout.decode("utf-8", "replace"),
        stderr=ended.stderr.decode("utf-8", "backslashreplace"),
        run_ms=ended.run_ms,
    )


def exit_reason(stderr: bytes) -> str:
    """Return the exit reason from an agent's standard error: the last line with `ocf-exit-reason:` that names a cause.

    If none names a cause, return the last one. If there is no such line, return "".
    """
    prefix = EXIT_REASON_PREFIX.encode()
    told = [line.rpartition(prefix)[2] for line in stderr.split(b"\n") if prefix in line]
    found = [clean_reason(decode(each)) for each in told[-MAX_REASONS:]]
    return next((each for each in reversed(found) if not is_general(each)), found[-1] if found else "")


def is_general(reason: str) -> bool:
    """Return whether an exit reason only says that something failed, but not what.

    Such texts come from the agents' shell library.
    """
    return _GENERAL.fullmatch(reason) is not None


def clean_reason(text: str, limit: int = REASON_LIMIT) -> str:
    """Return a text as one line of limited length, with escapes for what XML or a terminal cannot show."""
    text = printable(_BREAKS.sub(" ", text).strip())
    return text if len(text) <= limit else text[: limit - 1] + "…"
