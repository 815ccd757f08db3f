"""Translates each virtual server of keepalived.conf to a resource `ocf:vigil:Director` on the node with its address.

If keepalived's defaults differ from the Director's, the import writes them out: the scheduler wlc, status codes 200 to
299, five seconds for a connection. A command of MISC_CHECK that names its own server gets placeholders, since the
Director passes address and port to `check_script`.
"""

import ipaddress
import re
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from crm.workflows.migration.importing.blocks import Block
from crm.workflows.migration.importing.result import Names, Place, is_address, primitive

CHECKS: Final = {
    "HTTP_GET": "http",
    "SSL_GET": "https",
    "TCP_CHECK": "tcp",
    "SMTP_CHECK": "smtp",
    "MISC_CHECK": "script",
    "PING_CHECK": "ping",
    "UDP_CHECK": "udp",
    "DNS_CHECK": "dns",
}
OF_TCP: Final = frozenset(("http", "https", "tcp", "smtp"))
MAX_RANGE: Final = 256
"""Maximum number of addresses in one range of a virtual_server_group."""
STATUS: Final = "200-299"
PERSISTENCE_S: Final = "360"
"""Seconds that `persistence_timeout` stands for if it has no number."""


@dataclass(frozen=True, slots=True)
class Owner:
    """An address of a VRRP instance, and the resource or group that has it."""

    address: str
    resource: str
    nic: str


@dataclass(frozen=True, slots=True)
class _Service:
    """A virtual server. `endpoints` has its addresses and ports."""

    block: Block
    endpoints: tuple[tuple[str, str], ...]


