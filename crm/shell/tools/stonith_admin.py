"""`stonith_admin`: fences a node, confirms that a node is off, and shows devices and the fencing history.

A fencing command returns when a device has confirmed it or has failed, and the exit code is the result. Devices and
levels that are registered with this command exist until the last member that knows them ends. Permanent ones belong in
the configuration.
"""

import os
import sys
import time
from typing import Final

from crm.admin.verbs.xmltext import element, escape
from crm.api.node_names import spelled
from crm.cib.dates import parse_interval_ms
from crm.shell.tools import confirmation, exits
from crm.shell.tools.cluster import Cluster, connect
from crm.shell.tools.command import HTML, Failure, Given, Table, run, usage
lazy from agents.types import ExecStatus
lazy from crm.admin.commands.nodes import Fence
lazy from crm.admin.verbs import agents
lazy from crm.admin.verbs.agents import parse
lazy from crm.admin.verbs.nodes import spelled_in, why_unknown
lazy from crm.admin.verbs.overview.words import fencing_sentence
lazy from crm.admin.verbs.run_agent import validate_device
lazy from crm.admin.verbs.target import read
lazy from crm.api.status_answer import FenceRequest, StatusAnswer
lazy from crm.shell.tools.resources.installed import described

NAME: Final = "stonith_admin"
PURPOSE: Final = "fence nodes and look at fencing"
_FENCE: Final = {"fence": "off", "reboot": "reboot", "unfence": "on"}
TABLE: Final[Table] = (
    "Device Definition Commands:",
    ("R", "register", "DEVICE", "Register the named device. Requires: --agent. Optional: --option, --env-option"),
    ("D", "deregister", "DEVICE", "De-register the named device"),
    ("r", "register-level", "TARGET", "Register a level for NAME, @PATTERN or ATTR=VALUE. Requires: --index, --device"),
    ("d", "deregister-level", "TARGET", "Unregister a level of the target. Requires: --index"),
    "Queries:",
    ("l", "list", "HOST", "List devices that can fence the host"),
    ("L", "list-registered", "", "List all registered devices"),
    ("I", "list-installed", "", "List all installed fence agents"),
    ("s", "list-targets", "DEVICE", "List the hosts that the device can fence"),
    ("M", "metadata", "", "Show the meta-data of --agent"),
    ("Q", "query", "DEVICE", "Check the device"),
    (
        "H",
        "history",
        "NODE",
        "Show the last successful fencing of the node ('*' for all nodes). Optional: --verbose (all), "
        "--quiet (only its time), --cleanup",
    ),
    ("h", "last", "NODE", "Indicate when the node was last fenced. Optional: --as-node-id"),
    ("K", "validate", "", "Validate a device. Requires: --agent. Optional: --option, --env-option, --quiet"),
    "Fencing Commands:",
    ("F", "fence", "HOST", "Switch the host off. Optional: --timeout, --tolerance, --delay, --force (do not ask)"),
    ("U", "unfence", "HOST", "Unfence (switch on) the host. Optional: as --fence"),
    ("B", "reboot", "HOST", "Reboot the host. Optional: as --fence"),
    ("C", "confirm", "HOST", "Tell the cluster that the host is now safely down"),
    "Additional Options:",
    ("c", "cleanup", "", "Clean the history up, at all nodes. Requires --history"),
    ("b", "broadcast", "", "Accepted: all nodes have the same history"),
    ("a", "agent", "AGENT", "The agent, such as fence_ipmilan"),
    ("o", "option", "PARAM", "A parameter as NAME=VALUE; may be given several times"),
    (
        "e",
        "env-option",
        "PARAM",
        "A parameter whose value is in the environment as OCF_RESKEY_NAME; may be given several times",
    ),
    ("T", "tag", "TAG", "Accepted"),
    ("v", "device", "DEVICE", "With --register-level, a device of the level; may be given several times"),
    ("i", "index", "LEVEL", "The level, 1 to 9"),
    ("t", "timeout", "SECONDS", "How long to wait for the end (default 120)"),
    ("y", "delay", "SECONDS", "Wait before the fencing, beside the delays of devices; -1 disables those (default 0)"),
    ("n", "as-node-id", "", "With --last: NODE is the node's id"),
    ("", "tolerance", "TIME", "Do nothing if the same succeeded less than this ago (default 0)"),
    ("q", "quiet", "", "Be less descriptive"),
    *HTML,
    confirmation.FORCE,
)
COMMANDS: Final = (
    *("register", "deregister", "register-level", "deregister-level", "list", "list-registered", "list-installed"),
    *("list-targets", "metadata", "query", "history", "last", "validate", "fence", "unfence", "reboot", "confirm"),
)
_NEEDS: Final = {
    "register": ("agent",),
    "metadata": ("agent",),
    "validate": ("agent",),
    "register-level": ("index", "device"),
    "deregister-level": ("index",),
}


