"""The forms for `crm protect` and `crm unprotect`."""

from __future__ import annotations

from crm.api.errors import ApiError
from crm.console.forms.cluster import node_names
from crm.console.forms.model import Changes, Control, Field, Form, Section, Source, choice, several
from crm.editing.configuration import Configuration
from crm.protect import taking
from crm.protect.guests import giving
from crm.protect.guests.resources import guests
from crm.protect.service import services
from crm.protect.wish import Wish
from crm.protect.work import Work


def protect(source: Source) -> Form:
    def write(configuration: Configuration, changes: Changes) -> Work:
        units, ip, check, name, nodes = (
            changes.get(each, "").strip() for each in ("units", "ip", "check", "name", "nodes")
        )
        try:
            wish = Wish.of(units.replace(",", " ").split(), ip, [check] if check else None, name, nodes.split())
            return taking.plan(source.target, configuration, wish)
        except ApiError as error:
            raise ValueError(error.message) from None

    first = (
        Field(
            "units",
            "Units",
            help="systemd units that each node has, in the order of their start",
            hint="such as shop.service",
            required=True,
        ),
        Field("ip", "Address", help="An unused IP address that moves with the application", hint="such as 192.0.2.10"),
        Field(
            "check",
            "Check",
            help="It finds a hang: a URL with http, https or tcp, or a command",
            hint="such as http://localhost:8080/health",
        ),
    )
    more = (
        Field("name", "Name", hint="default: that of the first unit"),
        several("nodes", "Nodes", [], node_names(source.cib), Control.SET, "Only these may run it. Default: all"),
    )
    text = "A running unit is not restarted. For a protected unit, empty fields change nothing."
    return Form("Protect an application", text, (Section("", first, more),), write, True)


def unprotect(source: Source) -> Form:
    def write(configuration: Configuration, changes: Changes) -> Work:
        try:
            return giving.plan(source.target, configuration, changes["resource"])
        except ApiError as error:
            raise ValueError(error.message) from None

    known = [each for each in services(source.cib) if each.units and not each.is_cloned]
    names = [name for each in known for name in (each.name, *(each.units if len(each.units) > 1 else ()))]
    names += [each.service.name for each in guests(source.cib)]
    text = "It runs on, and the cluster no longer restarts or moves it. Units and machines start at their node's boot."
    return Form(
        "Give a service back", text, (Section("", (choice("resource", "Service or unit", "", names),)),), write, True
    )
