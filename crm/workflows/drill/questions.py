"""Asks a service at its addresses, from another node.

Theory of operation. A firewall may keep the members out on purpose, and an application may refuse a check under another
host name. So each question is first tried where the service runs now. A spare has to answer those that were answered
there. The others are named as not proven.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlsplit

from agents.checks.service_probe import public_checks
from agents.common import known_agents
from agents.common.net.health_check import UNAVAILABLE, url_of
from agents.common.secrecy import covered
from agents.services.guests import run_line
from agents.services.units.facts import DNS_CHECK, DNS_PORT
from crm.admin.verbs.lifecycle import resource_in
from crm.cib import claims
from crm.cib.settings import Reader
from crm.health.checks.client_answers import FIRST_RANDOM_PORT
from crm.policy import service_parts
from crm.policy.replicas import folders
from crm.workflows.drill.drilled_service import DrilledService, refusal
from crm.workflows.protect import nodes, ports
from crm.workflows.protect.service import Service

if TYPE_CHECKING:
    from lxml.etree import _Element

    from crm.admin.verbs.target import Target
    from crm.policy.model import ClusterState

MAX_ADDRESSES: Final = 4
"""Each address that gives no answer costs a timeout for each of its ports."""
_NEIGHBOUR: Final = "neighbour:"
_Listens = list[tuple[str, int]]


@dataclass(frozen=True, slots=True)
class Question:
    """`check`: a URL, `DNS_CHECK`, or the question whether any machine has the address."""

    ip: str
    check: str

    def __str__(self) -> str:
        kinds = {DNS_CHECK: f"DNS at {self.ip}", _NEIGHBOUR: f"the address {self.ip}"}
        return kinds.get(self.check) or covered(self.check)

    def problem(self, target: Target, asker: str) -> str:
        """Let a node ask. Return why the answer is not good, or ""."""
        if self.check not in (DNS_CHECK, _NEIGHBOUR):
            return nodes.ask(target, asker, [self.check]).get(self.check, "")
        order = {"ip": self.ip, "units": "", "stop": ""}
        if self.check == _NEIGHBOUR:
            found = nodes.call(target, "application.inspect", asker, step="inspect", checks="", **order)
            return "" if found["address"]["owner"] else "no machine has it"
        sender = nodes.call(target, "application.inspect", asker, step="ask", checks=DNS_CHECK, **order)[DNS_CHECK]
        if not sender:
            return "no answer by UDP"
        return "" if ip_address(sender) == ip_address(self.ip) else f"the answer came from {sender}"


def asker(state: ClusterState, place: str, preferred: str = "") -> str:
    """Return a member that can ask the service on a node; "" if there is none."""
    members = [each.name for each in state.nodes if each.online and not (each.is_remote or each.unclean)]
    return min((each for each in members if each != place), key=lambda each: each != preferred, default="")


def choose(target: Target, state: ClusterState, subject: DrilledService, home: str) -> tuple[list[Question], list[str]]:
    """Return the questions that the service answers now, and sentences about what they leave out.

    Raise VerbError if it shows a maintenance page. It would not become ready on any node.
    """
    settings, other = Reader(state.cib), asker(state, home)
    pieces = [Service.of(settings, resource_in(state.cib, name)) for name in _with_addresses(state.cib, subject)]
    ips = [ip for each in pieces for ip in each.addresses]
    if not ips or not other:
        why = "No other member is online" if ips else f"{subject.name} has no address"
        return [], [f"{why}, so nobody asks it as a client. Only its monitors judge it."]
    tcp, udp = _sockets(target, state, [each for each in pieces if each.name == subject.name], home)
    checks = [check for each in pieces for check in each.checks]
    chosen, gaps = [], [f"Not asked: {', '.join(rest)}."] if (rest := ips[MAX_ADDRESSES:]) else []
    for ip in ips[:MAX_ADDRESSES]:
        urls = public_checks(ip, checks, tcp)
        wanted = [Question(ip, each) for each in (*urls, *([DNS_CHECK] if any(p == DNS_PORT for _, p in udp) else ()))]
        answered = []
        for question in wanted:
            if problem := question.problem(target, other):
                if problem.startswith(UNAVAILABLE):
                    raise refusal(f"{question}: {problem}. A drill needs a service that serves; nothing was changed")
                gaps.append(f"{other} gets no good answer from {question} even before the drill: {problem}.")
            answered += _instead(target, question, other) if problem else [question]
        if not answered and not (bare := Question(ip, _NEIGHBOUR)).problem(target, other):
            answered = [bare]
        gaps += _weaknesses(ip, answered, checks)
        chosen += answered
        gaps += (*ports.untested_tcp(ip, tcp, urls), *_untested_udp(udp))
    return chosen, list(dict.fromkeys(gaps))


def _weaknesses(ip: str, answered: Sequence[Question], checks: Sequence[str]) -> Iterator[str]:
    if not any(each.check != _NEIGHBOUR for each in answered):
        yield f"No port of {ip} is asked, so only its monitors judge the application."
    if any(each.check == DNS_CHECK for each in answered) and all(map(url_of, checks)):
        yield "Any DNS answer counts, even without a zone. A --check with dig can ask for one of your names."


def _instead(target: Target, question: Question, other: str) -> list[Question]:
    """Return the question for the port of a page that clients on other nodes do not get, if that is open."""
    if not question.check.startswith("http"):
        return []
    port = Question(question.ip, f"tcp://{urlsplit(question.check).netloc}")
    return [] if port.problem(target, other) else [port]


def _untested_udp(udp: _Listens) -> Iterator[str]:
    public = {port for host, port in udp if port != DNS_PORT and not (host and ip_address(host).is_loopback)}
    if public:
        yield f"Not tested: UDP port {', '.join(map(str, sorted(public)[: ports.MOST_NAMED]))}."


def _with_addresses(cib: _Element, subject: DrilledService) -> list[str]:
    """Return the pieces of a service, and the lone addresses that a colocation keeps beside it."""
    tops, settings = service_parts.tops(cib), Reader(cib)
    tied = list(folders.with_promoted(cib, subject.name))
    for each in () if subject.promoted else cib.iterfind("configuration/constraints/rsc_colocation[@with-rsc]"):
        pair = [tops[name].get("id", "") for name in (each.get("rsc"), each.get("with-rsc")) if name in tops]
        if subject.name in pair and each.get("score", "").lstrip("+").upper() == "INFINITY":
            tied += pair
    beside = (Service.of(settings, tops[name]) for name in tied if name in tops)
    lone = (each.name for each in beside if not each.is_cloned and len(each.addresses) == len(each.members))
    return list(dict.fromkeys((*subject.pieces, *lone)))


def _sockets(target: Target, state: ClusterState, own: Sequence[Service], home: str) -> tuple[_Listens, _Listens]:
    """Return the service's TCP and UDP sockets, from its units, its parameters and the members' checks."""
    settings = Reader(state.cib)
    tcp = [place for each in own for element in each.others for place in _configured(settings, element)]
    tcp += _checked(target.call("status"), home, {name for each in own for name in each.members})
    udp: _Listens = []
    if (units := [name for each in own for name in each.units]) and not state.nodes_by_name[home.lower()].is_remote:
        for unit in nodes.survey(target, state, units).machines[home].units.values():
            tcp += ((host, port) for host, port in unit.listens)
            udp += ((host, port) for host, port in unit.udp or ())
    # The other ports change with each start.
    named = {url.port for each in own for url in map(url_of, each.checks) if url}
    lasting = {(host, port) for host, port in tcp if port < FIRST_RANDOM_PORT or port in named}
    return sorted(lasting), sorted({(host, port) for host, port in udp if port < FIRST_RANDOM_PORT})


def _configured(settings: Reader, element: _Element) -> _Listens:
    if claims.uses(settings, element, known_agents.CONTAINER):
        return list(run_line.tcp_ports(run_line.parse(shlex.split(settings.parameter(element, "options").text))[0]))
    claimed = (each.value for each in claims.of(settings, element) if each.kind is known_agents.Kind.PORT)
    return [("", int(each)) for each in claimed if each.isdecimal()]


def _checked(about: Mapping[str, Any], home: str, members: set[str]) -> _Listens:
    rows = (about.get("conditions") or {}).get(home, ())
    return [(host, port) for row in rows if row["subject"] in members for host, port in row["listens"]]
