"""`crm_standby`: queries, sets or clears the standby mode of a node."""

import sys
lazy from typing import Final

from crm.admin.verbs import attributes
from crm.admin.verbs.attributes import Place
from crm.shell.tools import confirmation, crm_attribute, exits
from crm.shell.tools.cluster import Cluster, connect, local_node
from crm.shell.tools.command import Given, Table, only_command, run, usage

NAME: Final = "crm_standby"
PURPOSE: Final = "query, enable, or disable standby mode for a node"
ATTRIBUTE: Final = "standby"
TABLE: Final[Table] = (
    "Commands:",
    ("G", "query", "", "Query the current value (on/off)"),
    ("v", "update", "VALUE", "Update the value (on/off)"),
    ("D", "delete", "", "Let standby mode use its default value"),
    "Additional Options:",
    ("NU", "node", "NODE", "The node (default: this one)"),
    ("l", "lifetime", "LIFETIME", "Until when: reboot, forever (the default)"),
    ("i", "id", "XML_ID", "(Advanced) XML ID of the standby attribute"),
    ("qQ", "quiet", "", "Print only the value"),
    ("f", "force", "", "With -v: also if a service stops"),
)


def work(given: Given) -> int:
    lifetime = given.get("lifetime")
    scopes = {None: ("nodes", "status"), "forever": ("nodes",), "reboot": ("status",)}.get(lifetime)
    if scopes is None:
        usage(f"Invalid value '{lifetime}' for lifetime (reboot or forever expected)")
    cluster = connect()
    node = given.get("node") or local_node(cluster)
    places = [Place(scope, ATTRIBUTE, node) for scope in scopes]
    for place in places:
        place.pair_id = given.text("id") if place.scope == "nodes" else ""
    match only_command(given, crm_attribute.COMMANDS, "query"):
        case "query":
            return _show(cluster, places, given)
        case "update":
            # Queries need no policy engine, and agents make many of them.
            from crm.admin.commands.cluster import SetAttribute

            confirmation.carry_out(given, cluster, SetAttribute(places[0], given.text("update")))
        case _:
            for place in places:
                crm_attribute.deleted(attributes.delete(cluster, place), place, given.has("quiet"))
    return exits.OK


def _show(cluster: Cluster, places: list[Place], given: Given) -> int:
    for place in places:
        if attributes.get(cluster, place) is not None:
            return crm_attribute.show(cluster, place, None, given)
    return crm_attribute.show(cluster, places[-1], "off", given)


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
