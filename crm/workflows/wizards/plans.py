"""What a wizard will do with given values in a given cluster.

Most wizards only have statements. One for a database first asks all its servers, and prepares them before the commit.
"""

import re
import shlex
import socket
import time
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from functools import partial

from lxml.etree import _Element

from agents.common import secrecy
from agents.common.foreign_text import command_line
from agents.common.formats import routing_attributes as routing
from agents.databases import listening
from agents.databases.setup.job import NO_NAME, ONE_ADDRESS, ONLY_EVERYWHERE, UNNAMED, Found, Room
from agents.keeper import set_aside
from agents.keeper.rules import Mode as Replication
from crm.admin.editing.configuration import Configuration, ConfigurationError, Mode
from crm.admin.editing.grammar.statements import LanguageError, parse
from crm.admin.verbs import secrets
from crm.admin.verbs.fence import fence_reach
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target, read
from crm.cib import addresses
from crm.cib.claims import spell_address
from crm.cib.settings import Reader
from crm.forecast.review.lone_addresses import lone_addresses
from crm.workflows.driver import driver
from crm.workflows.driver.plan import Work
from crm.workflows.wizards import actions, address_resources, routed
from crm.workflows.wizards.databases import LISTENING, LISTENING_EVERYWHERE, STEPS, UNKNOWN_CLIENTS
from crm.workflows.wizards.recipes import Recipe, WizardError

CHOICES = {"replication": tuple(each.value for each in Replication), "mode": ("one", "all"), **routing.CHOICES}
"""The possible values of parameters that have only a few."""
_EVERYWHERE = "*"
_PREPARED = frozenset(("starts-by-itself", "lacking-secret"))
"""The problems of a review that end when the nodes are prepared."""


def choices(wizard: str) -> dict[str, tuple[str, ...]]:
    """Return the CHOICES of one wizard."""
    return (
        CHOICES | {"replication": (Replication.SYNC.value, Replication.STRICT.value)}
        if wizard == "mariadb"
        else CHOICES
    )


def plan(target: Target, recipe: Recipe, values: Mapping[str, str], mode: Mode = Mode.CREATE) -> Work:
    """Check the values and the prerequisites, and change nothing. Raise WizardError with all problems."""
    text = recipe.fill(values)
    if not recipe.is_database:
        doubt = missing_interface(values.get("nic", ""))
        return replace(
            of_statements(read(target), recipe, values, mode), questions=(f"Check nic: {doubt}.",) if doubt else ()
        )
    cib, given = read(target), recipe.complete(values)
    names = given["servers"].replace(",", " ") or " ".join(n.name for n in state_in(cib).nodes if not n.is_remote)
    request = {"service": recipe.name, "servers": names, "ip": given["ip"], "folder": given.get("folder", "")}
    request |= {"listen": given["listen"]} if recipe.name == "redis" and given["listen"] else {}
    found = {node: Found(**each) for node, each in target.call("database.inspect", **request).items()}
    problems = [
        *_of_values(cib, given, choices(recipe.name)),
        *_of_listen(given["listen"], found),
        *_of_certificates(given.get("certificate_names", ""), found),
        *_of_cluster(cib, found),
        *_of_servers(found, given["primary"]),
    ]
    told = {given["ip"]: {name for each in found.values() for name in each.settings}}
    if given.get("read_ip") and not problems:
        answers = target.call("database.inspect", **request | {"ip": given["read_ip"]})
        problems = [f"{node}: {problem}" for node, each in answers.items() for problem in each["problems"]]
        told[given["read_ip"]] = {name for each in answers.values() for name in each.get("settings", ())}
    moved, translated = ([ip for ip in told if name in told[ip]] for name in ("provider", "translated"))
    problems += ["a server can have one Elastic IP; expected a private address as read_ip"] * (len(translated) > 1)
    if problems:
        raise WizardError(f"{recipe.name} cannot be set up yet; nothing was changed", problems)

    first = given["primary"] or next((node for node in found if found[node].has_data), next(iter(found)))
    others = [node for node in found if node != first]
    if recipe.name != "redis" and (problems := list(_of_room(target, request, first))):
        raise WizardError(f"{recipe.name} cannot be set up yet; nothing was changed", problems)
    shared = {
        **found[first].settings,
        "servers": " ".join((first, *others)),
        "primary": first,
        # The provider sends an Elastic IP to the same private address as the server's own public one.
        "bound": _EVERYWHERE if translated else _bound(given),
    }
    further = ", ".join(listening.split(shared["bound"])[1:])
    text = address_resources.give_to_provider(of_database(recipe, values, shared, list(found), cib), moved)
    steps = (
        f"{first} provides {'its data' if found[first].has_data else 'an empty database'}.",
        *(
            f"{node} gets a copy. Its own files move to {shared['folder']}.before-vigil.*, "
            f"or to {set_aside.INSIDE} in a mount point."
            for node in others
        ),
        f"Only the cluster starts {recipe.name} from now on.",
        LISTENING.format(addresses=further) if further else LISTENING_EVERYWHERE,
        (UNKNOWN_CLIENTS if shared.get("network") == "" else STEPS[recipe.name]).format(**given),
    )
    questions = [f"{node} has data of its own, which will not be served." for node in others if found[node].has_data]
    questions += (address_resources.ELASTIC_IP.format(ip=ip) for ip in translated)
    if found[first].has_data and found[first].running:
        questions.append(f"The database on {first} stops for its clients until the set-up has ended.")
    request |= {"servers": shared["servers"], "folder": shared["folder"]}
    return replace(
        _writing(recipe, values, text, mode),
        steps=steps,
        questions=tuple(questions),
        actions=(actions.prepare_servers(request, _new_secrets(cib, text)),),
        proof=partial(actions.await_database, given["id"], given["ip"], (first, *others)),
        settled=_PREPARED,
    )


