"""Tells an agent's own code from that of the SDK and of libraries, so that reasons and traces name the right lines."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from agents.sdk.errors import AgentFailure

FILE_MODULE: Final = "agent"
"""Module name of an agent that is loaded from a file."""


def is_shipped(agent: object) -> bool:
    """Return whether an agent is one of Vigil's. Their `Daemon` is often only a helper beside the service."""
    return any(_is_ours(each.__module__) for each in type(agent).__mro__)


def is_agents_code(module_globals: Mapping[str, object]) -> bool:
    name = str(module_globals.get("__name__"))
    return name == FILE_MODULE or _is_ours(name)


def _is_ours(module: str) -> bool:
    return module.startswith("agents.") and not module.startswith(("agents.sdk", "agents.common.process.programs"))


def reason_of(error: BaseException) -> str:
    """Return the exit reason for an exception. An unexpected one gets the innermost line of the agent's own code."""
    if isinstance(error, AgentFailure):
        return str(error)
    trace, place = error.__traceback__, ""
    while trace is not None:
        if is_agents_code(trace.tb_frame.f_globals):
            place = f" ({trace.tb_frame.f_code.co_filename.rpartition('/')[2]}, line {trace.tb_lineno})"
        trace = trace.tb_next
    return f"{type(error).__name__}: {error}{place}"
