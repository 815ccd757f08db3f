"""Provide words, times and values that all formats of an overview use."""

import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from agents.types import OcfCode
from crm.cib import xml
from crm.cib.settings import Reader
from crm.policy.constraints.read import read_constraints
from crm.policy.model import ClusterState, HistoryEntry, LrmResource, Node, Primitive, Resource, Role
lazy from crm.api.status_answer import FenceRequest

_NOT_SHOWN: Final = ("#", "fail-count-", "last-failure-", "shutdown", "terminate", "standby")
_DAY_MS: Final = 86_400_000
_SECOND_MS: Final = 1000


@dataclass(frozen=True, slots=True)
class Ban:
    """Location constraint that keeps a resource away from a node."""

    id: str
    resource: str
    node: Node
    score: int
    promoted: bool


def rc_text(rc: int) -> str:
    """Return the text for an exit code of an agent."""
    return OcfCode(rc).text if rc in set(OcfCode) else "unknown"


def duration(milliseconds: int) -> str:
    """Return a duration as `crm_mon` writes it, such as `1d1h1m1.001s`. Exactly one minute is `60s`, and not `1m`."""
    text, rest = "", milliseconds
    for unit_ms, unit in ((_DAY_MS, "d"), (3_600_000, "h"), (60_000, "m")):
        if rest > unit_ms:
            text += f"{rest // unit_ms}{unit}"
            rest %= unit_ms
    if rest > _SECOND_MS:
        seconds, thousandths = divmod(rest, _SECOND_MS)
        return text + (f"{seconds}.{thousandths:03d}s" if thousandths else f"{seconds}s")
    return text + (f"{rest}ms" if rest or not text else "")


def option(state: ClusterState, name: str) -> str:
    """Return a cluster option, such as `dc-version`; "" if it is not set."""
    return Reader(state.cib, state.now).option(name).given or ""


def mixed_versions(state: ClusterState) -> bool:
    return len({each.attributes.get("#feature-set") for each in state.nodes if each.online and not each.is_remote}) > 1


def container_of(node: Node) -> Resource | None:
    """Return the resource in which a guest runs. Another node may hold the connection to it."""
    return node.connection.launcher if node.is_guest and isinstance(node.connection, Primitive) else None


def shown_entries(history: LrmResource) -> list[HistoryEntry]:
    """Return the entries of a history to show: no notifications, and no probes that found nothing."""
    return [
        entry
        for entry in history.entries
        if entry.operation != "notify" and (not entry.is_probe or entry.rc != OcfCode.NOT_RUNNING)
    ]


def shown_attributes(node: Node) -> dict[str, str]:
    """Return the attributes of a node without the cluster's own."""
    return {name: value for name, value in node.attributes.items() if not name.startswith(_NOT_SHOWN)}


def last_failure_s(resource: str, node: Node) -> int:
    """Return the time of a resource's last failed operation on a node, in epoch seconds. 0: it has not failed."""
    known = f"last-failure-{resource}#"
    found = node.attributes.items()
    return max((int(value) for name, value in found if name.startswith(known) and value.isdigit()), default=0)


def bans(state: ClusterState) -> Iterator[Ban]:
    """Yield the bans in the order of the document.

    A constraint with a rule bans the nodes to which the rule applies now, and has the id of the rule.
    """
    section = xml.section(state.cib, "constraints")
    rules = {
        each.get("id"): rule.get("id", "")
        for each in xml.elements(section, "rsc_location")
        if (rule := each.find("rule")) is not None
    }
    for each in read_constraints(state).locations.records:
        if each.cause.kind == "location":
            identity = rules.get(each.cause.id) or each.cause.id
            for node, score in each.scores.items():
                if score < 0:
                    yield Ban(identity, each.resource.id, node, score, each.role is Role.PROMOTED)


def nodes_with_history(state: ClusterState) -> list[Node]:
    """Return the nodes in the order of the status section, which is also the order of the histories."""
    places = {each.get("id"): place for place, each in enumerate(state.cib.iterfind("status/node_state"))}
    return sorted(state.nodes, key=lambda node: places.get(node.id, len(places)))


def connectivity(rsc: Primitive) -> tuple[str, int]:
    """Return the attribute that a ping resource sets, and its value when all hosts answer. ("", 0) for
    other resources.
    """
    if rsc.xml.get("type") not in ("ping", "pingd"):
        return "", 0
    given = Reader(rsc.xml).parameters(rsc.xml)
    multiplier = given.get("multiplier", "1")
    each = int(multiplier) if multiplier.isdigit() else 1
    return given.get("name", "pingd"), each * len(given.get("host_list", "").split())


def by_word(record: FenceRequest) -> bool:
    """Return whether a person confirmed that the node is off. In this case, no device has fenced it."""
    return record.outcome == "done" and not record.device


def fencing_sentence(record: FenceRequest) -> str:
    """Return an entry of the fencing history as a sentence."""
    what = f"{record.action} of {record.target}"
    device = f" by {record.device}" if record.device else ""
    why = f" ({record.reason})" if record.reason else ""
    words = {"done": "succeeded", "failed": "failed", "pending": "is under way"}
    outcome = words.get(record.outcome, record.outcome)
    text = f": {record.text}" if record.text and (record.outcome != "done" or by_word(record)) else ""
    when = time.strftime("%Y-%m-%d %H:%M:%S %z", time.localtime(record.ended or record.began))
    return f"{what}{why} {outcome}{device} at {when}{text}"
