"""Test the network between this node and the others for `crm cluster doctor`, and say how to fix its problems.

`messaging.links.doctor` tries unicast, multicast, broadcast and TCP on every link in both directions. The daemons do
this while they run. Otherwise this command opens a session of its own. This module turns the findings into one table
for each link, and one sentence with the remedy for each finding that needs action.
"""

import asyncio
import socket
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from agents.common.process.waiting import poll
from crm.config.addresses import ip_address
from crm.shell.cluster.links import table
from crm.shell.session import LiveSession, ShellError
lazy from crm import config as configuration
lazy from messaging.config import from_document
lazy from messaging.errors import SetupError
lazy from messaging.links import doctor

LIMIT_S: Final = 30.0
POLL_S: Final = 0.5
_SIZES: Final = (9000, 1500, 1280, 576)
_WAYS: Final = ("unicast", "multicast", "broadcast")


def by_daemon(session: LiveSession) -> dict[str, Any]:
    """Let the running daemons test the network, and return their findings. Raise ShellError after `LIMIT_S` seconds."""
    session.call("links.try")
    for _ in poll(LIMIT_S, POLL_S):
        answer: dict[str, Any] = session.call("messaging.query", name="doctor")
        if not answer.get("busy"):
            return answer
    raise ShellError(f"trying the network has not ended within {LIMIT_S:.0f} s")


def alone(config: str, seconds: float, say: Callable[[str], None]) -> dict[str, Any]:
    """Test the network with a session of this command's own, for a node whose daemons do not run. Return the findings.

    Raise ShellError if the network cannot be tested.
    """
    heard: set[str] = set()

    def told(findings: dict[str, Any]) -> None:
        for link in findings["links"]:
            for peer in link["peers"]:
                if peer["here"] and peer["name"] not in heard:
                    heard.add(peer["name"])
                    say(f"{peer['name']} is there")

    try:
        loaded = from_document(configuration.load(config).to_document())
        return asyncio.run(doctor.try_alone(loaded, seconds, told))
    except configuration.ConfigError as error:
        raise ShellError(f"{config} cannot be used", tuple(str(error).splitlines())) from None
    except (SetupError, OSError) as error:
        raise ShellError(f"the network cannot be tested from {socket.gethostname()}: {error}") from None


def describe(findings: Mapping[str, Any]) -> tuple[list[str], bool]:
    """Return the lines to print, and whether everything that the cluster uses gets through."""
    lines: list[str] = []
    advice: list[str] = []
    for link in findings.get("links", []):
        if link["mode"] == "serial":
            lines += _line(link)
            advice += _line_advice(link)
            continue
        lines.append(f"link {link['number']}: {link['mode']}, {link['address']} port {link['port']}")
        peers = link["peers"]
        if not peers:
            lines.append("  there is no other node")
            continue
        rows = [["", *(peer["name"] for peer in peers)]]
        rows += [[f"UDP {way}", *(_both(peer, way) for peer in peers)] for way in link.get("ways", _WAYS)]
        rows.append(["TCP", *(_tcp(peer) for peer in peers)])
        rows.append(["largest packet", *(_largest(peer, link) for peer in peers)])
        rows.append([f"DSCP {link['dscp']}", *(_dscp(peer, link["dscp"]) for peer in peers)])
        lines += table(rows)
        advice += _advice(link)
    silent = {peer["name"] for link in findings.get("links", []) if link["mode"] != "serial" for peer in _silent(link)}
    advice = [*_silent_advice(findings.get("links", [])), *advice]
    if not findings.get("links"):
        lines.append("there is no link to try")
    for name, links in sorted((findings.get("others") or {}).items()):
        try:
            seen = [text for link in links for text in (_line_advice if link["mode"] == "serial" else _advice)(link)]
            advice += [f"seen from {name}: {text}" for text in (*_silent_advice(links, besides=silent, on=name), *seen)]
        except KeyError, TypeError:
            advice.append(
                f"{name} has found something that this command cannot read: is another version running there?"
            )
    lines.append("")
    lines += [f"! {text}" for text in advice] or ["all that the cluster uses gets through"]
    return lines, not advice


