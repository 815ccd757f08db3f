"""Plans the fencing of rented servers: one device for all nodes, with timers and a tie-breaker that suit the provider.

Each node finds its own server at the provider, so names do not matter. The credential goes from the request to the
nodes' secrets, and is never a part of the configuration.
"""

import json
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import partial
from typing import Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.providers import table
from agents.providers.credentials import read_credential
from agents.providers.table import FENCE_AGENT, PROVIDERS, Provider
from crm.admin.verbs import secrets
from crm.admin.verbs.target import Target
from crm.core.fencing.configuration import FenceConfiguration
from crm.workflows.driver.plan import Action, Run
from crm.workflows.fencing import watchdogs
from crm.workflows.fencing.plan import HEAD_START_S, Plan, Statement, Trial, device, free_id, step
from crm.workflows.fencing.survey import EXCLUSIVE, NOT_YET, Site, attendance
from crm.workflows.fencing.ways import NotPossible, Request
from fencing.cloud.switch import LEASE_S
from fencing.devices import Device

SECRET: Final = "password"
MAX_DEADTIME_S: Final = 120
_ACCOUNT_OPTIONS: Final = ("url", "region")
_CHOSEN: Final = ("pcmk_host_list", "pcmk_host_map", "pcmk_host_check", "pcmk_host_argument")
"""The cluster's parameters that no option may set, because they say which server a node is."""


def plan(target: Target, site: Site, request: Request, present: FenceConfiguration, taken: Collection[str]) -> Plan:
    """Ask the provider from each node. `taken`: the ids of the configuration."""
    provider = PROVIDERS[request.way.name]
    own = _own_device(present)
    kept, stored = dict(own.parameters) if own else {}, _stored_credential(target, own, request)
    wanted = _parameters(request, own, stored)
    credential, servers = wanted[SECRET], _find_servers(target, site.machines, request, wanted)
    wanted = {
        **(_first_settings(site, provider) if own is None else {}),
        **{name: value for name, value in wanted.items() if name not in _CHOSEN},
        "servers": table.format_servers(servers),
        "pcmk_host_list": " ".join(servers),
    }
    identity = own.id if own else free_id(taken, f"fence-{provider.name}", "fence-cloud")
    written, statements = {**wanted, SECRET: secrets.MARK}, []
    if written != kept:
        names = ", ".join(f"{node} is the server {server_id}" for node, server_id in servers.items())
        text = f"{'Change' if own else 'Add'} the device {identity}, for {provider.title}: {names}."
        statements.append(Statement(text, device(identity, FENCE_AGENT, written)))
    deadtime_s = request.deadtime_s or (0 if own else provider.deadtime_s)
    steps, warnings = _plan_deadtime(target, site, deadtime_s, exactly=bool(request.deadtime_s))
    steps += _plan_tie_breaker(site)
    # A new node needs the secret, too. And one that was absent may still have the last one.
    if statements or credential != stored or _fails_somewhere(target, identity):
        steps.append(_store_credential(identity, credential, is_new=own is None))
    trials = tuple(Trial(node, FENCE_AGENT, {**wanted, "plug": node}) for node in servers)
    warnings += _limits(provider, present) if steps else ()
    return Plan(tuple(steps), trials, tuple(statements), tuple(warnings))


def plan_renewal(target: Target, request: Request, present: FenceConfiguration) -> Plan | None:
    """Return the plan that only replaces the credential while a node is absent. None: the request is another one.

    The cluster may be waiting for just this, to fence that node. So the absence must be no obstacle.
    """
    own = _own_device(present)
    if not (own and request.way.is_rented and request.password and own.parameters.get(SECRET) == secrets.MARK):
        return None
    if request.places or request.deadtime_s or not request.options.items() <= own.parameters.items():
        return None
    members, absent = attendance(target)
    if not absent:
        return None
    wanted = _parameters(request, own, "")
    _find_servers(target, members, request, wanted)
    warning = f"the old credential stays on {', '.join(absent)}. When all nodes are online, type here:  cibsecret sync"
    return Plan((_store_credential(own.id, wanted[SECRET], is_new=False, absent=absent),), warnings=(warning,))


