"""Cluster properties, resource and operation meta-attributes: names, values, defaults, and what they do.

There is one table for each. The verification, the shell's completion and help, and docs/reference/options.md use them.
`aliases` are older names of an option, which are still accepted.

To add an option, add a line to its table, and read the value where it has its effect. For meta-attributes of resources
this is `crm.policy.resources.meta.interpret`, which sets a field of `crm.policy.model.Resource`. For cluster properties
it is `crm.policy.options`. Other parts ask `crm.cib.settings`, which takes type and default from here.

Then run `pytest tests/unit/crm/shell/test_options_reference.py`, which names everything that is still missing.
"""

from dataclasses import dataclass
from typing import Final

from crm.cib.values import (
    BOOLEAN,
    COUNT,
    INTEGER,
    INTERVAL,
    NUMBER,
    PERCENT,
    SCORE,
    SIGNED_INTERVAL,
    TEXT,
    Type,
    one_of,
)

CHECK_TIMEOUTS: Final = "check-timeouts"
VOLUME_WAY: Final = "volume-way"
SETTINGS_TEST: Final = "settings-test"


@dataclass(frozen=True, slots=True)
class Option:
    """An option of the cluster, of resources or of operations. `default` applies if it is not set; it can be empty.

    `effect` is one sentence.
    """

    name: str
    type: Type
    default: str
    effect: str
    aliases: tuple[str, ...] = ()


def _table(*options: Option) -> dict[str, Option]:
    return {option.name: option for option in options}


_ROLE = one_of("Started", "Stopped", "Promoted", "Unpromoted", "Master", "Slave", ignore_case=True)
_POLICIES = one_of("stop", "freeze", "ignore", "demote", "fence", "suicide", ignore_case=True)
_HEALTH = one_of("none", "migrate-on-red", "only-green", "progressive", "custom", ignore_case=True)

