"""The executor's state of one resource: its history, its queue of orders, and its recurring operations."""

from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from agents.types import AgentId, ExecStatus, OcfCode, OperationResult
from crm.cib.records.reprobes import LOOK
from crm.core.executor import backoff
from crm.core.executor.history import Entry
from crm.core.executor.types import Order

UNTRIED: Final = backoff.Health()
Recurring = tuple[str, int]

FORGOTTEN: Final = (-1, ExecStatus.DONE)
"""`Repeat.last` after the cluster has deleted a failure. No result equals it, so the next one is reported."""


@dataclass(slots=True)
class Job:
    """One order in progress. `call_id` is 0 until the order is sent.

    `over`: its result will be ignored. `check`: the executor itself started it.
    """

    order: Order
    queued_ms: int
    call_id: int = 0
    sent_ms: int = 0
    over: bool = False
    check: bool = False
    outdated: bool = False
    """Whether the service has ended while this monitor ran. It runs again at once."""
    first_answer: OperationResult | None = None
    """The result of a monitor with a changed definition, while it runs again with the former one."""
    found_as_started: bool = False
    """Whether the resource may still run, according to that second run."""
    examined: OperationResult | None = None
    """The answer of an agent that may be blind, while `validate-all` tells whether it is."""
    unconfirmed: OperationResult | None = None
    """The answer of a blind agent, while a monitor confirms it (`crm.core.executor.missing_agent`)."""

    @property
    def silent(self) -> bool:
        """Whether the job may leave no entry in the history."""
        return self.check or self.over or self.order.action == "notify" or self.order.meta(LOOK) is not None


@dataclass(slots=True)
class Repeat:
    """Recurring operation. `last` is its last reported (rc, status), None before the first report.

    `postponed`: accepted, but has not run yet.
    """

    order: Order
    call_id: int = 0
    last: tuple[int, ExecStatus] | None = None
    postponed: bool = False
    passed_ms: int = 0
    """When the resource was last known to pass it. It is ordered right after the start, which counts as well."""


@dataclass(slots=True)
class Resource:
    """State of one resource. `role_rc` is the exit code that a monitor should return while it is active. `definition`
    is an order with the parameters for its agent.

    `over`: ids of entries that no longer exist. The next report contains them.
    """

    id: str
    agent: AgentId
    entries: dict[str, Entry] = field(default_factory=dict)
    repeats: dict[Recurring, Repeat] = field(default_factory=dict)
    queue: deque[Job] = field(default_factory=deque)
    running: Job | None = None
    active: bool = False
    role_rc: int = int(OcfCode.OK)
    definition: Order | None = None
    proven: bool = False
    """Whether `definition` has run the resource, and no stop has been tried since."""
    expected: Order | None = None
    """The definition with which a live migration may bring the resource, until it is known to run here."""
    blind: bool = False
    """Whether the agent has said "not installed" while the resource may run, and has not seen its state since."""
    doubted: bool = False
    """Whether a monitor of the running resource has ended with an error that may hide such an answer."""
    over: set[str] = field(default_factory=set)
    health: backoff.Health = UNTRIED
    unfinished: dict[str, int] = field(default_factory=dict)
    """By action: how often it has begun since its last result. Only a crash of the daemon ends a run without one."""

    def jobs(self) -> Iterable[Job]:
        if self.running is not None:
            yield self.running
        yield from self.queue
