"""Changes a node's timers and links step by step while the cluster runs.

This module decides which settings can change, and which ones a node uses during the change. No I/O.
`crm.daemon.methods.timing` decides in which order the members take the steps.
"""

from dataclasses import fields, replace

from messaging.config import (
    MessagingConfig,
    NodeConfig,
    QuorumConfig,
    TieBreakerType,
    Timers,
    WatchdogConfig,
    transitional,
)
from messaging.watchdog.core import presumed_ms

_SECTIONS = {
    **dict.fromkeys(("state_dir", "run_dir", "log_file", "log_level"), "[paths]"),
    "quorum": "[quorum]",
    "watchdog": "[watchdog]",
    "timers": "[timers]",
    "links": "[[links]]",
    "nodes": "[[nodes]]",
}
"""Sections of vigil.toml by the name of their values. All others are in [cluster]."""
_EXCLUSIVE = (TieBreakerType.QDISK, TieBreakerType.ARBITER)


def check(present: MessagingConfig, wanted: MessagingConfig) -> None:
    """Raise a ValueError that names what cannot change while the node runs."""
    changed = changed_sections(_others(present), _others(wanted))
    if changed:
        raise ValueError(
            f"{' and '.join(changed)} of vigil.toml has changed, too, and is not in force yet: "
            f"restart this node's daemons first"
        )
    kind = present.quorum.tie_breaker.kind
    same = present.quorum.tie_breaker == wanted.quorum.tie_breaker and _times(present.timers) == _times(wanted.timers)
    if kind in _EXCLUSIVE and not same:
        what = "quorum disk" if kind is TieBreakerType.QDISK else "arbiter"
        raise ValueError(
            f"the timers of a cluster with {'a' if what[0] == 'q' else 'an'} {what} cannot change while it runs, "
            f"because they decide which side may go on. "
            "Stop all nodes, change the file on each, and start them: crm cluster stop --all"
        )


def check_equipment(present: MessagingConfig, wanted: MessagingConfig) -> None:
    """Raise ValueError unless a running node can change to this tie-breaker and this watchdog.

    The members change one after the other. That is safe if the old rule lets both halves of a split go on, because
    nobody relies on the watchdog of such a node. It is also safe if the old rule lets neither go on. But two rules that
    each choose one half may choose different ones.
    """
    before, after = present.quorum, wanted.quorum
    quorum = replace(
        after, tie_breaker=before.tie_breaker, two_node=before.two_node, automatic_two_node=before.automatic_two_node
    )
    same = before.tie_breaker == after.tie_breaker
    if changed := changed_sections(
        present, replace(wanted, quorum=after if same else quorum, watchdog=present.watchdog)
    ):
        raise ValueError(
            f"{' and '.join(changed)} of vigil.toml is not in force yet: restart this node's daemons first"
        )
    if not same and before.tie_breaker.kind in _EXCLUSIVE:
        raise ValueError("an arbiter or a quorum disk cannot be replaced while the cluster runs")
    if not same and after.tie_breaker.kind is TieBreakerType.PING:
        raise ValueError("ping nodes cannot be set while the cluster runs: restart this node's daemons first")
    if present.watchdog.device not in ("", wanted.watchdog.device):
        raise ValueError(f"the watchdog {present.watchdog.device} cannot be replaced while the node runs")
    if presumed_ms(present) and not presumed_ms(wanted):
        raise ValueError("the other nodes could no longer rely on this node's watchdog")


def changed_sections(present: MessagingConfig, wanted: MessagingConfig) -> list[str]:
    """Return the names of the sections of vigil.toml that differ."""
    different = (
        each.name for each in fields(MessagingConfig) if getattr(present, each.name) != getattr(wanted, each.name)
    )
    return sorted({_SECTIONS.get(name, "[cluster]") for name in different})


def between(present: MessagingConfig, wanted: MessagingConfig) -> MessagingConfig:
    """Return the settings for the time in which some nodes still have the present configuration and others the
    new one.
    """
    return replace(present, timers=transitional(present.timers, wanted.timers))


def final(present: MessagingConfig, wanted: MessagingConfig) -> MessagingConfig:
    """Return the settings for the time after all nodes have changed.

    `vouch_ms` and the watchdog's timeout stay until the node's daemons restart, because the crm and the device already
    use them.
    """
    timers = replace(wanted.timers, vouch_ms=present.timers.vouch_ms)
    return replace(wanted, timers=timers, watchdog=_keep_timeout(present.watchdog, wanted.watchdog))


def _keep_timeout(present: WatchdogConfig, wanted: WatchdogConfig) -> WatchdogConfig:
    return replace(wanted, timeout_ms=present.timeout_ms)


def _times(timers: Timers) -> Timers:
    return replace(timers, vouch_ms=0)


def _others(config: MessagingConfig) -> MessagingConfig:
    """Return the configuration without the settings that may change.

    Some times of the quorum follow from the timers.
    """
    nodes = tuple(NodeConfig(node.node_id, node.name, node.votes, ()) for node in config.nodes)
    tie_breaker = replace(config.quorum.tie_breaker, interval_ms=0, timeout_ms=0, tko=0)
    quorum: QuorumConfig = replace(config.quorum, tie_breaker=tie_breaker, last_man_standing_window_ms=0)
    watchdog = replace(config.watchdog, timeout_ms=0)
    return replace(config, timers=Timers(0, 0, 0, 0, 0), links=(), nodes=nodes, quorum=quorum, watchdog=watchdog)
