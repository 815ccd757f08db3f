"""`attrd_updater`: sets and reads transient node attributes for agents.

A delay (`-d`) belongs to the attribute. Its first change starts the delay. Changes on all nodes are held back until the
delay ends, and are then written together. A query sees them at once. All nodes know a private attribute, but the CIB
never has it.
"""

import sys
lazy from typing import Final

from crm.admin.verbs import attributes
from crm.admin.verbs.xmltext import element
from crm.shell.tools import exits
from crm.shell.tools.cluster import Cluster, attribute_node, connect, milliseconds
from crm.shell.tools.command import Failure, Given, Table, only_command, run, usage

NAME: Final = "attrd_updater"
PURPOSE: Final = "query and update node attributes"
COMMANDS: Final = ("update", "update-both", "update-delay", "query", "delete", "refresh")
TABLE: Final[Table] = (
    "Required Arguments:",
    ("n", "name", "NAME", "The attribute's name"),
    ("P", "pattern", "PATTERN", "Update or delete all attributes whose name matches this regular expression"),
    "Command:",
    ("Uv", "update", "VALUE", "Update the value (value++ and value+=N count)"),
    ("B", "update-both", "VALUE", "Update the value and the time to wait (dampening). Requires -d"),
    ("Y", "update-delay", "", "Update the time to wait (dampening). Requires -d"),
    ("Q", "query", "", "Query the value"),
    ("D", "delete", "", "Delete the attribute"),
    ("R", "refresh", "", "Accepted, nothing to do: the status section is always up to date"),
    "Additional Options:",
    ("d", "delay", "SECONDS", "The time to wait (dampening) for further changes, of an attribute that has none yet"),
    ("N", "node", "NODE", "The attribute of this node (instead of the local one)"),
    ("A", "all", "", "Show values for all nodes (query only)"),
    ("p", "private", "", "When the attribute is new: never write it to the CIB"),
    ("q", "quiet", "", "Print only what is essential"),
    ("W", "wait", "UNTIL", "Accepted (no, local, cluster): every member has the value when the command ends"),
    ("z", "utilization", "", "An utilization attribute, which stays"),
    ("sS", "set", "SET", ""),
    ("l", "lifetime", "SECTION", ""),
)


def work(given: Given) -> int:
    command = only_command(given, COMMANDS)
    if command == "refresh":
        return exits.OK
    name = given.text("name")
    pattern = given.get("pattern")
    if pattern is not None and (name or command == "query"):
        usage("--pattern goes with --update, --update-both, --update-delay or --delete, and without --name")
    if not name and pattern is None:
        usage("Command requires --name or --pattern argument")
    if command in ("update-both", "update-delay") and not given.has("delay"):
        usage(f"-{'B' if command == 'update-both' else 'Y'} requires -d/--delay")
    cluster = connect()
    if given.has("utilization"):
        return _utilization(cluster, command, name, given)
    if command == "query":
        return _query(cluster, name, given)
    value = given.text(command) if command in ("update", "update-both") else None
    cluster.call(
        "attribute.update",
        node=given.get("node") or attribute_node(cluster),
        name=name or None,
        pattern=pattern,
        value=value,
        lifetime="reboot",
        delay_ms=milliseconds(given.text("delay"), "--delay") if given.has("delay") else None,
        delay={"update-both": "both", "update-delay": "only"}.get(command),
        private=True if given.has("private") else None,
    )
    return exits.OK


def _utilization(cluster: Cluster, command: str, name: str, given: Given) -> int:
    node = given.get("node") or attribute_node(cluster)
    place = attributes.utilization(node, name)
    if command == "query":
        value = attributes.get(cluster, place)
        return _show({} if value is None else {node: value}, name, given)
    if command == "delete":
        attributes.delete(cluster, place)
    elif command != "update-delay":
        attributes.put(cluster, place, given.text(command))
    return exits.OK


def _query(cluster: Cluster, name: str, given: Given) -> int:
    node = None if given.has("all") else given.get("node") or attribute_node(cluster)
    answer = cluster.call("attribute.query", node=node, name=name, lifetime="reboot", held=True)
    found = {host: values[name] for host, values in answer["values"].items() if name in values}
    return _show(found, name, given)


def _show(found: dict[str, str], name: str, given: Given) -> int:
    if not found:
        raise Failure(f"Could not query value of {name}: attribute does not exist", exits.NOSUCH)
    for host, value in sorted(found.items()):
        print(f'name="{name}" host="{host}" value="{value}"')
        given.answer(element("attribute", {"name": name, "host": host, "value": value}))
    return exits.OK


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
