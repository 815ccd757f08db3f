"""`crm_node`: shows this node's name and id, and the other nodes."""

import os
import sys
lazy from typing import Any, Final

from crm.admin.verbs.target import ON_NODE
from crm.admin.verbs.xmltext import element
from crm.shell.tools import exits
from crm.shell.tools.cluster import Cluster, connect
from crm.shell.tools.command import Failure, Given, Table, only_command, run, usage
lazy from crm.admin.verbs import nodes

NAME: Final = "crm_node"
PURPOSE: Final = "display low-level node information"
COMMANDS: Final = ("cluster-id", "list", "name", "partition", "quorum", "name-for-id", "remove")
TABLE: Final[Table] = (
    "Commands:",
    ("i", "cluster-id", "", "Display this node's cluster id"),
    ("l", "list", "", "Display all known members (past and present) of this cluster"),
    ("n", "name", "", "Display the name used by the cluster for this node"),
    ("p", "partition", "", "Display the members of this partition"),
    ("q", "quorum", "", "Display a 1 if our partition has quorum, 0 if not"),
    ("N", "name-for-id", "ID", "Display the name of the node with this ID"),
    ("R", "remove", "NAME", "(Advanced) Remove the (stopped) node from configuration and status. Requires -f"),
    "Additional Options:",
    ("f", "force", "", "Do it although it is dangerous"),
    ("Q", "quiet", "", "Be less descriptive"),
)


def work(given: Given) -> int:
    if not given.order:
        usage("nothing to do; --help shows the commands")
    command = only_command(given, COMMANDS)
    if command == "name" and os.environ.get(ON_NODE):
        _say_name(os.environ[ON_NODE], given)
        return exits.OK
    cluster = connect()
    known = cluster.call("membership")
    match command:
        case "cluster-id":
            print(known["id"])
            given.answer(element("node-info", {"nodeid": str(known["id"])}))
        case "name":
            _say_name(str(known["node"]), given)
        case "list":
            _list([(node, "member" if node["member"] else "lost") for node in known["nodes"]], given)
        case "partition":
            print(*(node["name"] for node in known["members"]))
            _answer([(node, "") for node in known["members"]], given)
        case "quorum":
            print(1 if known["quorate"] else 0)
            given.answer(element("cluster-info", {"quorum": "true" if known["quorate"] else "false"}))
        case "name-for-id":
            _say_name(_name_for(known, given.text("name-for-id")), given)
        case _:
            _remove(cluster, given)
    return exits.OK


def _say_name(name: str, given: Given) -> None:
    print(name)
    given.answer(element("node-info", {"uname": name}))


def _list(nodes: list[tuple[dict[str, Any], str]], given: Given) -> None:
    for node, state in nodes:
        print(node["id"], node["name"], state)
    _answer(nodes, given)


def _answer(nodes: list[tuple[dict[str, Any], str]], given: Given) -> None:
    found = [
        "\n  " + element("node", {"id": str(node["id"]), "name": node["name"], **({"state": state} if state else {})})
        for node, state in nodes
    ]
    given.answer(element("nodes", {}, *found, "\n"))


def _name_for(known: dict[str, Any], identity: str) -> str:
    for node in known["nodes"]:
        if str(node["id"]) == identity:
            return str(node["name"])
    raise Failure(f"there is no node with the id {identity}", exits.NOSUCH)


def _remove(cluster: Cluster, given: Given) -> None:
    name = given.text("remove")
    if not given.has("force"):
        nodes.check_removable(cluster, name)
        text = "The supplied command is considered dangerous.  To prevent accidental destruction of the cluster, "
        raise Failure(f"{text}the --force flag is required in order to proceed.", exits.UNSAFE)
    nodes.remove(cluster, name, client=NAME)


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
