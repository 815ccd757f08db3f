"""Extracts readable lines from the output of agents.

Theory of operation. Agents log with `ocf_log`, which writes to standard error, with its own tag and time. The programs
that they call write there, too. `lines` splits this text into lines with a level. It removes tags and times, because
our log adds its own. The number of lines is limited, and errors take precedence over other lines. The exit reason is
left out, because it is stored elsewhere. The lines of `set -x` are left out, too.

`last_words` returns the line that explains a failure best. It replaces a missing exit reason. Usually, it is the last
line that names a failure, because programs often add advice after their error.

The runner hides the values of secret parameters (`covered`), because the output is kept in logs, and its last line in
the CIB.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from agents.common import secrecy
from agents.common.foreign_text import printable
from agents.runner.environment import EXIT_REASON_PREFIX
from agents.types import ExecStatus, OcfCode, Operation, OperationResult

ERROR: Final = "error"
WARNING: Final = "warning"
INFO: Final = "info"
PLAIN: Final = ""

MAX_LINES: Final = 20
"""Maximum number of lines that are kept of one run. Errors take precedence, then the latest lines."""
MAX_SCANNED: Final = 2000
"""Maximum number of lines of one run that are searched for errors. The last ones are searched."""
MAX_LINE: Final = 300
"""Maximum number of characters of a line."""
COVER: Final = "***"

_LEVELS: Final = {
    **dict.fromkeys(("ERROR", "ERR", "CRIT", "CRITICAL", "FATAL", "EMERG", "ALERT", "PANIC"), ERROR),
    **dict.fromkeys(("WARNING", "WARN"), WARNING),
    **dict.fromkeys(("INFO", "NOTICE", "DEBUG"), INFO),
}
_TAG: Final = re.compile(r"[\w.@:-]+(?:\([^)]*\))?\[\d+\]:\s*")
_TIME: Final = re.compile(r"(?:[A-Z][a-z]{2} +\d+ [\d:]{8}|\d{4}[-/]\d\d[-/]\d\d[T ][\d:]{8}\S*)\s+")
_LEVEL: Final = re.compile(rf"({'|'.join(_LEVELS)})(?::root)?:\s*", re.IGNORECASE)
_INTERPRETER: Final = re.compile(
    r"""^(?:[^\s:][^\n]*:\d+:\ \w*Warning:[^\n]*(?:\n[ \t]+[^\n]*)?  # Python: place, category, and the line of source below it
    |perl:\ warning:[^\n]*(?:\n[ \t]+[^\n]*|\n\s*are\ supported[^\n]*)*
    |[^\n]*warning:\ (?:setlocale:|command\ substitution:\ ignored\ null\ byte)[^\n]*
    |Exception\ ignored\ [^\n]*(?:\nTraceback[^\n]*(?:\n\ +[^\n]*)*)?(?:\n\w+(?:Error|Exception)\b[^\n]*)?
    |<pexpect\.[^\n]*(?:\n(?:[a-z][\w ]*(?:\([^)\n]*\))?:|\ +\d+:)[^\n]*)*  # pexpect: the state of the session, below the exception
    |Warning:\ (?:Permanently\ added|The\ unit\ file,)\ [^\n]*  # ssh; systemctl before a daemon-reload
    |Pseudo-terminal\ will\ not\ be\ allocated[^\n]*|Connection\ to\ \S+\ closed\.
    |\([^\s:()]*:\d+\):\ [\w-]*-?(?:WARNING|CRITICAL)\ \*\*:[^\n]*  # GLib
    )(?:\n|\Z)""",  # noqa: E501
    re.MULTILINE | re.VERBOSE,
)
_HARMLESS: Final = re.compile(r"AH00558: .*?to suppress this message\s*", re.DOTALL)
"""Apache's remark about its name, which comes before the cause of each failed start."""
_PROGRAM: Final = re.compile(r"[\w./+-]+(?:\[\d+\])?: ")
_FAILURE: Final = re.compile(
    r"\b(?:error|fail(?:ed|ure|s)?|cannot|can't|can not|could not|couldn't|unable|denied|refused|expired|not "
    r"found|no such|invalid|"
    r"timed? ?out|unreachable|missing|problem|already in use|no space|no route|not permitted|unknown|exception)\b",
    re.IGNORECASE,
)
_GAVE_UP: Final = re.compile(r"\b(?:failed|failure|exited|unable to|could not|couldn't)\b", re.IGNORECASE)
_ERROR_RANK: Final = 3
_TRACE: Final = re.compile(r"\++ ")
_LAYOUT: Final = re.compile(r"\x1b\[[0-9;]*[A-Za-z]|\t+")
"""Colours and tabs say nothing. Other control characters get visible escapes."""
_AS_EXPECTED: Final = frozenset(
    (OcfCode.OK, OcfCode.NOT_RUNNING, OcfCode.RUNNING_PROMOTED, OcfCode.DEGRADED, OcfCode.DEGRADED_PROMOTED)
)