CLUSTER_PROPERTIES: Final = _table(
    Option(
        "no-quorum-policy",
        _POLICIES,
        "stop",
        "What a partition without quorum does: `stop`: it stops all resources; `freeze`: running resources continue, "
        "no resource is started and no node is fenced; `ignore`: it goes on as if it had quorum; `demote`: "
        "it demotes promoted resources and stops all others; `fence` (`suicide`): its nodes are fenced.",
    ),
    Option(
        "symmetric-cluster", BOOLEAN, "true", "Whether resources may run on every node unless a constraint forbids it."
    ),
    Option("maintenance-mode", BOOLEAN, "false", "Leaves all resources as they are: no start, stop or monitor."),
    Option("stop-all-resources", BOOLEAN, "false", "Stops all resources."),
    Option(
        "start-failure-is-fatal",
        BOOLEAN,
        "true",
        "Whether one failed start bans a resource from that node; `false`: failed starts count like other "
        "failures, see migration-threshold.",
    ),
    Option(
        "enable-startup-probes",
        BOOLEAN,
        "true",
        "Whether a node that joins is probed for resources that already run on it.",
    ),
    Option("fencing-enabled", BOOLEAN, "true", "Whether lost nodes and failed stops are fenced.", ("stonith-enabled",)),
    Option(
        "fencing-action",
        one_of("reboot", "off", "poweroff"),
        "reboot",
        "What fencing does with a node.",
        ("stonith-action",),
    ),
    Option("fencing-timeout", INTERVAL, "60s", "How long a fencing action may take.", ("stonith-timeout",)),
    Option(
        "fencing-max-attempts",
        NUMBER,
        "10",
        "How often fencing of a target is tried at once; after that it is tried at growing intervals.",
        ("stonith-max-attempts",),
    ),
    Option(
        "fencing-watchdog-timeout",
        SIGNED_INTERVAL,
        "0",
        "Time after which a lost node with a watchdog counts as reset, if no device can fence it; 0: never; negative: "
        "the time that its watchdog needs. See the guide to the "
        "watchdog.",
        ("stonith-watchdog-timeout",),
    ),
    Option(
        "fencing-reaction",
        one_of("stop", "panic"),
        "stop",
        "What a node does if it still runs after it was fenced, for example because only its storage was cut off: "
        "`stop`: it "
        "stops its resources, leaves the cluster and stays away; `panic`: its watchdog resets it; "
        "without one it stops.",
        ("fence-reaction",),
    ),
    Option("have-watchdog", BOOLEAN, "false", "Whether the nodes have a watchdog; set by the cluster."),
    Option("concurrent-fencing", BOOLEAN, "true", "Whether several nodes may be fenced at once."),
    Option("startup-fencing", BOOLEAN, "true", "Whether nodes that were not seen since the start are fenced."),
    Option(
        "priority-fencing-delay", INTERVAL, "0", "Delay of the fencing of the side with the more important resources."
    ),
    Option(
        "node-pending-timeout",
        INTERVAL,
        "0",
        "How long a lost or unknown node may take from joining messaging to joining the cluster. "
        "Then it is fenced. "
        "0: the longer of dc-deadtime and crm-restart-grace.",
    ),
    Option(
        "fence-remote-without-quorum",
        BOOLEAN,
        "false",
        "Whether remote nodes are fenced by a partition without quorum.",
    ),
    Option("cluster-delay", INTERVAL, "60s", "Round trip over the network, added to the time limits of actions."),
    Option(
        "load-threshold",
        PERCENT,
        "80%",
        "Load of a node (running processes per core) above which it gets half as many actions at a time; 0: never.",
    ),
    Option(
        "node-action-limit",
        NUMBER,
        "0",
        "Actions that a member is given at once, with those for its remote nodes; 0: twice its number of cores, at "
        "least 4, plus four times as many probes, and four times as many actions for remote machines.",
    ),
    Option("batch-limit", NUMBER, "0", "Actions that the cluster may run at once; 0: chosen from the load."),
    Option("migration-limit", NUMBER, "-1", "Live migrations that a node may take part in at once; -1: no limit."),
    Option(
        "stop-removed-resources",
        BOOLEAN,
        "true",
        "Whether resources that were removed from the configuration are stopped.",
        ("stop-orphan-resources",),
    ),
    Option(
        "cancel-removed-actions",
        BOOLEAN,
        "true",
        "Whether recurring operations that were removed are cancelled.",
        ("stop-orphan-actions",),
    ),
    Option("remove-after-stop", BOOLEAN, "false", "Whether the history of a stopped resource is removed. Deprecated."),
    Option("shutdown-lock", BOOLEAN, "false", "Whether resources wait for a node that was shut down cleanly."),
    Option("shutdown-lock-limit", INTERVAL, "0", "How long they wait; 0: for ever."),
    Option(
        "placement-strategy",
        one_of("default", "utilization", "minimal", "balanced", ignore_case=True),
        "default",
        "How capacities of nodes count in placing resources: `default`: not at all; `utilization`: a node "
        "must have room, and fewer resources are better; `minimal`: room, and as few nodes as possible; "
        "`balanced`: room, and the most free capacity is best.",
    ),
    Option(
        "node-health-strategy",
        _HEALTH,
        "none",
        "What #health attributes do: `migrate-on-red`: nothing runs on a node with a red one; `only-green`: "
        "nor with a yellow one; `progressive`: colours count as the scores below, added to node-health-base; "
        "`custom`: you write rules yourself.",
    ),
    Option("node-health-base", SCORE, "0", "Health that a node begins with, for progressive."),
    Option("node-health-green", SCORE, "0", "Score of green, for progressive and custom."),
    Option("node-health-yellow", SCORE, "0", "Score of yellow, for progressive and custom."),
    Option("node-health-red", SCORE, "-INFINITY", "Score of red, for progressive and custom."),
    Option("cluster-name", TEXT, "", "Name of the cluster, for rules and messages."),
    Option("cluster-infrastructure", TEXT, "", "Messaging layer; set by the cluster."),
    Option("dc-version", TEXT, "", "Version of the DC's software; set by the cluster."),
    Option("dc-deadtime", INTERVAL, "20s", "How long to wait for other nodes at start."),
    Option(
        "cluster-recheck-interval",
        INTERVAL,
        "15min",
        "Time without an event after which the cluster decides again; 0: never. "
        "Changes that are due at a known time do not wait for this.",
    ),
    Option(
        "election-timeout",
        INTERVAL,
        "2min",
        "How long an election may take. Vigil needs no limit: all members compute the DC from the same facts.",
    ),
    Option("shutdown-escalation", INTERVAL, "20min", "Time after which a waiting shutdown is forced."),
    Option(
        "join-integration-timeout",
        INTERVAL,
        "3min",
        "How long joining may take. Vigil needs no limit: a member that hangs for `timers.vouch_ms` leaves the group.",
        ("crmd-integration-timeout",),
    ),
    Option(
        "join-finalization-timeout",
        INTERVAL,
        "30min",
        "How long ending a join may take. Vigil needs no limit, as above.",
        ("crmd-finalization-timeout",),
    ),
    Option(
        "transition-delay",
        INTERVAL,
        "0s",
        "How long a DC with quorum gathers events before it decides.",
        ("crmd-transition-delay",),
    ),
    Option("cluster-ipc-limit", NUMBER, "500", "Messages that a slow client may leave unread."),
    Option("enable-acl", BOOLEAN, "false", "Whether access control lists are enforced."),
    Option("pe-error-series-max", NUMBER, "5000", "Saved inputs of decisions with errors; -1: all."),
    Option("pe-warn-series-max", NUMBER, "5000", "Saved inputs of decisions with warnings."),
    Option("pe-input-series-max", NUMBER, "4000", "Saved inputs of other decisions."),
    Option("crm-restart-grace", INTERVAL, "20s", "How long the crm of a member may be absent while it is restarted."),
    Option(
        "cut-off-grace",
        INTERVAL,
        "deadtime + 1s",
        "Without fencing: how long the recovery waits after the loss of a node, "
        "so that the node can stop its resources. With no-quorum-policy=ignore, the default is 0.",
    ),
    Option(
        "fencing-budget",
        COUNT,
        "3",
        "How many times living nodes may be fenced within `fencing-budget-window` before a person must agree; 0: any.",
    ),
    Option("fencing-budget-window", INTERVAL, "10min", "See `fencing-budget`."),
    Option(
        "move-lifetime",
        INTERVAL,
        "0",
        "How long the effect of `crm resource move` and `ban` lasts if the command names no time; 0: a move ends "
        "when it is done, and a ban with `crm resource clear`.",
    ),
    Option("rules-in-effect", TEXT, "", "The sets whose date rule holds on the DC's clock; set by the cluster."),
    Option(
        "spare-check-interval",
        INTERVAL,
        "5min",
        "How often each resource is probed on the nodes where it does not run, and how often its conditions are "
        "checked; 0: never.",
    ),
    Option(
        "spare-check-action",
        one_of("report", "recover", ignore_case=True),
        "as spare-check-default",
        "What is done when such a probe finds the resource running: `report`: an event, an alert and a warning; "
        "`recover`: also what `multiple-active` says.",
    ),
    Option(
        "spare-check-default",
        one_of("report", "recover", ignore_case=True),
        "report",
        "The default of `spare-check-action`; set by the cluster to `recover` when it is made.",
    ),
    Option("last-lrm-refresh", TEXT, "", "When the history was last refreshed; set by tools."),
)

