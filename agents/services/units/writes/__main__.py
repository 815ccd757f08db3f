"""Runs the observer: `python -m agents.services.units.writes LEDGER`. It ends with its standard input.

Each line of the input is an `Order` in JSON. The observer takes all waiting events, saves the ledger, and answers with
`news`, `whole_s` and `problem`. Between orders it writes a line with only `news`.
"""

import json
import os
import select
import sys
import time
from contextlib import suppress

from agents.common.process import imports, pulse
from agents.services.units.writes.observer import Observer, Order, rest_s


def _say(**values: object) -> None:
    sys.stdout.write(json.dumps(values) + "\n")
    sys.stdout.flush()


def _used_s() -> float:
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


def _serve(observer: Observer) -> None:
    rest = rest_s(0)
    while True:
        # The daemon sends an order only after the answer to the last one, so no line hides in the buffer.
        select.select([sys.stdin, observer.events, observer.reads.events], [], [])
        began_s = _used_s()
        if not select.select([sys.stdin], [], [], rest)[0]:
            if news := observer.take():
                _say(news=sorted(news))
        elif line := sys.stdin.readline():
            observer.use(order := Order(**json.loads(line)))
            _say(news=sorted(observer.take(order.stopped)), whole_s=observer.whole_s, problem=observer.problem)
        else:
            observer.take()
            return
        rest = rest_s(_used_s() - began_s)


def _main(ledger: str) -> None:
    imports.load_all()
    pulse.begin("the observer of writes")
    try:
        observer = Observer(ledger)
    except OSError as error:
        problem = f"the kernel does not report writes to Vigil (fanotify: {error.strerror})"
        for _ in sys.stdin:
            _say(news=[], whole_s=0, problem=problem)
    else:
        _serve(observer)


if __name__ == "__main__":
    with suppress(BrokenPipeError):
        _main(sys.argv[1])
