"""The codes of findings, and one row for each that says all that it means.

Programs and alarm rules match the codes, so a code keeps its name. docs/guide/troubleshooting.md explains them.
"""

from collections.abc import Mapping
from dataclasses import replace
from enum import StrEnum
from functools import partial
from typing import Final

from crm.health.remedy import NOTHING, Step
from crm.health.row import After, Effect, Evidence, Heading, Health, Impact, InUpdate, Level, Patience, Row


class Code(StrEnum):
    """The kind of a finding."""

    SERVICE_DOWN = "service-down"
    SERVICE_CHANGING = "service-changing"
    SERVICE_DEGRADED = "service-degraded"
    SERVICE_DISABLED = "service-disabled"
    SERVICE_IN_MAINTENANCE = "service-in-maintenance"
    SERVICE_UNMANAGED = "service-unmanaged"
    RESOURCE_BLOCKED = "resource-blocked"
    MULTIPLE_ACTIVE = "multiple-active"
    OPERATION_FAILED = "operation-failed"
    SLOW_STOP = "slow-stop"
    DEFAULTS_OUTDATED = "defaults-outdated"
    NO_SPARE_NODE = "no-spare-node"
    NO_PROMOTABLE_STANDBY = "no-promotable-standby"
    UNEXPECTED_COPY = "unexpected-copy"
    SPARE_UNABLE = "spare-unable"
    SPARE_UNKNOWN = "spare-unknown"
    DRILL_FAILED = "drill-failed"
    MAINTENANCE_PAGE = "maintenance-page"
    SERVICE_UNREACHABLE = "service-unreachable"
    PROVIDER_UNUSABLE = "provider-unusable"
    ADDRESS_MISROUTED = "address-misrouted"
    CONDITION_UNMET = "condition-unmet"
    NODES_DIFFER = "nodes-differ"
    VERSIONS_DIFFER = "versions-differ"
    DISK_SPACE = "disk-space"
    DISK_FULL = "disk-full"
    CHECK_OVERDUE = "check-overdue"
    TICKET_MISSING = "ticket-missing"
    TICKET_RISK = "ticket-risk"
    REPLICA_BEHIND = "replica-behind"
    REPLICA_UNKNOWN = "replica-unknown"
    REPLICA_BANNED = "replica-banned"
    SPLIT_BRAIN = "split-brain"
    WRITES_SUSPENDED = "writes-suspended"
    LAST_COPY = "last-copy"
    DURABILITY_LOWERED = "durability-lowered"
    DATA_KEPT_ASIDE = "data-kept-aside"
    FOLDER_EMPTIED = "folder-emptied"
    FILES_NOT_COPIED = "files-not-copied"
    STATE_LEFT_BEHIND = "state-left-behind"
    STORE_IN_MIRROR = "store-in-mirror"
    RELOAD_FAILED = "reload-failed"
    WAL_UNARCHIVED = "wal-unarchived"
    SETTING_REJECTED = "setting-rejected"
    RESTART_PENDING = "restart-pending"
    PROGRAM_REPLACED = "program-replaced"
    SLOTS_NOT_COPIED = "slots-not-copied"
    DATABASE_DISK = "database-disk"
    EVENTS_NOT_RUNNING = "events-not-running"
    UNKNOWN_COPY = "unknown-copy"
    TRAFFIC_READABLE = "traffic-readable"
    OPEN_TO_EVERYBODY = "open-to-everybody"
    ROUTE_ANNOUNCED = "route-announced"
    ROUTE_UNCONFIRMED = "route-unconfirmed"
    ROUTE_WITHDRAWN = "route-withdrawn"
    ROUTER_SESSION_DOWN = "router-session-down"
    BACKUP_AGES = "backup-ages"
    BACKUP_FAILED = "backup-failed"
    BACKUP_OLD = "backup-old"
    BACKUP_UNPROVEN = "backup-unproven"
    BACKUP_UNUSABLE = "backup-unusable"
    BACKUP_INCOMPLETE = "backup-incomplete"
    RESTORE_UNFINISHED = "restore-unfinished"
    NAME_CONFIRMED = "name-confirmed"
    NAME_UNCONFIRMED = "name-unconfirmed"
    NAME_WRONG = "name-wrong"
    NAME_STUCK = "name-stuck"

    NODE_LOST = "node-lost"
    NODE_OFFLINE = "node-offline"
    NODE_JOINING = "node-joining"
    NODE_WITHOUT_CRM = "node-without-crm"
    NODE_NEVER_JOINED = "node-never-joined"
    NODE_MISNAMED = "node-misnamed"
    NODE_REFUSED = "node-refused"
    NODE_HELD_UP = "node-held-up"
    NODE_UNFIT = "node-unfit"
    NODE_RECOVERING = "node-recovering"
    REMOTE_UNWATCHED = "remote-unwatched"

    NO_QUORUM = "no-quorum"
    NO_DC = "no-dc"
    NO_ANSWER = "no-answer"
    NEXT_FAULT_RISK = "next-fault-risk"
    LINK_SILENT = "link-silent"
    LINK_FLAPPING = "link-flapping"
    LINK_MTU = "link-mtu"
    DAEMON_DOWN = "daemon-down"
    CRM_CRASHING = "crm-crashing"
    MIXED_VERSIONS = "mixed-versions"
    OLDER_KEEPER = "older-keeper"
    UNSUPPORTED_VERSION = "unsupported-version"
    UPDATE_RUNNING = "update-running"
    UPDATE_STOPPED = "update-stopped"

    FENCING_DISABLED = "fencing-disabled"
    FENCING_REQUIRED = "fencing-required"
    FENCING_WAITS = "fencing-waits"
    VRRP_ON = "vrrp-on"
    DLM_WAITS = "dlm-waits"
    FENCING_CHECK = "fencing-check"
    NO_FENCE_DEVICE = "no-fence-device"
    FENCE_DEVICE_FAILED = "fence-device-failed"
    FENCE_DEVICE_DISABLED = "fence-device-disabled"
    FENCE_DEVICE_WRONG = "fence-device-wrong"
    NODE_STAYS_OFF = "node-stays-off"
    NODE_NOT_FENCEABLE = "node-not-fenceable"

    MAINTENANCE_MODE = "maintenance-mode"
    ALL_STOPPED = "all-stopped"
    CIB_LOST = "cib-lost"
    CIB_ON_DISK = "cib-on-disk"
    CIB_KEPT_ASIDE = "cib-kept-aside"
    ALERT_FAILED = "alert-failed"
    LOCAL_FILES = "local-files"
    LAST_CHANGE = "last-change"
    RESTRICTED = "restricted"
    OTHER = "other"
    """Its row stands for the codes of later releases."""


