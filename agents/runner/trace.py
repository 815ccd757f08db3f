"""Traces OCF agents: records each line that a shell agent executes, in one file for each run.

An operation with the parameter `trace_ra` (true) is traced. An agent that is a shell script then runs in `bash -x`. The
trace is written to `trace_dir`/TYPE/RESOURCE.ACTION.TIME. The default of `trace_dir` is RUN_DIR/trace_ra. The agent's
own output and exit code do not change. An agent of `agents.sdk` begins as a shell script, and continues the same file
(`agents.sdk.tracing`). Agents in other languages run as usual.
"""

import re
from datetime import datetime
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.runner.paths import DEFAULT_RUN_DIR, AgentPaths
from agents.types import Operation

KEEP: Final = 200
"""Maximum number of files for one agent type.

The oldest ones are deleted, because a traced monitor writes one each time.
"""
_SHELL = re.compile(rb"#!\s*/(?:usr/)?bin/(?:env\s+)?(?:ba|da)?sh\b")
_BASH: Final = "/bin/bash"
_RUN: Final = 'if exec 9>>"$1"; then shift; BASH_XTRACEFD=9 exec ' + f'{_BASH} -x "$@"; fi; shift; exec "$@"'
"""Shell command that runs an agent with a trace. If the trace cannot be written, the agent runs without it."""


def wanted(operation: Operation) -> bool:
    value = operation.parameters.get("trace_ra", "")
    return value.lower() in ("1", "true", "yes", "on", "y") and operation.action != "meta-data"


def traced(argv: tuple[str, ...], operation: Operation, paths: AgentPaths) -> tuple[str, ...]:
    """Return the command that also writes a trace. A program that cannot be traced is returned as it is."""
    try:
        with Path(argv[0]).open("rb") as agent:
            if _SHELL.match(agent.readline(200)) is None or not presence.exists(Path(_BASH)):
                return argv
        file = _file(operation, paths)
    except OSError:
        return argv
    return (_BASH, "-c", _RUN, "trace", str(file), *argv)


def variables(operation: Operation) -> dict[str, str]:
    """Return what `agents.sdk` needs to continue a trace: the descriptor, and the parameters that it must hide."""
    return {"VIGIL_TRACE": " ".join(("9", *sorted(operation.secret)))}


def _file(operation: Operation, paths: AgentPaths) -> Path:
    root = Path(operation.parameters.get("trace_dir") or (paths.run_dir or DEFAULT_RUN_DIR) / "trace_ra")
    folder = root / operation.agent.type
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    for old in sorted(folder.iterdir(), key=lambda file: file.stat().st_mtime)[: -KEEP + 1]:
        old.unlink(missing_ok=True)
    return folder / f"{operation.resource}.{operation.action}.{datetime.now():%Y-%m-%d.%H:%M:%S.%f}"
