"""Reads the last lines of a unit's journal, and adds them to its failure.

Theory of operation. systemd says only how a program ended. The program's own words are in the journal. They become the
operation's output, which the log and the events keep. The most telling line joins the exit reason. The recovery waits
meanwhile, so a journal that is slow or missing is left out. So is one whose unit's secrets cannot be read in time.
"""

import asyncio
import json
import re
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final, NamedTuple

from agents.common import secrecy
from agents.common.foreign_text import printable
from agents.common.process.daemon_thread import in_loose_thread
from agents.runner import priority
from agents.runner.command import clean_reason
from agents.runner.diagnosis import agent_output
from agents.runner.process import Ended, run_process
from agents.runner.systemd import variables
from agents.types import ExecStatus, OperationResult

LINES: Final = 12
MAX_WIDTH: Final = 500
"""Characters of each line of an excerpt."""
_SUMMARY: Final = re.compile(r"configuration file \S+ test failed|Action '\w+' failed|error log may have more")
"""The last lines of nginx and Apache. The cause comes before them."""


class _Log(NamedTuple):
    """`secrets`: those of the units that have written it."""

    ended: Ended
    secrets: set[str]

    def hide(self, line: str) -> str:
        return secrecy.covered(line, self.secrets, mask=agent_output.COVER)


_readers: Final[set[asyncio.Task[_Log | None]]] = set()
"""The event loop keeps no reference to its tasks."""


async def last_lines(unit: str, since_s: float, environment: Mapping[str, str], limit_s: float) -> list[str]:
    """Return what the programs of a unit have logged last, without secrets. `since_s` is monotonic."""
    # systemd's own lines count, too. With --since, older versions print the first lines instead of the last.
    options = ("--boot", f"--lines={2 * LINES}", "--output=json", "--output-fields=MESSAGE,_PID", f"--unit={unit}")
    log = await _read([unit], options, environment, limit_s)
    return list(map(log.hide, messages(log.ended.stdout, since_s)))[-LINES:] if log else []


async def excerpt(units: Sequence[str], count: int, environment: Mapping[str, str], limit_s: float) -> list[str] | None:
    """Return the last lines of some units for a person, without secrets. None if the journal cannot be read."""
    options = ("--quiet", "--no-hostname", f"--lines={count}", *(f"--unit={each}" for each in units))
    if (log := await _read(units, options, environment, limit_s)) is None or log.ended.code != 0:
        return None
    lines = log.ended.stdout.decode(errors="backslashreplace").splitlines()[-count:]
    return [printable(log.hide(each).expandtabs())[:MAX_WIDTH] for each in lines]


async def _read(
    units: Sequence[str], options: Sequence[str], environment: Mapping[str, str], limit_s: float
) -> _Log | None:
    async def call(name: str, *words: str) -> Ended:
        program = shutil.which(name, path=environment.get("PATH")) or name
        return await run_process((program, *words), environment, round(limit_s * 1000), favour=priority.for_tool())

    async def run() -> _Log | None:
        with suppress(OSError):
            ended, shown = await asyncio.gather(
                call("journalctl", *options), call("systemctl", *variables.SHOW, *units)
            )
            if shown.code == 0:
                text = shown.stdout.decode(errors="replace")
                return _Log(ended, await in_loose_thread(lambda: variables.find_secrets_in(text)))
        return None

    reader = asyncio.create_task(run())
    _readers.add(reader)
    reader.add_done_callback(_readers.discard)
    done, _ = await asyncio.wait({reader}, timeout=limit_s)  # On a dead disk, journalctl cannot even be killed.
    return reader.result() if done else None


def messages(output: bytes, since_s: float) -> Iterator[str]:
    """Yield the lines of journalctl's JSON that are not systemd's own. Unreadable entries are left out."""
    for line in output.splitlines():
        with suppress(ValueError, TypeError, KeyError):
            entry = json.loads(line)
            text = entry["MESSAGE"]
            if entry.get("_PID") != "1" and int(entry["__MONOTONIC_TIMESTAMP"]) >= since_s * 1e6:
                # A text with colours, or with bytes that are not UTF-8, is a list of numbers (journalctl(1)).
                said = text if isinstance(text, str) else bytes(iter(text)).decode(errors="backslashreplace")
                yield from said.splitlines()


def explained(result: OperationResult, lines: list[str]) -> OperationResult:
    """Return a failure with these lines of the journal."""
    if not lines:
        return result
    told = replace(result, stderr=result.stderr + "".join(f"{line}\n" for line in lines))
    if result.status is ExecStatus.TIMEOUT:  # The runner quotes the output itself.
        return told
    words = last_words(lines)
    reason = result.exit_reason.removesuffix(".") or "the unit has ended"
    if reason.endswith(": signal") and not agent_output.names_failure(words):
        return told  # A killed program has no last words, and a line of its access log explains nothing.
    return replace(told, exit_reason=clean_reason(f"{reason}; it logged: {words}")) if words else told


def last_words(lines: list[str]) -> str:
    """Return what best explains the end of a unit among its last lines."""
    return agent_output.last_words(agent_output.lines("\n".join(each for each in lines if not _SUMMARY.search(each))))
