"""`crm_simulate --output-as=xml`: prints the result of a simulation as XML, in the format of Pacemaker's API 2.25."""

import re
import sys
from collections.abc import Iterable
from typing import Final

from lxml import etree

from crm.admin.verbs.overview import xmlform
from crm.policy.model import ClusterState
from crm.policy.values import ROLE_NAMES
lazy from crm.policy.render.summary import Change
lazy from crm.policy.schedule import Transition
lazy from crm.policy.simulate import Execution
lazy from crm.shell.tools import exits

_RESOURCE: Final = re.compile(r"Resource action:\s+(\S+)\s+([^=\s]+)(?:=(\d+))? on (\S+)")
_PSEUDO: Final = re.compile(r"Pseudo action:\s+(\S+)(?: on (\S+))?")
_CLUSTER: Final = re.compile(r"Cluster action:\s+(\S+)(?: for (\S+))? on (\S+)")
_FENCING: Final = re.compile(r"Fencing (\S+) \((\S+)\)")
_MODIFIED: Final = (
    (re.compile(r"(?P<action>Bringing|Taking|Failing) node (?P<node>\S+)"), "modify_node"),
    (re.compile(r"(?P<action>Granting|Revoking|Making|Activating) ticket (?P<ticket>\S+)"), "modify_ticket"),
    (
        re.compile(r"Injecting attribute (?P<name>\S+)=(?P<value>.*) into (?P<node_path>\S+) '(?P<cib_node>.*)'"),
        "inject_attr",
    ),
    (re.compile(r"Injecting (?P<spec>\S+) into the configuration"), "inject_spec"),
)
_ACTIONS: Final = {"Bringing": "Online", "Taking": "Offline", "Making": "Standby"}
_SCORES: Final = (
    (re.compile(r"(?P<function>\S+): (?P<id>\S+) allocation score on (?P<node>\S+): (?P<score>\S+)"), "node_weight"),
    (re.compile(r"(?P<id>\S+) promotion score on (?P<node>\S+): (?P<score>\S+)"), "promotion_score"),
    (re.compile(r"(?P<comment>\S+): (?P<node>\S+) capacity:(?: .*)?"), "capacity"),
    (re.compile(r"(?P<function>\S+): (?P<resource>\S+) utilization on (?P<node>\S+):(?: .*)?"), "utilization"),
)
"""Patterns for lines about scores and utilization, with the XML element for each."""
_AMOUNT: Final = re.compile(r" ([^\s=]+)=(\S+)")
_COMES_OR_GOES: Final = ("start", "stop")
_FENCED: Final = re.compile(r"Fence \((\S+)\) (\S+?)(?: '(.*)')?\Z")


class Answer:
    """The XML answer of a run. Parts appear in the order of the calls, and `print` writes all of them."""

    def __init__(self, request: Iterable[str]) -> None:
        self._root = etree.Element("pacemaker-result", {"api-version": xmlform.API_VERSION})
        self._root.set("request", " ".join(("crm_simulate", *request)))

    def add_status(self, state: ClusterState, tag: str = "cluster_status", more: frozenset[str] = frozenset()) -> None:
        part = etree.SubElement(self._root, tag)
        part.extend(xmlform.parts(state, more | {"nodes", "resources"}))

    def add_modifications(self, lines: Iterable[str], **said: str | None) -> None:
        """Add the synthetic events.

        `lines`: their descriptions in the text output. `said`: the new values of quorum and watchdog.
        """
        part = etree.Element("modifications", {name: value for name, value in said.items() if value is not None})
        for line in lines:
            found = _line(part, line, _MODIFIED)
            if found is not None and (action := found.get("action")):
                found.set("action", _ACTIONS.get(action, action))
        if len(part) or part.attrib:
            self._root.append(part)

    def add_scores(self, scores: Iterable[str] | None, utilization: Iterable[str] | None) -> None:
        """Add the scores of resources on nodes, and their utilization. None for a part that was not requested."""
        asked = [name for name, lines in (("allocations", scores), ("utilizations", utilization)) if lines is not None]
        if not asked:
            return
        part = etree.SubElement(self._root, "_".join(asked))
        for line in (*(scores or ()), *(utilization or ())):
            found = _line(part, line, _SCORES)
            if found is not None and found.tag in ("capacity", "utilization"):
                for name, amount in _AMOUNT.findall(line):
                    etree.SubElement(found, name).text = amount

    def add_summary(self, transition: Transition) -> None:
        part = etree.SubElement(self._root, "actions")
        for line in transition.summary.fencing:
            if match := _FENCED.match(line):
                etree.SubElement(part, "node_action", task=match[1], node=match[2], reason=match[3] or "")
        for change in transition.summary.changes:
            etree.SubElement(part, "rsc_action", _change(change))

    def add_executed(self, execution: Execution) -> None:
        part = etree.SubElement(self._root, "transition")
        for line in execution.lines:
            if match := _RESOURCE.match(line):
                fields = {"resource": match[1], "op": match[2], "node": match[4]}
                etree.SubElement(part, "rsc_action", fields | ({"interval": match[3]} if match[3] else {}))
            elif match := _PSEUDO.match(line):
                etree.SubElement(part, "pseudo_action", {"task": match[1]} | ({"node": match[2]} if match[2] else {}))
            elif match := _CLUSTER.match(line):
                fields = {"task": match[1], "node": match[3]} | ({"id": match[2]} if match[2] else {})
                etree.SubElement(part, "cluster_action", fields)
            elif match := _FENCING.match(line):
                etree.SubElement(part, "fencing_action", target=match[1], op=match[2])

    def print(self, code: int) -> None:
        etree.SubElement(self._root, "status", code=str(code), message=exits.words(code))
        sys.stdout.write(etree.tostring(self._root, pretty_print=True, encoding="unicode"))


def _line(part: etree._Element, line: str, forms: tuple[tuple[re.Pattern[str], str], ...]) -> etree._Element | None:
    for form, tag in forms:
        if match := form.search(line):
            return etree.SubElement(part, tag, match.groupdict())
    return None


def _change(change: Change) -> dict[str, str]:
    """Return the XML attributes for a change of a resource.

    The details of the change name a node and perhaps a role. For a move, they name both before and after.
    """
    fields = {"action": change.change.lower(), "resource": change.resource.id}
    sides = [side.split() for side in change.details.split(" -> ")]
    roles = [next((word for word in side if word in ROLE_NAMES.values()), "") for side in sides]
    nodes = [next((word for word in side if word not in ROLE_NAMES.values()), "") for side in sides]
    if len(sides) == 2:
        fields |= {name: role for name, role in zip(("role", "next-role"), roles, strict=True) if role}
        if all(nodes):
            fields |= {"source": nodes[0], "dest": nodes[1]}
    node = next(filter(None, nodes), "")
    if fields.get("role") == "Stopped" and node:
        fields["dest"] = node
    elif "source" not in fields and node:
        fields["node" if fields["action"] in _COMES_OR_GOES else "source"] = node
    if change.reason:
        fields["reason"] = change.reason.removeprefix("due to ").removesuffix(" (blocked)")
        fields |= {"blocked": "true"} if change.blocked and change.reason != "blocked" else {}
    return fields
