"""Reads cluster options (properties), with their aliases, validity and defaults.

Theory of operation. `crm.cib.settings` knows the names, types and defaults. `read_options` reports invalid values, and
resolves options that depend on other values: a quorum policy that cannot be carried out becomes `stop`, and an option
is cleared if the option that it belongs to is off.

Spec: Cluster options; Node health.
"""

from crm.cib.nvpairs import FIRST_OPTIONS, OPTIONS
from crm.cib.nvsets import apply_sets
from crm.cib.settings import Setting, option_in
from crm.policy.model import INFINITY, ClusterOptions
from crm.policy.values import parse_integer, truthy
lazy from crm.policy.configuration import Configuration


class _Properties:
    """The cluster options at the time of a decision."""

    def __init__(self, config: Configuration) -> None:
        self.config = config
        self.table: dict[str, str] = {}
        section = config.section("crm_config")
        if section is not None:
            apply_sets(config.sets(section, OPTIONS, first=FIRST_OPTIONS), config.context(), self.table)

    def __call__(self, name: str) -> Setting:
        """Return an option. Report it if its value is invalid."""
        found = option_in(self.table, name)
        if found.given is not None and found.option is not None and not found.is_valid:
            message = f"cluster option {name}: '{found.given}' is not {found.option.type.expected}; the default is used"
            self.config.report("warning", "invalid-option", None, message, attribute="value", id=name)
        return found


def read_options(config: Configuration, quorate: bool) -> ClusterOptions:
    option = _Properties(config)
    fencing = option("fencing-enabled").is_true
    shutdown_lock = option("shutdown-lock").is_true
    return ClusterOptions(
        fencing_refused=frozenset((config.cib.get("fencing-refused") or "").split()),
        never_quorate=frozenset((config.cib.get("never-quorate") or "").split()),
        no_quorum_policy=_quorum_policy(config, option, quorate, fencing),
        symmetric=option("symmetric-cluster").is_true,
        maintenance_mode=option("maintenance-mode").is_true,
        stop_all_resources=option("stop-all-resources").is_true,
        start_failure_is_fatal=option("start-failure-is-fatal").is_true,
        enable_startup_probes=option("enable-startup-probes").is_true,
        fencing_enabled=fencing,
        fencing_action=option("fencing-action").word,
        fencing_timeout=option("fencing-timeout").text,
        have_watchdog=option("have-watchdog").is_true or config.cib.get("dc-has-watchdog") == "1",
        concurrent_fencing=option("concurrent-fencing").is_true,
        startup_fencing=fencing and option("startup-fencing").is_true,
        priority_fencing_delay_ms=option("priority-fencing-delay").ms,
        node_pending_timeout_ms=option("node-pending-timeout").ms,
        fence_remote_without_quorum=option("fence-remote-without-quorum").is_true,
        cluster_delay=option("cluster-delay").text,
        batch_limit=str(option("batch-limit").number),
        migration_limit=str(option("migration-limit").number),
        stop_removed_resources=option("stop-removed-resources").is_true,
        cancel_removed_actions=option("cancel-removed-actions").is_true,
        shutdown_lock=shutdown_lock,
        shutdown_lock_limit_ms=option("shutdown-lock-limit").ms if shutdown_lock else 0,
        placement_strategy=option("placement-strategy").word,
        health_strategy=option("node-health-strategy").word,
        health_base=option("node-health-base").number,
        health_green=option("node-health-green").number,
        health_yellow=option("node-health-yellow").number,
        health_red=option("node-health-red").number,
        cluster_name=option("cluster-name").given,
    )


def _quorum_policy(config: Configuration, option: _Properties, quorate: bool, fencing: bool) -> str:
    """Return the effective `no-quorum-policy`.

    `suicide` and `fence` need fencing, and a cluster that had quorum before (spec: Without quorum).
    """
    policy = option("no-quorum-policy").word
    if policy != "fence":
        return policy
    panic = bool(parse_integer(config.cib.get("no-quorum-panic")))
    return "fence" if fencing and (quorate or panic) else "stop"


def health_colours(options: ClusterOptions) -> dict[str, int]:
    """Return the scores of `red`, `yellow` and `green` (spec: Node health)."""
    strategy = options.health_strategy
    if strategy == "migrate-on-red":
        return {"red": -INFINITY, "yellow": 0, "green": 0}
    if strategy == "only-green":
        return {"red": -INFINITY, "yellow": -INFINITY, "green": 0}
    if strategy in ("progressive", "custom"):
        return {"red": options.health_red, "yellow": options.health_yellow, "green": options.health_green}
    return {"red": 0, "yellow": 0, "green": 0}


def is_quorate(config: Configuration) -> bool:
    return truthy(config.cib.get("have-quorum"))