def work(given: Given) -> int:
    command = given.chosen(COMMANDS)
    if command is None:
        usage("nothing to do; --help shows the commands")
    for needed in _NEEDS.get(command, ()):
        if not given.has(needed):
            usage(f"--{command} needs --{needed}")
    if given.has("cleanup") and command != "history":
        usage("--cleanup needs --history")
    if command in ("list-installed", "metadata", "validate"):
        return _on_agents(command, given)
    return _on_cluster(command, given)


def _on_cluster(command: str, given: Given) -> int:
    limit_s = _seconds(given, "timeout", 120)
    cluster = connect(float(limit_s))
    subject = given.text(command)
    match command:
        case "fence" | "reboot" | "unfence":
            delay_s = _seconds(given, "delay", 0, least=-1)
            tolerance_ms = parse_interval_ms(given.get("tolerance", "0"))
            if tolerance_ms is None:
                usage(f"--tolerance: expected a time such as 30 or 5min, not '{given.text('tolerance')}'")
            fence = Fence(subject, _FENCE[command], 1000 * delay_s, tolerance_ms)
            confirmation.carry_out(given, cluster, fence, for_agents=True)
        case "confirm":
            cluster.call("node.confirm_fenced", node=subject)
        case "register":
            cluster.call("fencing.register", device=subject, agent=given.text("agent"), parameters=_parameters(given))
        case "deregister":
            cluster.call("fencing.deregister", device=subject)
        case "register-level":
            devices = given.values["device"]
            cluster.call("fencing.register", target=subject, index=_seconds(given, "index", 0), devices=devices)
        case "deregister-level":
            cluster.call("fencing.deregister", target=subject, index=_seconds(given, "index", 0))
        case "list" | "list-registered":
            asked = {"target": subject} if command == "list" else {}
            found = [str(device["id"]) for device in cluster.call("fencing.devices", **asked)["devices"]]
            _list(given, found, "device", "fence device", "" if command == "list" else "registered ")
        case "list-targets":
            _list(given, _targets(cluster, subject), "target", "fence target")
        case "query":
            answer = cluster.call("fencing.ask", device=subject, action="monitor")
            if not answer["ok"]:
                raise Failure(f"{subject} does not work: {answer['text']}", exits.ERROR)
        case "last":
            _last(cluster, subject, given.has("as-node-id"), given)
        case _:
            _history(cluster, subject, given)
    return exits.OK


def _list(given: Given, found: list[str], name: str, what: str, kind: str = "") -> None:
    """Print a list with its count below it. `what`: for example `fence device`; `kind`: for example `installed `."""
    for item in found:
        print(f" * {item}")
    items = [element("item", {"name": name}, escape(item, inside=True)) for item in found]
    _listing(given, items, f"{kind}{what}s", f"{len(found)} {what}{'' if len(found) == 1 else 's'} found")


def _listing(given: Given, items: list[str], name: str, summary: str) -> None:
    if not given.has("quiet"):
        print(summary)
    lines = [f"\n  {item}" for item in items] + ["\n"] * bool(items)
    given.answer(element("list", {"name": name, "count": str(len(items))}, *lines))


def _seconds(given: Given, name: str, default: int, least: int = 0) -> int:
    text = given.get(name, str(default)) or ""
    if not text.removeprefix("-").isdigit() or int(text) < least:
        usage(f"--{name}: expected a number{'' if least else ' that is not negative'}, not '{text}'")
    return int(text)


def _parameters(given: Given) -> dict[str, str]:
    found: dict[str, str] = {}
    for option in given.values.get("option", ()):
        name, equals, value = option.partition("=")
        if not (name and equals):
            usage(f"--option: expected NAME=VALUE, not '{option}'")
        found[name] = value
    for name in given.values.get("env-option", ()):
        value = os.environ.get(f"OCF_RESKEY_{name}", "")
        if not value:
            usage(f"--env-option: the environment has no OCF_RESKEY_{name}")
        found[name] = value
    return found


# --- agents: no cluster is asked --------------------------------------------------------------------------------------


