"""Gives names to the cluster options that the controller itself uses.

The controller has no clock, so it reads them as the DC's last decision did (`Reader.agreed`).
"""

from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.plain_options import INFINITY as INFINITY
from crm.cib.plain_options import number as number
from crm.cib.plain_options import option as option
from crm.cib.settings import Reader, Setting, default_of

INPUT_SERIES: Final = {"error": "pe-error-series-max", "warn": "pe-warn-series-max", "input": "pe-input-series-max"}
"""By series of stored policy engine inputs: the option that limits their number."""
STOP_ALLOWANCE_MS: Final = 1_000


def setting(document: etree._Element, name: str) -> Setting:
    """Return a cluster option as all members read it."""
    return Reader.agreed(document).option(name)


def dc_deadtime_ms(document: etree._Element) -> int:
    return setting(document, "dc-deadtime").ms


def recheck_interval_ms(document: etree._Element) -> int:
    return setting(document, "cluster-recheck-interval").ms


def transition_delay_ms(document: etree._Element) -> int:
    return setting(document, "transition-delay").ms


def shutdown_escalation_ms(document: etree._Element) -> int:
    return setting(document, "shutdown-escalation").ms


def crm_restart_grace_ms(document: etree._Element) -> int:
    """Return how long the crm of a member may be absent because it is restarting."""
    return setting(document, "crm-restart-grace").ms


def watchdog_timeout_ms(document: etree._Element) -> int:
    """Return `fencing-watchdog-timeout`. 0 means never; negative means that the cluster derives the time."""
    timeout = setting(document, "fencing-watchdog-timeout")
    return -1 if timeout.text.startswith("-") else timeout.ms


def fencing_action(document: etree._Element) -> str:
    return setting(document, "fencing-action").word


def fencing_enabled(document: etree._Element) -> bool:
    return setting(document, "fencing-enabled").is_true


def node_pending_ms(document: etree._Element) -> int:
    """Return how long the crm of a node may take to join after its messaging has. 0: this is not configured."""
    return setting(document, "node-pending-timeout").ms


def fences_unseen(document: etree._Element) -> bool:
    """Return whether nodes that were never seen are fenced, because they may run resources (`startup-fencing`)."""
    return setting(document, "startup-fencing").is_true


def cut_off_grace_ms(document: etree._Element, deadtime_ms: int) -> int:
    """Return how long recovery waits after the loss of a node if there is no fencing.

    In this time, a node that is only cut off stops its resources. Both sides of a split notice it after `deadtime`,
    with a difference of at most one keepalive. Within another `deadtime`, the other side has noticed the split, agreed
    on a view and decided to stop. The rest is for the stops themselves.

    A side that ignores quorum stops nothing, whatever its resources require. Then only a configured time counts.
    """
    grace = setting(document, "cut-off-grace")
    if grace.is_valid:
        return grace.ms
    return 0 if ignores_quorum(document) else deadtime_ms + STOP_ALLOWANCE_MS


def start_failure_is_fatal(document: etree._Element) -> bool:
    return setting(document, "start-failure-is-fatal").is_true


def probes_at_startup(document: etree._Element) -> bool:
    """Return whether the cluster probes each resource on each member where it has no history."""
    limits = xml.elements(xml.section(document, "constraints"), "rsc_location")
    limited = any(each.get("resource-discovery", "always") != "always" for each in limits)
    return not limited and setting(document, "enable-startup-probes").is_true


def ignores_quorum(document: etree._Element) -> bool:
    """Return whether a part of the cluster goes on without quorum."""
    return setting(document, "no-quorum-policy").word == "ignore"


def shutdown_lock(document: etree._Element) -> bool:
    """Return whether resources wait for a node that was shut down cleanly."""
    return setting(document, "shutdown-lock").is_true


def input_series_max(document: etree._Element, series: str) -> int:
    """Return how many inputs of decisions are kept per series (`error`, `warn`, `input`). Negative: all."""
    return setting(document, INPUT_SERIES[series]).number


def node_action_limit(document: etree._Element) -> int:
    """Return how many operations a node may run at a time. 0: the node's own limit applies."""
    return max(0, setting(document, "node-action-limit").number)


def load_threshold_percent(document: etree._Element) -> int:
    """Return the processor load above which a node gets half as many operations at a time. 0: never."""
    return setting(document, "load-threshold").number


def fencing_max_attempts(document: etree._Element) -> int:
    attempts = setting(document, "fencing-max-attempts").number
    return attempts if attempts > 0 else default_of("fencing-max-attempts").number
