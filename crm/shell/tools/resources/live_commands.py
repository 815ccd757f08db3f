"""Commands that need a running cluster: clear failures, wait, restart, and delete a resource from the configuration."""

from crm.admin.commands.resources import Cleanup, Restart
from crm.admin.verbs import lifecycle
from crm.shell.tools import confirmation, exits
from crm.shell.tools.cluster import Cluster, milliseconds
from crm.shell.tools.command import Failure, Given, usage


def clear_history(cluster: Cluster, given: Given) -> int:
    """Clear the history where there are failures (`--cleanup`), or everywhere (`--refresh`).

    For a member of a group or clone, clear that of the whole group or clone, unless forced.
    """
    everything = given.has("refresh")
    resource, node = given.get("resource"), given.get("node")
    operation, interval_ms = given.get("operation"), 0
    if given.has("operation", "interval"):
        if everything or resource is None or operation is None:
            usage("--operation (and --interval) go with --cleanup and --resource")
        interval_ms = milliseconds(given.text("interval"), "--interval") if given.has("interval") else 0
    command = Cleanup(
        resource,
        node,
        refresh=everything,
        alone=given.has("force"),
        operation=operation,
        interval_ms=interval_ms,
    )
    cleared = confirmation.carry_out(given, cluster, command, for_agents=True)
    if not given.has("quiet"):
        where = f" on {node}" if node else " on all nodes"
        count = f" ({cleared} histories cleared)"
        print(f"{'Refreshed' if everything else 'Cleaned up'} {resource or 'all resources'}{where}{count}")
    return exits.OK


def fail(cluster: Cluster, given: Given) -> int:
    if not given.has("node"):
        usage("Must supply a node name with -N")
    lifecycle.fail(cluster, given.text("resource"), given.text("node"))
    return exits.OK


def limit_s(given: Given) -> float:
    return milliseconds(given.text("timeout"), "--timeout") / 1000 if given.has("timeout") else lifecycle.LIMIT_S


def wait(cluster: Cluster, given: Given) -> int:
    lifecycle.settle(cluster, limit_s(given))
    return exits.OK


def restart(cluster: Cluster, given: Given) -> int:
    """Stop a resource, wait, and let it run again as before.

    With `--node`, restart only a clone's instance there, which is banned from the node for that time.
    """
    confirmation.carry_out(given, cluster, Restart(given.text("resource"), given.get("node"), limit_s=limit_s(given)))
    return exits.OK


def delete(cluster: Cluster, given: Given) -> int:
    if not given.has("resource-type"):
        raise Failure("You need to specify a resource type with -t", exits.USAGE)
    lifecycle.delete(cluster, given.text("resource"), given.text("resource-type"))
    return exits.OK
