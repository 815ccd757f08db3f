"""The page about one node: its state, its resources, and its last events."""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import quote

from agents import secrecy
from crm.cib.nvpairs import PARAMETERS
from crm.cib.settings import UTILIZATION, Reader
from crm.console.pages import grid, holds, lookup
from crm.console.pages.buttons import Button, node_buttons
from crm.console.pages.resource import said
from crm.console.rights import Rights
from crm.verbs.target import read

if TYPE_CHECKING:
    from crm.console.html import Html
    from crm.console.live import Parts, Snapshot
    from crm.verbs.target import Target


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
        settings = Reader(cib)
        configured = [each for each in cib.iterfind("configuration/nodes/node") if each.get("uname") == self._name]
        attributes = [
            (name, secrecy.shown(name, value))
            for element in configured
            for name, value in settings.all_own(element, PARAMETERS).items()
        ] + [
            (f"capacity: {name}", value)
            for element in configured
            for name, value in settings.all_own(element, UTILIZATION).items()
        ]
        fenced = [each for each in status.fencing if each.target == self._name]
        view = self._html.parts("node.parts.html")
        may, daily = Rights(snapshot, target), self._html.parts("daily.parts.html")
        buttons = [*may.only(node_buttons(node))]
        if snapshot.may_change_all and node.kind in ("", "member"):
            buttons.append(Button("Replace the machine …", "", address=f"{self.address}/old"))
        found = {
            "state": view.state(node, grid.node_look(node), buttons),
            "holds": daily.holds(holds.in_effect(snapshot, target, [node.name]), may),
            "maintenance": daily.maintenance(node.name, may),
            "running": view.running(here),
            "fenced": view.fenced(fenced[-5:]),
            "attributes": view.attributes(node.name, attributes, may.edit(*configured)),
            "happened": self._html.parts("resource.parts.html").happened(
                said(target, [self._name], kinds=["node", "fencing"])
            ),
        }
        return {name: str(text) for name, text in found.items()}

    def body(self, parts: Parts) -> str:
        return self._html.render("node.html", parts=parts)
