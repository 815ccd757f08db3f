"""Finds and asks the authoritative servers of a name, and sends them signed updates (RFC 2136, RFC 8945).

The zone and its servers are asked from the configured servers first, and then from resolvers. The record itself is
asked from each server in the NS records, and from each that takes updates. A server may show this node another view
than the clients. Only a resolver that the user has named can tell that, although it answers from its cache.
"""

import socket
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, partial
from ipaddress import ip_address
from itertools import chain
from typing import Final, NamedTuple

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.query
import dns.rcode
import dns.rdatatype
import dns.resolver
import dns.rrset
import dns.tsig
import dns.update

from agents.network.names.rules import Sight
from agents.network.names.settings import PORT, TYPES, Records, Server, Settings, read_key

ASK_S: Final = 1.0
ATTEMPTS: Final = 3
UPDATE_S: Final = 8.0
MAX_SERVERS: Final = 16
_NOWHERE: Final = {"A": "0.0.0.0", "AAAA": "::"}
_FAILURES: Final = (OSError, EOFError, ValueError, dns.exception.DNSException)
_REFUSALS: Final[dict[type, str]] = {
    dns.tsig.PeerBadKey: "does not know the key {key}",
    dns.tsig.PeerBadSignature: "has another secret for the key {key}",
    dns.tsig.PeerBadTime: "refuses the key {key}, because its clock differs from this node's",
}


class DnsError(Exception):
    """The text begins in lower case, and has no full stop."""


class PartialUpdate(DnsError):
    """One server has accepted an update, and another one has not."""


@dataclass(frozen=True, slots=True)
class Zone:
    """`primary`: the server in its SOA record. `servers`: the addresses of each server in its NS records."""

    name: str
    primary: str
    servers: dict[str, tuple[str, ...]]


class _Reply(NamedTuple):
    """What one address has done with an update. `problem` is empty if it has accepted it."""

    problem: str
    has_answered: bool


def system_resolvers() -> list[Server]:
    try:
        return [Server(str(each)) for each in dns.resolver.Resolver().nameservers]
    except dns.exception.DNSException:
        return []


