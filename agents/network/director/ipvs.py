"""Converts the table of servers to commands for ipvsadm. The functions are pure; the balancer runs the commands.

Each change is only the difference to the kernel's table, so that connections to the other servers continue. By default,
IPVS silently drops the packets for a removed server until its connections expire, after 15 minutes for TCP. With
`SETTINGS` the kernel deletes these connections at the next packet, so that clients connect again
(Documentation/networking/ipvs-sysctl.rst).
"""

from collections.abc import Iterator, Mapping
from typing import Final

from agents.network.director.model import Forward, Real, Service, join

_FORWARD: Final = {Forward.NAT: "-m", Forward.DIRECT: "-g", Forward.TUNNEL: "-i"}
_PROTOCOL: Final = {"tcp": "-t", "udp": "-u", "sctp": "--sctp-service"}
SETTINGS: Final = ("expire_nodest_conn", "expire_quiescent_template")
"""Switches in /proc/sys/net/ipv4/vs.

The second one allows a client with persistence to leave a server with weight 0.
"""
Command = tuple[str, ...]


def begin(service: Service) -> Iterator[Command]:
    """Yield the commands for an empty virtual service.

    The first one removes an old service that may still be there, and may fail.
    """
    yield ("-D", *_virtual(service))
    yield define(service, exists=False)


def define(service: Service, *, exists: bool) -> Command:
    """Return the command that adds a virtual service, or corrects its settings."""
    persistence = ("-p", str(service.persistence_s)) if service.persistence_s else ()
    return ("-E" if exists else "-A", *_virtual(service), "-s", service.scheduler, *persistence)


def listing(service: Service) -> Command:
    return ("-ln", *_virtual(service))


def weights(listed: str) -> dict[str, int]:
    """Return the weight of each server in the output of `listing`, by address and port."""
    rows = (line.split() for line in listed.splitlines())
    return {row[1]: int(row[3]) for row in rows if row[:1] == ["->"] and row[3].isdigit()}


def fingerprint(listed: str) -> str:
    """Return the output of `listing` without the numbers of connections."""
    rows = (line.split() for line in listed.splitlines())
    return "\n".join(sorted(" ".join(row[:4] if row[:1] == ["->"] else row) for row in rows))


def change(service: Service, present: Mapping[str, int | None], wanted: tuple[Real, ...]) -> Iterator[Command]:
    """Yield the commands for a change. Servers are added before others are removed, so that one always answers.

    `present` has the `weights` in the kernel. A server with None is written again in any case.
    """
    new = {join(*service.reach(real)): real.weight for real in wanted}
    for where, weight in new.items():
        if present.get(where) != weight:
            verb = "-e" if where in present else "-a"
            yield (verb, *_virtual(service), "-r", where, _FORWARD[service.forward], "-w", str(weight))
    for where in present:
        if where not in new:
            yield ("-d", *_virtual(service), "-r", where)


def end(service: Service) -> Command:
    return ("-D", *_virtual(service))


def _virtual(service: Service) -> Command:
    return (_PROTOCOL[service.protocol], join(service.address, service.port))
