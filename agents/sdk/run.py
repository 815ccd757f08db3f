"""Runs an agent that was written with `agents.sdk`: `run.py [--python INTERPRETER] FILE|MODULE ACTION`.

Both the shell and Python can read the file of an agent. Its second line is a command for the shell, and only a string
for Python:

    #!/bin/sh
    "exec" "${VIGIL_PYTHON:-/usr/lib/vigil/bin/python3}" "-P" "-m" "agents.sdk.run" "$0" "$@"

So an agent runs with Vigil's own interpreter, which has `agents.sdk`. Without that variable, when somebody runs the
agent by hand, it is the interpreter of the packages. Our own agents name this file instead, because they start faster
without site packages.

With `--python`, another interpreter runs the agent, with its own libraries. It gets only the package `agents` from
Vigil, whose libraries are compiled for Vigil's Python. So the SDK uses only the standard library of Python 3.9.
"""

from __future__ import annotations

import os
import sys


def load(name: str) -> type:
    """Return the agent's class: the last one that the file or module defines."""
    from agents.sdk.agent import Agent
    from agents.sdk.source import FILE_MODULE

    if "/" in name or not name.startswith("agents."):
        with open(name, "rb") as file:  # noqa: PTH123 - pathlib costs as much as the rest of the start
            code = compile(file.read(), name, "exec")
        space: dict[str, object] = {"__name__": FILE_MODULE, "__file__": name}
        exec(code, space)
    else:
        import importlib

        space = vars(importlib.import_module(name))
    found = [each for each in space.values() if isinstance(each, type) and issubclass(each, Agent)]
    own = [each for each in found if each.__module__ != "agents.sdk.agent"]
    if not own:
        raise SystemExit(f"{name} defines no agent: expected a class derived from agents.sdk.Agent")
    return own[-1]


def main(words: list[str]) -> int:
    if words[:1] == ["--python"] and words[2:]:
        try:
            # -B: compiled files of another Python would stay behind when the package is removed.
            os.execv(words[1], [words[1], "-I", "-B", __file__, *words[2:]])
        except OSError as error:
            return _not_installed(f"the agent's Python {words[1]} cannot be run: {error.strerror}")
    if not words or words[0] == "--python":
        raise SystemExit("usage: run.py [--python INTERPRETER] FILE|MODULE ACTION")
    from agents.sdk.contract import perform
    from agents.sdk.source import reason_of

    try:
        kind = load(words[0])
    except ImportError as error:
        if words[0].startswith("agents."):
            raise
        return _not_installed(f"{reason_of(error)} in {sys.executable}; see Libraries in crm help agents/writing")
    return perform(kind, words[1] if len(words) > 1 else "")


def _not_installed(reason: str) -> int:
    """Report that the agent cannot run on this node, and return the exit code.

    After "not installed" from a probe, the cluster starts the service elsewhere. So a resource that has files from an
    earlier action gets an error instead, because it may still run.
    """
    from agents.sdk.agent import Agent
    from agents.sdk.errors import AgentFailure, NotInstalled, say_reason

    say_reason(reason)
    pattern = Agent().file("*")
    return AgentFailure.code if any(pattern.parent.glob(pattern.name.replace("Agent", "*", 1))) else NotInstalled.code


if __name__ == "__main__":
    # The folder of this file has modules that would hide those of the standard library.
    here = os.path.dirname(os.path.abspath(__file__))  # noqa: PTH100, PTH120
    sys.path[:] = [os.path.dirname(os.path.dirname(here)), *(path for path in sys.path if path != here)]  # noqa: PTH120
    if sys.flags.isolated and sys.flags.dont_write_bytecode:  # Another Python must not find Vigil's libraries.
        __import__("agents")
        del sys.path[0]
    sys.exit(main(sys.argv[1:]))