@dataclass(frozen=True, slots=True)
class Line:
    """One line of output. `level` is error, warning or info, or PLAIN if the program gave none.

    PLAIN lines only matter if the run has failed.
    """

    level: str
    text: str


def covered(text: str, parameters: Mapping[str, str], declared: Collection[str] = ()) -> str:
    """Return the text without secrets. `declared`: parameters that are secret whatever their names."""
    return secrecy.covered(text, secrecy.values_in(parameters, declared), declared, COVER) if text else ""


def without_warnings(text: str) -> str:
    """Return the text without messages of interpreters and libraries that explain no failure, such as warnings about
    source code.
    """
    return _HARMLESS.sub("", _INTERPRETER.sub("", text))


def lines(text: str) -> tuple[Line, ...]:
    """Return the readable lines of an agent's output, at most `MAX_LINES`.

    A repeated line counts once, at its last position. If there are too many lines, the oldest ones are left out, but
    errors are kept.
    """
    found: dict[Line, None] = {}
    for raw in without_warnings(text).splitlines()[: -MAX_SCANNED - 1 : -1]:
        if line := _line(raw):
            found.setdefault(line)
    errors = [line for line in found if line.level == ERROR][:MAX_LINES]
    others = [line for line in found if line.level != ERROR][: MAX_LINES - len(errors)]
    kept = {*errors, *others}
    return tuple(line for line in reversed(found) if line in kept)


def last_words(said: Iterable[Line]) -> str:
    """Return the line that explains a failure best, or "" if there is no output."""
    best = max(((_telling(line), place, line.text) for place, line in enumerate(said)), default=(0, 0, ""))
    return best[2]


def last_error(said: Iterable[Line], *, besides: str) -> str:
    """Return the last error that does not only repeat the exit reason `besides`, or "" if there is none."""
    errors = (line for line in said if _telling(line) == _ERROR_RANK)
    return last_words(line for line in errors if line.text not in besides and besides not in line.text)


def lacks_cause(reason: str) -> bool:
    """Return whether an exit reason says that something failed, and no text after a colon says why.

    Agents write `live migration to n2 failed: 1`, and leave the error of the program in their output.
    """
    found = _GAVE_UP.search(reason)
    return found is not None and re.search(r"[:;] +[^\W\d]", reason[found.end() :]) is None


def names_failure(text: str) -> bool:
    """Return whether a line reports a failure, not just the progress of the work."""
    return _FAILURE.search(text) is not None


def _telling(line: Line) -> int:
    """Return how well a line explains a failure, from 0 to 3.

    An error gets 3, and so does a failure with its program's name.
    """
    if line.level == ERROR or (line.level == PLAIN and _PROGRAM.match(line.text) and _FAILURE.search(line.text)):
        return _ERROR_RANK
    if line.level != INFO and _FAILURE.search(line.text):
        return 2
    return int(line.level != INFO)


def failed(operation: Operation, result: OperationResult) -> bool:
    """Return whether an operation has failed, judged by its result alone.

    A probe may find any state, but a recurring monitor must not find a stopped service.
    """
    if result.status is not ExecStatus.DONE:
        return True
    if operation.action in ("monitor", "status"):
        return result.rc not in _AS_EXPECTED or (operation.interval_ms > 0 and result.rc == OcfCode.NOT_RUNNING)
    return result.rc != OcfCode.OK


def _line(raw: str) -> Line | None:
    if raw.startswith(EXIT_REASON_PREFIX) or _TRACE.match(raw):
        return None
    text = printable(_LAYOUT.sub(" ", raw).strip())
    level = PLAIN
    # The agents' functions write a tag, a time and a level in this order, each at most once.
    for pattern in (_TAG, _TIME, _TAG, _LEVEL):
        match = pattern.match(text)
        if match is not None:
            level = _LEVELS[match.group(1).upper()] if pattern is _LEVEL else level
            text = text[match.end() :]
    if not text:
        return None
    return Line(level, text if len(text) <= MAX_LINE else text[: MAX_LINE - 1] + "…")