def _line(link: Mapping[str, Any]) -> list[str]:
    """Describe a serial line."""
    if not link["peers"]:
        return [f"link {link['number']}: serial, not at this node"]
    rows = [["", *(peer["name"] for peer in link["peers"])]]
    rows.append(["serial line", *(_both(peer, "serial") for peer in link["peers"])])
    return [f"link {link['number']}: serial, {link['address']} at {link['baud']} baud", *table(rows)]


def _line_advice(link: Mapping[str, Any]) -> Iterator[str]:
    number, device = link["number"], link["address"]
    if link["error"]:
        yield f"link {number}: {device} cannot be used: {link['error']}"
        return
    for peer in link["peers"]:
        state = _both(peer, "serial")
        if state == "nothing":
            yield (
                f"link {number}: nothing comes from {peer['name']} over {device}: "
                f"is a null-modem cable in both devices, does the other end use {link['baud']} baud "
                "too, and does nothing else read them (systemctl disable serial-getty@...)?"
            )
        elif state != "both ways":
            yield (
                f"link {number}: to {peer['name']} over {device}: {state}: "
                f"is one of the two data lines of the cable broken, or flow control on at one end?"
            )


def _both(peer: Mapping[str, Any], way: str) -> str:
    here = way in peer["here"]
    there = peer["there"]
    if there is None:
        return "arrives here; there: no word" if here else "nothing"
    return {
        (True, True): "both ways",
        (True, False): "only from there to here",
        (False, True): "only from here to there",
        (False, False): "does not get through",
    }[here, way in there]


def _tcp(peer: Mapping[str, Any]) -> str:
    return str(peer["tcp"] or "not tried")


def _largest(peer: Mapping[str, Any], link: Mapping[str, Any]) -> str:
    there = peer["there"]
    if there is None:
        return "-"
    passes = [size for size in _SIZES if f"size-{size}" in there]
    if not passes:
        return "less than 576 bytes"
    next_larger = min((size for size in _SIZES if size > passes[0]), default=0)
    beyond = " (own MTU)" if next_larger and link.get("interface_refuses") == next_larger else ""
    return f"{passes[0]} bytes{beyond}"


def _dscp(peer: Mapping[str, Any], wanted: int) -> str:
    there = [word for word in peer["there"] or () if word.startswith("dscp-")]
    if not there:
        return "-"
    return "kept" if f"dscp-{wanted}" in there else f"arrives as {there[0].removeprefix('dscp-')}"


def _advice(link: Mapping[str, Any]) -> Iterator[str]:
    number, port, mode = link["number"], link["port"], link["mode"]
    silent = [peer["name"] for peer in _silent(link)]
    heard = [peer for peer in link["peers"] if peer["name"] not in silent]
    for way in ("unicast", mode) if mode != "unicast" else ("unicast",):
        lame = [peer["name"] for peer in heard if _both(peer, way) != "both ways"]
        if not lame:
            continue
        if way == "unicast" and mode != "unicast" and not link["fallback"]:
            continue
        yield _remedy(link, way, lame)
    refused = [
        f"{peer['name']} ({_tcp(peer)})"
        for peer in link["peers"]
        if peer["name"] not in silent and _tcp(peer) != "connects"
    ]
    if refused:
        yield (
            f"link {number}: no TCP connection to {_names(refused)}: open TCP port {port} there, "
            f"and let the answers through; the messages of the cluster go over it"
        )
    yield from _size_advice(link, heard)
    changed = [peer["name"] for peer in heard if _dscp(peer, link["dscp"]).startswith("arrives")]
    if changed:
        yield (
            f"link {number}: the network changes the DSCP on the way to {_names(changed)}: "
            f"heartbeats get no priority there; let the switches trust "
            f"DSCP {link['dscp']} on these ports, or accept it"
        )


