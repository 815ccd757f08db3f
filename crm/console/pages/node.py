"""The page about one node: its state, its findings, its machine, its resources, and its last events."""

from collections.abc import Sequence
from typing import Any, Final
from urllib.parse import quote

from lxml.etree import _Element

from agents.common import secrecy
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.fence import fence_reach
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target, read
from crm.api.status_answer import StatusAnswer
from crm.cib import addresses
from crm.cib.nvpairs import PARAMETERS
from crm.cib.settings import UTILIZATION, Reader
from crm.console.pages import grid, holds, lookup
from crm.console.pages.buttons import Button, node_buttons
from crm.console.pages.resource import said
from crm.console.rights import Rights
from crm.health.row import Level
from crm.health.status.model import ClusterStatus, NodeStatus, ResourceStatus
from crm.health.status.outages import AWAY
lazy from crm.console.html import Html
lazy from crm.console.live import Parts, Snapshot

_UNFENCED: Final = "none"


class NodePage:
    """Page about one node, at `/node/NAME`."""

    def __init__(self, html: Html, name: str) -> None:
        self._html = html
        self._name = name
        self.address = f"/node/{quote(name, safe='')}"

    def parts(self, snapshot: Snapshot, target: Target) -> Parts:
        status = snapshot.status
        node = lookup.node(status, self._name)
        here = [
            (each, grid.describe(each))
            for each in lookup.everything(status.resources)
            if self._name in each.nodes and not each.children
        ]
        cib = read(target)
        configured = [each for each in cib.iterfind("configuration/nodes/node") if each.get("uname") == self._name]
        fenced = [each for each in status.fencing if each.target == self._name]
        view = self._html.parts("node.parts.html")
        may, daily = Rights(snapshot, target), self._html.parts("daily.parts.html")
        buttons = [*may.only(node_buttons(node))]
        if snapshot.may_change_all and node.kind in ("", "member"):
            buttons.append(Button("Replace the machine …", "", address=f"{self.address}/old"))
        own = (each for each in status.verdict.findings if node.name in (each.node, each.subject))
        findings, look = list({each.cause: each for each in own}.values()), grid.node_look(node)
        fencing = _fencing(status, cib, node)
        if look == "good" and (fencing == [_UNFENCED] or any(each.severity is not Level.NOTICE for each in findings)):
            look = "warning"
        found = {
            "state": view.state(node, look, buttons),
            "findings": self._html.parts("service.parts.html").findings(findings, may),
            "machine": view.machine(_machine(target, node), _addresses(cib, here), fencing),
            "holds": daily.holds(holds.in_effect(snapshot, target, [node.name]), may),
            "maintenance": daily.maintenance(node.name, may),
            "running": view.running(here),
            "fenced": view.fenced(fenced[-5:]),
            "attributes": view.attributes(node.name, _attributes(cib, configured), may.edit(*configured)),
            "happened": self._html.parts("resource.parts.html").happened(
                said(target, [self._name], kinds=["node", "fencing"])
            ),
        }
        return {name: str(text) for name, text in found.items()}

    def body(self, parts: Parts) -> str:
        return self._html.render("node.html", parts=parts)


def _attributes(cib: _Element, configured: Sequence[_Element]) -> list[tuple[str, str]]:
    settings = Reader(cib)
    return [
        (name, secrecy.shown(name, value))
        for element in configured
        for name, value in settings.all_own(element, PARAMETERS).items()
    ] + [
        (f"capacity: {name}", value)
        for element in configured
        for name, value in settings.all_own(element, UTILIZATION).items()
    ]


def _machine(target: Target, node: NodeStatus) -> dict[str, Any]:
    """Return a member's version, links and disks, or the `problem` that keeps them unknown."""
    found: dict[str, Any] = {"version": "", "links": [], "disks": [], "problem": ""}
    if node.kind not in ("", "member"):
        return found
    try:
        about = StatusAnswer.ask(target)
        found["version"] = {**about.last_releases, **about.releases}.get(node.name, "")
        found |= target.call("node.machine", node=node.name)
    except ApiError as error:
        found["problem"] = error.message
    return found


def _addresses(cib: _Element, here: Sequence[tuple[ResourceStatus, str]]) -> list[str]:
    """Return the services' addresses that a node has now."""
    names, settings = {each.id.partition(":")[0] for each, _ in here}, Reader(cib)
    own = (each for each in cib.iterfind("configuration/resources//primitive") if each.get("id") in names)
    return [ip for each in own for ip in addresses.all_set_by(settings, each)]


def _fencing(status: ClusterStatus, cib: _Element, node: NodeStatus) -> list[str]:
    """Return how the others would fence a node, and which ways do not work."""
    present = [each.name for each in status.nodes if each.state not in AWAY]
    ways = fence_reach.ways(cib, status.now, present, fence_reach.NO_SURVEY.about(state_in(cib)))
    if (found := ways.get(node.name)) is None:
        return [] if ways else ["none: fencing is off"]
    return [*found.ways, *(f"{each}, if it knows this node" for each in found.asked), *found.obstacles] or [_UNFENCED]
