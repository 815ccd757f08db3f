"""The wizard `routed-ip`: an address that the nodes announce by BGP or OSPF.

All routed addresses of a cluster share one clone of `ocf:vigil:Routing`. The first address brings it.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

from lxml.etree import _Element

from agents.common import known_agents
from agents.common.formats import routing_attributes
from agents.common.net import health_check
from agents.network.director.model import Wrong, endpoint
from crm.admin.commands.values import SetValue
from crm.admin.verbs import secrets
from crm.admin.verbs.resources import state_in
from crm.cib import addresses, claims
from crm.cib.settings import Reader
from crm.health.codes import Code
from crm.health.status import routes
from crm.workflows.wizards.recipes import WizardError

ROUTING: Final = "routing"
_OF_SESSIONS: Final = ("routers", "protocol", "local_as", "router_as", "area", "hello", "bfd", "daemon")
_NEEDS_OF_A_FARM: Final = {"method": "dr", "backend": "nft"}
"""Only these Directors keep no state, and choose the same server on every node."""


def slots(cib: _Element, given: Mapping[str, str]) -> dict[str, str] | None:
    """Return the values that the recipe takes from the cluster. None: the address exists. Raise WizardError."""
    settings = Reader(cib)
    routing = next(_of_type(settings, cib, known_agents.ROUTING), None)
    sessions = given if routing is None else {**settings.parameters(routing), "password": "", "bfd": ""}
    try:
        ip, peering = (
            routing_attributes.address("ip", given["ip"]),
            routing_attributes.Peering.read({**sessions, "point_to_point": ""}),
        )
        if given["check"]:
            health_check.url_of(given["check"])
    except ValueError as error:
        raise WizardError(str(error)) from None
    service = _service(cib, given["resource"])
    promotable = service is not None and settings.is_promotable(service)
    cloned = service is not None and service.tag == "clone" and not promotable
    everywhere = (given["mode"] or ("all" if cloned else "one")) == "all"
    directors = (
        []
        if service is None
        else [e for e in _of_type(settings, service, known_agents.DIRECTOR) if _has(settings, e, ip)]
    )
    problems = [
        *_of_mode(given, single=service is not None and not cloned),
        *(() if routing is None else _of_sessions(settings, routing, given)),
        *(problem for each in directors if everywhere for problem in _of_director(settings, each)),
    ]
    if all(router.version != ip.version for router in peering.routers):
        problems.append(f"routers has no IPv{ip.version} address; expected one for the sessions that announce {ip}")
    if problems:
        raise WizardError("routed-ip cannot be set up; nothing was changed", problems)
    name, service_id = given["id"], "" if service is None else service.get("id", "")
    if _exists(cib, given, ip, service_id, everywhere=everywhere):
        return None
    return {
        **({} if routing is None else dict.fromkeys(_OF_SESSIONS, "")),
        "ip": str(ip),
        "new": ROUTING if routing is None else "",
        "sessions": f"{ROUTING}-all" if routing is None else _top(routing).get("id", ""),
        "secret": secrets.MARK if given["password"] and routing is None else "",
        "top": f"{name}-all" if everywhere else name,
        "clone": f"{name}-all" if everywhere else "",
        "connected": "" if everywhere else routing_attributes.CONNECTED.format(ip.version),
        "directors": " ".join(each.get("id", "") for each in directors),
        "with": f"{service_id}:Promoted" if promotable else service_id,
        "after": f"{service_id}:{'promote' if promotable else 'start'}" if service_id else "",
    }


def lacking(cib: _Element, name: str) -> str:
    """Return what keeps an address from the routers, else "". Raise WizardError if a start has failed."""
    state = state_in(cib)
    for resource in (*(each.get("id") for each in _of_type(Reader(cib), cib, known_agents.ROUTING)), name):
        for node in state.nodes:
            if f"fail-count-{resource}#start_0" in node.attributes:
                path = "status/node_state[@uname=$node]//lrm_resource[@id=$id]/*/@exit-reason[. != '']"
                reason = cib.xpath(f"string({path})", node=node.name, id=resource or "")
                text = f"{resource} is configured, but did not start on {node.name}: {reason!s}"
                raise WizardError(f"{text}. After the repair:  crm resource cleanup {resource}")
    notices = list(routes.read(state))
    own = [each for each in notices if each.subject == name]
    bad = [each for each in notices if each.code is Code.ROUTER_SESSION_DOWN]
    bad = bad or [each for each in own if each.code is not Code.ROUTE_ANNOUNCED]
    return " ".join(dict.fromkeys(each.cause for each in bad)) if own else f"{name} has not started (crm why {name})."


def _of_type(settings: Reader, within: _Element, agent: known_agents.Row) -> Iterator[_Element]:
    return (each for each in within.iter("primitive") if claims.uses(settings, each, agent))


def _top(resource: _Element) -> _Element:
    return [resource, *resource.iterancestors("group", "clone", "master", "bundle")][-1]


def _service(cib: _Element, name: str) -> _Element | None:
    for each in cib.iter("primitive", "group", "clone", "master", "bundle"):
        if each.get("id") == name:
            return _top(each)
    if name:
        raise WizardError(f"resource is {name!r}; expected the id of a resource")
    return None


def _has(settings: Reader, director: _Element, ip: routing_attributes.Address) -> bool:
    with suppress(Wrong):
        virtual = settings.parameters(director).get("virtual", "").replace(",", " ")
        return any(endpoint(word)[0] == str(ip) for word in virtual.split())
    return False


def _of_mode(given: Mapping[str, str], *, single: bool) -> Iterator[str]:
    if given["mode"] not in ("", "one", "all"):
        yield f"mode is {given['mode']!r}; expected one or all"
    if single and given["mode"] == "all":
        yield f"{given['resource']} serves on one node; expected a clone for mode=all"
    if single and given["check"]:
        yield f"the address follows {given['resource']}, which has its own monitor; expected no check"


def _of_sessions(settings: Reader, routing: _Element, given: Mapping[str, str]) -> Iterator[str]:
    """Yield the values that contradict the sessions that the cluster has."""
    defaults = {"area": "0", **{name: choices[0] for name, choices in routing_attributes.CHOICES.items()}}
    identity, present = routing.get("id", ""), {**defaults, **settings.parameters(routing)}
    for name in _OF_SESSIONS:
        wanted, has = (each.get(name, "").replace(",", " ").split() for each in (given, present))
        if not set(wanted) <= set(has):
            value = " ".join(dict.fromkeys((*has, *wanted))) if name == "routers" else given[name]
            command = SetValue(identity, "param", name, value).line
            yield f"all addresses share {identity}, with another value of {name}. To change it:  {command}"
    if given["password"]:
        yield f"{identity} exists; expected no password. To change it:  crm resource secret {identity} set password -"


def _of_director(settings: Reader, director: _Element) -> Iterator[str]:
    for name, value in _NEEDS_OF_A_FARM.items():
        if settings.parameters(director).get(name) != value:
            command = SetValue(director.get("id", ""), "param", name, value).line
            yield f"connections would break when they reach another Director; expected mode=one, or:  {command}"


def _exists(
    cib: _Element, given: Mapping[str, str], ip: routing_attributes.Address, service: str, *, everywhere: bool
) -> bool:
    """Return whether the same command has run before. Raise WizardError if its address or id is in other use."""
    settings = Reader(cib)
    for each in cib.iterfind("configuration/resources//primitive"):
        same_ip, same_id = addresses.set_by(settings, each) == str(ip), each.get("id") == given["id"]
        if same_ip and same_id and each in _of_type(settings, cib, known_agents.ROUTED_ADDRESS):
            tied = [one.get("with-rsc") for one in cib.iter("rsc_colocation") if one.get("rsc") == _top(each).get("id")]
            has = (settings.parameters(each).get("check", ""), _top(each).tag == "clone")
            if has == (given["check"], everywhere) and service in ("", *tied):
                return True
        if same_ip:
            raise WizardError(f"{each.get('id')} already uses {ip}, with other settings; see:  crm configure edit")
        if same_id:
            raise WizardError(f"{given['id']} exists already; expected another id")
    return False
