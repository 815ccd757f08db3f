"""The frame of a process that runs checks. It reads them as one JSON list, and writes one line for each result.

A check that hangs or fails has no result, and does not hold up the others. Its earlier result then grows old.
"""

import json
import os
import sys
import threading
from collections.abc import Callable
from dataclasses import asdict
from typing import Final, NoReturn

from agents.checks.check import Check, Result

LIMIT_S: Final = 45
"""Time after which the next check begins beside one that has not ended."""


def serve(inspect: Callable[[Check], Result]) -> NoReturn:
    def run(check: Check) -> None:
        line: dict[str, object] = {"key": check.key}
        try:
            line["result"] = asdict(inspect(check))
        except Exception as error:  # The daemon logs it.
            line["error"] = f"{type(error).__name__}: {error}"
        sys.stdout.write(json.dumps(line) + "\n")
        sys.stdout.flush()

    for each in json.load(sys.stdin):
        thread = threading.Thread(target=run, args=(Check(**each),), daemon=True)
        thread.start()
        thread.join(LIMIT_S)
    if threading.active_count() > 1 and os.getpgrp() == os.getpid():
        os.killpg(0, 9)  # The programs that hang would otherwise pile up, round after round.
    os._exit(0)
