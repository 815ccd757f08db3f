"""Takes moments into one folder, again and again. Each later one costs only what has changed.

The work is done by a process of its own, because a pause may end that process (`pause`). Orders and answers are lines
of JSON.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

from agents.common.code_root import CODE_ROOT
from agents.storage.moments.taking import NoMoment, Part, Taker

REST: Final = 5
"""After an attempt, the next one should wait for so many times its processor time. That includes the pauses."""
MIN_REST_S, MAX_REST_S = 0.6, 20.0
_START: Final = "import sys; sys.path.insert(0, sys.argv[1]); from agents.storage.moments.camera import main; main()"


class Moment(NamedTuple):
    """`paused_s`: the longest time for which the application was held."""

    parts: Sequence[Part]
    paused_s: float


class Camera:
    """One thread uses it. It empties the folder `top` at its first moment, and removes it at the end.

    `rest_s`: the time that should pass before the next attempt, so that the cost stays bounded.
    """

    def __init__(self, top: str) -> None:
        self.top, self.rest_s = top, MIN_REST_S
        self._process: subprocess.Popen[bytes] | None = None

    def take(self, places: Collection[str], excluded: Sequence[str] = (), lend_after_s: float | None = None) -> Moment:
        """Copy the files of some places below `top`, with their whole paths. Raise OSError, such as NoMoment.

        `excluded`: patterns of names to leave out. `lend_after_s`: a closed file of this age is not copied, which saves
        room (`Part.is_lent`). The copy has the content of the files, and the parts have their rights. After a failure,
        the copy is no moment.
        """
        answer = self._ask([list(places), excluded, lend_after_s])
        self.rest_s = min(MAX_REST_S, max(MIN_REST_S, REST * answer["cost_s"]))
        if "problem" in answer:
            raise NoMoment(answer["problem"])
        return Moment([Part(*each) for each in answer["parts"]], max(answer["paused_s"], default=0))

    def close(self) -> None:
        self._end()
        shutil.rmtree(self.top, ignore_errors=True)

    def interrupt(self) -> None:
        """Let an attempt fail at once. Any thread may call this."""
        if process := self._process:
            process.kill()

    def _ask(self, order: object) -> Any:
        process = self._process = self._process or self._start()
        line = b""
        if process.stdin and process.stdout:
            with suppress(BrokenPipeError):
                process.stdin.write(json.dumps(order).encode() + b"\n")
                process.stdin.flush()
                line = process.stdout.readline()
        if line.endswith(b"\n"):
            return json.loads(line)
        self._end()
        self.rest_s = min(MAX_REST_S, 2 * self.rest_s)
        if process.returncode == -signal.SIGALRM:
            raise NoMoment("the files could not be read during a pause")
        raise NoMoment(f"the process that copies them has ended with code {process.returncode}")

    def _start(self) -> subprocess.Popen[bytes]:
        shutil.rmtree(self.top, ignore_errors=True)
        os.makedirs(self.top, 0o700)
        command = (sys.executable, "-I", "-S", "-X", "utf8", "-c", _START, str(CODE_ROOT), self.top)
        return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def _end(self) -> None:
        if process := self._process:
            self._process = None
            with suppress(BrokenPipeError), process:
                process.kill()


def main() -> None:
    for number in (signal.SIGALRM, signal.SIGPIPE):
        signal.signal(number, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGALRM])
    taker = Taker(sys.argv[2])
    for line in sys.stdin:
        began_s, answer = time.process_time(), dict[str, object]()
        try:
            answer["parts"] = taker.take(*json.loads(line))
        except OSError as error:
            answer["problem"] = error.strerror or str(error)
        answer.update(cost_s=max(time.process_time() - began_s, sum(taker.paused_s)), paused_s=taker.paused_s)
        sys.stdout.write(json.dumps(answer) + "\n")
        sys.stdout.flush()