def _own_device(present: FenceConfiguration) -> Device | None:
    return next((each for each in present.devices if each.agent.type == FENCE_AGENT), None)


def _parameters(request: Request, own: Device | None, stored: str) -> dict[str, str]:
    """Return the device's parameters with the request's account. `stored`: the present credential."""
    provider = PROVIDERS[request.way.name]
    if problems := list(_of_request(request, own)):
        raise NotPossible(NOT_YET, problems)
    try:
        credential = read_credential(provider.name, request.password) if request.password else stored
        wanted = {**(own.parameters if own else {}), "provider": provider.name, **request.options, SECRET: credential}
        table.read_account(wanted)
    except ValueError as error:
        raise NotPossible(NOT_YET, [str(error), f"for example:  {usage(provider)}"]) from None
    return wanted


def _fails_somewhere(target: Target, device_id: str) -> bool:
    return any(target.call("fencing.monitor")["devices"].get(device_id, {}).values())


def usage(provider: Provider) -> str:
    region = " --option region=REGION" if provider.needs_region else ""
    return f"crm fencing setup {provider.name} --password-file FILE{region}"


def _of_request(request: Request, own: Device | None) -> Iterator[str]:
    for name in request.options:
        if name in _CHOSEN or not (name in _ACCOUNT_OPTIONS or name.startswith("pcmk_")):
            yield f"{name!r} is no option here; expected {', '.join(_ACCOUNT_OPTIONS)}, or one such as pcmk_delay_base"
    if own and own.parameters.get("provider") != request.way.name:
        yield f"the device {own.id} is for {own.parameters.get('provider')}, and a cluster has only one provider"
    if request.deadtime_s and not 1 <= request.deadtime_s <= MAX_DEADTIME_S:
        yield f"the deadtime is {request.deadtime_s} s; expected 1 to {MAX_DEADTIME_S}"


def _stored_credential(target: Target, own: Device | None, request: Request) -> str:
    """Return the credential of an earlier set-up; "" if there is none that this user may read."""
    value = own.parameters.get(SECRET, "") if own else ""
    if own is None or value != secrets.MARK:
        return value
    try:
        return secrets.value_of(target, own.id, SECRET)
    except ApiError as error:
        if request.password or error.code in (errors.NOT_FOUND, errors.PERMISSION_DENIED):
            return ""
        raise


def _first_settings(site: Site, provider: Provider) -> dict[str, str]:
    """Return the parameters that a person may change later."""
    limit = f"{provider.power_off_s + round(LEASE_S)}s"
    delay = {"pcmk_delay_base": f"{next(iter(site.machines))}:{HEAD_START_S}s"} if site.duel else {}
    return {**delay, "pcmk_reboot_timeout": limit, "pcmk_off_timeout": limit}


def _find_servers(
    target: Target, members: Iterable[str], request: Request, parameters: Mapping[str, str]
) -> dict[str, str]:
    """Return the id of each node's server. Raise NotPossible with the problems of all nodes."""
    servers: dict[str, str] = {}
    problems: dict[str, list[str]] = {}
    for node in members:
        answer = target.call("fencing.probe", node=node, agent=FENCE_AGENT, parameters=parameters, action="describe")
        try:
            if not answer["ok"]:
                raise ValueError(answer["text"])
            servers[node] = _choose_server(node, request.places.get(node, ""), **json.loads(answer["output"]))
        except ValueError as error:
            problems.setdefault(str(error), []).append(node)
    for server_id in servers.values():
        if len(nodes := [node for node in servers if servers[node] == server_id]) > 1:
            problems[f"they run on the same server {server_id}; expected one server for each node"] = nodes
    if problems:
        raise NotPossible(NOT_YET, (f"{', '.join(nodes)}: {text}" for text, nodes in problems.items()))
    return servers


