"""Lets the wizards for units and addresses use `crm protect`.

Theory of operation. A wizard for a unit is that command with the wizard's names for the resources. In a file, or among
edits that wait for their commit, no node can be prepared. There the wizard has only the statements that the command
would write. The nodes guard the unit as soon as they get these.

No unit runs a web server with a configuration file of its own, so that server keeps its OCF agent. Each of these
wizards has the address check of `crm protect`, if a cluster can be asked.
"""

from collections.abc import Mapping
from copy import deepcopy
from dataclasses import replace
from typing import Final

from lxml.etree import _Element

from agents.checks.problem import Unmet
from crm.admin.editing import elements
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target, read
from crm.cib import xml
from crm.cib.nvpairs import free_id
from crm.cib.values import ID
from crm.workflows.driver.plan import Work
from crm.workflows.protect import nodes, problems, resources
from crm.workflows.protect.command import planner
from crm.workflows.protect.request import ProtectRequest, read_address_and_checks
from crm.workflows.protect.service import services
from crm.workflows.wizards.recipes import Recipe, WizardError

_SERVERS: Final = frozendict(
    {
        ("apache", "/etc/apache2/apache2.conf"): "apache2",
        ("apache", "/etc/apache2/httpd.conf"): "apache2",
        ("apache", "/etc/httpd/conf/httpd.conf"): "httpd",
        ("nginx", "/etc/nginx/nginx.conf"): "nginx",
    }
)
"""The unit that reads a configuration file, by wizard."""
_WITH_ADDRESS: Final = ("virtual-ip", "apache", "nginx", "haproxy")
_DEFAULT_LIMITS_S: Final = (90, 90)
"""systemd's times for a start and a stop (systemd-system.conf(5))."""


def read_request(recipe: Recipe, values: Mapping[str, str]) -> ProtectRequest | None:
    """Return what a wizard asks of `crm protect`; None if it has no unit. Raise WizardError."""
    if not recipe.is_built_in or recipe.name not in ("service", "apache", "nginx", "haproxy"):
        return None
    given = recipe.complete(values)
    if not ID.accepts(name := given["id"]):
        raise WizardError("nothing was changed", [f"id is {name!r}; expected {ID.expected}"])
    if recipe.name == "service":
        unit, primitive, name = given["unit"], name, f"{name}-service"
    elif recipe.name == "haproxy":
        unit, primitive = "haproxy", f"{name}-haproxy"
    elif unit := _SERVERS.get((recipe.name, given["configfile"]), ""):
        primitive = f"{name}-server"
    else:
        return None
    checks = (given["statusurl"],) if given.get("statusurl") else None
    request = ProtectRequest.of((unit,), ip=given.get("ip", ""), checks=checks, name=name)
    return replace(request, ids=frozendict({request.units[0]: primitive}))


def add_statements(recipe: Recipe, values: Mapping[str, str], cib: _Element | None = None) -> Recipe:
    """Return a wizard for a unit with the statements of `crm protect`, and any other as it is. Raise WizardError.

    `cib`: the cluster, whose `rsc_defaults` outrank the usual meta-attributes.
    """
    if (request := read_request(recipe, values)) is None:
        return recipe
    site = Configuration(xml.empty())
    for defaults in () if cib is None else cib.iterfind("configuration/rsc_defaults"):
        for each in site.root.findall("configuration/rsc_defaults"):
            elements.remove(each)
        site.root.findall("configuration")[0].append(deepcopy(defaults))
    units = dict.fromkeys(request.units, _DEFAULT_LIMITS_S)
    design = resources.Design(request.name, units, request.ip, request.checks or (), ids=request.ids)
    return replace(recipe, statements=site.text((*resources.write(site, design).members, request.name)))


def plan(target: Target, configuration: Configuration, request: ProtectRequest) -> Work:
    """Plan `crm protect` for a wizard. Raise WizardError. A wizard adds a service, and never changes another one."""
    cib = configuration.root
    names = (request.name, *request.ids.values(), *([f"{request.name}-ip"] if request.ip else ()))
    found = [f"{each} exists already; expected another id" for each in names if free_id(cib, each) != each]
    for service in services(cib):
        used = {**service.units, **service.addresses}
        found += (
            f"{used[each].get('id')} already uses {each}" for each in (*request.units, request.ip) if each in used
        )
    if found:
        raise WizardError(f"nothing was changed. To change a service, see:  {replace(request, name='').line}", found)
    typed = {"units": request.units, "--name": request.name, "--ip": request.ip, "--check": request.checks}
    return planner({flag: value for flag, value in typed.items() if value}, ids=request.ids)(target, configuration)


def check_address(target: Target, recipe: Recipe, values: Mapping[str, str]) -> None:
    """Ask the nodes about the address of a wizard that only has statements. Raise WizardError if it cannot move."""
    if not recipe.is_built_in or recipe.name not in _WITH_ADDRESS:
        return
    given, mistakes, cib = recipe.complete(values), list[str](), read(target)
    ip, _ = read_address_and_checks(given["ip"], None, mistakes)
    if not mistakes and not any(ip in each.addresses for each in services(cib)):
        found = nodes.survey(target, state_in(cib), (), ip)
        obstacles = [(node, each) for node, machine in found.machines.items() for each in machine.address.obstacles]
        outside = {node for node, each in obstacles if each.code is Unmet.NO_NETWORK}
        # With an interface, the agent needs no network there. A constraint may keep the address from other nodes.
        is_placed = bool(given.get("nic")) or outside < found.machines.keys()
        refused = {node for node, each in obstacles if not (is_placed and each.code is Unmet.NO_NETWORK)}
        mistakes += (f"{node}: {text}" for node in sorted(refused) for text in found.machines[node].address.problems)
        if not mistakes:
            mistakes += problems.of_new_address(found, ip, next(iter(found.with_address), ""))
    if mistakes:
        raise WizardError(f"{recipe.name} cannot use this address; nothing was changed", mistakes)
