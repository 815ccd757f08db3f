"""Translates the node attributes of `ocf:vigil:DNSName`. A started name counts only when its servers confirm it."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from agents.common.formats.name_attribute import NAME_ATTRIBUTE, Standing, Verdict
from agents.common.known_agents import DNS_NAME
from agents.network.names.settings import read_addresses
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.row import Level
from crm.health.status.routes import running
from crm.policy.model import ClusterState

_REPAIR: Final = Step("Repair the DNS server, the way to it, or the key. The cluster keeps trying.")
_WAIT: Final = Step("Wait. If it lasts, check the DNS servers and the transfers between them.")
_FINDINGS: Final[dict[Standing, tuple[Code, Level, Remedy, str]]] = {
    Standing.CONFIRMED: (
        Code.NAME_CONFIRMED,
        Level.NOTICE,
        Remedy(),
        "{name} leads to {node} on all its servers ({detail}). Its TTL adds up to {ttl_s} s to the gap of a failover.",
    ),
    Standing.STUCK: (
        Code.NAME_STUCK,
        Level.WARNING,
        _REPAIR,
        "{name} leads to {node}, but might not follow a failover, because {detail}.",
    ),
    Standing.PARTLY: (
        Code.NAME_UNCONFIRMED,
        Level.WARNING,
        Step("Repair that server, or take it out of the zone's NS records."),
        "{name} leads to {node} on the servers that answer, but others may still have an old address: {detail}.",
    ),
    Standing.MOVING: (Code.NAME_UNCONFIRMED, Level.WARNING, _WAIT, "{name} does not lead to {node} yet: {detail}."),
    Standing.UNKNOWN: (Code.NAME_UNCONFIRMED, Level.WARNING, _WAIT, "It is unknown where {name} leads: {detail}."),
    Standing.WRONG: (Code.NAME_WRONG, Level.ERROR, _REPAIR, "{name} does not lead to {node}, which serves: {detail}."),
}


@dataclass(frozen=True, slots=True)
class Sighting:
    """A name whose resource runs on a node."""

    resource: str
    name: str
    node: str
    verdict: Verdict
    has_command: bool
    addresses: str

    def address_of(self, node: str) -> str:
        """Return the first address at which clients of the name reach a node; "" if it has none."""
        with suppress(ValueError):  # The agent reports that.
            return read_addresses(self.addresses.split()).get(node.lower(), ("",))[0]
        return ""

    @property
    def sentence(self) -> str:
        return _FINDINGS[self.verdict.standing][-1].format(name=self.name, node=self.node, **self.verdict._asdict())


def sightings(state: ClusterState) -> Iterator[Sighting]:
    for resource, (rsc, nodes) in running(state, DNS_NAME.type).items():
        given = state.operations.parameters(rsc, None)
        for node in nodes:
            # A keeper that has died no longer corrects its last words.
            verdict = Verdict.parse("" if rsc.failed else node.attributes.get(NAME_ATTRIBUTE.format(resource), ""))
            yield Sighting(
                resource,
                given.get("name", resource),
                node.name,
                verdict,
                bool(given.get("command")),
                given.get("addresses", ""),
            )


def read(state: ClusterState) -> Iterator[Finding]:
    """Yield a finding for each name. It has no node, because a fault of DNS goes along to the next one."""
    for each in sightings(state):
        code, level, remedy, _ = _FINDINGS[each.verdict.standing]
        yield Finding(code, level, each.resource, each.sentence, remedy, item=each.name)