_DOCTOR: Final = Step("To find the cause", "crm cluster doctor")
_LAGS: Final = After.ABSENCE | After.DISK | After.START
_NO_SPARE: Final = After.ABSENCE | After.NEED | After.CATCHING_UP
_BAD_COPY: Final = (Code.REPLICA_BEHIND, Code.REPLICA_UNKNOWN, Code.REPLICA_BANNED, Code.SPLIT_BRAIN)
_BAD_SPARE: Final = (Code.SPARE_UNABLE, Code.SPARE_UNKNOWN, Code.UNEXPECTED_COPY, Code.CONDITION_UNMET)
_BAD_FENCING: Final = (
    *(Code.FENCING_CHECK, Code.FENCE_DEVICE_FAILED, Code.FENCE_DEVICE_WRONG),
    *(Code.NODE_NOT_FENCEABLE, Code.FENCE_DEVICE_DISABLED),
)

# Rows that are alike.
_outage = partial(Row, Impact.CLIENTS, health=Health.DOWN)
_no_start = partial(_outage, effect=Effect.NOTHING_STARTS)
_unknown = partial(Row, Impact.OTHER, health=Health.UNKNOWN)
_ordered = partial(Row, heading=Heading.WORK, patience=Patience.NEVER)
_data = partial(Row, Impact.DATA, Heading.DATA)
_of_keeper = partial(Row, heading=Heading.DATA, evidence=Evidence.INSTANCE, incidental=True)
_backup = partial(_data, update=InUpdate.GOES_ON, incidental=True)
_failover = partial(Row, Impact.FAILOVER, Heading.FAILOVER)
_fencing = partial(Row, Impact.FAILOVER, Heading.FENCING, becomes=_BAD_FENCING)
_node = partial(Row, Impact.FAILOVER, Heading.NODES)
_absence = partial(_node, told_as=Code.NODE_OFFLINE, listed_as="not online")
_unfit = partial(_outage, evidence=Evidence.NODE, update=InUpdate.STOPS)
_risk = partial(Row, evidence=Evidence.MEMBER, update=InUpdate.STOPS, remedy=_DOCTOR, acceptable=Level.ERROR)