def _writing(recipe: Recipe, values: Mapping[str, str], text: str, mode: Mode) -> Work:
    """Return the plan that only commits statements."""
    words = (f"{name}={secrecy.shown(name, value)}" for name, value in values.items())
    line = shlex.join(("crm", "script", "run", recipe.name, *words))
    edit = partial(driver.write_statements, text, mode) if text else None
    return Work(recipe.name, line, edit=edit, text=text, watch="crm status")


def of_statements(cib: _Element, recipe: Recipe, values: Mapping[str, str], mode: Mode = Mode.CREATE) -> Work:
    """Return the plan of a wizard that does not ask the nodes. Raise WizardError if its address is in use."""
    if recipe.is_routed:
        work, given = _of_routed_address(cib, recipe, values, mode), recipe.complete(values)
        return replace(work, proof=partial(actions.await_routers, given["id"], given["ip"]))
    settings, service = Reader(cib), values.get("resource", "")
    promotable = {each.get("id") for each in cib.iterfind("configuration/resources/*") if settings.is_promotable(each)}
    is_address = (recipe.name, recipe.category) == ("virtual-ip", "Basic")
    text = recipe.fill(
        values, {"resource": f"{service}:Promoted"} if is_address and service in promotable else None, cib
    )
    configuration = Configuration(cib)
    try:
        configuration.apply(parse(text), Mode.CREATE)
    except ConfigurationError, LanguageError:
        return _writing(recipe, values, text, mode)  # The commit has the place of each problem.
    before, after = _addresses(cib), _addresses(configuration.root)
    for name, ip in before.items():
        if any(after[new] == ip for new in after.keys() - before):
            raise WizardError(
                f"{name} already uses {ip}. To put a unit behind it:  "
                f"{command_line(('crm', 'protect', 'UNIT', '--ip', ip))}"
            )
    known = set(lone_addresses(cib))
    lone = (each for each in lone_addresses(configuration.root) if each not in known)
    warnings = [f"{each.element}: {each.message}. To keep them together:  {each.better}" for each in lone]
    if is_address and not service and not warnings:
        warnings = [
            f"this address belongs to no service. To give it one:  "
            f"{command_line(('crm', 'protect', 'UNIT', '--ip', values['ip']))}"
        ]
    if successor := recipe.successor(values):
        warnings.append(f"this wizard does not check the nodes. A newer command does:  {successor}")
    return replace(_writing(recipe, values, text, mode), warnings=tuple(warnings))


def _of_routed_address(cib: _Element, recipe: Recipe, values: Mapping[str, str], mode: Mode) -> Work:
    given = recipe.complete(values)
    found = routed.slots(cib, given)
    if found is None:
        return replace(
            _writing(recipe, values, "", mode), warnings=(f"{given['id']} is set up already, so nothing is changed",)
        )
    text = recipe.fill(values, found, cib)
    if not found["secret"]:
        return _writing(recipe, values, text, mode)
    absent = (node.name for node in state_in(cib).nodes if not node.online)
    return replace(
        _writing(recipe, values, text, mode),
        steps=("Each node keeps the password in a file.",),
        warnings=tuple(
            f"{node} does not get the password. When it is back, type here:  "
            f"cibsecret sync && crm resource cleanup {routed.ROUTING}"
            for node in absent
        ),
        actions=tuple(actions.keep_secret(*each, given["password"]) for each in _new_secrets(cib, text)),
        settled=_PREPARED,
    )


def _addresses(cib: _Element) -> dict[str, str]:
    settings = Reader(cib)
    return {each.get("id", ""): ip for each in cib.iter("primitive") if (ip := addresses.set_by(settings, each))}


def missing_interface(nic: str) -> str:
    """Return a sentence if this node lacks the interface. A service with a mistyped one would stop on every node."""
    known = [name for _, name in socket.if_nameindex()]
    return f"this node has no interface {nic!r}; it has {', '.join(known)}" if nic and nic not in known else ""


def _of_cluster(cib: _Element, servers: Mapping[str, Found]) -> Iterator[str]:
    state = state_in(cib)
    if not state.options.fencing_enabled or fence_reach.without_device(cib):
        yield "the cluster has no fencing, so two primaries could accept writes; see:  crm fencing setup"
    beyond = fence_reach.not_fenceable(cib, int(time.time()))
    for node in (each for each in state.nodes if each.name in servers):
        if node.name in beyond:
            yield f"{node.name}: nothing can fence it; see:  crm fencing check"
        if node.standby or node.maintenance or state.options.maintenance_mode:
            yield f"{node.name}: it is {'on standby' if node.standby else 'in maintenance'}, so nothing starts there"


