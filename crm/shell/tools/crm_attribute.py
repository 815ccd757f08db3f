"""`crm_attribute`: queries and changes node attributes, cluster options, defaults and promotion scores.

Theory of operation. The options determine where a value is stored, as documented for Pacemaker. `-t` names a section.
With a node, the lifetime `reboot` means the status section (transient), and `forever` means the node's own attributes.
`--promotion` is transient. Without any of these, the value is a cluster option. The daemon's attribute methods handle
transient values. All others are name-value pairs in the CIB. An existing pair is changed in place. A new one is stored
where Pacemaker's tools would store it, with the same id.
"""

import os
import sys
lazy import re
lazy from typing import Final

from crm.admin.verbs import attributes
from crm.admin.verbs.attributes import Place
from crm.admin.verbs.xmltext import element
from crm.shell.tools import confirmation, exits
from crm.shell.tools.cluster import Cluster, attribute_node, connect
from crm.shell.tools.command import Failure, Given, Table, only_command, run, usage
lazy from crm.admin.verbs.fence.fence_reach import without_device
lazy from crm.admin.verbs.target import read
lazy from crm.shell.tools import optionlist

NAME: Final = "crm_attribute"
PURPOSE: Final = "query and update cluster options and node attributes"
COMMANDS: Final = ("query", "update", "delete")
FENCING: Final = ("stonith-enabled", "fencing-enabled")
TABLE: Final[Table] = (
    "Selecting attributes:",
    ("n", "name", "NAME", "The attribute or option; for queries optional (all are shown)"),
    ("P", "pattern", "PATTERN", "All attributes matching this pattern (with -G, or with -v/-D and -l reboot)"),
    ("p", "promotion", "[RESOURCE]", "The promotion score of RESOURCE, else of OCF_RESOURCE_INSTANCE"),
    ("s", "set-name", "NAME", "(Advanced) The attribute within the set with this XML ID"),
    ("i", "id", "XML_ID", "(Advanced) The attribute with this XML ID"),
    "Commands:",
    ("G", "query", "", "Query the current value (the default)"),
    ("v", "update", "VALUE", "Update the value (value++ and value+=N count)"),
    ("D", "delete", "", "Delete the attribute or option"),
    "Additional options:",
    ("d", "default", "VALUE", "(Advanced) Value to show if none is set"),
    ("l", "lifetime", "LIFETIME", "Lifetime of the node attribute: reboot, forever"),
    ("NU", "node", "NODE", "An attribute of this node (instead of a cluster option)"),
    ("t", "type", "SECTION", "Where: crm_config, rsc_defaults, op_defaults; nodes (forever), status (reboot)"),
    ("z", "utilization", "", "An utilization attribute of the node"),
    ("qQ", "quiet", "", "Print only the value"),
    ("", "get-value", "", ""),
    ("", "attr-value", "VALUE", ""),
    ("", "attr-name", "NAME", ""),
    ("", "delete-attr", "", ""),
    ("", "uname", "NODE", ""),
    ("", "node-uname", "NODE", ""),
    ("!", "inhibit-policy-engine", "", ""),
    ("W", "wait", "UNTIL", "Accepted (no, local, cluster): every member has the value when the command ends"),
    ("", "list-options", "TYPE", "List all options of this kind (cluster) with their defaults"),
    ("", "all", "", "With --list-options: also those that are rarely needed"),
    ("", "score", "", ""),  # NAME++ and NAME+=N always count.
    confirmation.FORCE,
)
_ALIASES: Final = {
    "get-value": "query",
    "attr-value": "update",
    "attr-name": "name",
    "delete-attr": "delete",
    "uname": "node",
    "node-uname": "node",
}
_LIFETIMES: Final = {"reboot": "status", "forever": "nodes"}


def place_of(given: Given, cluster: Cluster) -> Place:
    """Return the section, node and name of the value that the options select.

    Raise Failure if the options contradict each other.
    """
    name, node, section = given.text("name"), given.text("node"), _section(given)
    if given.has("promotion"):
        resource = given.text("promotion") or os.environ.get("OCF_RESOURCE_INSTANCE", "")
        if not resource:
            usage("-p/--promotion must be called from an OCF resource agent or with a resource ID specified")
        name, section = f"master-{resource}", section or "status"
    if section is None:
        section = "nodes" if node or given.has("utilization") else "crm_config"
    if section in ("nodes", "status") and not node:
        node = attribute_node(cluster)
    place = Place(section, name, node if section in ("nodes", "status") else "")
    if given.has("utilization"):
        place.scope, place.set_tag = "nodes", "utilization"
    place.set_id, place.pair_id = given.text("set-name"), given.text("id")
    return place


