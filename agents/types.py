"""Defines the types for running agents: the agent, the operation, and its result.

Theory of operation. An `AgentId` names a program, an `Operation` is one run of it, and an `OperationResult` is the
result of that run, always in OCF terms. The answers of LSB scripts, systemd units and fence agents have already been
converted. A result has two parts. `status` says whether the run itself ended normally (`ExecStatus`). `rc` says what
the agent found or did (`OcfCode`). If an agent was killed after its timeout, its `status` is TIMEOUT, and its `rc` only
means "error".

The numbers and names are Pacemaker's, because the CIB records both (`rc-code`, `op-status`).

This module uses no processes, files or clocks.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import IntEnum, StrEnum
from typing import Final

from agents.common.exit_codes import TEXTS

SELF_FENCING: Final = "fence_watchdog"
"""Fence agent that represents the nodes' own watchdogs. Pacemaker's program of this name refuses every action."""
RELEASED: Final = "released"
"""The meta-attribute of a probe that answers "not running" without an agent. `crm unprotect` sets it, so that the
cluster can delete a resource without stopping it."""
SPARE_CHECK: Final = ("CRM_meta_look", "nothing")
"""The meta-attribute of the probes with which a spare keeps checking itself. No start relies on their results."""


class Standard(StrEnum):
    """Class of an agent, which determines how it is called."""

    OCF = "ocf"
    LSB = "lsb"
    SYSTEMD = "systemd"
    SERVICE = "service"
    STONITH = "stonith"
    HEARTBEAT = "heartbeat"


class AgentError(ValueError):
    """Raised for a text that names no agent. The message has the wrong part, and what was expected."""


@dataclass(frozen=True, slots=True, order=True)
class AgentId:
    """Name of an agent: `standard:provider:type` for OCF, `standard:type` for the others (with an empty `provider`)."""

    standard: str
    provider: str
    type: str

    def __str__(self) -> str:
        if self.provider:
            return f"{self.standard}:{self.provider}:{self.type}"
        return f"{self.standard}:{self.type}"

    @classmethod
    def parse(cls, text: str) -> AgentId:
        """Return the agent for a text such as "ocf:heartbeat:IPaddr2", "systemd:nginx", "lsb:foo", "service:x" or
        "stonith:fence_dummy".

        Raise AgentError for other texts. This includes a bare "Dummy", because only the shell chooses a provider.
        """
        standard, _, rest = text.partition(":")
        if standard not in frozenset(Standard):
            known = ", ".join(Standard)
            raise AgentError(f"agent {text!r} has the unknown class {standard!r}, expected one of {known}")
        if standard == Standard.OCF:
            provider, _, name = rest.partition(":")
            if not provider or not name:
                raise AgentError(f"agent {text!r} is incomplete, expected ocf:PROVIDER:TYPE")
        else:
            provider, name = "", rest
            if not name:
                raise AgentError(f"agent {text!r} is incomplete, expected {standard}:TYPE")
        # Linux-HA fencing plugins have a folder in their names: stonith:external/ipmi.
        plain = name.removeprefix("external/") if standard == Standard.STONITH else name
        for part in (provider, plain):
            if "/" in part or part.startswith(".") or "\0" in part:
                raise AgentError(f"agent {text!r} has a part {part!r} that cannot be a file name")
        if standard == Standard.OCF and ":" in name:
            raise AgentError(f"agent {text!r} has too many parts, expected ocf:PROVIDER:TYPE")
        return cls(standard, provider, name)


class OcfCode(IntEnum):
    """Exit codes of an OCF resource agent, with Pacemaker's names. 193 means "no result yet"."""

    OK = 0
    UNKNOWN_ERROR = 1
    INVALID_PARAM = 2
    UNIMPLEMENT_FEATURE = 3
    INSUFFICIENT_PRIV = 4
    NOT_INSTALLED = 5
    NOT_CONFIGURED = 6
    NOT_RUNNING = 7
    RUNNING_PROMOTED = 8
    FAILED_PROMOTED = 9
    DEGRADED = 190
    DEGRADED_PROMOTED = 191
    UNKNOWN = 193

    @property
    def text(self) -> str:
        """Text for status displays."""
        return TEXTS[self]

    @classmethod
    def text_of(cls, rc: int) -> str:
        """Return the text for any exit code, including codes that no standard defines."""
        return TEXTS.get(rc, "error")


