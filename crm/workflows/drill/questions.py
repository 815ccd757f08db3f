"""Asks a service at its addresses, from another node.

Theory of operation. A firewall may keep the members out on purpose, and an application may refuse a check under another
host name. So each question is first tried where the service runs now. A spare has to answer those that were answered
there. `crm.health.proof` judges whether those are enough.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from ipaddress import ip_address
from typing import Final
from urllib.parse import urlsplit

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from agents.common.net.health_check import is_maintenance_page, port_of, url_of
from agents.services.units.facts import DNS_CHECK, TLS_CHECK
from crm.admin.verbs.lifecycle import resource_in
from crm.admin.verbs.target import Target
from crm.api.status_answer import StatusAnswer
from crm.cib.settings import Reader
from crm.health.checks.client_answers import RANDOM_PORTS
from crm.health.proof import Evidence, Proof, commands_for, is_command, judge, show_check
from crm.health.protocols import Socket, sockets_of
from crm.policy import service_parts
from crm.policy.model import ClusterState
from crm.policy.replicas import folders
from crm.workflows.drill import names
from crm.workflows.drill.drilled_service import DrilledService, refusal
from crm.workflows.protect import nodes, ports
from crm.workflows.protect.service import Service, allowed
from crm.workflows.steps.orders import Application

MAX_ADDRESSES: Final = 4
"""Each address that gives no answer costs a timeout for each of its ports."""
_NEIGHBOUR: Final = "neighbour:"
_WITHOUT_TLS: Final = frozenset((21, 22, 25, 53, 80, 110, 139, 143, 389, 445, 587, 1883, 3306, 5432, 5672))
"""Their protocols do not begin with TLS, and their servers would log the attempt."""


@dataclass(frozen=True, slots=True)
class Question:
    """`check`: a URL, a command, `DNS_CHECK`, or the question whether any machine has the address."""

    ip: str
    check: str

    def __str__(self) -> str:
        kinds = {DNS_CHECK: f"DNS at {self.ip}", _NEIGHBOUR: f"the address {self.ip}"}
        return kinds.get(self.check) or show_check(self.check)

    @property
    def is_a_clients(self) -> bool:
        """Whether a good answer shows that a client is served. The others can only find a fault."""
        return self.check not in (DNS_CHECK, _NEIGHBOUR)

    def problem(self, target: Target, asker: str) -> str:
        """Let a node ask. Return why the answer is not good, or ""."""
        if self.is_a_clients:
            return nodes.ask(target, asker, [self.check]).get(self.check, "")
        if self.check == _NEIGHBOUR:
            found = nodes.call(target, "application.inspect", asker, "inspect", Application(ip=self.ip))
            return "" if found["address"]["owner"] else "no machine has it"
        order = Application(ip=self.ip, checks=(DNS_CHECK,))
        sender = nodes.call(target, "application.inspect", asker, "ask", order)[DNS_CHECK]
        if not sender:
            return "no answer by UDP"
        return "" if ip_address(sender) == ip_address(self.ip) else f"the answer came from {sender}"


@dataclass(frozen=True, slots=True)
class Examination:
    """How each node is tested. `configured`: the evidence without the sockets of `units`, which each node tells."""

    configured: Evidence
    units: tuple[str, ...] = ()
    questions: tuple[Question, ...] = ()
    by_name: Mapping[str, Sequence[Question]] = frozendict()
    """The questions for each node's own address in a DNS name."""
    unreached: tuple[str, ...] = ()
    """Sentences about the names whose address gives no answer even before the drill."""
    certificates: Mapping[tuple[str, int], str] = frozendict()
    """The fingerprint that each address and port shows before the drill."""

    def compare_certificates(self, target: Target, other: str, node: str) -> tuple[str, tuple[str, ...]]:
        """Return why a port gives no handshake, or else the sentences about the ports with another certificate."""
        strange = []
        for (ip, port), known in self.certificates.items() if other else ():
            if (shown := _fingerprint(target, other, ip, port)) == "":  # A server may open its port long before that.
                return f"{other} gets no TLS handshake from port {port} of {ip}", ()
            if shown not in (known, None):
                strange.append(
                    f"{node} shows another TLS certificate at port {port}, so clients that know the former one refuse "
                    "it. Let its file follow the service with --folder."
                )
        return "", tuple(strange)

    def evidence(self, target: Target, state: ClusterState, node: str) -> Evidence:
        known = replace(self.configured, node=node)
        if not self.units or state.nodes_by_name[node.lower()].is_remote:
            return known
        return ports.with_sockets(known, nodes.inspect(target, node, self.units).units.values())

    def proof(self, target: Target, state: ClusterState, node: str, answered: Sequence[Question]) -> Proof:
        return judge(with_answers(self.evidence(target, state, node), answered))


def with_answers(evidence: Evidence, answered: Sequence[Question]) -> Evidence:
    return replace(evidence, answered=tuple(each.check for each in answered if each.is_a_clients))


def asker(state: ClusterState, place: str, preferred: str = "") -> str:
    """Return a member that can ask the service on a node; "" if there is none."""
    members = [each.name for each in state.nodes if each.online and not (each.is_remote or each.unclean)]
    return min((each for each in members if each != place), key=lambda each: each != preferred, default="")


