"""Reads the cluster options that the controller itself uses.

The controller needs them independently of decisions, and has no clock. So it reads the property sets in the same order
as the policy engine, but ignores sets with a rule.
"""

from __future__ import annotations

from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.nvpairs import FIRST_OPTIONS
from crm.cib.plain_options import INFINITY as INFINITY
from crm.cib.plain_options import number as number
from crm.cib.plain_options import option as option
from crm.controller.durations import duration_ms

DC_DEADTIME_MS: Final = 20_000
RECHECK_INTERVAL_MS: Final = 15 * 60_000
SHUTDOWN_ESCALATION_MS: Final = 20 * 60_000
FENCING_MAX_ATTEMPTS: Final = 10
LOAD_THRESHOLD_PERCENT: Final = 80
INPUT_SERIES: Final = {
    "error": ("pe-error-series-max", -1),
    "warn": ("pe-warn-series-max", 5000),
    "input": ("pe-input-series-max", 4000),
}
"""By series of stored policy engine inputs: the option that limits their number, and its default."""
STOP_ALLOWANCE_MS: Final = 1_000
CRM_RESTART_GRACE_MS: Final = 20_000
"""Default of `crm-restart-grace`: how long the crm of a member may be absent because it is restarting. After that, the
node counts as a node without a crm."""
FIRST_SET: Final = FIRST_OPTIONS
FALSE: Final = frozenset(("false", "off", "no", "n", "0"))


def dc_deadtime_ms(document: etree._Element) -> int:
    return duration_ms(option(document, "dc-deadtime"), DC_DEADTIME_MS)


def recheck_interval_ms(document: etree._Element) -> int:
    return duration_ms(option(document, "cluster-recheck-interval"), RECHECK_INTERVAL_MS)


def transition_delay_ms(document: etree._Element) -> int:
    return duration_ms(option(document, "transition-delay"), 0)


def shutdown_escalation_ms(document: etree._Element) -> int:
    return duration_ms(option(document, "shutdown-escalation"), SHUTDOWN_ESCALATION_MS)


def crm_restart_grace_ms(document: etree._Element) -> int:
    return duration_ms(option(document, "crm-restart-grace"), CRM_RESTART_GRACE_MS)


def watchdog_timeout_ms(document: etree._Element) -> int:
    """Return `fencing-watchdog-timeout`. 0 means never; negative means that the cluster derives the time."""
    text = option(document, "fencing-watchdog-timeout") or "0"
    if text.startswith("-"):
        return -1
    return duration_ms(text, 0)


def fencing_action(document: etree._Element) -> str:
    return "off" if option(document, "fencing-action") in ("off", "poweroff") else "reboot"


def fencing_enabled(document: etree._Element) -> bool:
    text = option(document, "fencing-enabled") or "true"
    return text.lower() not in FALSE


def node_pending_ms(document: etree._Element) -> int:
    """Return how long the crm of a node may take to join after its messaging has. 0: this is not configured."""
    return duration_ms(option(document, "node-pending-timeout"), 0)


def fences_unseen(document: etree._Element) -> bool:
    """Return whether nodes that were never seen are fenced, because they may run resources (`startup-fencing`)."""
    return (option(document, "startup-fencing") or "true").lower() not in FALSE


def cut_off_grace_ms(document: etree._Element, deadtime_ms: int) -> int:
    """Return how long recovery waits after the loss of a node if there is no fencing.

    In this time, a node that is only cut off stops its resources. Both sides of a split notice it after `deadtime`,
    with a difference of at most one keepalive. Within another `deadtime`, the other side has noticed the split, agreed
    on a view and decided to stop. The rest is for the stops themselves.
    """
    return duration_ms(option(document, "cut-off-grace"), deadtime_ms + STOP_ALLOWANCE_MS)


def start_failure_is_fatal(document: etree._Element) -> bool:
    return (option(document, "start-failure-is-fatal") or "true").lower() not in FALSE


def probes_at_startup(document: etree._Element) -> bool:
    """Return whether the cluster probes each resource on each member where it has no history."""
    limits = xml.elements(xml.section(document, "constraints"), "rsc_location")
    limited = any(each.get("resource-discovery", "always") != "always" for each in limits)
    return not limited and (option(document, "enable-startup-probes") or "true").lower() not in FALSE


def ignores_quorum(document: etree._Element) -> bool:
    """Return whether a part of the cluster goes on without quorum."""
    return (option(document, "no-quorum-policy") or "").lower() == "ignore"


def shutdown_lock(document: etree._Element) -> bool:
    """Return whether resources wait for a node that was shut down cleanly."""
    return (option(document, "shutdown-lock") or "false").lower() not in FALSE


def input_series_max(document: etree._Element, series: str) -> int:
    """Return how many inputs of decisions are kept per series (`error`, `warn`, `input`). Negative: all."""
    name, default = INPUT_SERIES[series]
    return number(option(document, name), default)


def node_action_limit(document: etree._Element) -> int:
    """Return how many operations a node may run at a time. 0: the node's own limit applies."""
    return max(0, number(option(document, "node-action-limit"), 0))


def load_threshold_percent(document: etree._Element) -> int:
    """Return the processor load above which a node gets half as many operations at a time. 0: never."""
    text = (option(document, "load-threshold") or "").strip().removesuffix("%")
    return number(text, LOAD_THRESHOLD_PERCENT)


def fencing_max_attempts(document: etree._Element) -> int:
    text = option(document, "fencing-max-attempts") or ""
    found = number(text, FENCING_MAX_ATTEMPTS)
    return found if found > 0 else FENCING_MAX_ATTEMPTS
