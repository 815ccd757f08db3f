"""The forms for `crm protect --vm` and `crm protect --container`."""

import shlex

from agents.common.ipc.errors import ApiError
from agents.services.guests.facts import CONTAINER, MACHINE
from crm.admin.editing.configuration import Configuration
from crm.console.forms import needs, volumes
from crm.console.forms.cluster import node_names
from crm.console.forms.model import Changes, Control, Field, Form, Section, Source, several
from crm.workflows.driver.plan import Work
from crm.workflows.protect.data import adopt
from crm.workflows.protect.guests.request import GuestRequest


def machine(source: Source) -> Form:
    name = Field("name", "Name", help="A machine that libvirt has on one of the nodes", required=True)
    return _form(source, MACHINE, "Protect a virtual machine", (name,))


def container(source: Source) -> Form:
    fields = (
        Field("name", "Name", help="A container of podman, or the name for a new one", required=True),
        Field("image", "Image", help="For a new container. Each node must have it"),
        Field("ip", "Address", help="An unused IP address that moves with the container", hint="such as 192.0.2.10"),
        Field(
            "check",
            "Check",
            help="A URL or a command. If it fails, the container restarts",
            hint="such as http://192.0.2.10/",
        ),
        Field("publish", "Ports", hint="such as 80:8080 443:8443"),
        Field("volume", "Folders", hint="such as /srv/shop:/data"),
        volumes.FOLDERS,
        Field("env", "Variables", hint="such as MODE=live"),
    )
    return _form(source, CONTAINER, "Protect a container", fields)


def _form(source: Source, agent: str, title: str, fields: tuple[Field, ...]) -> Form:
    def write(configuration: Configuration, changes: Changes) -> Work:
        name, ip, image, nodes = (changes.get(each, "").strip() for each in ("name", "ip", "image", "nodes"))
        options = ((each, word) for each in ("publish", "volume", "env") for word in shlex.split(changes.get(each, "")))
        try:
            checks = (check,) if (check := changes.get("check", "").strip()) else None
            wish = GuestRequest(
                agent, name, tuple(nodes.split()), None, ip, image, tuple(options), needs.wish(changes), checks
            )
            return adopt.plan(source.target, configuration, wish, volumes.wish(changes))
        except ApiError as error:
            raise ValueError(error.message) from None

    nodes = several("nodes", "Nodes", [], node_names(source.cib), Control.SET, "Only these may run it. Default: all")
    needed = needs.fields(source)
    section = Section("", (*fields, *needed[:1]), (nodes, *(volumes.ROOM if agent == CONTAINER else ()), *needed[1:]))
    return Form(title, "Each node is checked first.", (section,), write, True)
