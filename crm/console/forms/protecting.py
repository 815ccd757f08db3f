"""The forms for `crm protect` and `crm unprotect`."""

from dataclasses import replace

from agents.common.ipc.errors import ApiError
from crm.admin.editing.configuration import Configuration
from crm.console.forms import access, needs, volumes
from crm.console.forms.cluster import node_names
from crm.console.forms.model import Changes, Control, Field, Form, Section, Source, choice, several
from crm.workflows.driver.plan import Work
from crm.workflows.protect import proposal
from crm.workflows.protect.compose import release
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.guests.resources import guests
from crm.workflows.protect.request import ProtectRequest
from crm.workflows.protect.service import services


def protect(source: Source) -> Form:
    def write(configuration: Configuration, changes: Changes) -> Work:
        units, ip, check, name, nodes = (
            changes.get(each, "").strip() for each in ("units", "ip", "check", "name", "nodes")
        )
        added, removed, exclude, triggers = (
            volumes.words(changes.get(each, "")) for each in ("folders", "no-folders", "exclude", "reload-on")
        )
        command = changes.get("reload-with", "").strip() or None
        data = volumes.wish(changes)
        node = "" if data.folders and not added else changes.get("source", "").strip()
        files = FolderRequest.of(added, removed, exclude, triggers, command, node)
        try:
            wish = ProtectRequest.of(
                units.replace(",", " ").split(),
                ip,
                [check] if check else None,
                name,
                nodes.split(),
                files,
                needs.wish(changes),
                changes.get("test", "").strip() or None,
            )
            wish = replace(wish, access=access.wish(changes))
            return proposal.plan(source.target, configuration, wish, data, accepted=changes.get("proposal") == "yes")
        except ApiError as error:
            raise ValueError(error.message) from None

    needed = needs.fields(source)
    first = (
        Field(
            "units",
            "Units",
            help="systemd units that each node has, in the order of their start",
            hint="such as shop.service",
            required=True,
        ),
        Field(
            "ip",
            "Address",
            help="An unused IP address, or a provider's floating IP, that moves with the application",
            hint="such as 192.0.2.10",
        ),
        Field(
            "check",
            "Check",
            help="It finds a hang: a URL with http, https or tcp, or a command that runs as root. UDP needs a command",
            hint="such as http://localhost:8080/health",
        ),
        Field(
            "folders",
            "Folders",
            help="Folders or files that are kept equal on all nodes. For these alone, Units can name any resource",
            hint="such as /srv/shop /etc/shop",
        ),
        volumes.FOLDERS,
        Field(
            "proposal",
            "Add what is found",
            help="The folders and units that belong to the application. The plan shows them before anything changes",
            control=Control.CHOICE,
            choices={"": "only propose them", "yes": "protect them, too"},
        ),
        *needed[:1],
    )
    more = (
        Field("name", "Name", hint="default: that of the first unit"),
        several("nodes", "Nodes", [], node_names(source.cib), Control.SET, "Only these may run it. Default: all"),
        Field("source", "Source", help="The node whose files count, if the nodes have different ones"),
        *volumes.ROOM,
        Field("exclude", "Leave out", help="Patterns of files that are not copied", hint="such as *.tmp cache"),
        Field("reload-on", "Reload on", help="Files whose change reloads the service"),
        Field("reload-with", "Reload with", hint="default: systemd reloads it"),
        Field("test", "Test of settings", help="Each node runs it when they change", hint="such as shop --check"),
        Field("no-folders", "No longer copy", help="Each node keeps the files that it has"),
        *needed[1:],
        *access.FIELDS,
    )
    text = "A running unit is not restarted. For a protected unit, empty fields change nothing."
    return Form("Protect an application", text, (Section("", first, more),), write, True)


def unprotect(source: Source) -> Form:
    def write(configuration: Configuration, changes: Changes) -> Work:
        try:
            return release.plan(source.target, configuration, changes["resource"])
        except ApiError as error:
            raise ValueError(error.message) from None

    known = [each for each in services(source.cib) if each.units and not each.is_cloned]
    names = [name for each in known for name in (each.name, *(each.units if len(each.units) > 1 else ()))]
    names += [each.service.name for each in guests(source.cib)]
    text = "It runs on, and the cluster no longer restarts or moves it. Units and machines start at their node's boot."
    return Form(
        "Give a service back", text, (Section("", (choice("resource", "Service or unit", "", names),)),), write, True
    )
