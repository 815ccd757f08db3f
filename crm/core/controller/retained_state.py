"""The data that a controller keeps across views, in case it is the DC.

Every member keeps it, because any member may be the next DC.
"""

from collections import deque
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from crm.core.controller import remote
from crm.core.controller.crashes import Crashes
from crm.core.controller.election import Facts
from crm.core.controller.transitions.retry_delay import RetryDelay
from messaging.types import View

ENDED_LIMIT: Final = 1000


class Ordered(NamedTuple):
    """Identifies a running operation."""

    member: str
    """The member that executes the order, or passes it on."""
    operation: str
    remote: str = ""
    """The remote node on which the operation runs. One member may run the same operation on several of them."""


@dataclass(slots=True)
class RetainedState:
    """The data that a DC keeps across views: counters, and orders without a result."""

    uuid: str
    name: str = ""
    transitions: int = 0
    ordered: dict[Ordered, str] = field(default_factory=dict)
    """The transition keys of the orders that have no result yet."""
    startup_until_ms: int | None = None
    """Until when the DC waits for the other nodes after a cold start. None if it need not wait."""
    absent_since: dict[int, int] = field(default_factory=dict)
    """By node id: since when a node is absent whose crm should return soon."""
    ended: deque[str] = field(default_factory=lambda: deque(maxlen=ENDED_LIMIT))
    """Transition keys of the last operations that have ended. If a client replaces the whole CIB, they may be recorded
    as pending again."""
    fencing_failures: dict[str, int] = field(default_factory=dict)
    loads: dict[str, int] = field(default_factory=dict)
    """By node name: how busy its processor cores were at its last report, in percent."""
    lost_since: dict[int, int] = field(default_factory=dict)
    """By node id: when a node was lost that has not returned yet. Every member stores this, because any of them may be
    the next DC."""
    had_quorum: bool = False
    """Whether this node has been part of a quorate view since its crm started. False again when it shuts down."""
    pace: RetryDelay = field(default_factory=RetryDelay)
    crashes: Crashes = field(default_factory=Crashes)
    newcomers: remote.Newcomers = field(default_factory=remote.Newcomers)
    refused: dict[str, int] = field(default_factory=dict)
    """By resource: how often interlocks have refused to start it since the last successful transition."""
    failed_decisions: int = 0
    """How often the policy engine has failed since its last graph."""
    may_resign_at_ms: int = 0
    _last_cause: int = 0

    @property
    def stops_run(self) -> bool:
        """Whether members are stopping resources. A transition does not always wait for that (`SLOW_STOP_MS`).

        Stops on remote nodes do not count, because an order stays here while its node is lost and not yet fenced.
        """
        return any(each.operation.endswith("_stop_0") and not each.remote for each in self.ordered)

    def on_view(self, view: View, now_ms: int) -> None:
        """Note which nodes left with this view, and which are back.

        Results from departed nodes may have reached another DC, so orders to them are forgotten.
        """
        self.forget_orders({member.name for member in view.left})
        for member in (*view.left, *view.joined):
            self.fencing_failures.pop(member.name, None)  # these were about an earlier incarnation
        for member in view.left:
            if member.node_id not in view.graceful:
                self.lost_since[member.node_id] = now_ms
        for node in view.member_ids:
            self.lost_since.pop(node, None)

    def on_synchronised(self, facts: Iterable[Facts]) -> None:
        """Forget the orders to members that are gone or have restarted.

        Every member does this, not only the DC.
        """
        self.forget_orders({each.member for each in self.ordered} - {each.name for each in facts if not each.cold})

    def forget_orders(self, nodes: Collection[str]) -> None:
        """Forget the orders to these members or remote nodes. The status section says which ones are still pending."""
        for known in [known for known in self.ordered if known.member in nodes or known.remote in nodes]:
            del self.ordered[known]

    def new_cause(self, kind: str) -> str:
        """Return a new causal id for an event that nothing else has caused, such as `op-n1.3f2a.12`."""
        self._last_cause += 1
        return f"{kind}-{self.name}.{self.uuid[:4]}.{self._last_cause}"

    def forget(self, transition_key: str) -> None:
        """Forget an order that has ended, or was never delivered."""
        for known, key in self.ordered.items():
            if key == transition_key:
                del self.ordered[known]
                return
