"""`crm_mon`: shows the state of the cluster as text, once or repeatedly.

The sections are made by `crm.admin.verbs.overview`. For people at a terminal there is `crm status`.
"""

import sys
import time
from importlib.metadata import version
from pathlib import Path
from typing import Final

from lxml import etree

from agents.common.ipc.errors import ApiError
from crm.admin.verbs.overview import fencing_history, xmlform
from crm.admin.verbs.overview.text import DEFAULT, SECTIONS, SUMMARY, View, report
from crm.admin.verbs.overview.xmlchoice import Choice
from crm.admin.verbs.resources import state_in
from crm.api.node_names import spelled
from crm.cib import xml
from crm.policy.model import ClusterState, Primitive
from crm.policy.render.status import Detail
from crm.shell.tools import exits
from crm.shell.tools.cluster import Cluster, cib_file, connect, milliseconds
from crm.shell.tools.command import HTML, Failure, Given, Table, as_page, run, usage
from crm.shell.tools.monitor_tasks import Watcher, to_the_background

NAME: Final = "crm_mon"
PURPOSE: Final = "provide a summary of the cluster's current state"
INTERVAL_MS: Final = 5000
_EVERY_ATTEMPT: Final = 3
"""Level of the fencing history from which repeated attempts with the same result are shown one by one."""
_CLEAR_SCREEN: Final = "\033[H\033[J"
_FENCING: Final = (
    (),
    ("fencing-failed", "fencing-pending"),
    ("fencing-failed", "fencing-pending", "fencing-succeeded"),
)
_HEADERS: Final = set(SUMMARY) - {"options"}
_NAMED: Final = {"summary": _HEADERS, "fencing": {"fencing-failed", "fencing-pending", "fencing-succeeded"}}
_SWITCHES: Final = {
    "failcounts": "failcounts",
    "operations": "operations",
    "tickets": "tickets",
    "show-node-attributes": "attributes",
}
TABLE: Final[Table] = (
    "Display Options:",
    ("I", "include", "SECTION", "Show these sections, too (several, with commas)"),
    ("U", "exclude", "SECTION", "Leave these sections out"),
    ("", "node", "NODE", "Only what concerns this node, or the nodes with this tag"),
    ("", "resource", "RSC", "Only what concerns this resource, or the resources with this tag"),
    ("n", "group-by-node", "", "Resources below the node that runs them"),
    ("r", "inactive", "", "Also what is not running"),
    ("f", "failcounts", "", "Fail counts"),
    ("o", "operations", "", "What was done with each resource"),
    ("t", "timing-details", "", "The same with times and results"),
    ("c", "tickets", "", "Tickets"),
    (
        "m",
        "fence-history",
        "[LEVEL]",
        "Fencing: 0 nothing, 1 failed and pending (as without), 2 successful, too; 3 each attempt",
    ),
    ("L", "neg-locations", "[PREFIX]", "Location constraints that keep resources away"),
    ("A", "show-node-attributes", "", "Node attributes"),
    ("D", "hide-headers", "", "No summary"),
    ("R", "show-detail", "", "Node ids, each instance of a clone, failures in full"),
    ("b", "brief", "", "Numbers instead of resources"),
    ("s", "simple-status", "", "One line and an exit code, for nagios"),
    "Output:",
    ("1", "one-shot", "", "Print the status once and exit (always, where the output is no terminal)"),
    ("i", "interval", "TIMESPEC", "How often the status is renewed (5 seconds)"),
    ("", "output-as", "FORMAT", "console (the default), text, html or xml"),
    ("", "output-to", "DEST", 'The file for the output (or "-" for stdout)'),
    *HTML,
    ("", "text-fancy", "", ""),
    "Additional Options:",
    ("d", "daemonize", "", "Run in the background. Requires --output-to or --external-agent"),
    ("p", "pid-file", "FILE", "Where to write the process id (with --daemonize)"),
    ("E", "external-agent", "FILE", "A program to run for each resource operation, and each fencing, that ends"),
    ("e", "external-recipient", "RCPT", "Value of CRM_notify_recipient for the program"),
    ("W", "watch-fencing", "", "Accepted: the program is told of fencing, too"),
    "Deprecated Options:",
    ("h", "as-html", "FILE", "The older form of --output-as=html --output-to=FILE"),
    ("X", "as-xml", "", "The older form of --output-as=xml"),
    ("N", "disable-ncurses", "", "Accepted"),
    ("w", "web-cgi", "", "The older form of --output-as=html --html-cgi"),
    ("j", "pending", "", ""),
    ("", "show-description", "", ""),
    ("Q", "quiet", "", "No times in the summary"),
)
FORMS: Final = ("console", "text", "html", "xml", "none")


