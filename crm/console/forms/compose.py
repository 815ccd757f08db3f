"""The form for `crm protect --compose`."""

from agents.common.ipc.errors import ApiError
from crm.admin.editing.configuration import Configuration
from crm.console.forms import needs, volumes
from crm.console.forms.cluster import node_names
from crm.console.forms.model import Changes, Control, Field, Form, Section, Source, several
from crm.workflows.driver.plan import Work
from crm.workflows.protect.compose import adopt
from crm.workflows.protect.compose.request import UNKNOWN_UNIT, ComposeRequest
from crm.workflows.protect.data.request import DataRequest
from crm.workflows.protect.request import ProtectRequest


def project(source: Source) -> Form:
    def write(configuration: Configuration, changes: Changes) -> Work:
        folder, ip, check, name, nodes, size, devices = (
            changes.get(each, "").strip()
            for each in ("folder", "ip", "check", "name", "nodes", "data-size", "data-device")
        )
        try:
            checks = [check] if check else None
            service = ProtectRequest.of([UNKNOWN_UNIT], ip, checks, name, nodes.split(), None, needs.wish(changes))
            data = DataRequest.of([folder], size, volumes.words(devices))
            return adopt.plan(source.target, configuration, ComposeRequest(service, data))
        except ApiError as error:
            raise ValueError(error.message) from None

    first = (
        Field("folder", "Folder", help="The project runs from there", hint="such as /srv/paperless", required=True),
        Field("ip", "Address", help="An unused IP address that moves with the project", hint="such as 192.0.2.10"),
        Field("check", "Check", help="A URL or a command. It finds a hang", hint="such as http://localhost:8000/"),
    )
    more = (
        Field("name", "Name", hint="default: that of the project"),
        several("nodes", "Nodes", [], node_names(source.cib), Control.SET, "The two nodes that may run it"),
        *volumes.ROOM,
        *needs.fields(source),
    )
    text = (
        "Its folder and its volumes move onto DRBD, and it stops for a moment. Without DRBD, the plan offers the "
        "mirror. It also names what cannot follow."
    )
    return Form("Protect a Compose project", text, (Section("", first, more),), write, True)
