"""Writes the trace of a Python agent: its parameters, each line that it runs, its exceptions, and its result.

`agents.runner.trace` has opened the file. An agent may read a secret from anywhere, and change its form. So the trace
has no values of variables, no arguments or output of programs, and no texts of exceptions that the agent handles. The
exit reason, the parameters and the source lines go through `agents.common.secrecy`. A trace never changes the result of
an action.
"""

from __future__ import annotations

import linecache
import os
import subprocess
import sys
import time
from collections.abc import Collection
from contextlib import suppress
from types import FrameType
from typing import Any, Final

from agents.common import secrecy
from agents.sdk.agent import Agent
from agents.sdk.source import is_agents_code
from agents.sdk.state import State

MAX_LINES: Final = 2000
"""Number of lines after which only the result is written. Traces are in /run, which takes memory."""
_PARAMETER: Final = "OCF_RESKEY_"


class Trace:
    """Trace of one action. `stashed`: the parameters whose values the administrator keeps outside the CIB."""

    def __init__(self, descriptor: int, kind: type[Agent], stashed: Collection[str]) -> None:
        self._descriptor, self._lines, self._began = descriptor, 0, time.monotonic()
        self._private = {*stashed, *(each.name for each in kind.parameters() if each.private)}
        given = {name.removeprefix(_PARAMETER): os.environ[name] for name in os.environ if name.startswith(_PARAMETER)}
        self._values = {each.name: given.get(each.name) or each.shown_default() or "" for each in kind.parameters()}
        secrets = secrecy.values_in({**given, **self._values}, self._private)
        self._secrets = secrets | {repr(each)[1:-1] for each in secrets}  # Exceptions quote values in this form.

    def begin(self, action: str) -> None:
        with suppress(OSError):
            os.set_inheritable(self._descriptor, False)
        shown = (f"{name}={secrecy.shown(name, value, self._private)}" for name, value in self._values.items())
        self._write(" ".join((action, *shown)))
        sys.settrace(self._on_call)

    def end(self, code: int, reason: str) -> None:
        sys.settrace(None)
        self._write(f"exit code {code}" + (f": {reason}" if reason else ""))

    def _on_call(self, frame: FrameType, _event: str, _value: object) -> Any:
        if frame.f_code is subprocess.run.__code__:
            return self._in_program
        caller = frame.f_back
        while caller is not None and caller.f_code.co_name != "_find_and_load":
            caller = caller.f_back
        # An import would fill the trace with definitions.
        return self._in_agent if caller is None and is_agents_code(frame.f_globals) else None

    def _in_program(self, _frame: FrameType, event: str, value: Any) -> Any:
        if event == "return" and value is not None:
            self._write(f"  the program ended with exit code {value.returncode}")
        return self._in_program

    def _in_agent(self, frame: FrameType, event: str, value: Any) -> Any:
        file, function = frame.f_code.co_filename, frame.f_code.co_name
        if event == "line":
            text = linecache.getline(file, frame.f_lineno or 0).strip()
            self._write(f"{file.rpartition('/')[2]}:{frame.f_lineno} {function}: {text}")
        elif event == "exception" and value[0] not in (StopIteration, GeneratorExit):
            self._write(f"  {value[0].__name__} in {function}")
        elif event == "return" and isinstance(value, (State, bool)):
            self._write(f"  {function} returns {getattr(value, 'name', value)}")
        if self._lines >= MAX_LINES:
            sys.settrace(None)
            self._write(f"the trace ends after {MAX_LINES} lines")
        return self._in_agent

    def _write(self, text: str) -> None:
        self._lines += 1
        line = f"{time.monotonic() - self._began:7.3f} {secrecy.covered(text, self._secrets, self._private)}\n"
        with suppress(OSError):
            os.write(self._descriptor, line.encode(errors="replace"))