def choose(
    target: Target, state: ClusterState, subject: DrilledService, home: str
) -> tuple[Examination, Proof, list[str]]:
    """Return the questions that the service answers now, what they prove, and sentences about what they leave out.

    Raise VerbError if it shows a maintenance page. It would not become ready on any node.
    """
    settings, other = Reader(state.cib), asker(state, home)
    pieces = [Service.of(settings, resource_in(state.cib, name)) for name in _with_addresses(state.cib, subject)]
    ips = [ip for each in pieces for ip in each.addresses]
    own = [each for each in pieces if each.name == subject.name]
    checks = tuple(check for each in pieces for check in each.checks)
    sockets = _sockets(target, state, own, home)
    known = Evidence(subject.name, home, ports.addresses_to_ask(pieces, ips), sockets, checks=checks)
    known = replace(known, protect=ports.words_for(settings, own))
    made = Examination(known, tuple(name for each in own for name in each.units))
    here, gaps = made.evidence(target, state, home), list[str]()
    if ips and not other:
        gaps.append("No other member is online, so nobody asks it as a client.")
    if rest := ips[MAX_ADDRESSES:]:
        gaps.append(f"Not asked: {', '.join(rest)}.")
    # Only a node that would run a command anyway runs it as a client.
    commands = checks if other and allowed(state.cib, subject.name, [other]) else ()
    chosen: list[Question] = []
    for ip in ips[:MAX_ADDRESSES] if other else ():
        answered, silent = _try(target, other, ip, list(_wanted(ip, here, commands)))
        chosen += answered
        gaps += (
            f"{other} gets no good answer from {each} even before the drill: {why}." for each, why in silent.items()
        )
        checks = tuple(each for each in checks if not (is_command(each) and Question(ip, each) in silent))
    made = replace(made, configured=replace(known, checks=checks, earlier=here.sockets), questions=tuple(chosen))
    if not subject.promoted:  # Each server of a database has a certificate of its own.
        made = replace(made, certificates=_certificates(target, other, chosen))
    return made, judge(with_answers(replace(here, checks=checks), chosen)), list(dict.fromkeys(gaps))


def with_names(made: Examination, target: Target, state: ClusterState, subject: DrilledService) -> Examination:
    """Add the questions for the clients of a DNS name. Each spare has to answer those that its present node answers."""
    by_name, unreached = dict[str, list[Question]](), list[str]()
    for seen in names.of(state, subject):
        here, other = made.evidence(target, state, seen.node), asker(state, seen.node)
        urls = ports.urls_at_name(seen.address_of(seen.node), here)
        failed = nodes.ask(target, other, urls) if other else dict.fromkeys(urls, "")
        if urls and len(failed) == len(urls):
            unreached.append(f"No other node has an answer from {urls[0]}, to which {seen.name} leads.")
        for node in (each.name for each in state.nodes if seen.address_of(each.name)):
            alike = zip(urls, ports.urls_at_name(ip := seen.address_of(node), here), strict=False)
            by_name.setdefault(node, []).extend(Question(ip, own) for url, own in alike if url not in failed)
    return replace(made, by_name=by_name, unreached=tuple(unreached))


def _certificates(target: Target, other: str, answered: Sequence[Question]) -> dict[tuple[str, int], str]:
    urls = ((each.ip, url_of(each.check)) for each in answered if each.is_a_clients and not is_command(each.check))
    servers = {(ip, port_of(url)) for ip, url in urls if url and url.scheme != "http"}
    found = {each: _fingerprint(target, other, *each) for each in sorted(servers) if each[1] not in _WITHOUT_TLS}
    return {each: shown for each, shown in found.items() if shown}


def _fingerprint(target: Target, asker: str, ip: str, port: int) -> str | None:
    """Return None if the asker cannot tell."""
    with suppress(ApiError):
        order = Application(ip=ip, checks=(check := f"{TLS_CHECK}{port}",))
        return str(nodes.call(target, "application.inspect", asker, "ask", order)[check])
    return None


def _wanted(ip: str, here: Evidence, commands: Sequence[str]) -> Iterator[Question]:
    # The other ports change with each start.
    named = {url.port for url in (url_of(each) for each in here.checks if not is_command(each)) if url}
    lasting = [each for each in here.sockets if each.port not in RANDOM_PORTS or each.port in named]
    dns = [DNS_CHECK] if ports.serves_dns(ip, lasting) else []
    for check in (*ports.urls_for(ip, here.checks, lasting), *dns, *commands_for(ip, commands)):
        yield Question(ip, check)


def _try(target: Target, other: str, ip: str, wanted: Sequence[Question]) -> tuple[list[Question], dict[Question, str]]:
    """Return the questions for an address that are answered now, and why the others are not."""
    answered, silent = [], {}
    for question in wanted:
        if problem := question.problem(target, other):
            if question.is_a_clients and is_maintenance_page(question.check, problem):
                raise refusal(f"{question}: {problem}. A drill needs a service that serves; nothing was changed")
            silent[question] = problem
        answered += _instead(target, question, other) if problem else [question]
    if not answered and not (bare := Question(ip, _NEIGHBOUR)).problem(target, other):
        answered = [bare]
    return answered, silent


def _instead(target: Target, question: Question, other: str) -> list[Question]:
    """Return the question for the port of a page that clients on other nodes do not get, if that is open."""
    if not question.check.startswith(("http://", "https://")):
        return []
    port = Question(question.ip, f"tcp://{urlsplit(question.check).netloc}")
    return [] if port.problem(target, other) else [port]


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


def _sockets(target: Target, state: ClusterState, own: Sequence[Service], home: str) -> tuple[Socket, ...]:
    """Return the sockets of the resources that are no units, from their parameters and the members' checks."""
    units = {one.get("id") for each in own for one in each.units.values()}
    names = {name for each in own for name in each.members} - units
    rows = StatusAnswer.ask(target).conditions.get(home, ())
    checked = sockets_of(((host, port) for row in rows if row["subject"] in names for host, port in row["listens"]), ())
    return (*ports.configured(Reader(state.cib), own), *checked)
