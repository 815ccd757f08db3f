"""`crmadmin`: shows the DC, the state of a node's controller, and the nodes."""

import sys
import time
lazy from typing import Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.target import read
from crm.admin.verbs.xmltext import element
from crm.api.node_names import spelled
from crm.shell.tools import exits
from crm.shell.tools.cluster import Cluster, connect, milliseconds
from crm.shell.tools.command import Failure, Given, Table, only_command, run, usage
lazy from crm.cib import connections

NAME: Final = "crmadmin"
PURPOSE: Final = "query the cluster's controllers"
COMMANDS: Final = ("status", "pacemakerd", "dc_lookup", "nodes")
TABLE: Final[Table] = (
    "Commands:",
    ("S", "status", "NODE", "Display the state of the node's controller"),
    ("P", "pacemakerd", "", "Display the state of the daemons on this node"),
    ("D", "dc_lookup", "", "Display the name of the node that coordinates the cluster"),
    ("N", "nodes", "[TYPE]", "Display the names of all nodes (all, cluster, guest, remote)"),
    "Additional Options:",
    ("t", "timeout", "TIMESPEC", "Time to wait for the answer"),
    ("B", "bash-export", "", "Display nodes in the form 'export uname=id' (with -N)"),
    ("q", "quiet", "", "Display only the essential information"),
    ("i", "ipc-name", "NAME", "Accepted"),
    ("H", "health", "", ""),
)
_TYPES: Final = ("all", "cluster", "guest", "remote")


def work(given: Given) -> int:
    if given.has("health"):  # older name of the option
        given.add("pacemakerd", "")
    command = only_command(given, COMMANDS)
    timeout_s = milliseconds(given.text("timeout"), "--timeout") / 1000 if given.has("timeout") else 60.0
    cluster = connect(timeout_s)
    match command:
        case "dc_lookup":
            return _dc(cluster, given)
        case "nodes":
            return _nodes(cluster, given)
        case "status":
            return _status(cluster, given, timeout_s)
    return _daemons(cluster, given)


def _dc(cluster: Cluster, given: Given) -> int:
    dc = cluster.call("membership")["dc"]
    if dc is None:
        raise Failure("Designated Controller is: unknown", exits.NOSUCH)
    print(dc if given.has("quiet") else f"Designated Controller is: {dc}")
    given.answer(element("dc", {"node_name": dc}))
    return exits.OK


def _nodes(cluster: Cluster, given: Given) -> int:
    wanted = (given.text("nodes") or "all").split(",")
    unknown = [kind for kind in wanted if kind not in _TYPES]
    if unknown:
        usage(f"'{unknown[0]}' is no type of nodes ({', '.join(_TYPES)})")
    answers = []
    for kind, name, identity in _known(cluster):
        if "all" in wanted or kind in wanted:
            shown = name if given.has("quiet") else f"{kind} node: {name} ({identity})"
            print(f"export {name}={identity}" if given.has("bash-export") else shown)
            fields = {"type": "member" if kind == "cluster" else "remote", "name": name, "id": identity}
            answers.append("\n  " + element("node", fields))
    if not answers:
        print("No nodes configured")
    given.answer(element("nodes", {}, *answers, "\n") if answers else element("nodes", {}))
    return exits.OK


def _known(cluster: Cluster) -> list[tuple[str, str, str]]:
    """Return type, name and id of all nodes. As in Pacemaker, the containers of bundles do not count."""
    cib = read(cluster)
    members = (each for each in cib.iterfind("configuration/nodes/node") if each.get("type") != "remote")
    agents = list(connections.agents(cib))
    guests = filter(None, (connections.guest_in(each) for each, _ in agents))
    machines = (each.get("id", "") for each, agent in agents if agent == connections.REMOTE_AGENT)
    return [
        *sorted(("cluster", each.get("uname", ""), each.get("id", "")) for each in members),
        *(("guest", name, name) for name in guests),
        *(("remote", name, name) for name in machines),
    ]


def _status(cluster: Cluster, given: Given, timeout_s: float) -> int:
    """Show the state of a node's controller.

    The node itself has to answer. DRBD's fence-peer handler takes "ok" as a proof of life, and then lets the primary
    write without waiting for fencing.
    """
    nodes = cluster.call("membership")["nodes"]
    name = spelled(given.text("status"), (each["name"] for each in nodes))
    node = next((each for each in nodes if name in (each["name"], each["id"])), None)
    if node is None:
        raise Failure(f"there is no node {name}", exits.NOSUCH)
    try:
        state = _ask(cluster, node["name"], timeout_s)
    except ApiError as error:
        text = f"the controller on {node['name']} does not answer: {error.message}"
        raise Failure(text, exits.TIMEOUT if error.code == errors.TIMEOUT else exits.ERROR) from None
    print(state if given.has("quiet") else f"Controller on {node['name']} in state {state}: ok")
    given.answer(element("crmd", {"node_name": node["name"], "state": state, "result": "ok"}))
    return exits.OK


def _ask(cluster: Cluster, node: str, timeout_s: float) -> str:
    """Return the state that a node's controller reports now. Raise ApiError."""
    return str(cluster.call("node.ping", node=node, timeout_ms=int(timeout_s * 1000))["state"])


def _daemons(cluster: Cluster, given: Given) -> int:
    """Show that the daemons of this node are running. Without them, the call fails."""
    cluster.call("membership")
    now = time.strftime("%Y-%m-%d %H:%M:%S %z")
    print("running" if given.has("quiet") else f"Status of pacemakerd: 'Pacemaker is running' (last updated {now})")
    given.answer(element("pacemakerd", {"sys_from": "vigild", "state": "running", "last_updated": now}))
    return exits.OK


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