RESOURCE_META: Final = _table(
    Option(
        "target-role",
        _ROLE,
        "Started",
        "Role that the resource is to have at most; `Unpromoted`: running, not promoted.",
    ),
    Option("is-managed", BOOLEAN, "true", "Whether the cluster may start and stop it."),
    Option("maintenance", BOOLEAN, "false", "Leaves the resource as it is: no start, stop or monitor."),
    Option("priority", SCORE, "0", "Resources of higher priority are placed first and stopped last."),
    Option("critical", BOOLEAN, "true", "Default of influence for colocations in which it is the dependent."),
    Option(
        "resource-stickiness",
        SCORE,
        "0",
        "How much it prefers to stay where it is; instances of clones: 1 unless set.",
        ("resource_stickiness",),
    ),
    Option(
        "requires",
        one_of("nothing", "quorum", "fencing", "unfencing", ignore_case=True),
        "fencing",
        "What must hold before it may start: `nothing`; `quorum`; `fencing`: quorum, and lost nodes are "
        "fenced; `unfencing`: and its own node was unfenced. Without fencing, and for "
        "fencing devices, `quorum`.",
    ),
    Option("migration-threshold", SCORE, "INFINITY", "Failures on a node after which it may no longer run there."),
    Option(
        "failure-timeout",
        INTERVAL,
        "0",
        "Time after which the failures of a resource on a node are forgotten; 0: never.",
    ),
    Option(
        "await-needs",
        BOOLEAN,
        "false",
        "Whether the mandatory orderings before its start are needs. Their outage then excuses its failures.",
    ),
    Option(
        "leave-unfit-node",
        BOOLEAN,
        "false",
        "Whether the service leaves a node that has lost its network or a disk, if a spare is fit. A node that cannot "
        "stop it is fenced early.",
    ),
    Option("client-check", BOOLEAN, "true", "Whether other nodes keep asking the service at its address."),
    Option(
        "hold-connections",
        BOOLEAN,
        "",
        "Whether an address lets new connections wait while its service moves or restarts, and resets the old ones "
        "after a crash. Default: `true` for `ocf:vigil:IPaddr` and `ocf:vigil:CloudAddress`.",
    ),
    Option(
        CHECK_TIMEOUTS, BOOLEAN, "false", "Whether health warns if a unit may need longer than its operations allow."
    ),
    Option(SETTINGS_TEST, TEXT, "", "A command that tests the settings of a unit or a database on each node, as root."),
    Option("accepted-conditions", TEXT, "", "Codes of unmet conditions that are no finding, such as `nodes-differ`."),
    Option(
        "left-out",
        TEXT,
        "",
        "Places, units and cron files that do not follow the service. `crm protect --leave` writes it.",
    ),
    Option(VOLUME_WAY, TEXT, "", "How a volume replicates: `tunnel` or `trusted`. It is a note, and changes nothing."),
    Option(
        "failure-expiry",
        one_of("together", "each", ignore_case=True),
        "together",
        "`together`: the failures are forgotten when the last one is older than `failure-timeout`, as in Pacemaker; "
        "`each`: each failure is forgotten by itself. "
        "So `migration-threshold=3 failure-timeout=1h` means three failures "
        "within an hour.",
    ),
    Option(
        "multiple-active",
        one_of("block", "stop_only", "stop_start", "stop_unexpected", ignore_case=True),
        "stop_start",
        "What is done when it is found active on several nodes: `block`: it is left to you; `stop_only`: all "
        "are stopped and stay so until `crm resource start` (not in a clone, or after a live migration); `stop_start`: "
        "all are stopped, then one is started; `stop_unexpected`: all but the one that the cluster has started are "
        "stopped.",
    ),
    Option("allow-migrate", BOOLEAN, "false", "Whether it may be migrated live."),
    Option("allow-unhealthy-nodes", BOOLEAN, "false", "Whether it may run on nodes with bad health."),
    Option("container-attribute-target", TEXT, "", "Whether a bundle's replicas keep attributes on their host (host)."),
    Option("remote-node", TEXT, "", "Name of the guest node that this resource contains."),
    Option("remote-port", COUNT, "3121", "Port of the guest node's agent."),
    Option("remote-addr", TEXT, "", "Address of the guest node."),
    Option("remote-connect-timeout", INTERVAL, "60s", "How long connecting to the guest node may take."),
    Option("remote-allow-migrate", BOOLEAN, "true", "Whether the guest node's connection may migrate."),
    Option("container", TEXT, "", "Resource that contains this one."),
    Option("resource-discovery", TEXT, "", "Where the resource is looked for."),
    Option("provides", TEXT, "", "What a fencing device provides (unfencing)."),
    Option("description", TEXT, "", "Free text."),
    Option("comment", TEXT, "", "Free text."),
)

