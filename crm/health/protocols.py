"""Knows the protocols behind well-known ports, and how a check can ask each of them."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from agents.common.foreign_text import command_line

TCP: Final = "TCP"
UDP: Final = "UDP"
MOST_NAMED: Final = 8
"""A busy resolver or a media server has hundreds of ports."""


@dataclass(frozen=True, slots=True, order=True)
class Socket:
    """A socket on which a service listens. `host`: "" for all addresses."""

    kind: str
    host: str
    port: int

    @property
    def is_local(self) -> bool:
        return self.host.startswith("127.") or self.host == "::1"

    @property
    def protocol(self) -> Protocol | None:
        return _BY_PORT.get((self.kind, self.port))


@dataclass(frozen=True, slots=True)
class Protocol:
    """`question`: what a check does, after the words "a check that". `example`: with `{ip}`, or `{host}` in a URL."""

    name: str
    kind: str
    ports: tuple[int, ...]
    question: str
    example: str = "COMMAND"


DNS: Final = Protocol("DNS", UDP, (53,), "asks for one of your names", "dig @{ip} NAME | grep -q NOERROR")
_PROTOCOLS: Final = (
    DNS,
    Protocol("DHCP", UDP, (67, 547), "asks as a DHCP client does, for example with dhcping"),
    Protocol("the VPN", UDP, (500, 1194, 4500), "connects as a VPN client"),
    Protocol("RADIUS", UDP, (1645, 1646, 1812, 1813), "logs a test user in", "radclient -f FILE -S FILE {host} auth"),
    Protocol("TFTP", UDP, (69,), "fetches a file", "curl -fsS tftp://{host}/FILE"),
    Protocol("NTP", UDP, (123,), "asks for the time", "ntpdig {ip}"),
    Protocol("SIP", UDP, (5060,), "sends OPTIONS", "sipsak -s sip:{host}"),
    Protocol("FTP", TCP, (21, 990), "logs in and lists a folder", "curl -fsS --netrc ftp://{host}/"),
    Protocol("SMTP", TCP, (25, 465, 587), "talks to the mail server", "curl -fsS -X NOOP smtp://{host}"),
    Protocol("IMAP", TCP, (143, 993), "logs in to a mailbox", "curl -fsS --netrc imap://{host}"),
    Protocol("LDAP", TCP, (389, 636), "searches the directory", "ldapsearch -x -H ldap://{host} -s base"),
    Protocol("SMB", TCP, (445,), "lists the shares", "smbclient -N -L {ip}"),
    Protocol("MQTT", TCP, (1883, 8883), "publishes a message", "mosquitto_pub -h {ip} -t check -n"),
)
_BY_PORT: Final = {(each.kind, port): each for each in _PROTOCOLS for port in each.ports}
DISCOVERY_PORTS: Final = frozenset((68, 137, 138, 546, 631, 1900, 3702, 5353, 5355))
"""The UDP ports of DHCP's clients, and those for announcements: NetBIOS, CUPS, SSDP, WSD, mDNS and LLMNR."""


def sockets_of(tcp: Iterable[tuple[str, int]], udp: Iterable[tuple[str, int]]) -> tuple[Socket, ...]:
    places = ((kind, host, port) for kind, each in ((TCP, tcp), (UDP, udp)) for host, port in each)
    return tuple(sorted({Socket(kind, "" if host in ("0.0.0.0", "::") else host, port) for kind, host, port in places}))


def name_ports(sockets: Iterable[Socket]) -> str:
    """Return words such as "TCP ports 80, 443 and UDP port 53"."""
    known, found = set(sockets), []
    for kind in (TCP, UDP):
        if ports := sorted({each.port for each in known if each.kind == kind}):
            more = f" and {len(ports) - MOST_NAMED} more" if ports[MOST_NAMED:] else ""
            found.append(f"{kind} port{'s' * (len(ports) > 1)} {', '.join(map(str, ports[:MOST_NAMED]))}{more}")
    return " and ".join(found)


def advise_check(protect: Sequence[str], ip: str, sockets: Iterable[Socket]) -> str:
    """Return the end of a sentence: the check that fits these sockets, and the command that adds it.

    `protect`: the words that name the service for `crm protect`; none if that command cannot change it.
    """
    public = sorted((each for each in sockets if not each.is_local), key=lambda each: (each.kind != UDP, each.port))
    has_address, ip = bool(ip), ip or "127.0.0.1"
    if protocol := next((each.protocol for each in public if each.protocol), None):
        what = f"a check that {protocol.question}"
        example = protocol.example.format(ip=ip, host=f"[{ip}]" if ":" in ip else ip)
    elif public and public[0].kind == TCP:
        what, example = "a check, which is a URL or a command", "CHECK"
    else:
        what, example = "a command that ends with 0 while it works", "COMMAND"
    if example == "COMMAND" and has_address:
        what += f", and that names {ip}"
    if not protect:
        return f"{what}, with the agent ServiceCheck:  crm ra info ServiceCheck"
    return f"{what}:  {command_line(('crm', 'protect', *protect, '--check', example))}"
