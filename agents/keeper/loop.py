"""The loop of every keeper: a round, a pause, and the agent's requests in between.

One thread does all three, so a request never meets a round. A request is one line, `ACTION DEADLINE`. The answer says
why it has failed, and is an empty line after a success.
"""

import socket
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import AbstractContextManager, chdir, nullcontext, suppress
from typing import Final

from agents.common.process import pulse
from agents.keeper.clock import Clock
from agents.keeper.cluster import Breach, NoQuorum, NotNow, Outpaced
from agents.keeper.parameters import CommonParameters

CALM_S: Final = 0.5
BUSY_S: Final = 0.1
"""Time between two rounds: usually, and while something changes."""


class Loop(ABC):
    def __init__(self, clock: Clock, log: Callable[[str], None]) -> None:
        self._clock = clock
        self._log = log
        self._decided: dict[str, object] = {}

    @abstractmethod
    def round(self) -> None: ...

    @abstractmethod
    def serve(self, action: str, deadline: str) -> str:
        """Return why a request of the agent has failed; empty after a success."""

    @abstractmethod
    def _pause(self, requests: int) -> set[int]:
        """Wait until the next round is due, or until the descriptor `requests` has input. Return those with input."""

    def _serving(self) -> AbstractContextManager[None]:
        return nullcontext()

    def run(self, requests: socket.socket) -> None:
        while True:
            self.round()
            if requests.fileno() in self._pause(requests.fileno()):
                with self._serving(), suppress(ConnectionError), requests.accept()[0] as agent:
                    if request := agent.recv(256).decode():
                        agent.sendall(f"{self.serve(*request.split())}\n".encode(errors="replace"))

    def _retry(
        self, attempt: Callable[[], None], deadline: float, pause_s: Callable[[NotNow], float] = lambda _: BUSY_S
    ) -> None:
        """Call `attempt` until it raises no NotNow. Raise the last one at the deadline, or if waiting is of no use."""
        while True:
            try:
                return attempt()
            except NoQuorum, Outpaced, Breach:
                raise
            except NotNow as error:
                self._clock.sleep(pause_s(error))
                if self._clock.steady_s() >= deadline:
                    raise

    def _decide(self, question: str, outcome: object, reason: Callable[[], str]) -> None:
        """Log the answer to a question if it is new. `reason` returns the line, with the evidence; "" for none."""
        if question not in self._decided or self._decided[question] != outcome:
            self._decided[question] = outcome
            if line := reason():
                self._log(line)


def listen(given: CommonParameters) -> socket.socket:
    """Return the socket for the agent's requests. From now on, the daemon watches this keeper."""
    pulse.begin(f"the keeper of {given.instance}")
    path = given.file("socket")
    path.unlink(missing_ok=True)
    requests = socket.socket(socket.AF_UNIX)
    with chdir(path.parent):  # The path of a socket has at most 107 bytes.
        requests.bind(path.name)
    path.chmod(0o600)
    requests.listen()
    return requests