CLONE_META: Final = _table(
    Option(
        "clone-max",
        COUNT,
        "",
        "Instances in the cluster; without it one for each node. Above 4096, a node gets 128 instances at most.",
    ),
    Option("clone-node-max", COUNT, "1", "Instances on one node."),
    Option(
        "clone-min", COUNT, "0", "Instances that must run before resources that are ordered after the clone may start."
    ),
    Option("globally-unique", BOOLEAN, "false", "Whether each instance is something different."),
    Option("interleave", BOOLEAN, "false", "Whether orders between clones concern the instances of one node only."),
    Option("ordered", BOOLEAN, "false", "Whether instances start one after the other."),
    Option("notify", BOOLEAN, "false", "Whether instances are told about each other's actions."),
    Option("promotable", BOOLEAN, "false", "Whether instances can be promoted."),
    Option("promoted-max", COUNT, "1", "Promoted instances in the cluster.", ("master-max",)),
    Option("promoted-node-max", COUNT, "1", "Promoted instances on one node.", ("master-node-max",)),
)

GROUP_META: Final = _table(
    Option("ordered", BOOLEAN, "true", "Whether members start in their order."),
    Option("collocated", BOOLEAN, "true", "Whether members run together."),
)

OPERATION_META: Final = _table(
    Option("interval", INTERVAL, "0", "How often it is repeated; 0: once."),
    Option("timeout", INTERVAL, "20s", "How long it may take."),
    Option(
        "on-fail",
        one_of(
            "ignore", "block", "stop", "restart", "fence", "standby", "restart-container", "demote", ignore_case=True
        ),
        "",
        "What is done when it fails: `ignore`: nothing; `block`: the cluster leaves this resource alone; `stop`:"
        " it is stopped and stays so; `restart`: stopped and started, perhaps elsewhere; `demote`: demoted; "
        "`standby`: all resources leave the node; `fence`: the node is fenced; `restart-container`: its "
        "container is restarted. Default: `restart`; of a stop, `fence`, or `block` without fencing.",
    ),
    Option("enabled", BOOLEAN, "true", "Whether it is run at all."),
    Option("record-pending", BOOLEAN, "true", "Whether the status shows the operation while it runs."),
    Option("role", _ROLE, "", "Role in which a recurring operation is run."),
    Option(
        "start-delay",
        INTERVAL,
        "0",
        "How long to wait before it is run (a recurring one: for the first time; the cluster does not wait for that).",
    ),
    Option(
        "interval-origin", TEXT, "", "Moment from which intervals are counted: a daily check always at the same time."
    ),
    Option("requires", TEXT, "", "Obsolete: a meta-attribute of the resource now."),
    Option("description", TEXT, "", "Free text."),
    Option("name", TEXT, "", "Name of the action."),
)