class NameServers:
    """The servers of one name, for one round. `port`: that of the servers in NS and SOA records."""

    def __init__(
        self, settings: Settings, resolvers: Callable[[], Sequence[Server]] = system_resolvers, port: int = PORT
    ) -> None:
        self._settings, self._resolvers, self._port = settings, resolvers, port
        self._name = dns.name.from_text(settings.name)
        self._silent: set[Server] = set()

    def find_zone(self) -> Zone:
        """Return the zone of the name. Raise DnsError."""
        name, answer = self._settings.name, self._look_up(self._name, "SOA")
        if (alias := _find(answer.answer, "CNAME", self._name)) and not self._is_from_wildcard():
            raise DnsError(f"{name} is an alias of {_plain(alias[0].target)}; expected a name without a CNAME record")
        asked = self._name
        # The SOA record in the answer about an alias is of the target's zone.
        while asked != dns.name.root and _find(answer.answer, "CNAME", asked):
            asked = asked.parent()
            answer = self._look_up(asked, "SOA")
        soa = _find((*answer.answer, *answer.authority), "SOA")
        if soa is None or not self._name.is_subdomain(soa.name) or soa.name == dns.name.root:
            raise DnsError(f"{name} is in no zone")
        listed = _find(self._look_up(soa.name, "NS").answer, "NS", soa.name) or ()
        names = sorted(_plain(each.target) for each in listed)[:MAX_SERVERS]
        if not names:
            raise DnsError(f"the zone {_plain(soa.name)} has no NS records")
        return Zone(_plain(soa.name), _plain(soa[0].mname), {each: self._addresses_of(each) for each in names})

    def look(self, zone: Zone) -> Sight:
        """Ask each address of each server. One answer is enough for a server, because a node may lack IPv6."""
        listed = {name: [Server(each, self._port) for each in own] for name, own in zone.servers.items()}
        known = set(chain(*listed.values()))
        further = {name: own for name, own in self._configured.items() if name not in listed and known.isdisjoint(own)}
        answers, ttl_s = self._read_records(listed | further | self._outside)
        # A hidden primary need not answer questions.
        silent = tuple(name for name, own in listed.items() if own and name not in answers)
        silent += tuple(name for name in self._outside if name not in answers)
        cached = frozenset(name for name in answers if name.startswith(tuple(self._outside)))
        return Sight(answers, silent, ttl_s, cached=cached, doubt=self._find_doubt(zone))

    def _read_records(self, servers: Mapping[str, Sequence[Server]]) -> tuple[dict[str, Records], int]:
        """Return the records of each server that answers, and the longest TTL."""
        places = [(name, each) for name, own in servers.items() for each in own]
        with ThreadPoolExecutor(MAX_SERVERS) as threads:
            said = list(threads.map(lambda place: self._records_at(place[1], place[0] in self._outside), places))
        answers: dict[str, Records] = {}
        for (name, server), (records, _) in ((place, each) for place, each in zip(places, said, strict=True) if each):
            answers[name if answers.get(name, records) == records else f"{name} at {server}"] = records
        return answers, max((each[1] for each in said if each), default=0)

    def _find_doubt(self, zone: Zone) -> str:
        """Return why the answers may not be those that the clients get; "" if nothing suggests that."""
        remedy = "Name a resolver that answers as the clients' does, with --dns-resolver of crm protect"
        if unknown := [name for name, own in zone.servers.items() if not own]:
            return f"this node finds no address of {', '.join(unknown)}. {remedy}"
        is_public = any(ip_address(each).is_global for each in chain(*self._settings.addresses.values()))
        is_inside = not any(ip_address(each).is_global for each in chain(*zone.servers.values()))
        if is_public and is_inside and not self._outside:
            return f"the name has public addresses, but this node sees only private name servers. {remedy}"
        return ""

    def update(self, zone: Zone, records: Records) -> None:
        """Replace the records in one transaction. Raise DnsError unless each server has accepted that."""

        def write(message: dns.update.UpdateMessage) -> None:
            for kind, addresses in records.items():
                message.delete(self._name, kind)
                if addresses:
                    message.add(self._name, self._settings.ttl_s, kind, *sorted(addresses))

        self._send(zone, write)

    def try_update(self, zone: Zone, records: Records) -> None:
        """Prove that the key may change the records, and change nothing. Raise DnsError.

        A server checks its rules for each record of an update. So this one deletes records that no zone has.
        """

        def write(message: dns.update.UpdateMessage) -> None:
            for kind in records:
                message.delete(self._name, kind, _NOWHERE[kind])

        self._send(zone, write)

    def primaries(self, zone: Zone) -> list[Server]:
        """Return the addresses that get the updates."""
        return [place for places in self._find_primaries(zone).values() for place in places]

    def _find_primaries(self, zone: Zone) -> dict[str, list[Server]]:
        """Return the addresses of each server that gets the updates."""
        if self._settings.servers:
            return self._configured
        found = zone.servers.get(zone.primary) or self._addresses_of(zone.primary)
        return {zone.primary: [Server(each, self._port) for each in found]}

    def _is_from_wildcard(self) -> bool:
        """Return whether the name does not exist, so that its CNAME record is a wildcard's.

        A wildcard also covers all below a name that does not exist, and nothing below one that does (RFC 4592, 3.3.1).
        The star keeps a wildcard below the name itself from answering.
        """
        try:
            below = dns.name.from_text("a.*", self._name)
        except dns.name.NameTooLong:
            return False
        return _find(self._look_up(below, "CNAME").answer, "CNAME", below) is not None

    def _send(self, zone: Zone, write: Callable[[dns.update.UpdateMessage], None]) -> None:
        try:
            key = read_key(self._settings.key)
        except ValueError as error:
            raise DnsError(str(error)) from None
        algorithm = dns.tsig.HMAC_MD5 if key.algorithm == "hmac-md5" else key.algorithm

        def send(server: Server) -> _Reply:
            message = dns.update.UpdateMessage(zone.name, keyring=dns.tsig.Key(key.name, key.secret, algorithm))
            write(message)
            try:
                answer = dns.query.tcp(message, server.host, UPDATE_S, server.port)
            except _FAILURES as error:
                refusal = _REFUSALS.get(type(error), "").format(key=key.name)
                return _Reply(f"{server} {refusal or f'takes no update by TCP: {_reason(error)}'}", bool(refusal))
            if (code := answer.rcode()) == dns.rcode.NOERROR:
                return _Reply("", True)
            refusal = f"does not let the key {key.name} change {self._settings.name} ({dns.rcode.to_text(code)})"
            return _Reply(f"{server} {refusal}", True)

        primaries = self._find_primaries(zone)
        places = list(dict.fromkeys(chain(*primaries.values())))
        with ThreadPoolExecutor(MAX_SERVERS) as threads:
            replies = dict(zip(places, threads.map(send, places), strict=True))
        problems = [_list_problems(name, [replies[each] for each in own]) for name, own in primaries.items()]
        if text := "; ".join(dict.fromkeys(chain(*problems))):
            raise DnsError(text) if all(each.problem for each in replies.values()) else PartialUpdate(text)

    @cached_property
    def _configured(self) -> dict[str, list[Server]]:
        return {str(each): list(_resolved(each)) for each in self._settings.servers}

    @cached_property
    def _outside(self) -> dict[str, list[Server]]:
        return {f"the resolver {each}": list(_resolved(each)) for each in self._settings.resolvers}

    def _look_up(self, name: dns.name.Name, kind: str) -> dns.message.Message:
        sources = [*chain(*self._configured.values()), *self._resolvers(), *chain(*self._outside.values())]
        for server in (each for each in sources if each not in self._silent):
            if (answer := _ask(server, name, kind, recurse=True)) is None:
                self._silent.add(server)
            elif _is_final(answer, dns.flags.AA | dns.flags.RA):
                return answer
        asked = f"no answer from {', '.join(map(str, sources))}" if sources else "this node has no resolver"
        raise DnsError(f"the servers of {_plain(name)} are unknown: {asked}")

    def _addresses_of(self, host: str) -> tuple[str, ...]:
        found: list[str] = []
        for kind in TYPES:
            with suppress(DnsError):
                found += map(str, _find(self._look_up(dns.name.from_text(host), kind).answer, kind) or ())
        return tuple(found)

    def _records_at(self, server: Server, is_resolver: bool) -> tuple[Records, int] | None:
        """Return a server's records with their TTL; None if it answers neither with authority nor as a resolver."""
        records, ttl_s, ask = {}, 0, partial(_ask, server, self._name, recurse=is_resolver)
        flags = dns.flags.AA | dns.flags.RA if is_resolver else dns.flags.AA
        for kind in TYPES:
            if (answer := ask(kind)) is None or not _is_final(answer, flags):
                return None
            found = _find(answer.answer, kind, self._name)
            records[kind] = frozenset(str(ip_address(str(each))) for each in found or ())
            ttl_s = max(ttl_s, found.ttl if found else 0)
        return records, ttl_s