def _on_agents(command: str, given: Given) -> int:
    if command == "list-installed":
        _list(given, agents.names("stonith"), "device", "fence device", "installed ")
        return exits.OK
    name = given.text("agent")
    if command == "metadata":
        text = described(f"stonith:{name}")
        print(text)
        given.answer(element("metadata", {}, escape(text, inside=True)))
        return exits.OK
    return _validate(name, _parameters(given), given)


def _validate(name: str, parameters: dict[str, str], given: Given) -> int:
    """Check parameters with the agent's own `validate-all`."""
    result = validate_device(parse(f"stonith:{name}"), parameters)
    if result.status is ExecStatus.NOT_INSTALLED:
        raise Failure(f"Agent {name} not found", exits.NOSUCH)
    said = result.stderr.strip() or result.exit_reason
    if not given.has("quiet"):
        print(f"Validation of {name} {'succeeded' if result.ok else 'failed'}")
        print(said, end="\n" if said else "")
    code = exits.OK if result.ok else exits.ERROR
    output = [element("output", {"source": "stderr"}, escape(said, inside=True))] if said else []
    ran = element("command", {"code": str(code)}, *output)
    given.answer(element("validate", {"agent": name, "valid": str(result.ok).lower()}, ran))
    return code


# --- what the cluster knows -------------------------------------------------------------------------------------------


def _targets(cluster: Cluster, device: str) -> list[str]:
    known = next((each for each in cluster.call("fencing.devices")["devices"] if each["id"] == device), None)
    if known is not None and known["check"] == "static-list":
        return list(known["hosts"])
    answer = cluster.call("fencing.ask", device=device, action="list")
    if not answer["ok"]:
        raise Failure(f"{device} does not say whom it can fence: {answer['text']}", exits.ERROR)
    return list(answer["hosts"])


def _records(cluster: Cluster) -> list[FenceRequest]:
    return list(StatusAnswer.ask(cluster).fencing.history)


def _records_of(cluster: Cluster, node: str, given: Given) -> list[FenceRequest]:
    """Return the history of one node. Warn if neither the history nor the cluster knows the name.

    That is no error, because a script may ask about a node that it removed.
    """
    records = _records(cluster)
    node = spelled(node, (record.target for record in records))
    found = [record for record in records if record.target == node]
    if not found and not given.has("quiet"):
        cib = read(cluster)
        if unknown := why_unknown(cib, spelled_in(cib, node)):
            print(f"{NAME}: warning: {unknown}", file=sys.stderr)
    return found


def _last(cluster: Cluster, node: str, by_id: bool, given: Given) -> None:
    if by_id:
        names = {each["id"]: each["name"] for each in cluster.call("membership")["nodes"]}
        if node not in names:
            raise Failure(f"no node has the id {node}", exits.NOSUCH)
        node = names[node]
    done = [each.ended for each in _records_of(cluster, node, given) if _ended_life(each)]
    when = _when(max(done)) if done else "never"
    print(f"Node {node} last fenced at: {when}")
    given.answer(element("last-fenced", {"target": node, "when": when}))


def _ended_life(record: FenceRequest) -> bool:
    return bool(record.outcome == "done" and record.ended and record.action != "on")


def _history(cluster: Cluster, wanted: str, given: Given) -> None:
    everybody, quiet = wanted in ("*", ""), given.has("quiet")
    records = _records(cluster) if everybody else _records_of(cluster, wanted, given)
    if given.has("cleanup"):
        cluster.call("fencing.forget", **({} if everybody else {"target": wanted}))
        if not quiet:
            print(f"cleaning up fencing-history{'' if everybody else f' for node {wanted}'}")
        return
    if not given.has("verbose"):
        last = {record.target: record for record in records if record.outcome == "done"}
        records = [record for record in records if record is last.get(record.target)]
    for record in records:
        print((record.ended or record.began) if quiet else fencing_sentence(record))
    summary = f"{len(records)} event{'' if len(records) == 1 else 's'} found"
    _listing(given, [_event(record) for record in records], "fencing history", summary)


def _event(record: FenceRequest) -> str:
    outcome = {"done": "success"}.get(record.outcome, record.outcome)
    values = {
        "status": outcome,
        "exit-reason": record.text if outcome == "failed" else "",
        "delegate": record.by,
        "action": record.action,
        "target": record.target,
        "client": record.client or "vigil",
        "origin": record.origin or "vigil",
        "completed": _when(record.ended) if record.ended else "",
    }
    return element("fence_event", {name: value for name, value in values.items() if value})


def _when(epoch_s: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S %z", time.localtime(epoch_s))


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