SHELL_FAILED: Final = frozenset((126, 127))
"""Exit codes of a shell for a command that is not executable or not installed (POSIX, 2.8.2).

Some agents return these codes instead of an OCF code.
"""


class ExecStatus(IntEnum):
    """Status of an operation: how its run ended. The history stores it as `op-status`."""

    UNKNOWN = -2
    PENDING = -1
    DONE = 0
    CANCELLED = 1
    TIMEOUT = 2
    NOT_SUPPORTED = 3
    ERROR = 4
    ERROR_HARD = 5
    ERROR_FATAL = 6
    NOT_INSTALLED = 7
    NOT_CONNECTED = 8
    INVALID = 9
    NO_FENCE_DEVICE = 10
    NO_SECRETS = 11

    @property
    def text(self) -> str:
        """Text for status displays."""
        return _STATUS_TEXT[self]

    @classmethod
    def text_of(cls, status: int) -> str:
        """Return the text for any `op-status`, including values that Pacemaker does not have."""
        return _STATUS_TEXT.get(status, "Error")


_STATUS_TEXT: Final[dict[int, str]] = {
    ExecStatus.UNKNOWN: "UNKNOWN!",
    ExecStatus.PENDING: "pending",
    ExecStatus.DONE: "complete",
    ExecStatus.CANCELLED: "Cancelled",
    ExecStatus.TIMEOUT: "Timed Out",
    ExecStatus.NOT_SUPPORTED: "NOT SUPPORTED",
    ExecStatus.ERROR: "Error",
    ExecStatus.ERROR_HARD: "Hard error",
    ExecStatus.ERROR_FATAL: "Fatal error",
    ExecStatus.NOT_INSTALLED: "Not installed",
    ExecStatus.NOT_CONNECTED: "Internal communication failure",
    ExecStatus.INVALID: "Cannot execute now",
    ExecStatus.NO_FENCE_DEVICE: "No fence device",
    ExecStatus.NO_SECRETS: "CIB secrets unavailable",
}


@dataclass(frozen=True, slots=True)
class Operation:
    """One run of one agent.

    `resource` is the instance that the agent sees (`web`, `web:0`). `parameters` are those of the resource and the
    operation, without prefix. `meta` has names with the prefix `CRM_meta_`, as in the transition graph. `interval_ms`
    is 0 unless the operation recurs. `timeout_ms` 0 means no timeout. `environment` is added unchanged, and overrides
    all variables of the runner. `node` is the name of the node; empty if unknown.
    """

    agent: AgentId
    action: str
    resource: str
    parameters: Mapping[str, str] = frozendict()
    meta: Mapping[str, str] = frozendict()
    timeout_ms: int = 20_000
    interval_ms: int = 0
    environment: Mapping[str, str] = frozendict()
    node: str = ""
    secret: frozenset[str] = frozenset()
    """Names of the parameters whose values the administrator keeps outside the CIB."""

    def __str__(self) -> str:
        interval = f" every {self.interval_ms} ms" if self.interval_ms else ""
        return f"{self.action} of {self.resource} ({self.agent}){interval}"


@dataclass(frozen=True, slots=True)
class Lapse:
    """The time before the failure of a monitor.

    The service has not worked for `down_ms`. It was last known to work `doubt_ms` before that.
    """

    down_ms: int = 0
    doubt_ms: int = 0


@dataclass(frozen=True, slots=True)
class OperationResult:
    """Result of a run. `rc` is an OCF exit code, possibly one that no standard defines. Times are in milliseconds.

    `exit_reason` is a sentence for people. It comes from the agent, or from us if the agent gave none and the run
    failed. `queued_ms` is the waiting time for earlier operations. The runner leaves it at 0.
    """

    rc: int
    status: ExecStatus = ExecStatus.DONE
    exit_reason: str = ""
    stdout: str = ""
    stderr: str = ""
    queued_ms: int = 0
    run_ms: int = 0
    lapse: Lapse | None = field(default=None, compare=False)
    """Only a failed monitor has one. The executor adds it, unless the check has watched the service for longer."""
    lasts_ms: int = field(default=0, compare=False)
    """For so long a monitor need not be repeated, because an event would tell of any other result."""

    @property
    def ok(self) -> bool:
        """True if the run ended normally and the agent returned 0."""
        return self.status is ExecStatus.DONE and self.rc == OcfCode.OK
