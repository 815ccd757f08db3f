"""Plans the ways in which each node has a device of its own: a plug, a controller, or its place on a hypervisor."""

import json
import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

from crm.admin.verbs import secrets
from crm.admin.verbs.target import Target
from crm.core.fencing.configuration import FenceConfiguration
from crm.core.fencing.review import out_of_reach
from crm.workflows.fencing.plan import HEAD_START_S, Plan, Statement, Trial, device, free_id
from crm.workflows.fencing.survey import NOT_YET, Site
from crm.workflows.fencing.ways import HYPERVISORS, PLUG, SYSTEM, NotPossible, Request, Way
from fencing.core import STATUS_OFF
from fencing.devices import Device
from fencing.libvirt_hosts import addresses
from fencing.plug.agent import POWER_WAIT_S
from fencing.plug.firmware import plain_mac

WITNESSES: Final = 2
"""Number of other nodes that ask each device."""
OWN_PARAMETERS: Final = (
    "ip",
    "ipport",
    "hosts",
    "plug",
    "port",
    "outlet",
    "mac",
    "action",
    "pcmk_host_list",
    "pcmk_host_map",
)
"""Parameters that differ by node, so no option may set them."""
Parameters = Mapping[str, str]


def plan(
    target: Target, site: Site, request: Request, present: FenceConfiguration, taken: Collection[str], *, retry: bool
) -> Plan:
    """Ask each device from the nodes that would use it.

    `taken`: the ids of the configuration. `retry`: a device that has failed its last test gets another one.
    """
    way, problems = request.way, list(_of_request(site, request, present))
    wanted: dict[str, dict[str, str]] = {}
    for node, place in request.places.items():
        try:
            wanted[node] = _parameters(target, site, request, node, way.parameters(place), _own(present, way, node))
        except ValueError as error:
            problems.append(f"{node}: {error}")
    warnings: list[str] = []
    for node, parameters in () if problems else wanted.items():
        try:
            about = _ask(target, site, way, node, parameters)
        except ValueError as error:
            problems.append(f"{node}: {error}")
            continue
        parameters.update({"mac": about["mac"]} if about else {})
        warnings += (f"the plug of {node} {doubt}" for doubt in about.get("doubts", ()))
        if about.get("watts") == 0:
            warnings.append(f"the plug of {node} measures 0 W, so {node} probably gets its power elsewhere")
        for text in _suspicions(target, way, node, parameters, _own(present, way, node)):
            advice = "" if retry else ". Correct the addresses or the cables. If they are right, add --test"
            (warnings if retry else problems).append(text + advice)
    others = {node: own.parameters for node in site.machines if (own := _own(present, way, node))}
    if problems := [*problems, *_shared({**others, **wanted}), *_unnamed_systems({**others, **wanted})]:
        raise NotPossible(NOT_YET, problems)
    statements = []
    for node, parameters in wanted.items():
        own = _own(present, way, node)
        identity = own.id if own else free_id(taken, f"fence-{node}", f"fence-{node}-{way.name}")
        if own is None or _revealed(target, own) != parameters:
            text = f"{'Change' if own else 'Add'} the device {identity}: {request.places[node]} switches {node} off."
            statements.append(
                Statement(text, device(identity, way.agent_for(parameters), _keeping_secrets(target, own, parameters)))
            )
    if statements:
        lost = (
            "a host that fails together with its guest"
            if way in HYPERVISORS
            else "a device that loses power together with its node"
        )
        warnings.append(
            f"{lost} cannot confirm the fencing. The services then wait until you type:  crm node clearstate NODE"
        )
    if statements and way.roaming and (fixed := [node for node, each in wanted.items() if "hosts" not in each]):
        warnings.append(
            f"only one host is named for {', '.join(fixed)}. A guest that moves to another host cannot be fenced. "
            f"If it may move, name all hosts:  {fixed[0]}=HOST,HOST/{wanted[fixed[0]][way.part]}"
        )
    trials = tuple(Trial(node, way.agent_for(parameters), parameters) for node, parameters in wanted.items())
    usual = way is PLUG and all("power_wait" not in each for each in wanted.values())
    return Plan((), trials, tuple(statements), tuple(warnings), POWER_WAIT_S if usual else None)


def _suspicions(target: Target, way: Way, node: str, parameters: Parameters, own: Device | None) -> Iterator[str]:
    """Yield the signs that a device switches another machine. Only a test can refute them."""
    if failed := _probe(target, way, node, parameters, "last-trial")["text"]:
        yield f"in the last test, {failed}"
    before = own.parameters if own else {}
    same_address = all(before.get(name) == parameters.get(name) for name in ("ip", "ipport"))
    if same_address and before.get("mac") and plain_mac(before["mac"]) != parameters.get("mac"):
        yield f"another plug than that of {node} answers at {parameters['ip']} now"


def _of_request(site: Site, request: Request, present: FenceConfiguration) -> Iterator[str]:
    lacking = out_of_reach(present) if request.places else site.machines
    for node in site.machines:
        if node in lacking and node not in request.places:
            yield f"{node} has no device; expected {node}={request.way.place}"
    for name in request.options:
        if name in OWN_PARAMETERS or not re.fullmatch(r"[a-z][a-z0-9_]*", name):
            yield (
                f"{name!r} is no option; "
                f"expected a parameter that all nodes share:  crm ra info stonith:{request.way.agent}"
            )


