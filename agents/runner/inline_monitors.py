"""Answers recurring monitors of Vigil's own agents inside the daemon, as long as all is well.

Theory of operation. These monitors only read a keeper's verdict, or ask a URL. The start of a program costs many times
as much. Only good news are given here. In each other case the agent runs, so it alone reports failures, and repairs. It
gets what a check has already found, so a failure is noticed no later.

A keeper's verdict is not even read at each interval. A new verdict and the end of the keeper are events
(`agents.runner.input_watch`, `agents.runner.exit_watch`), so the result lasts until the verdict expires.

An agent that is traced, or that a file of the same name replaces, always runs.
"""

import asyncio
import json
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.common import known_agents
from agents.common.formats import monitor_result
from agents.common.linux import presence
from agents.common.net import health_check
from agents.common.process import cpu_weight
from agents.common.process.daemon_thread import in_loose_thread
from agents.runner.command import Command, too_slow
from agents.runner.paths import ENV_RSCTMP, SHIPPED_OCF
from agents.types import ExecStatus, Lapse, OcfCode, Operation, OperationResult

MAX_LASTING_S: Final = 30
"""The longest time between two monitors of a keeper, in case an event is lost."""
KEEPERS: Final = (known_agents.POSTGRESQL, known_agents.MARIADB, known_agents.FOLDERS)
_KEPT: Final = frozenset(str(SHIPPED_OCF / each.type) for each in KEEPERS)
_CHECK: Final = str(SHIPPED_OCF / "ServiceCheck")


async def answer(operation: Operation, prepared: Command) -> OperationResult | Command:
    """Return the result of an operation, or the command that has to find it."""
    if operation.interval_ms and prepared.argv[1:] == ("monitor",):
        with suppress(OSError, ValueError):  # The agent says what is wrong.
            if prepared.argv[0] in _KEPT:
                return _ask_keeper(operation, prepared.environment) or prepared
            if prepared.argv[0] == _CHECK:
                return await _ask_service(operation, prepared)
    return prepared


def with_lapse(operation: Operation, prepared: Command, result: OperationResult) -> OperationResult:
    """Add the time since the last answer to the failure of a service's check. Its first failures pass as monitors."""
    if operation.interval_ms and prepared.argv[0] == _CHECK and not result.ok:
        with suppress(OSError, ValueError, IndexError):
            answered_s = float(_state_file(operation, prepared).read_text(encoding="ascii").split()[0])
            silent_ms = max(0, round((time.monotonic() - answered_s) * 1000))
            doubt_ms = min(silent_ms, operation.interval_ms)
            return replace(result, lapse=Lapse(silent_ms - doubt_ms, doubt_ms))
    return result


def _state_file(operation: Operation, prepared: Command) -> Path:
    return Path(f"{prepared.environment[ENV_RSCTMP]}/ServiceCheck-{operation.resource.replace('/', '_')}.state")


def _ask_keeper(operation: Operation, environment: Mapping[str, str]) -> OperationResult | None:
    """Do the same as `keeper.sh`."""
    files = f"{environment[ENV_RSCTMP]}/{operation.agent.type}-{operation.resource.partition(':')[0]}"
    found, left_s = monitor_result.with_time_left(Path(f"{files}.verdict"))
    if (
        found is None
        or found.code not in (OcfCode.OK, OcfCode.RUNNING_PROMOTED)
        or presence.exists(Path(f"{files}.news"))
    ):
        return None
    password = Path(f"{files}.password").read_text(encoding="utf-8")
    if password != f"{environment.get('OCF_RESKEY_password', '')}\n":
        return None
    return OperationResult(found.code, lasts_ms=int(min(left_s, MAX_LASTING_S) * 1000))


def _is_ordinary(state: Path) -> bool:
    """Return whether a check is started, and has no maintenance page to report. The files are in memory."""
    return presence.exists(state) and not presence.exists(state.with_suffix(".page"))


async def _ask_service(operation: Operation, prepared: Command) -> OperationResult | Command:
    environment = prepared.environment
    check, state = environment.get("OCF_RESKEY_check", ""), _state_file(operation, prepared)
    timeout_s = int(environment.get("OCF_RESKEY_answer_timeout") or health_check.TIMEOUT_S)
    if health_check.url_of(check) is None or timeout_s < 1 or not _is_ordinary(state):
        return prepared

    def ask() -> str:
        cpu_weight.pass_on()
        return health_check.problem(check, timeout_s)

    try:
        async with asyncio.timeout(operation.timeout_ms / 1000 or None):
            found = await in_loose_thread(ask)
    except TimeoutError:
        return OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.TIMEOUT, too_slow(operation))
    except RuntimeError:  # No thread can start now. The runner has patience with a machine in that state.
        return prepared
    if found:
        return replace(prepared, environment={**environment, health_check.FOUND: json.dumps(found)})
    health_check.record(state, time.monotonic(), 0)
    return OperationResult(OcfCode.OK)
