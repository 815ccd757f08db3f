"""Framework for OCF agents in Python. It implements the OCF standard, so that an agent needs only a few lines.

Read `agent` first.

    from agents.sdk import Agent, Daemon, State, parameter

    class Counter(Agent):
        \"""Counts things. The first sentence is the short description.\"""

        port: int = parameter("The TCP port", default=4711, unique=True)

        def start(self) -> None:
            Daemon(self).start(["/usr/sbin/counterd", "--port", str(self.port)])

        def stop(self) -> None:
            Daemon(self).stop()

        def monitor(self) -> State:
            return Daemon(self).state()

Theory of operation. An agent is a class. Its parameters are typed attributes, from which the meta-data and the checks
are generated. `agents.sdk.run` runs one action of the class according to the OCF standard (`agents.sdk.contract`). A
running service is not started twice. A start ends when the service answers, and a stop when it has ended. A wrong
parameter and a missing program have their own exit codes, and every failure has a reason. The package uses only a small
part of the standard library, because an agent starts hundreds of times an hour.
"""

from agents.sdk.agent import Agent
from agents.sdk.daemon import Daemon
from agents.sdk.errors import AgentFailure, Misconfigured, NotInstalled, NotPermitted
from agents.sdk.parameters import parameter
from agents.sdk.state import Notification, State

__all__ = [
    "Agent",
    "AgentFailure",
    "Daemon",
    "Misconfigured",
    "NotInstalled",
    "NotPermitted",
    "Notification",
    "State",
    "parameter",
]
