"""Run other commands of the same installation, with the words that their users would type."""

import os
import shutil
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from agents.common.process import programs
from crm.shell.session import ShellError


def run(program: str, words: Sequence[str], environment: Mapping[str, str] | None = None) -> int:
    """Run a program and return its exit code. Raise ShellError if the program is not installed.

    `environment`: additional environment variables.
    """
    beside = Path(sys.executable).with_name(program)
    found = str(beside) if beside.exists() else shutil.which(program)
    if found is None:
        raise ShellError(f"{program} is not installed here")
    sys.stdout.flush()
    return programs.run_attended([found, *words], env={**os.environ, **(environment or {})})