def work(given: Given) -> int:
    form = _form(given)
    sections = chosen_sections(given, frozenset(SECTIONS) if form == "xml" else DEFAULT)
    asked_ms = milliseconds(given.text("interval"), "--interval") if given.has("interval") else 0
    pause_s = (asked_ms or INTERVAL_MS) / 1000  # ocf:heartbeat:ClusterMon asks for 0 when it means 5
    path = given.get("as-html") or given.get("output-to") or "-"
    if given.has("daemonize"):
        if path == "-" and not given.has("external-agent"):
            usage("--daemonize requires at least one of --output-to (with value not set to '-') and --external-agent")
        to_the_background(given.get("pid-file"))
    watcher = Watcher(given.text("external-agent"), given.text("external-recipient"))
    cluster = connect()
    goes_on = given.has("daemonize", "external-agent") or (sys.stdout.isatty() and path == "-" and form == "console")
    while True:
        try:
            document = xml.parse(cluster.call("cib.query")["xml"], comments=False)
        except ApiError:
            if not given.has("daemonize"):
                raise
            time.sleep(pause_s)  # the daemon comes back
            continue
        state = state_in(document)
        if given.has("simple-status"):
            code, said = simple(state)
            given.form = "xml" if form == "xml" else "text"
            if form != "xml":
                print(said)
            return code
        if form == "xml":
            return as_xml(state, given, sections, path)
        watcher.look(document, fencing_history(cluster) if watcher.agent else [])
        if form != "none":
            _write(
                path, _shown(state, given, view_of(given, sections, state), cluster, form, pause_s if goes_on else 0)
            )
        if given.has("one-shot") or not goes_on:
            return exits.OK
        time.sleep(pause_s)


def _form(given: Given) -> str:
    if given.has("as-html", "web-cgi", "html-cgi"):
        return "html"
    form = "xml" if given.has("as-xml") else given.get("output-as") or "console"
    if form not in FORMS:
        usage(f"Invalid value for --output-as: {form} (console, text, html and xml are known)")
    return form


def as_xml(state: ClusterState, given: Given, sections: frozenset[str], path: str) -> int:
    said = xmlform.UNKNOWN if cib_file() else software()
    view = view_of(given, sections, state)
    choice = Choice(sections, view.nodes, view.resources, view.by_node)
    if given.has("as-xml"):
        _write(path, xmlform.older_document(state, said, choice))
        return exits.OK
    given.form = "xml"
    found = xmlform.chosen(state, choice, said)
    given.answer(*(etree.tostring(each, pretty_print=True, encoding="unicode") for each in found))
    return exits.OK


def _shown(state: ClusterState, given: Given, view: View, cluster: Cluster, form: str, again_s: float) -> str:
    lines = report(state, view, fencing_history(cluster))
    if form != "html":
        clear = _CLEAR_SCREEN if again_s and not given.has("output-to") else ""
        return clear + "\n".join(lines) + "\n"
    return as_page(lines, given, "Cluster Status", again_s)


def _write(path: str, text: str) -> None:
    """Write a file in one step: readers see the old text or the new one."""
    if path == "-":
        print(text, end="")
        sys.stdout.flush()
        return
    special = Path(path).exists() and not Path(path).is_file()  # /dev/stdout, a pipe
    fresh = Path(path if special else f"{path}.new")
    try:
        fresh.write_text(text, encoding="utf-8")
        if not special:
            fresh.replace(path)
    except OSError as error:
        raise Failure(f"Cannot write {path}: {error.strerror}", exits.CANTCREAT) from None


def software() -> tuple[str, str]:
    """Return the name and version of the cluster software, or "unknown" for both if a file replaces the cluster."""
    return ("unknown", "unknown") if cib_file() else ("vigil", version("vigil"))