def _size_advice(link: Mapping[str, Any], heard: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    refused = link.get("interface_refuses") or 1 << 16
    for peer in heard:
        if peer["there"] is None or "unicast" not in peer["there"]:
            continue
        lost = [size for size in _SIZES if size <= 1500 and size < refused and f"size-{size}" not in peer["there"]]
        if lost:
            yield (
                f"link {link['number']}: packets of {min(lost)} bytes do not reach {peer['name']} in one piece, "
                f"although the interface here takes them: "
                "set the interface's MTU to what the path takes. The cluster gets along, but other programs may hang"
            )


def _silent(link: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the nodes with which neither packets nor TCP connections get through on this link."""
    return [peer for peer in link["peers"] if not peer["here"] and peer["there"] is None and not _reached(peer)]


def _silent_advice(
    links: Sequence[Mapping[str, Any]], besides: Collection[str] = (), on: str = "this node"
) -> Iterator[str]:
    """Yield one text for each silent node, with the checks that find the cause, the simplest first.

    `besides`: nodes to leave out, because they were named before. `on`: the node that hears nothing.
    """
    found: dict[str, list[tuple[Mapping[str, Any], Mapping[str, Any]]]] = {}
    for link in links:
        for peer in _silent(link) if link["mode"] != "serial" else ():
            if peer["name"] in besides:
                continue
            found.setdefault(peer["name"], []).append((link, peer))
    for name, places in found.items():
        where = " and ".join(f"link {link['number']}" for link, _ in places)
        ports = " and ".join(dict.fromkeys(f"UDP {link['port']} and TCP {link['port']}" for link, _ in places))
        address = places[0][1].get("address") or name
        yield (
            f"nothing comes from {name} ({where}). Try in this order:\n"
            f"{_name_step(places[0][1].get('address') or '', name, on)}"
            f"    ping {address}   no answer: {name} is off, or a cable, "
            f"an address or a netmask is wrong (ip address, on both nodes)\n"
            f"    on {name}: systemctl status vigild   not running: crm cluster start\n"
            f"    both are good: a firewall drops the packets. Open {ports} on all nodes, "
            f"and let the answers through (nft list ruleset)"
        )


def _name_step(address: str, name: str, on: str) -> str:
    """Return the check that a host name leads to the other node. Return "" for an address, which needs none."""
    if not address or ip_address(address) is not None:
        return ""
    return (
        f"    on {on}: getent ahosts {address}   must print an address that {name} has (on {name}: ip address). "
        f"If it prints another: correct "
        f"the line of {address} in /etc/hosts on {on}, then there: crm cluster restart\n"
        f"    on {name}: getent ahosts {address}   must begin with the same kind of address as on {on}. A node that "
        f"takes IPv6 never meets one that takes IPv4: write addresses instead of names into vigil.toml\n"
    )


def _reached(peer: Mapping[str, Any]) -> bool:
    return bool(peer["tcp"] == "connects")


def _remedy(link: Mapping[str, Any], way: str, names: Sequence[str]) -> str:
    number, port = link["number"], link["port"]
    if way == "unicast":
        return (
            f"link {number}: UDP unicast does not pass both ways to {_names(names)}: "
            f"open UDP port {port} in the firewalls of both ends "
            "(nft list ruleset shows them)"
        )
    instead = (
        "until then the cluster goes on by unicast packets there"
        if link["fallback"]
        else 'set fallback = "unicast" or mode = "unicast" for the link'
    )
    cause = (
        "switches with IGMP snooping need a querier, and firewalls must take IGMP and the group"
        if way == "multicast"
        else "the nodes must be in one subnet, and firewalls must take broadcasts"
    )
    return f"link {number}: {way} to {link['group']} does not pass both ways to {_names(names)}: {cause}; {instead}"


def _names(names: Sequence[str]) -> str:
    return ", ".join(names)
