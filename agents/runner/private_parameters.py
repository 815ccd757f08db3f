"""Finds the parameters that an agent marks with `private="1"` in its meta-data. Their values are secret.

Few agents mark any, and to run one for its meta-data takes up to 200 ms. So an agent is not asked if its file contains
its meta-data, and no such mark.
"""

import re
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final

from agents.runner.paths import AgentPaths, first_existing
from agents.types import AgentId, ExecStatus, Operation, OperationResult, Standard

TIMEOUT_MS: Final = 3_000
"""Time for an agent to describe itself. The report of a failure may wait for this."""
_DESCRIBES_ITSELF: Final = re.compile(rb"<parameter |show_docs\(")
"""Sign of meta-data in a file. The library of the fence agents prints them with `show_docs`, and marks nothing."""
_MAY_MARK: Final = re.compile(rb"\bprivate\s*=")
_PARAMETER: Final = re.compile(r"<parameter\s[^<>]*>")
_NAME: Final = re.compile(r"""\sname\s*=\s*["']([^"']*)""")
_PRIVATE: Final = re.compile(r"""\sprivate\s*=\s*["'](?:1|true|yes|on|y)["']""", re.IGNORECASE)


class PrivateParameters:
    """The private parameters of the agents in `paths`. `run` runs an agent. A changed file is asked again."""

    def __init__(self, paths: AgentPaths, run: Callable[[Operation], Awaitable[OperationResult]]) -> None:
        self._paths = paths
        self._run = run
        self._known: dict[AgentId, tuple[int, frozenset[str]]] = {}

    async def of(self, agent: AgentId) -> frozenset[str]:
        """Return the names. There are none if the agent is not installed, or does not describe itself."""
        file = _file(self._paths, agent)
        try:
            changed_ns = 0 if file is None else file.stat().st_mtime_ns
            if agent not in self._known or self._known[agent][0] != changed_ns:
                self._known[agent] = changed_ns, await self._ask(agent)
        except OSError:  # The file has just vanished, or the agent was too slow. The next call asks again.
            return frozenset()
        return self._known[agent][1]

    async def _ask(self, agent: AgentId) -> frozenset[str]:
        if not may_mark(self._paths, agent):
            return frozenset()
        answer = await self._run(Operation(agent, "meta-data", agent.type, timeout_ms=TIMEOUT_MS))
        if answer.status is ExecStatus.TIMEOUT:
            raise TimeoutError(answer.exit_reason)
        tags = (tag for tag in _PARAMETER.findall(answer.stdout) if _PRIVATE.search(tag))
        return frozenset(name for tag in tags for name in _NAME.findall(tag))


def may_mark(paths: AgentPaths, agent: AgentId) -> bool:
    """Return whether the agent has to be asked."""
    file = _file(paths, agent)
    if file is None:
        return False
    try:
        text = file.read_bytes()
    except OSError:
        return False
    return _MAY_MARK.search(text) is not None or _DESCRIBES_ITSELF.search(text) is None


def _file(paths: AgentPaths, agent: AgentId) -> Path | None:
    if agent.standard == Standard.STONITH:
        return first_existing(paths.fence_candidates(agent.type))
    return first_existing(paths.ocf_candidates(agent.provider, agent.type)) if agent.standard == Standard.OCF else None