def _choose_server(node: str, named: str, addresses: list[str], servers: Mapping[str, str], count: int) -> str:
    """Return the id of a node's server. `servers`: the names of those that have its addresses, by id."""
    if not servers:
        raise ValueError(
            f"none of the provider's {count} servers has one of its addresses ({', '.join(addresses)}). "
            "Is the credential for another project, account or region?"
        )
    fitting = [server_id for server_id, name in servers.items() if named in ("", server_id, name)]
    if len(fitting) != 1:
        choice = " or ".join(f"{node}={server_id} ({name or 'no name'})" for server_id, name in servers.items())
        problem = f"the server {named!r} lacks its addresses" if named and not fitting else "several servers fit"
        raise ValueError(f"{problem}; expected {choice}")
    return fitting[0]


def _plan_deadtime(target: Target, site: Site, wanted_s: int, *, exactly: bool) -> tuple[list[Action], list[str]]:
    """Return the step that sets the deadtime, or else a warning. Unless `exactly`, a longer deadtime stays."""
    present_ms, machine = target.call("membership")["deadtime_ms"], site.machines[site.here]
    if present_ms == wanted_s * 1000 or (present_ms > wanted_s * 1000 and not exactly):
        return [], []
    if machine.corosync or machine.tie_breaker in EXCLUSIVE:
        remedy = (
            "Set token in corosync.conf" if machine.corosync else "Stop all nodes, and set deadtime_ms in vigil.toml"
        )
        reason = f"the deadtime stays at {present_ms / 1000:g} s, because it cannot change while this cluster runs"
        return [], [f"{reason}. {remedy} to {wanted_s * 1000}, or a pause of a server may get it fenced"]
    text = f"Set the deadtime to {wanted_s} s, so that a server which the provider pauses for a moment is not fenced."
    change = step(
        text,
        lambda cluster: cluster.call("settings.reload", deadtime_ms=wanted_s * 1000),
        f"The deadtime stays at {wanted_s} s, if it has changed.",
    )
    return [change], []


def _plan_tie_breaker(site: Site) -> list[Action]:
    """Return the step that removes a ping node. With four or more nodes, one may be all that decides an even split."""
    count = len(site.machines)
    if not any(each.tie_breaker == "ping" for each in site.machines.values()) or (count > 2 and count % 2 == 0):
        return []
    judge = "the provider's API" if count == 2 else "the majority"
    return [watchdogs.drop_ping_node(site, f"Let {judge} decide a split, because a ping node proves little here.")]


def _store_credential(identity: str, credential: str, *, is_new: bool, absent: Collection[str] = ()) -> Action:
    nodes = "the nodes that are online" if absent else "all nodes"
    text = f"Store the credential on {nodes}, as a secret outside of the configuration."

    def store(run: Run) -> None:
        if missing := sorted({*secrets.hide(run.target, identity, SECRET, credential, cib=False)} - {*absent}):
            raise NotPossible(f"the credential has not reached {', '.join(missing)}")
        run.tell(f"done: {text}")

    undo = partial(_delete_credential, identity) if is_new else "The new credential stays where it has arrived."
    return Action(text, store, undo, lambda cib: [name for name, _ in secrets.referred_to(cib) if name == identity])


def _delete_credential(identity: str, run: Run) -> None:
    secrets.delete(run.target, identity, SECRET, cib=False)


def _limits(provider: Provider, present: FenceConfiguration) -> Iterator[str]:
    if present.watchdog:
        waiting = "a failover waits for the API's time limit and then for the watchdogs, and no address moves"
    else:
        waiting = "there is no failover: a lost node's services wait until the API is back"
    yield f"while the API of {provider.title} is down, {waiting}. Running services are not affected"
    yield f"this has run only against a mock of {provider.title}, and no real provider has been tried. So run the test"