class VirtualServers:
    """Translates the virtual servers in the files of all nodes. `statements` and `places` have the result."""

    def __init__(
        self, roots: Sequence[Block], owners: Sequence[Owner], names: Names, note: Callable[[Place, str], None]
    ) -> None:
        self.statements: list[str] = []
        self.places: dict[str, Place] = {}
        self._roots = roots
        self._owners = owners
        self._names = names
        self._note = note
        done: set[tuple[str, str]] = set()
        for root in roots:
            for block in root.all("virtual_server"):
                protocol = block.first("protocol")
                if (block.text, protocol) in done:
                    block.is_read = root is roots[0]  # the other files repeat the block, and differences are reported
                    continue
                done.add((block.text, protocol))
                endpoints = tuple(self._endpoints(block))
                if not endpoints:
                    block.take()  # another note already reports that it is left out
                for part in self._by_owner(endpoints):
                    self._director(_Service(block, part))

    # --- addresses ----------------------------------------------------------------------------------------------------

    def _endpoints(self, server: Block) -> Iterator[tuple[str, str]]:
        """Yield the addresses and ports of a virtual server."""
        words = list(server.words)
        if words[:1] == ["group"]:
            yield from self._listed(" ".join(words[1:]), server)
        elif words[:1] == ["fwmark"]:
            self._note(
                server.place,
                f"{server.whole}: a firewall mark; list the addresses and ports in `virtual` of an ocf:vigil:Director",
            )
        elif len(words) < 2 or not is_address(words[0]) or not words[1].isdecimal():
            self._note(server.place, f"{server.whole}: left out; expected virtual_server ADDRESS PORT")
        elif words[1] == "0":
            self._note(
                server.place,
                f"{server.whole}: all ports; left out. Configure an ocf:vigil:Director for each port, "
                f"with this address in `virtual`",
            )
        else:
            if words[2:]:
                self._note(
                    server.place, f"{server.whole}: {' '.join(words[2:])!r} is not in keepalived.conf(5), left out"
                )
            yield words[0], words[1]

    def _listed(self, name: str, server: Block) -> Iterator[tuple[str, str]]:
        """Yield the addresses and ports of a virtual_server_group."""
        groups = [block for root in self._roots for block in root.all("virtual_server_group") if block.text == name]
        if not groups:
            self._note(server.place, f"{server.whole}: there is no virtual_server_group {name}")
            return
        for line in groups[0].inside:
            line.take()
            addresses = list(_range(line.name))
            if line.name == "fwmark" or not addresses or not line.words or not line.words[0].isdecimal():
                self._note(
                    line.place,
                    f"{line.whole} of virtual_server_group {name}: left out; "
                    f"expected ADDRESS PORT (a range has at most {MAX_RANGE} addresses)",
                )
            else:
                yield from ((address, line.words[0]) for address in addresses)

    def _by_owner(self, endpoints: Sequence[tuple[str, str]]) -> list[tuple[tuple[str, str], ...]]:
        """Return groups of endpoints, one for each director.

        A group has one version of IP, and its addresses are on one node.
        """
        parts: dict[tuple[str, int], list[tuple[str, str]]] = {}
        for address, port in endpoints:
            owner = self._owner(address)
            parts.setdefault((owner.resource if owner else "", ipaddress.ip_address(address).version), []).append(
                (address, port)
            )
        return [tuple(part) for part in parts.values()]

    def _owner(self, address: str) -> Owner | None:
        return next(
            (owner for owner in self._owners if ipaddress.ip_address(owner.address) == ipaddress.ip_address(address)),
            None,
        )

    # --- the director -------------------------------------------------------------------------------------------------

    def _director(self, service: _Service) -> None:
        server = service.block
        address, port = service.endpoints[0]
        owner = self._owner(address)
        reals = [real for real in server.all("real_server") if self._is_server(real)]
        if not reals:
            self._note(server.place, f"{server.whole}: has no real_server, left out")
            return
        method = (server.first("lvs_method", "lb_kind") or "NAT").lower()
        if method != "nat":
            reals = list(self._with_port(reals, port))
        checks = self._checks(server, reals)
        sorry = server.one("sorry_server")
        values = {
            "virtual": " ".join(_endpoint(*each) for each in service.endpoints),
            "protocol": self._protocol(server, reals),
            "scheduler": server.first("lvs_sched", "lb_algo") or "wlc",
            "method": method,
            "nic": owner.nic if owner and method == "dr" else "",
            "persistence": self._persistence(server),
            "real_servers": " ".join(
                f"{_endpoint(*_words(each, port))}={each.first('weight') or '1'}" for each in reals
            ),
            "sorry_server": _endpoint(*_words(sorry, port)) if sorry and sorry.words else "",
            "check_interval": f"{server.first('delay_loop') or '60'}s",
            **checks,
            "notify": self._notify(reals),
        }
        self._quorum(server)
        name = self._names.new(f"director-{address}-{port}")
        self.places[name] = server.place
        self.statements.append(
            primitive(name, "ocf:vigil:Director", values, operations=("monitor interval=10s timeout=20s",))
        )
        # As in keepalived, every node has the table and checks the servers. So no client waits after the address has
        # moved.
        everywhere = self._names.new(f"{name}-everywhere")
        self.statements.append(f"clone {everywhere} {name}")
        if owner is None:
            self._note(
                server.place,
                f"{server.whole}: no vrrp_instance has {address}; so the cluster does not move this address, "
                f"and {name} runs on every node",
            )
        else:
            whole = owner.resource
            self.statements.append(f"colocation {self._names.new(f'{name}-with-address')} inf: {whole} {everywhere}")
            self.statements.append(f"order {self._names.new(f'{name}-before-address')} Optional: {everywhere} {whole}")
        if method == "dr":
            self._note(
                server.place,
                f"{server.whole}: the real servers need {address} on lo, as before (or ocf:vigil:RealServer, "
                f"where they are nodes of this cluster)",
            )

    def _with_port(self, reals: Sequence[Block], port: str) -> Iterator[Block]:
        """Yield the servers, each with the port of the virtual server. Without NAT, packets keep that port.

        The checks still connect to the port in the file.
        """
        known = set()
        for real in reals:
            address, own = _words(real, port)
            if address in known:
                self._note(
                    real.place, f"{real.whole}: left out; without NAT, packets to {address} keep the port {port}"
                )
                real.take()
                continue
            known.add(address)
            if own == port:
                yield real
                continue
            self._note(real.place, f"{real.whole}: without NAT, packets keep the port {port}; {own} is only checked")
            checks = []
            for line in real.inside:
                if line.name in CHECKS:
                    line.is_read = True
                    line = replace(line, inside=[Block("connect_port", (own,), line.place, is_read=True), *line.inside])
                checks.append(line)
            yield Block(real.name, (address, port), real.place, checks)

    def _is_server(self, real: Block) -> bool:
        if real.words and is_address(real.words[0]):
            return True
        self._note(real.place, f"{real.whole}: left out; expected real_server ADDRESS PORT")
        return False

    def _protocol(self, server: Block, reals: Sequence[Block]) -> str:
        """Return tcp or udp.

        Without `protocol`, keepalived 2 uses UDP and keepalived 1 uses TCP. The checks then show which one is meant.
        """
        if given := server.first("protocol").lower():
            return given
        kinds = {CHECKS[check.name] for real in reals for check in real.inside if check.name in CHECKS}
        taken = "tcp" if not kinds or kinds & OF_TCP else "udp"
        self._note(server.place, f"{server.whole}: has no `protocol`; {taken} is taken")
        return taken

    def _persistence(self, server: Block) -> str:
        line = server.one("persistence_timeout")
        return "" if line is None else next((word for word in line.words if word.isdecimal()), PERSISTENCE_S)

    def _quorum(self, server: Block) -> None:
        """Report rules about the number of servers, since the Director serves while one server is left."""
        for keyword in ("quorum", "hysteresis", "quorum_up", "quorum_down"):
            line = server.one(keyword)
            if line is not None and (keyword not in ("quorum", "hysteresis") or line.text not in ("0", "1")):
                self._note(
                    line.place,
                    f"{line.whole} of {server.whole}: the Director serves while one server is left. For a script, "
                    f"use its `notify`; "
                    "the event log tells when the last server is gone",
                )

    def _notify(self, reals: Sequence[Block]) -> str:
        """Return the command for `notify`, which gets `up` or `down` and the server.

        It combines keepalived's commands for each server.
        """
        commands: dict[tuple[str, str], str] = {}
        for real in reals:
            for change in ("up", "down"):
                line = real.one(f"notify_{change}")
                if line is not None and line.words:
                    commands[change, _endpoint(*_words(real, "*"))] = line.words[0]
        if not commands:
            return ""
        cases = []
        for change in ("up", "down"):
            own = {server: command for (which, server), command in commands.items() if which == change}
            if len(own) == len(reals) and len(set(own.values())) == 1:
                cases.append(f"{change},*) {next(iter(own.values()))} ;;")
            else:
                cases += [f"{change},{server}) {command} ;;" for server, command in own.items()]
        return f"sh -c {shlex.quote('case $1,$2 in ' + ' '.join(cases) + ' esac')} sh"

    # --- checks -------------------------------------------------------------------------------------------------------

    def _checks(self, server: Block, reals: Sequence[Block]) -> dict[str, str]:
        """Return the parameters for checks: one check for all servers, different checks, or none."""
        found = [self._checks_of(real, server) for real in reals]
        if all(len(checks) == 1 for checks in found) and all(checks[0]["check"] == "script" for checks in found):
            found = _dispatched(reals, found)
        if all(checks == found[0] for checks in found) and len(found[0]) <= 1:
            return found[0][0] if found[0] else {"check": "none"}
        entries = [
            f"{_endpoint(*_words(real, ''))} {_spelled(check)}"
            for real, checks in zip(reals, found, strict=True)
            for check in checks or [{"check": "none"}]
        ]
        return {"check": "none", "checks": "; ".join(entries)}

    def _checks_of(self, real: Block, server: Block) -> list[dict[str, str]]:
        """Return all checks of a real server, which must all succeed."""
        found: list[dict[str, str]] = []
        for check in real.all(*CHECKS):
            urls: list[Block | None] = [*check.all("url")]
            if not urls and CHECKS[check.name] in ("http", "https"):
                self._note(check.place, f"{check.name} of {real.whole}: has no url; ignored, as by keepalived")
                continue
            # SMTP_CHECK may have its ports in `host` blocks.
            for url in urls or [*check.all("host")] or [None]:
                values = self._check_of(check, url, real, server)
                if values not in found:
                    found.append(values)
        return found

    def _check_of(self, check: Block, url: Block | None, real: Block, server: Block) -> dict[str, str]:
        """Return one check with keepalived's defaults.

        Missing values come from the real server, or else from the virtual server.
        """
        kind = CHECKS[check.name]
        is_web = kind in ("http", "https")

        def said(*keywords: str) -> str:
            return check.first(*keywords) or real.first(*keywords) or server.first(*keywords)

        own_port = (url.first("connect_port") if url else "") or check.first("connect_port")
        for line in (*check.inside, *(url.inside if url else ())):
            line.is_read |= line.name == "connect_ip" and line.text == real.words[0]
        if kind in OF_TCP and not own_port and server.first("protocol").lower() in ("udp", "sctp"):
            own_port = _words(real, server.words[-1])[
                1
            ]  # the Director needs an explicit port for a TCP check of UDP or SCTP
        values = {"check": kind, "check_port": own_port}
        if is_web:
            text = url.value("regex") if url else ""
            digest = url.first("digest") if url else ""
            status = url.value("status_code") if url else ""
            values |= {
                "check_path": (url.first("path") if url else "") or "/",
                "check_host": (url.first("virtualhost") if url else "") or said("virtualhost"),
                "check_status": status or ("" if digest else STATUS),
                "check_text": text,
                "check_digest": digest,
            }
        if kind == "dns":
            values["check_path"] = f"{check.first('name') or '.'} {check.first('type') or 'SOA'}"
        if kind == "script":
            values["check_script"] = self._script(check, real)
            # Without misc_timeout, a slow command may run until the next check.
            values["check_timeout"] = _seconds(check.first("misc_timeout") or said("delay_loop") or "60")
            if check.one("misc_dynamic") is not None:
                values["check_weight"] = "true"
        else:
            values["check_timeout"] = _seconds(said("connect_timeout") or "5")
        retries = {"script": "0", "dns": "3"}.get(kind, "1")
        values["check_retries"] = (
            check.first("nb_get_retry", "retry") or real.first("retry") or server.first("retry") or retries
        )
        values["check_retry_delay"] = _seconds(said("delay_before_retry") or ("3" if is_web else "1"))
        return {key: value for key, value in values.items() if value}

    def _script(self, check: Block, real: Block) -> str:
        """Return the command for `check_script`.

        keepalived's commands name the server. `check_script` gets the address and port as arguments, so placeholders
        replace them.
        """
        line = check.one("misc_path")
        command = " ".join(line.words) if line else ""
        address, port = _words(real, "")
        command = re.sub(rf"(?<![\w.:]){re.escape(address)}(?![\w.])", '"$1"', command)
        if port and '"$1"' in command:
            command = re.sub(rf"(?<=[\s:]){re.escape(port)}(?!\S)", '"$2"', command)
        return f"sh -c {shlex.quote(command)} sh" if command else ""


