"""Define the executor's input and its effects. The caller carries out the effects in their order.

All times are in milliseconds. `epoch` is the wall clock in seconds, and is only used in records.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from agents.types import AgentId, ExecStatus, Operation
lazy from agents.runner.metadata import AgentMetadata

DEFAULT_TIMEOUT_MS: Final = 20_000
META: Final = "CRM_meta_"
RELOAD: Final = "reload-agent"
"""Action that the policy engine orders if only parameters have changed that the running agent can apply."""


@dataclass(frozen=True, slots=True)
class AgentTraits:
    """Facts from an agent's meta-data that its history needs.

    `restart`: parameters whose change needs a restart although the agent can reload; None if it cannot reload.
    `private`: parameters that are left out of the secure digest. `reload`: the agent's own name for `reload-agent`;
    before OCF 1.1 it is `reload`.
    """

    restart: tuple[str, ...] | None = None
    private: tuple[str, ...] = ()
    reload: str = RELOAD


NO_TRAITS: Final = AgentTraits()


def traits_of(metadata: AgentMetadata) -> AgentTraits:
    return AgentTraits(metadata.restart_parameters(), metadata.private_parameters(), metadata.reload_action or RELOAD)


@dataclass(frozen=True, slots=True)
class Order:
    """One operation to run, as in the transition graph.

    `parameters` are all attributes of the graph's action: those of the resource, and meta-attributes with the prefix
    `CRM_meta_`. `resource` names the history, and is the instance that the agent sees.
    """

    resource: str
    agent: AgentId
    action: str
    transition_key: str
    interval_ms: int = 0
    target_rc: int = 0
    parameters: Mapping[str, str] = frozendict()
    traits: AgentTraits = NO_TRAITS

    @property
    def key(self) -> str:
        """Operation key: RESOURCE_ACTION_INTERVAL."""
        return f"{self.resource}_{self.action}_{self.interval_ms}"

    def meta(self, name: str) -> str | None:
        return self.parameters.get(META + name)

    @property
    def timeout_ms(self) -> int:
        return _number(self.meta("timeout"), DEFAULT_TIMEOUT_MS)

    @property
    def start_delay_ms(self) -> int:
        return _number(self.meta("start_delay"), 0)


@dataclass(frozen=True, slots=True)
class Run:
    """Effect: run the agent, and pass its result to `on_result` with this call id."""

    call_id: int
    operation: Operation


@dataclass(frozen=True, slots=True)
class Persist:
    """Effect: save this text for the resource until the machine restarts. None: delete the saved text."""

    resource: str
    text: str | None


@dataclass(frozen=True, slots=True)
class Report:
    """Effect: publish the end of an operation, or a changed result of a recurring one, with its consequences.

    `entry` and `failure_entry` are attributes of `lrm_rsc_op` elements. `forget` has the ids of entries to delete.
    `forget_resource`: delete the whole history. `postponed`: a recurring operation was accepted and starts later.
    `transition_key` is empty if nobody ordered the operation.
    """

    resource: str
    agent: AgentId
    action: str
    interval_ms: int
    transition_key: str
    target_rc: int
    rc: int
    status: ExecStatus
    entry: Mapping[str, str] | None = None
    failure_entry: Mapping[str, str] | None = None
    forget: tuple[str, ...] = ()
    forget_resource: bool = False
    text: str = ""
    postponed: bool = False


@dataclass(frozen=True, slots=True)
class SetTimer:
    """Effect: call `on_timer` with this name at `at_ms` (monotonic).

    A new timer replaces the one with the same name.
    """

    name: str
    at_ms: int


@dataclass(frozen=True, slots=True)
class CancelTimer:
    name: str


@dataclass(frozen=True, slots=True)
class BackingOff:
    """Effect: tell the users that the resource repeatedly fails soon after its start.

    Its next check is `delay_ms` later than ordered.
    """

    resource: str
    failures: int
    delay_ms: int


Effect = Run | Persist | Report | SetTimer | CancelTimer | BackingOff


class InvariantBroken(AssertionError):
    """Raised when a rule of the executor itself is violated."""


def _number(text: str | None, default: int) -> int:
    return int(text) if text is not None and text.isascii() and text.isdigit() else default