def _of_values(cib: _Element, given: Mapping[str, str], possible: Mapping[str, tuple[str, ...]]) -> Iterator[str]:
    """Yield the problems that would show only at the commit or the start, when the servers are already stopped."""
    wanted, identity = [spell_address(given[name]) for name in ("ip", "read_ip") if given.get(name)], given["id"]
    if len(set(wanted)) < len(wanted):
        yield f"read_ip is {given['ip']}; expected another address than ip"
    if not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_-]*", identity):
        yield f"id is {identity!r}; expected letters, digits, - and _"
    for parameter, values in possible.items():
        if given.get(parameter, values[0]) not in values:
            yield f"{parameter} is {given[parameter]!r}; expected one of {', '.join(values)}"
    for pair in cib.iterfind("configuration/crm_config//nvpair"):
        if (name := pair.get("name")) == f"{identity}_REPL_INFO":
            yield f"the property {name} belongs to an earlier database; choose another id"
    settings = Reader(cib)
    for primitive in cib.iterfind("configuration/resources//primitive"):
        used = addresses.possible(settings, primitive)
        yield from (f"{primitive.get('id')} already uses {ip}" for ip in wanted if ip in used)


def _of_listen(listen: str, found: Mapping[str, Found]) -> Iterator[str]:
    if listen == _EVERYWHERE:
        return
    if not all(map(listening.is_address, listening.split(listen))):
        yield f"listen is {listen!r}; expected IP addresses, or *"
    for node in (node for node, each in found.items() if ONE_ADDRESS in each.settings):
        yield f"{node}: {ONLY_EVERYWHERE} listen='*'"


def _of_certificates(names: str, found: Mapping[str, Found]) -> Iterator[str]:
    for node in (node for node, each in found.items() if UNNAMED in each.settings and not names):
        yield f"{node}: {NO_NAME} certificate_names=: crm help agents/mariadb"


def _bound(given: Mapping[str, str]) -> str:
    """Return the agent's parameter `listen` for the values of a wizard."""
    if (listen := given.get("listen", "")) == _EVERYWHERE:
        return listen
    return ",".join(listening.split(f"{listening.CLUSTER} {given['ip']} {given.get('read_ip', '')} {listen}"))


def _of_servers(found: Mapping[str, Found], primary: str) -> Iterator[str]:
    yield from (f"{node}: {problem}" for node, each in found.items() for problem in each.problems)
    for name in dict.fromkeys(name for each in found.values() for name in each.settings):
        values = {node: each.settings[name] for node, each in found.items() if name in each.settings}
        if len(set(values.values())) > 1:
            yield f"the servers need the same {name}: {', '.join(f'{n} has {value}' for n, value in values.items())}"
    if primary and primary not in found:
        yield f"primary is {primary!r}; expected one of {', '.join(found)}"
    if not primary and len(used := [node for node, each in found.items() if each.has_data]) > 1:
        yield f"{' and '.join(used)} have data; choose those to be served with primary=NODE"


def _of_room(target: Target, request: Mapping[str, str], first: str) -> Iterator[str]:
    """Yield the servers that have no room for a copy beside their own files."""
    rooms = {node: Room(**each) for node, each in target.call("database.room", **request).items()}
    needed = set_aside.with_reserve(rooms[first].size_bytes) if first in rooms else 0
    for node, each in rooms.items():
        if node != first and each.free_bytes < needed:
            yield f"{node}: a copy needs {size_text(needed)}, and its data folder has {size_text(each.free_bytes)} free"


def of_database(
    recipe: Recipe,
    values: Mapping[str, str],
    found: Mapping[str, str],
    servers: Sequence[str],
    cib: _Element | None = None,
) -> str:
    """Return the statements for a database on these servers. `found`: the values from their inspection."""
    text = recipe.fill(values, {"bound": _bound(values), **found, "count": str(len(servers))}, cib)
    return text + _only_on(recipe.complete(values)["id"], text, servers)


def _only_on(identity: str, text: str, servers: Sequence[str]) -> str:
    """Return the constraint that keeps the clones from other nodes. A node that joins later is not prepared either."""
    clones = " ".join(line.split()[1] for line in text.splitlines() if line.startswith("clone "))
    elsewhere = " and ".join(f"#uname ne {node}" for node in servers)
    return f"location {identity}-servers {{ {clones} }} resource-discovery=never rule -inf: {elsewhere}\n"


def _new_secrets(cib: _Element, text: str) -> tuple[tuple[str, str], ...]:
    """Return the secrets that the statements add. Raise WizardError if they cannot be added."""
    configuration = Configuration(deepcopy(cib))
    try:
        configuration.apply(parse(text), Mode.CREATE)
    except (ConfigurationError, LanguageError) as error:
        raise WizardError("choose another id; nothing was changed", map(str, error.problems)) from None
    return tuple(each for each in secrets.referred_to(configuration.root) if each not in secrets.referred_to(cib))