ALERT_META: Final = _table(
    Option("enabled", BOOLEAN, "true", "Whether the alert is used, or its recipient told."),
    Option("timeout", INTERVAL, "30s", "How long the agent may take; then it is ended."),
    Option(
        "messages",
        one_of("auto", "health", "events", "all"),
        "auto",
        "`health`: outages and other findings, once for the cluster; `events`: operations, nodes and fencing, as in "
        "Pacemaker; `auto`: `all` for `webhook` and `mail` without `select`, otherwise `events`.",
    ),
    Option(
        "probes",
        BOOLEAN,
        "false",
        "Also run the agent when a node that has joined finds a resource stopped or running.",
    ),
    Option("timestamp-format", TEXT, "%H:%M:%S.%06N", "Format of the time that the agent gets, as for date(1)."),
)

_ACTIONS: Final = ("reboot", "off", "on", "list", "monitor", "status")
FENCING: Final = _table(
    Option("pcmk_host_argument", TEXT, "port", "The parameter that takes the node; `none`: no parameter."),
    Option("pcmk_host_map", TEXT, "", "What the nodes are called on the device, as `n1:1;n2:2,3`."),
    Option("pcmk_host_list", TEXT, "", "The nodes that the device can fence."),
    Option(
        "pcmk_host_check",
        one_of("dynamic-list", "static-list", "status", "none", ignore_case=True),
        "",
        "How to find out which nodes it can fence.",
    ),
    Option("pcmk_delay_max", INTERVAL, "0s", "Longest random delay before the first device acts."),
    Option(
        "pcmk_delay_base", TEXT, "0s", "Fixed delay before the first device acts; may differ by node, as `n1:0;n2:5s`."
    ),
    Option("pcmk_action_limit", INTEGER, "1", "Actions at the same time; -1: no limit."),
    *(
        option
        for action in _ACTIONS
        for option in (
            Option(f"pcmk_{action}_action", TEXT, action, f"The agent's word for {action}."),
            Option(f"pcmk_{action}_timeout", INTERVAL, "60s", f"Time for all tries of {action}."),
            Option(f"pcmk_{action}_retries", COUNT, "2", f"Tries of {action} within that time."),
        )
    ),
)
"""Parameters of every fence device, beside those of its agent."""