def _dispatched(reals: Sequence[Block], found: list[list[dict[str, str]]]) -> list[list[dict[str, str]]]:
    """Combine the checks of all servers into one if only their commands differ. Otherwise return them unchanged.

    The combined command gets address and port as arguments, and chooses the server's own command by them.
    """
    if len({tuple((key, value) for key, value in checks[0].items() if key != "check_script") for checks in found}) > 1:
        return found
    commands = {
        ":".join(_words(real, "*")): checks[0].get("check_script", "")
        for real, checks in zip(reals, found, strict=True)
    }
    if len(set(commands.values())) == 1 or not all(commands.values()):
        return found
    cases = " ".join(f'{server}) {command} "$1" "$2" ;;' for server, command in commands.items())
    together = found[0][0] | {"check_script": f"sh -c {shlex.quote(f'case $1:$2 in {cases} esac')} sh"}
    return [[together] for _ in found]


def _words(server: Block, port: str) -> tuple[str, str]:
    """Return address and port of a server, with `port` if the file has none."""
    return server.words[0], server.words[1] if len(server.words) > 1 else port


def _endpoint(address: str, port: str) -> str:
    if not port:
        return address
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def _spelled(values: Mapping[str, str]) -> str:
    """Return parameters as words of one line, with quotes where needed."""
    return " ".join(f"{key}={shlex.quote(value)}" for key, value in values.items())


def _seconds(text: str) -> str:
    return f"{text}s" if text else ""


def _range(text: str) -> Iterator[str]:
    """Yield the addresses of `A`, `A-LAST`, `A-B` or `A/PREFIX`.

    Yields nothing for other text, or for too many addresses.
    """
    first, dash, last = text.partition("-")
    try:
        if "/" in text:
            network = ipaddress.ip_network(text, strict=False)
            if network.num_addresses <= MAX_RANGE:
                yield from map(str, network)
            return
        begin = ipaddress.ip_address(first)
        if dash:
            whole = last if re.search(r"[.:]", last) else re.sub(r"[0-9a-fA-F]+$", last, first)
            end = ipaddress.ip_address(whole)
        else:
            end = begin
    except ValueError:
        return
    if 0 <= int(end) - int(begin) < MAX_RANGE:
        yield from (str(begin + number) for number in range(int(end) - int(begin) + 1))