def chosen_sections(given: Given, default: frozenset[str] = DEFAULT) -> frozenset[str]:
    """Return the sections to show: the default, changed by each option in the given order."""
    sections = set(default)
    values = {name: iter(found) for name, found in given.values.items()}
    for name in given.order:
        value = next(values[name], "")
        match name:
            case "include" | "exclude":
                for word in value.split(","):
                    _change(sections, name == "include", word.partition(":")[0])
            case "fence-history":
                sections -= {"fencing-failed", "fencing-pending", "fencing-succeeded"}
                sections |= set(_FENCING[min(_level(value), len(_FENCING) - 1)])
            case "hide-headers":
                sections -= _HEADERS
            case "timing-details":
                sections.add("operations")
            case "neg-locations":
                sections.add("bans")
            case _ if name in _SWITCHES:
                sections.add(_SWITCHES[name])
    return frozenset(sections)


def _change(sections: set[str], include: bool, word: str) -> None:
    if word in ("all", "none", "default"):
        if word == "default" and not include:
            usage("--exclude=default says nothing; name the sections")
        everything = (word == "all") is include
        sections.clear()
        sections |= set(DEFAULT) if word == "default" else set(SECTIONS) if everything else set()
        return
    found = _NAMED.get(word, {word})
    if not found <= set(SECTIONS):
        usage(_known_sections(include=include))
    if include:
        sections |= found
    else:
        sections -= found


def _known_sections(*, include: bool) -> str:
    known = {*SECTIONS, *_NAMED, "all", "none", *(["default", "bans[:PREFIX]"] if include else [])}
    known -= {"bans"} if include else set()
    return f"--{'include' if include else 'exclude'} options: {', '.join(sorted(known))}"


def _level(text: str) -> int:
    if not text:
        return 2
    if not text.isdigit():
        usage(f"--fence-history expects 0 to 3, not '{text}'")
    return int(text)


def view_of(given: Given, sections: frozenset[str], state: ClusterState) -> View:
    node = given.get("node")
    nodes = _named(node and spelled(node, (each.name for each in state.nodes)), state)
    detail = Detail(
        inactive=given.has("inactive"), instances=given.has("show-detail"), brief=given.has("brief"), nodes=nodes
    )
    prefixes = [
        word[5:] for value in given.values.get("include", []) for word in value.split(",") if word.startswith("bans:")
    ]
    return View(
        sections=sections,
        detail=detail,
        by_node=given.has("group-by-node"),
        timing=given.has("timing-details"),
        quiet=given.has("quiet"),
        bans=given.text("neg-locations") or next(reversed(prefixes), ""),
        nodes=nodes,
        resources=_named(given.get("resource"), state),
        software=software(),
        every_attempt=given.has("fence-history") and _level(given.text("fence-history")) >= _EVERY_ATTEMPT,
    )


def _named(name: str | None, state: ClusterState) -> frozenset[str] | None:
    """Return the name itself and everything that a tag of this name contains. None for all."""
    if name is None or name == "*":
        return None
    tagged = state.tags.get(name, [])
    return frozenset([name, *tagged, *(node.name for node in state.nodes if node.id in tagged)])


def simple(state: ClusterState) -> tuple[int, str]:
    """Return an exit code and a line for nagios: 0 when all is well, 1 when a node is offline or there is no DC."""
    if state.dc_node is None:
        return exits.ERROR, "CLUSTER WARN: No DC"
    offline = [f"offline node: {node.name}" for node in state.nodes if not node.online]
    if offline:
        return exits.ERROR, f"CLUSTER WARN: {' '.join(offline)}"
    standby = sum(node.standby for node in state.nodes)
    maintenance = sum(node.maintenance and not node.standby for node in state.nodes)
    instances = sum(1 for rsc in state.all_resources if isinstance(rsc, Primitive) and not rsc.removed)
    counts = [
        f"{_counted(len(state.nodes) - standby - maintenance, 'node')} online",
        *([_counted(standby, "standby node")] if standby else []),
        *([_counted(maintenance, "maintenance node")] if maintenance else []),
        f"{_counted(instances, 'resource instance')} configured",
    ]
    return exits.OK, f"CLUSTER OK: {', '.join(counts)}"


def _counted(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
