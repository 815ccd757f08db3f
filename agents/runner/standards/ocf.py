"""Runs OCF resource agents (versions 1.0 and 1.1).

Theory of operation. The action is the only argument. Everything else is in the environment. The exit code is not
changed, even if the standard does not define it. The policy engine decides what it means. A missing agent is "not
installed". Whether this matters depends on the action (a probe or a start), and the policy engine decides that, too.

Most agents read shell functions from OCF_ROOT, which belong to the package of resource agents. Without these functions,
such an agent counts as not installed. It must not run: bash continues after the error, and a stop "succeeds" while the
service runs.

The functions set the locale `C` for the agent and its service, but only after they have started a first program. So an
agent that reads them gets no locale from us. Otherwise that program would load the locale's files in every operation.
"""

import functools
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from agents.runner import trace
from agents.runner.command import Command, exit_reason, finished, not_found
from agents.runner.environment import BadParameter, ocf_environment
from agents.runner.paths import AgentPaths, first_existing
from agents.runner.process import Ended
from agents.types import AgentId, ExecStatus, OcfCode, Operation, OperationResult

FUNCTIONS: Final = ("lib/heartbeat/ocf-shellfuncs", "resource.d/heartbeat/.ocf-shellfuncs")
"""Files with the shell functions of agents, in OCF_ROOT. The second is the old name of the first."""
PARTS: Final = ("ocf-returncodes", "ocf-binaries", "ocf-directories")
"""Files that `ocf-shellfuncs` reads in its folder.

Without the return codes, an agent ends with its last command's code.
"""

LOCALE: Final = ("LANG", "LANGUAGE", "LC_ALL")
"""Variables that the shell functions replace by `LC_ALL=C`."""


class OcfConvention:
    def __init__(self, paths: AgentPaths, base: Mapping[str, str]) -> None:
        self._paths = paths
        self._base = base
        self._candidates: dict[AgentId, tuple[Path, ...]] = {}
        self._functions = tuple(paths.ocf_root / name for name in FUNCTIONS)
        self._parts = tuple(self._functions[0].with_name(name) for name in PARTS)

    def prepare(self, operation: Operation) -> Command | OperationResult:
        agent = operation.agent
        candidates = self._candidates.get(agent)
        if candidates is None:
            candidates = self._candidates[agent] = self._paths.ocf_candidates(agent.provider, agent.type)
        path = first_existing(candidates)
        if path is None:
            return not_found(f"agent {agent}")
        missing = self._missing_functions()
        if missing is not None and _needs_functions(path):
            return not_found(f"{missing} (needed by {agent})")
        try:
            environment = ocf_environment(operation, self._paths, self._base)
        except BadParameter as error:
            return OperationResult(OcfCode.NOT_CONFIGURED, ExecStatus.ERROR, str(error))
        if self._sets_locale(path):
            for name in LOCALE:
                if name not in operation.environment:
                    environment.pop(name, None)
        argv: tuple[str, ...] = (str(path), operation.action)
        if trace.wanted(operation) and (traced := trace.traced(argv, operation, self._paths)) != argv:
            argv = traced
            # The shell functions of the agents would otherwise write a second trace.
            environment.pop("OCF_RESKEY_trace_ra")
            environment.update(trace.variables(operation))
        return Command(argv, environment)

    def _missing_functions(self) -> Path | None:
        """Return a file with shell functions that is missing, or was left empty by a crash. None if all are there."""
        if not any(map(_has_content, self._functions)):
            return self._functions[0]
        lost = [path for path in self._parts if not _has_content(path)]
        return lost[0] if lost and len(lost) < len(self._parts) else None  # Other implementations may have one file.

    def _sets_locale(self, agent: Path) -> bool:
        """Return whether an agent reads shell functions that set the locale."""
        try:
            stamps = (os.stat(agent).st_mtime_ns, os.stat(self._functions[0]).st_mtime_ns)  # noqa: PTH116
        except OSError:
            return False
        return _set_locale(agent, self._functions[0], stamps)

    def interpret(self, operation: Operation, ended: Ended) -> OperationResult | None:
        assert ended.code is not None
        return finished(ended, ended.code, reason=exit_reason(ended.stderr))


def _has_content(path: Path) -> bool:
    try:
        return path.stat().st_size > 0
    except OSError:
        return False


def _needs_functions(agent: Path) -> bool:
    """Return whether an agent is a shell script that reads the functions from their usual place."""
    try:
        text = agent.read_bytes()
    except OSError:
        return False
    return text.startswith(b"#!") and b"ocf-shellfuncs" in text and b"OCF_ROOT" in text


@functools.lru_cache(maxsize=256)
def _set_locale(agent: Path, functions: Path, _stamps: tuple[int, int]) -> bool:
    """Return whether `functions` set the locale, and the agent reads them. The result is kept until a file changes."""
    try:
        return b"LC_ALL=C" in functions.read_bytes() and _needs_functions(agent)
    except OSError:
        return False
