"""The fields for the probe port and the DNS name of a service."""

from typing import Final

from crm.console.forms.model import Changes, Control, Field
from crm.workflows.protect.access.request import AccessRequest

FIELDS: Final = (
    Field("probe-port", "Probe port", help="Only the node that serves answers a load balancer there. none removes it"),
    Field("dns-name", "DNS name", help="It leads to the node that serves. none removes it", hint="shop.example.com"),
    Field(
        "dns-address",
        "DNS addresses",
        help="Where clients reach each node",
        hint="such as alpha=203.0.113.1 beta=198.51.100.1",
    ),
    Field("dns-key", "DNS key", help="Paste the output of tsig-keygen or keymgr -t", control=Control.SECRET),
    Field("dns-server", "DNS servers", help="They take the updates", hint="default: the one in the SOA record"),
    Field("dns-ttl", "DNS TTL", help="Seconds that it adds to a failover", hint="default: 30"),
    Field("dns-command", "DNS command", help="It writes the record instead, and runs as root"),
)


def wish(changes: Changes) -> AccessRequest:
    """Raise WizardError with all mistakes."""
    port, name, addresses, key, servers, ttl, command = (changes.get(each.name, "").strip() for each in FIELDS)
    return AccessRequest(port, name, tuple(addresses.split()), tuple(servers.split()), ttl, command, key).checked()
