"""The controller's settings, and the reports that it gets from the executor. These are plain values."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from crm.cib import xml
from crm.core.controller.transitions.graph import ResourceDefinition


@dataclass(frozen=True, slots=True)
class Identity:
    """The identity of this controller.

    `crm_id` is a UUID that is new for each crm process. Transition keys contain it.
    """

    node_id: int
    name: str
    crm_id: str


@dataclass(frozen=True, slots=True)
class Settings:
    """Settings and stored data of the controller.

    `expected_nodes`: names from the node's configuration. `attributes`: transient attributes from before a restart of
    crm. `resumes`: whether such attributes exist. `action_limit`: how many operations this node accepts at a time.
    `deadtime_ms`: the deadtime of the failure detector. `votes` (by node id) and `expected_votes` show an even split,
    in which both halves may be quorate. `weights`: the votes of all nodes by name, independent of the quorum rules.
    `cib_lost`: every copy of the CIB on disk is damaged. `table`, `places` and `off`: the stored data of `KeepTable`,
    `KeepPlaces` and `KeepOff`. `feature_set`: the feature set of this version of crm.
    """

    expected_nodes: frozenset[str] = frozenset()
    action_limit: int = 0
    attributes: Mapping[str, str] = frozendict()
    deadtime_ms: int = 1000
    votes: Mapping[int, int] = frozendict()
    expected_votes: int = 0
    weights: Mapping[str, int] = frozendict()
    cib_lost: bool = False
    table: Mapping[str, Any] = frozendict()
    places: Mapping[str, bool] = frozendict()
    off: Mapping[str, Any] = frozendict()
    resumes: bool = False
    feature_set: str = xml.FEATURE_SET
    remotes_in_use: frozenset[str] = frozenset()
    """The stored data of `KeepRemotes`."""
    off_on_purpose: frozenset[str] = frozenset()
    """The stored data of `KeepOffOnPurpose`."""


@dataclass(frozen=True, slots=True)
class OperationReport:
    """The result of one operation of this node's executor.

    `entry`: the `lrm_rsc_op` to record, or None. `failure_entry`: its `last_failure` entry. `forget`: ids of entries to
    delete. `forget_resource`: delete the whole history. `transition_key`: that of the order.
    """

    task: str
    resource: ResourceDefinition | None
    interval_ms: int
    rc: int
    target_rc: int
    op_status: int
    transition_key: str
    entry: Mapping[str, str] | None = None
    failure_entry: Mapping[str, str] | None = None
    forget: tuple[str, ...] = ()
    forget_resource: bool = False
    text: str = ""
    load_percent: int = 0
    """How busy the node's cores are, 0 when unknown."""
    postponed: bool = False
    """Whether this is a recurring operation that was accepted, but begins later. It has not run yet."""
    sent: bool = True
    """Whether the order may have reached its executor."""
    unheard: bool = False
    """Whether the operation may have run, but its result can no longer arrive. It stays recorded as pending, so the
    resource counts as active."""

    @property
    def ok(self) -> bool:
        return self.op_status == 0 and {190: 0, 191: 8}.get(self.rc, self.rc) == self.target_rc