ROWS: Final[Mapping[str, Row]] = {
    Code.SERVICE_DOWN: _outage(Heading.RESOURCES, patience=Patience.NEVER, update=InUpdate.WAITS),
    Code.SERVICE_CHANGING: Row(
        Impact.CLIENTS,
        Heading.RESOURCES,
        health=Health.BUSY,
        patience=Patience.NEVER,
        update=InUpdate.WAITS,
        own_display=True,
    ),
    Code.SERVICE_DEGRADED: Row(Impact.FAILOVER, Heading.RESOURCES, Evidence.SERVICE, After.ABSENCE | After.DISK),
    Code.SERVICE_DISABLED: _ordered(Impact.OTHER, own_display=True),
    Code.SERVICE_IN_MAINTENANCE: _ordered(Impact.FAILOVER, acceptable=Level.NOTICE),
    Code.SERVICE_UNMANAGED: _ordered(Impact.FAILOVER),
    Code.RESOURCE_BLOCKED: Row(Impact.CLIENTS, Heading.RESOURCES, Evidence.RESOURCE),
    Code.MULTIPLE_ACTIVE: _data(Evidence.RESOURCE),
    Code.OPERATION_FAILED: Row(
        Impact.OTHER,
        Heading.RESOURCES,
        Evidence.OPERATION,
        After.DISK | After.NEED,
        update=InUpdate.STOPS,
        listed_as="failed",
    ),
    Code.DEFAULTS_OUTDATED: Row(Impact.OTHER, Heading.CONFIGURATION, patience=Patience.NEVER, incidental=True),
    Code.SLOW_STOP: Row(Impact.OTHER, Heading.CONFIGURATION, Evidence.RESOURCE, incidental=True),
    Code.NO_SPARE_NODE: _failover(Evidence.SPARE, _NO_SPARE),
    Code.NO_PROMOTABLE_STANDBY: _failover(
        Evidence.STANDBY, _LAGS, becomes=(Code.REPLICA_BEHIND, Code.REPLICA_BANNED, Code.SPLIT_BRAIN)
    ),
    Code.UNEXPECTED_COPY: _data(Evidence.PROBE, becomes=(Code.SPARE_UNKNOWN, Code.MULTIPLE_ACTIVE)),
    Code.SPARE_UNABLE: _failover(Evidence.CHECK, After.DISK, becomes=_BAD_SPARE),
    Code.DRILL_FAILED: _failover(incidental=True),
    Code.MAINTENANCE_PAGE: Row(Impact.CLIENTS, Heading.CLIENTS, Evidence.SERVICE, After.NEED, incidental=True),
    Code.SPARE_UNKNOWN: _failover(Evidence.PROBE, _NO_SPARE | After.DISK, becomes=_BAD_SPARE),
    Code.SERVICE_UNREACHABLE: Row(Impact.CLIENTS, Heading.CLIENTS, Evidence.ANSWER, After.NEED, incidental=True),
    Code.PROVIDER_UNUSABLE: _failover(Evidence.CHECK, check="provider"),
    Code.ADDRESS_MISROUTED: Row(Impact.CLIENTS, Heading.CLIENTS, Evidence.CHECK, becomes=(Code.PROVIDER_UNUSABLE,)),
    Code.CONDITION_UNMET: _failover(Evidence.CHECK, After.DISK, becomes=_BAD_SPARE, incidental=True),
    Code.NODES_DIFFER: _failover(Evidence.CHECK, patience=Patience.LONG, incidental=True),
    Code.VERSIONS_DIFFER: _failover(Evidence.CHECK, patience=Patience.LONG, incidental=True),
    Code.DISK_SPACE: Row(Impact.OTHER, Heading.DISKS, Evidence.CHECK, check="room", becomes=(Code.DISK_FULL,)),
    Code.DISK_FULL: Row(Impact.DATA, Heading.DISKS, Evidence.CHECK, check="room", becomes=(Code.DISK_FULL,)),
    Code.CHECK_OVERDUE: _unknown(Heading.CHECKS, Evidence.CHECK, After.DISK),
    Code.TICKET_MISSING: Row(Impact.OTHER, Heading.RESOURCES, effect=Effect.WAITS, acceptable=Level.NOTICE),
    Code.TICKET_RISK: _data(remedy=Step("Check the constraints of the ticket", "crm configure verify")),
    # data
    Code.REPLICA_BEHIND: _data(Evidence.COPY, _LAGS, becomes=_BAD_COPY),
    Code.REPLICA_UNKNOWN: _data(Evidence.COPY, _LAGS, becomes=_BAD_COPY),
    Code.REPLICA_BANNED: _data(after=After.ABSENCE | After.START),
    Code.SPLIT_BRAIN: _data(Evidence.STANDBY, becomes=_BAD_COPY),
    Code.WRITES_SUSPENDED: Row(Impact.CLIENTS, Heading.CLIENTS, Evidence.SERVICE, After.STALL),
    Code.LAST_COPY: _data(Evidence.STANDBY, _LAGS),
    Code.DURABILITY_LOWERED: _of_keeper(Impact.DATA, after=After.ABSENCE | After.START),
    # These data are safe, and wait for a person.
    Code.DATA_KEPT_ASIDE: _of_keeper(Impact.OTHER),
    Code.FOLDER_EMPTIED: _data(Evidence.COPY),
    Code.FILES_NOT_COPIED: _data(Evidence.COPY, After.DISK),
    Code.STATE_LEFT_BEHIND: _data(Evidence.CHECK, incidental=True),
    Code.STORE_IN_MIRROR: _data(Evidence.SERVICE, incidental=True),
    Code.RELOAD_FAILED: _of_keeper(Impact.FAILOVER, heading=Heading.CONFIGURATION),
    Code.WAL_UNARCHIVED: _of_keeper(Impact.DATA, after=After.DISK),
    Code.SETTING_REJECTED: _of_keeper(Impact.FAILOVER, heading=Heading.CONFIGURATION, incidental=False),
    Code.RESTART_PENDING: _of_keeper(Impact.OTHER, heading=Heading.CONFIGURATION, patience=Patience.LONG),
    Code.PROGRAM_REPLACED: Row(Impact.OTHER, Heading.WORK, Evidence.CHECK, patience=Patience.LONG, incidental=True),
    Code.SLOTS_NOT_COPIED: _of_keeper(Impact.DATA),
    Code.DATABASE_DISK: _of_keeper(Impact.DATA, heading=Heading.DISKS, after=After.DISK, incidental=False),
    Code.EVENTS_NOT_RUNNING: _of_keeper(Impact.OTHER, heading=Heading.CONFIGURATION),
    Code.UNKNOWN_COPY: Row(Impact.OTHER, Heading.CONFIGURATION, incidental=True),
    Code.TRAFFIC_READABLE: Row(Impact.OTHER, Heading.NETWORK, patience=Patience.LONG, incidental=True),
    Code.OPEN_TO_EVERYBODY: Row(Impact.OTHER, Heading.NETWORK, patience=Patience.LONG, incidental=True),
    # routes
    Code.ROUTE_ANNOUNCED: Row(Impact.OTHER, Heading.ROUTES, remedy=NOTHING),
    Code.ROUTE_UNCONFIRMED: Row(Impact.CLIENTS, Heading.ROUTES, Evidence.INSTANCE, becomes=(Code.ROUTE_WITHDRAWN,)),
    Code.ROUTE_WITHDRAWN: _outage(Heading.ROUTES, Evidence.INSTANCE, becomes=(Code.ROUTE_UNCONFIRMED,)),
    Code.ROUTER_SESSION_DOWN: Row(Impact.FAILOVER, Heading.ROUTES, Evidence.SESSIONS),
    # backups
    Code.BACKUP_AGES: Row(Impact.OTHER, Heading.DATA, remedy=NOTHING, incidental=True),
    Code.BACKUP_FAILED: _backup(becomes=(Code.BACKUP_OLD,)),
    Code.BACKUP_OLD: _backup(patience=Patience.LONG, becomes=(Code.BACKUP_FAILED,)),
    Code.BACKUP_UNPROVEN: _backup(patience=Patience.LONG, becomes=(Code.BACKUP_UNUSABLE,)),
    Code.BACKUP_UNUSABLE: _backup(becomes=(Code.BACKUP_UNPROVEN,)),
    Code.BACKUP_INCOMPLETE: _backup(patience=Patience.LONG),
    Code.RESTORE_UNFINISHED: Row(Impact.CLIENTS, Heading.WORK, patience=Patience.LONG, update=InUpdate.STOPS),
    # DNS names
    Code.NAME_CONFIRMED: Row(Impact.OTHER, Heading.CLIENTS, remedy=NOTHING),
    Code.NAME_UNCONFIRMED: Row(Impact.CLIENTS, Heading.CLIENTS, Evidence.SERVICE, becomes=(Code.NAME_WRONG,)),
    Code.NAME_WRONG: _outage(Heading.CLIENTS, Evidence.SERVICE, becomes=(Code.NAME_UNCONFIRMED,)),
    Code.NAME_STUCK: Row(
        Impact.FAILOVER, Heading.FAILOVER, Evidence.SERVICE, becomes=(Code.NAME_UNCONFIRMED, Code.NAME_WRONG)
    ),
    # nodes
    Code.NODE_LOST: _absence(remedy=_DOCTOR),
    Code.NODE_OFFLINE: _absence(patience=Patience.LONG, update=InUpdate.STOPS),
    Code.NODE_JOINING: _absence(patience=Patience.LONG, update=InUpdate.WAITS),
    Code.NODE_WITHOUT_CRM: _node(),
    Code.NODE_NEVER_JOINED: _node(
        patience=Patience.LONG, update=InUpdate.STOPS, acceptable=Level.ERROR, listed_as="not online"
    ),
    Code.NODE_MISNAMED: _node(Evidence.NODE),
    Code.NODE_REFUSED: _node(Evidence.NODE),
    Code.NODE_HELD_UP: Row(Impact.OTHER, Heading.WORK, update=InUpdate.STOPS, without_quorum=True),
    Code.NODE_UNFIT: _unfit(Heading.PROCESSES),
    Code.NODE_RECOVERING: _failover(patience=Patience.NEVER, remedy=NOTHING, incidental=True),
    Code.REMOTE_UNWATCHED: _node(after=After.ABSENCE),
    # quorum and daemons
    Code.NO_QUORUM: _no_start(Heading.QUORUM, remedy=_DOCTOR, without_quorum=True),
    Code.NO_DC: _unknown(Heading.DC, patience=Patience.LONG, update=InUpdate.WAITS),
    Code.NO_ANSWER: _unknown(Heading.CHECKS, Evidence.MEMBER, patience=Patience.LONG, update=InUpdate.WAITS),
    Code.NEXT_FAULT_RISK: _risk(Impact.FAILOVER, Heading.FAILOVER),
    Code.LINK_SILENT: Row(Impact.OTHER, Heading.LINKS, Evidence.MEMBER, remedy=_DOCTOR),
    Code.LINK_FLAPPING: Row(
        Impact.OTHER, Heading.LINKS, Evidence.MEMBER, remedy=_DOCTOR, becomes=(Code.LINK_SILENT,), incidental=True
    ),
    Code.LINK_MTU: Row(Impact.OTHER, Heading.LINKS, Evidence.MEMBER, remedy=_DOCTOR, incidental=True),
    Code.DAEMON_DOWN: Row(
        Impact.FAILOVER, Heading.DAEMONS, Evidence.MEMBER, update=InUpdate.WAITS, listed_as="not running"
    ),
    Code.CRM_CRASHING: _node(Evidence.NODE),
    Code.MIXED_VERSIONS: _ordered(Impact.OTHER),
    Code.OLDER_KEEPER: Row(Impact.OTHER, Heading.WORK, Evidence.NODE, incidental=True),
    Code.UNSUPPORTED_VERSION: _failover(Evidence.MEMBER),
    Code.UPDATE_RUNNING: _ordered(Impact.OTHER),
    Code.UPDATE_STOPPED: Row(Impact.OTHER, Heading.WORK),
    # fencing
    Code.FENCING_DISABLED: Row(Impact.DATA, Heading.FENCING),
    Code.FENCING_REQUIRED: _no_start(Heading.FENCING),
    Code.FENCING_WAITS: Row(Impact.CLIENTS, Heading.FENCING, effect=Effect.WAITS),
    Code.VRRP_ON: Row(Impact.OTHER, Heading.WORK),
    Code.DLM_WAITS: _outage(Heading.FENCING),
    # An update fences no node, and it may bring the agent that a device lacks.
    Code.FENCING_CHECK: _fencing(
        Evidence.CHECK, check="fencing", update=InUpdate.GOES_ON, acceptable=Level.ERROR, incidental=True
    ),
    Code.NO_FENCE_DEVICE: _no_start(Heading.FENCING),
    Code.FENCE_DEVICE_FAILED: _fencing(Evidence.SERVICE),
    Code.FENCE_DEVICE_DISABLED: _fencing(patience=Patience.NEVER, own_display=True),
    Code.FENCE_DEVICE_WRONG: _fencing(Evidence.NODE),
    Code.NODE_STAYS_OFF: _fencing(becomes=()),
    Code.NODE_NOT_FENCEABLE: _fencing(Evidence.NODE, After.ABSENCE),
    # configuration and planned work
    Code.MAINTENANCE_MODE: _ordered(Impact.FAILOVER, acceptable=Level.NOTICE),
    Code.ALL_STOPPED: _ordered(Impact.CLIENTS, effect=Effect.ALL_STOPPED, acceptable=Level.NOTICE),
    Code.CIB_LOST: _no_start(Heading.CONFIGURATION),
    Code.CIB_ON_DISK: Row(Impact.OTHER, Heading.CONFIGURATION, Evidence.MEMBER, After.DISK),
    Code.CIB_KEPT_ASIDE: Row(
        Impact.OTHER,
        Heading.CONFIGURATION,
        Evidence.MEMBER,
        remedy=Step("Take from the file what you need, then delete it."),
    ),
    Code.ALERT_FAILED: Row(Impact.OTHER, Heading.ALERTS, Evidence.NODE),
    Code.LOCAL_FILES: Row(Impact.FAILOVER, Heading.FILES, Evidence.CHECK, After.DISK, check="node"),
    Code.LAST_CHANGE: _ordered(Impact.OTHER, remedy=NOTHING),
    Code.RESTRICTED: _unknown(
        Heading.CHECKS,
        update=InUpdate.WAITS,
        remedy=Step("Ask a user who may read the whole configuration and status."),
    ),
    Code.OTHER: Row(Impact.OTHER, Heading.CHECKS, Evidence.NODE),
}