def _own(present: FenceConfiguration, way: Way, node: str) -> Device | None:
    """Return the device of this kind that is for this node alone."""
    agents = way.agent, way.roaming
    return next((each for each in present.devices if each.agent.type in agents and each.hosts == {node.lower()}), None)


def _parameters(
    target: Target, site: Site, request: Request, node: str, place: Parameters, own: Device | None
) -> dict[str, str]:
    """Return all parameters of a node's device. Those of an earlier set-up, or of a person, stay unless given anew."""
    kept = {
        name: value for name, value in (_revealed(target, own) if own else {}).items() if name not in OWN_PARAMETERS
    }
    login = {name: value for name, value in (("username", request.user), ("password", request.password)) if value}
    first = site.duel and own is None and node == next(iter(site.machines))
    delay = {"pcmk_delay_base": f"{HEAD_START_S}s"} if first else {}
    system = {SYSTEM: place[SYSTEM]} if SYSTEM in place else {}  # As an option, it is the same for all nodes.
    return {**place, **kept, **login, **delay, **request.options, **system, "pcmk_host_list": node}


def _revealed(target: Target, own: Device) -> dict[str, str]:
    pairs = own.parameters.items()
    return {name: secrets.value_of(target, own.id, name) if value == secrets.MARK else value for name, value in pairs}


def _keeping_secrets(target: Target, own: Device | None, parameters: Parameters) -> Parameters:
    """Return the parameters for the CIB. A value that a person keeps outside of it stays there."""
    if own is None:
        return parameters
    hidden = [name for name, value in own.parameters.items() if value == secrets.MARK and name in parameters]
    for name in hidden:
        if secrets.value_of(target, own.id, name) != parameters[name]:
            raise NotPossible(
                NOT_YET, [f"{name} is a secret; change it first:  crm resource secret {own.id} set {name} VALUE"]
            )
    return {**parameters, **dict.fromkeys(hidden, secrets.MARK)}


def _probe(target: Target, way: Way, on: str, parameters: Parameters, action: str) -> dict[str, Any]:
    agent = way.agent_for(parameters)
    return dict(target.call("fencing.probe", node=on, agent=agent, parameters=parameters, action=action))


def _ask(target: Target, site: Site, way: Way, node: str, parameters: Parameters) -> dict[str, Any]:
    """Return what a plug says about itself; nothing for other devices. Raise ValueError if it cannot fence the node."""
    witnesses = sorted(site.machines.keys() - {node}, key=lambda name: (name != site.here, name))[:WITNESSES]
    for on in witnesses:
        answer = _probe(target, way, on, parameters, "describe" if way is PLUG else "monitor")
        if not answer["ok"]:
            raise ValueError(f"asked from {on}, {answer['text']}{_advice(way, parameters)}")
    state = _probe(target, way, witnesses[0], parameters, "status")
    if state["rc"] == STATUS_OFF:
        hint = ", or the guest runs on a host that is not named" if way.roaming else ""
        raise ValueError(f"its device is off although {node} runs, so it belongs to another machine{hint}")
    if not state["ok"]:
        box = parameters.get("hosts") or parameters["ip"]
        advice = "Check that name, and the user's rights. " if "plug" in parameters else ""
        machine = parameters.get("plug", "its machine")
        raise ValueError(f"{box} does not know the state of {machine}. {advice}If the device is busy, try again")
    return json.loads(answer["output"]) if way is PLUG else {}


def _advice(way: Way, parameters: Parameters) -> str:
    """Return what to try. The agents say the same about a bad certificate, a wrong password and a busy device."""
    if way is PLUG:
        return ""
    advice = ". Check the address and the login. If the device is busy, try again"
    if way.https and "ssl_insecure" not in parameters:
        advice += ". To accept a self-signed certificate, add the option ssl_insecure=1"
    return advice


def _shared(devices: Mapping[str, Parameters]) -> Iterator[str]:
    """Yield a problem for nodes that have the same device. A plug is recognised also under two names."""
    nodes: dict[tuple[object, ...], list[str]] = {}
    for node, each in devices.items():
        for place in addresses(each["hosts"]).values() if "hosts" in each else (each,):
            box = each.get("mac") or (place.get("ip", node), place.get("ipport"))
            nodes.setdefault((box, each.get("plug"), each.get(SYSTEM), each.get("outlet", "1")), []).append(node)
    for names in nodes.values():
        if len(names) > 1:
            yield (
                f"{' and '.join(names)} have the same device, which cannot switch one of them alone; "
                "expected one for each node"
            )


def _unnamed_systems(devices: Mapping[str, Parameters]) -> Iterator[str]:
    """Yield a problem for each node that would get the last system of a chassis, which may be another node."""
    chassis = {(each.get("ip"), each.get("ipport")) for each in devices.values() if SYSTEM in each}
    for node, each in devices.items():
        if SYSTEM not in each and (each.get("ip"), each.get("ipport")) in chassis:
            yield f"{node} shares its controller with another node; expected {node}=ADDRESS/SYSTEM"
