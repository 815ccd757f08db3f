"""Asks this node's DLM what it waits for. Its resource counts as started even while all of its locks hang."""

from typing import Final

from agents.common.linux import dlm
from agents.runner.paths import SYSTEM_PATH
from agents.runner.process import run_process

ANSWER_LIMIT_MS: Final = 3_000


async def awaited_nodes() -> list[int] | None:
    """Return the ids of the nodes whose fencing DLM waits for. None if DLM runs and does not answer."""
    if dlm.daemon_pid() is None:
        return []
    try:
        ended = await run_process(dlm.STATUS, {"PATH": SYSTEM_PATH}, ANSWER_LIMIT_MS)
    except OSError:
        return None
    status = ended.stdout.decode(errors="replace")
    return dlm.awaited(status) if ended.code == 0 and dlm.is_answer(status) else None