def _list_problems(name: str, replies: Sequence[_Reply]) -> list[str]:
    """Return what is wrong with one server. A silent address beside one that answers is no fault: see `look`."""
    if not replies:
        return [f"{name} has no address"]
    return [each.problem for each in [each for each in replies if each.has_answered] or replies if each.problem]


def _ask(server: Server, name: dns.name.Name, kind: str, *, recurse: bool) -> dns.message.Message | None:
    for _ in range(ATTEMPTS):
        question = dns.message.make_query(name, kind, flags=dns.flags.RD if recurse else 0)
        with suppress(*_FAILURES):
            return dns.query.udp_with_fallback(question, server.host, ASK_S, server.port, ignore_unexpected=True)[0]
    return None


def _is_final(answer: dns.message.Message, flags: int) -> bool:
    """Return whether an answer is neither an error nor a referral."""
    return answer.rcode() in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN) and bool(answer.flags & flags)


def _find(section: Sequence[dns.rrset.RRset], kind: str, name: dns.name.Name | None = None) -> dns.rrset.RRset | None:
    wanted = dns.rdatatype.from_text(kind)
    return next((each for each in section if each.rdtype == wanted and name in (None, each.name)), None)


def _resolved(server: Server) -> Iterator[Server]:
    with suppress(OSError):
        for each in socket.getaddrinfo(server.host, server.port, type=socket.SOCK_STREAM):
            yield Server(str(each[4][0]), server.port)


def _plain(name: dns.name.Name) -> str:
    return name.to_text(omit_final_dot=True).lower()


def _reason(error: BaseException) -> str:
    if isinstance(error, dns.exception.Timeout | TimeoutError):
        return f"no answer in {UPDATE_S:g} s"
    return getattr(error, "strerror", "") or str(error).rstrip(".") or "it has closed the connection"