def _section(given: Given) -> str | None:
    """Return the section that `-t` or `-l` names. In Pacemaker they are one option, and the last one counts."""
    option = given.chosen(("type", "lifetime"))
    if option is None:
        return None
    word = given.text(option).lower()
    section = _LIFETIMES.get(word, word)
    if section not in attributes.SECTIONS:
        expected = "reboot or forever" if option == "lifetime" else ", ".join(attributes.SECTIONS)
        usage(f"Invalid value '{given.text(option)}' for {option} ({expected} expected)")
    return section


def work(given: Given) -> int:
    for name in [name for name in given.order if name in _ALIASES]:
        given.add(_ALIASES[name], given.values[name][-1])
    if given.has("list-options"):
        return optionlist.show(given, optionlist.CLUSTER)
    command = only_command(given, COMMANDS, "query")
    cluster = connect()
    place = place_of(given, cluster)
    if given.has("pattern"):
        return matching(cluster, place, command, given)
    if command == "query":
        return show(cluster, place, given.get("default"), given)
    if not place.name and not place.pair_id:
        usage("-n/--name is missing")
    if command == "update":
        confirmation.change(given, cluster, lambda target: attributes.put(target, place, given.text("update")))
    else:
        gone = confirmation.change(given, cluster, lambda target: attributes.delete(target, place))
        if not gone and place.node:
            attributes.need_node(cluster, place.node)
        deleted(gone, place, given.has("quiet"))
    if place.scope == "crm_config" and place.name in FENCING:
        warn_without_device(cluster)
    return exits.OK


# --- query ------------------------------------------------------------------------------------------------------------


def show(cluster: Cluster, place: Place, default: str | None, given: Given) -> int:
    found = attributes.every(cluster, place)
    if found:
        print_values(found, place.scope, given, place.pair_id)
        return exits.OK
    if place.node:
        attributes.need_node(cluster, place.node)
    if default is None:
        raise nothing()
    print_values([(place.name, default)], place.scope, given)
    return exits.OK


def nothing() -> Failure:
    return Failure("Error performing operation: No such device or address", exits.NOSUCH)


def print_values(found: list[tuple[str, str]], scope: str, given: Given, pair_id: str = "") -> None:
    shown, identity = (f" id={pair_id} ", {"id": pair_id}) if pair_id else ("  ", {})
    for name, value in found:
        print(value if given.has("quiet") else f"scope={scope}{shown}name={name} value={value}")
        given.answer(element("attribute", {**identity, "name": name, "value": value, "scope": scope}))


# --- change -----------------------------------------------------------------------------------------------------------


def warn_without_device(cluster: Cluster) -> None:
    """Warn if the cluster now needs a fence device, and has none: it starts no resource until then."""
    root = read(cluster)
    services = [each for each in root.iterfind("configuration/resources//primitive") if each.get("class") != "stonith"]
    if services and without_device(root):
        print(f"{NAME}: warning: fencing is enabled, and there is no fence device: nothing is started", file=sys.stderr)


def deleted(pairs: list[dict[str, str]], place: Place, quiet: bool) -> None:
    what = "attribute" if place.node else "option"
    for pair in pairs if not quiet else ():
        identity = f"id={pair['id']} " if "id" in pair else ""
        print(f"Deleted {place.scope} {what}: {identity}name={pair.get('name', '')}")


def matching(cluster: Cluster, place: Place, command: str, given: Given) -> int:
    """Query or change all attributes whose name matches a pattern."""
    try:
        pattern = re.compile(given.text("pattern"))
    except re.error as error:
        usage(f"invalid pattern '{given.text('pattern')}': {error}")
    if command != "query" and place.scope != "status":
        usage("a pattern can be changed with -l reboot only")
    place.name = ""
    found = [(name, value) for name, value in attributes.every(cluster, place) if pattern.search(name)]
    if command == "query":
        if not found:
            raise nothing()
        print_values(found, place.scope, given)
    for name, _ in found if command != "query" else ():
        value = given.text("update") if command == "update" else None
        cluster.call("attribute.update", node=place.node, name=name, value=value, lifetime="reboot")
    return exits.OK


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
