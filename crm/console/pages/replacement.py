"""The pages that lead through the replacement of a node's machine. The node keeps its name, address and constraints.

The cluster cannot tell a new machine from one that has restarted. So there is one page for the old machine, and one
for the new. Each step's state comes from the status.
"""

from urllib.parse import quote

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.commands.nodes import ConfirmOff
from crm.admin.verbs import quorum
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target, read
from crm.console.pages import lookup
from crm.console.pages.buttons import Button
from crm.console.rights import Rights
lazy from crm.console.html import Html
lazy from crm.console.live import Parts, Snapshot


class ReplacementPage:
    """The pages `/node/NAME/old` and `/node/NAME/new`."""

    def __init__(self, html: Html, name: str, machine: str) -> None:
        self._html = html
        self._name = name
        self._machine = machine
        self.address = f"/node/{quote(name, safe='')}/{machine}"

    def parts(self, snapshot: Snapshot, target: Target) -> Parts:
        node, cib = lookup.node(snapshot.status, self._name), read(target)
        name, may = node.name, Rights(snapshot, target)
        if node.kind not in ("", "member"):
            raise ApiError(errors.BAD_REQUEST, f"{name} is no member; see crm help reference/remote-nodes")
        known = next((each for each in state_in(cib).nodes if each.name == name), None)
        online, standby = bool(known and known.online), bool(known and known.standby)
        view = self._html.parts("replacement.parts.html")
        if self._machine == "new":
            resume = may.only([Button("Let it run services", f"crm node online {name}")])
            return {"steps": str(view.new(node, online, standby, resume))}
        empty = may.only([Button("Keep services off it", f"crm node standby {name}", "")])
        confirm = may.only([Button("Confirm that it is off …", ConfirmOff(name).line)])
        lost = quorum.lost_without(quorum.messaging(target, "quorum"), cib, [name], cleanly=True) if online else ""
        return {"steps": str(view.old(node, online, standby, empty, confirm, lost))}

    def body(self, parts: Parts) -> str:
        return parts["steps"]