_BY_CONDITION: Final[Mapping[tuple[str, str], Row]] = {
    (Code.NEXT_FAULT_RISK, "disk"): _risk(Impact.DATA, Heading.DISKS, after=After.DISK),
    (Code.NEXT_FAULT_RISK, "unsaved"): _risk(Impact.DATA, Heading.DISKS, after=After.DISK),
    (Code.NEXT_FAULT_RISK, "tie-breaker"): _risk(Impact.FAILOVER, Heading.FAILOVER, after=After.ABSENCE),
    (Code.NODE_UNFIT, "network"): _unfit(Heading.NETWORK),
    (Code.NODE_UNFIT, "route"): _unfit(Heading.NETWORK),
    (Code.NODE_UNFIT, "disk"): _unfit(Heading.DISKS),
    (Code.FILES_NOT_COPIED, "not-copied"): _data(Evidence.CHECK, After.DISK),
    (Code.DAEMON_DOWN, "no-supervisor"): replace(ROWS[Code.DAEMON_DOWN], evidence=Evidence.CHECK, check="node"),
    (Code.CONDITION_UNMET, "keepalived"): replace(ROWS[Code.CONDITION_UNMET], check="holder"),
    (Code.CONDITION_UNMET, "being-upgraded"): replace(ROWS[Code.CONDITION_UNMET], after=After.STALL),
    (Code.SPARE_UNABLE, "probe"): replace(ROWS[Code.SPARE_UNABLE], evidence=Evidence.PROBE),
    (Code.STATE_LEFT_BEHIND, "waits"): Row(
        Impact.CLIENTS, Heading.DATA, Evidence.SERVICE, effect=Effect.WAITS, acceptable=Level.ERROR
    ),
    (Code.REPLICA_BEHIND, "no-source"): _data(Evidence.SERVICE, _LAGS),
    (Code.FILES_NOT_COPIED, "primary"): _data(Evidence.STANDBY, After.DISK),
    # An accessory should run on the nodes that are left.
    (Code.SERVICE_DEGRADED, "accessory"): replace(ROWS[Code.SERVICE_DEGRADED], after=After.DISK),
}
"""Some codes cover faults of different kinds."""


def row_of(code: str, condition: str = "") -> Row:
    return _BY_CONDITION.get((code, condition)) or ROWS.get(code) or ROWS[Code.OTHER]