WITHOUT_EFFECT: Final = frozenset(
    {
        *("remove-after-stop", "election-timeout"),
        *("cluster-ipc-limit", "join-integration-timeout", "join-finalization-timeout"),
    }
)
"""Options that are accepted but have no effect, because Vigil does not need them. Imported configurations have them."""


ENABLE_ACL: Final = "enable-acl"
RULES_IN_EFFECT: Final = "rules-in-effect"
OF_THE_ENGINE: Final = frozenset(
    {
        *("maintenance-mode", "stop-all-resources", "symmetric-cluster", "placement-strategy", "concurrent-fencing"),
        *("batch-limit", "migration-limit", "cluster-delay", "shutdown-lock-limit", "move-lifetime"),
        *("node-health-strategy", "node-health-base", "node-health-green", "node-health-yellow", "node-health-red"),
    }
)
"""Options that are only read with a clock, by the policy engine or a client. The DC does not record their rules."""
FORMER_VALUES: Final = {("fencing-action", "poweroff"): "off", ("no-quorum-policy", "suicide"): "fence"}
"""The present word for a value, by the option and the older word."""
UNIQUE_STANDARDS: Final = ("ocf", "stonith")
"""The classes of agents whose clones can be globally unique."""


def known(table: dict[str, Option], name: str) -> Option | None:
    """Return the option with this name or an older spelling of it. Underscores count as dashes."""
    found = table.get(name)
    if found is not None:
        return found
    dashed = name.replace("_", "-")
    return table.get(dashed) or next((option for option in table.values() if dashed in option.aliases), None)


_RENAMED: Final = {
    name: (tag, (option.name, *option.aliases))
    for tag, table in (("cluster_property_set", CLUSTER_PROPERTIES), ("meta_attributes", CLONE_META))
    for option in table.values()
    for name in (option.name, *option.aliases)
}


def spellings(name: str, set_tag: str = "") -> tuple[str, ...]:
    """Return the names under which the cluster reads a setting, in order of precedence.

    `set_tag`: the kind of set that it is in. A parameter has one name, even if an option has the same.
    """
    tag, names = _RENAMED.get(name, ("", (name,)))
    return names if set_tag in ("", tag) else (name,)
