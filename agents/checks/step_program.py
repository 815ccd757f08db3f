"""The frame of each program that runs node steps (`crm.workflows.steps.table`).

The last argument names the step. The job is a JSON object on standard input, and the result is one on standard output.
A step that cannot be done exits with 1, and says why on standard error.
"""

import json
import sys
from collections.abc import Callable, Mapping
from typing import Any

from agents.common.secrecy import covered


def serve(perform: Callable[[str, dict[str, Any]], Mapping[str, Any]], *expected: type[Exception]) -> None:
    """Run one step. `expected`: the errors with a message for users, besides OSError and ValueError."""
    job = json.load(sys.stdin)
    told: tuple[type[Exception], ...] = (OSError, ValueError, *expected)
    try:
        json.dump(perform(sys.argv[-1], job), sys.stdout)
    except told as error:
        raise SystemExit(covered(str(error), (job.get("password", ""),))) from None
