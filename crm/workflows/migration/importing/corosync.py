"""Reads corosync.conf: sections in braces and `key: value` lines. Supports versions 1 to 3, with or without a node
list.

The imported cluster has quorum in the same cases as the old one. votequorum(5) names options that exclude each other.
The import leaves out those that had no effect, and reports them.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any, Final

from crm.config import MAX_NODES
from crm.workflows.migration.importing.keywords import Remainder
from crm.workflows.migration.importing.result import (
    FoundNode,
    ImportResult,
    Input,
    Note,
    NotUnderstoodError,
    Place,
    Source,
)
from crm.workflows.migration.importing.tables.corosync import COROSYNC
from messaging.types import MAX_NODE_ID

TRUE: Final = frozenset(("yes", "1", "on", "true"))
DEFAULT_TOKEN_MS: Final = 3000  # of corosync 3
OLD_TOKEN_MS: Final = 1000  # of corosync 1
TOKEN_COEFFICIENT_MS: Final = 650
MAX_DEPTH: Final = 8
MAX_LINKS: Final = 8
MAX_PRIORITY: Final = 255
HEURISTICS_MS: Final = 30_000
HEURISTICS_TIMEOUT_MS: Final = 5000
"""corosync-qdevice's default time limit for a heuristic program. `HEURISTICS_MS` is the default between two runs."""
KEYS: Final = re.compile(r"(?<!\s)\s++(?=[\w.-]+:\s)")
"""Blanks before the next `key:` in a line."""
RING: Final = re.compile(r"ring(\d+)_addr")
CIB: Final = (
    "the resources are in Pacemaker's CIB: cibadmin -Q > cib.xml there, "
    "then here  crm configure load xml replace cib.xml"
)


@dataclass(slots=True)
class Section:
    """A section and its keys. `used` has the keys that a reader has translated."""

    name: str
    place: Place
    values: dict[str, str] = field(default_factory=dict)
    lines: dict[str, Place] = field(default_factory=dict)
    sections: list[Section] = field(default_factory=list)
    used: set[str] = field(default_factory=set)

    def all(self, name: str) -> Iterator[Section]:
        return (section for section in self.sections if section.name == name)

    def one(self, name: str) -> Section:
        """Return the section, or an empty one if it is missing."""
        return next(self.all(name), Section(name, self.place))

    def get(self, key: str, default: str = "") -> str:
        """Return a value and mark it as translated."""
        self.used.add(key)
        return self.values.get(key, default)

    def is_true(self, key: str) -> bool:
        return self.get(key, "no").lower() in TRUE

    def place_of(self, key: str) -> Place:
        return self.lines.get(key, self.place)

    def number(self, key: str, default: int) -> int:
        """Return a value. Raise NotUnderstoodError if it is not a number."""
        text = self.get(key, str(default))
        if not text.isdecimal():
            raise NotUnderstoodError(f"{self.place_of(key)}: {key} is {text!r}; expected a number")
        return int(text)


def parse(source: Source) -> Section:
    """Return the tree of sections. Raise NotUnderstoodError for the first invalid line."""
    root = Section("", Place(source.name))
    stack = [root]
    for number, text in _pieces(source.text):
        opened = re.fullmatch(r"([\w.-]+)\s*:?\s*\{", text)  # corosync accepts `interface: {`, too
        if opened:
            if len(stack) > MAX_DEPTH:
                raise NotUnderstoodError(f"{source.at(number)}: more than {MAX_DEPTH} sections inside one another")
            stack.append(Section(opened[1], source.at(number)))
            stack[-2].sections.append(stack[-1])
        elif text == "}":
            if len(stack) == 1:
                raise NotUnderstoodError(f"{source.at(number)}: '}}' ends no section")
            stack.pop()
        else:
            key, colon, value = text.partition(":")
            if not colon and len(stack) > 1:  # outside of all sections, corosync 1 ignores such a line
                raise NotUnderstoodError(f"{source.at(number)}: {text!r}; expected KEY: VALUE, SECTION {{ or }}")
            stack[-1].values[key.strip()] = value.strip()
            stack[-1].lines[key.strip()] = source.at(number)
    if len(stack) > 1:
        raise NotUnderstoodError(f"{stack[-1].place}: the section {stack[-1].name} is not closed")
    return root


def _pieces(text: str) -> Iterator[tuple[int, str]]:
    """Yield the parts of each line with its number: the beginning or end of a section, or a key with its value.

    Unlike corosync, accept several parts on one line, and ignore a comment after a value.
    """
    for number, line in enumerate(text.split("\n"), start=1):
        for piece in re.split(r"(?<=\{)|(?=\})|(?<=\})", re.sub(r"(^|\s)#.*", "", line)):
            # `node { name: a nodeid: 1 }` has several keys on a line.
            for part in KEYS.split(piece.strip()) if "{" in line else [piece.strip()]:
                if part:
                    yield number, part


def of_corosync_conf(source: Source) -> ImportResult:
    """Read a corosync.conf. Raise NotUnderstoodError, with the line, for an error in the file."""
    return _Conf(source, parse(source)).found()


class _Conf:
    def __init__(self, source: Source, root: Section) -> None:
        self.source = source
        self.root = root
        self.totem, self.quorum = root.one("totem"), root.one("quorum")
        self.notes: list[Note] = []
        self.places: dict[str, Place] = {}
        self.is_old = not any(root.one("nodelist").all("node"))
        """Whether the file has no list of nodes, as with corosync 1."""
        self.is_first = self.is_old and not (
            self.quorum.values.get("provider") == "corosync_votequorum"
            or any(key.startswith("crypto_") for key in self.totem.values)
        )
        """Whether the file is for corosync 1, which encrypts by default."""

    def note(self, place: Place, text: str, wants: Input | None = None) -> None:
        self.notes.append(Note(place, text, wants=wants))

    def found(self) -> ImportResult:
        """Return everything that the file contains."""
        nodes, ids = self._numbered(list(self._members() if self.is_old else self._nodes()))
        links = tuple(self._links(nodes))
        settings: dict[str, dict[str, Any]] = {"timers": {"deadtime_ms": self._deadtime(len(nodes))}}
        self.places["timers.deadtime_ms"] = self.totem.place_of("token")
        if self._is_encrypted():
            settings["cluster"] = {"encryption": "aes-256-gcm"}
            self.places["cluster.encryption"] = self.totem.place_of("secauth")
        device = self._device(ids)
        rules = self._rules(nodes, ids, has_device=bool(device))
        if rules:
            settings["quorum"] = rules
        if device:
            settings["quorum.tie_breaker"] = device
        watchdog = self.root.one("resources").get("watchdog_device")
        if watchdog.startswith("/"):
            settings["watchdog"] = {"device": watchdog}
            self.places["watchdog.device"] = self.root.one("resources").place_of("watchdog_device")
        self._services()
        name = self.totem.get("cluster_name")
        remainder = Remainder(COROSYNC)
        _report(self.root, "", remainder)
        notes = (*self.notes, *remainder.notes(), Note(Place(self.source.name), CIB, wants=Input.CIB))
        return ImportResult(name, nodes, settings, links, (), notes, self.places)

    # --- nodes and links ----------------------------------------------------------------------------------------------

    def _nodes(self) -> Iterator[FoundNode]:
        for position, node in enumerate(self.root.one("nodelist").all("node"), start=1):
            rings = sorted((int(match[1]), key) for key in node.values if (match := RING.fullmatch(key)))
            addresses = tuple(node.get(key) for _, key in rings)
            if not all(addresses) or not addresses:
                raise NotUnderstoodError(f"{node.place}: a node without ring0_addr, its address; add it")
            # Without a name, Pacemaker uses the host's name, which only that host knows.
            name = node.get("name")
            if not name:
                name = addresses[0] if not re.fullmatch(r"[\d.]+|.*:.*", addresses[0]) else f"node{position}"
                self.note(
                    node.place,
                    f"the node has no name; {name} is taken. It must be the name in the CIB (crm_node -l)",
                    Input.CIB,
                )
            number = node.number("nodeid", 0)
            yield FoundNode(name, addresses, node.number("quorum_votes", 1), number, node.place, number)

    def _members(self) -> Iterator[FoundNode]:
        """Yield the nodes of corosync 1. With `udpu`, each interface lists them as members, in the same order."""
        interfaces = list(self.totem.all("interface"))
        columns = [[member.get("memberaddr") for member in interface.all("member")] for interface in interfaces]
        for number, first in enumerate(columns[0] if columns else [], start=1):
            addresses = tuple(column[number - 1] for column in columns if len(column) == len(columns[0]))
            member = list(interfaces[0].all("member"))[number - 1]
            self.note(
                member.place,
                f"the member {first} has no name; node{number} is taken. It must be the name in the CIB (crm_node -l)",
                Input.CIB,
            )
            yield FoundNode(f"node{number}", addresses, place=member.place)

    def _numbered(self, nodes: list[FoundNode]) -> tuple[tuple[FoundNode, ...], dict[int, int]]:
        """Return the nodes with valid ids for Vigil, in the order of the old ids, and the new id for each old one."""
        if len(nodes) > MAX_NODES:
            raise NotUnderstoodError(f"{self.source.name}: {len(nodes)} nodes; a Vigil cluster has at most {MAX_NODES}")
        if all(node.id <= MAX_NODE_ID for node in nodes):
            return tuple(nodes), {node.id: node.id for node in nodes}
        order = sorted(nodes, key=lambda node: (node.id == 0, node.id))
        ids = {node.id: number for number, node in enumerate(order, start=1) if node.id}
        place = next(node.place for node in nodes if node.id > MAX_NODE_ID) or Place(self.source.name)
        self.note(
            place,
            f"nodeid: Vigil's ids go up to {MAX_NODE_ID}; the nodes become "
            f"{', '.join(f'{new} (was {old})' for old, new in ids.items())}. The CIB's nodes are found by their names",
        )
        return tuple(replace(node, id=ids.get(node.id, 0)) for node in nodes), ids

    def _links(self, nodes: tuple[FoundNode, ...]) -> Iterator[dict[str, Any]]:
        """Yield the links. They do not use corosync's ports, so both systems can run during a takeover."""
        interfaces: dict[int, Section] = {}
        for section in self.totem.all("interface"):
            ring = section.get("linknumber") or section.get("ringnumber", "0")
            if not ring.isdecimal() or int(ring) >= MAX_LINKS:
                self.note(
                    section.place, f"interface of link {ring}: left out; expected a number from 0 to {MAX_LINKS - 1}"
                )
                continue
            interfaces[int(ring)] = section
        transport = self.totem.get("transport", "udp" if self.is_old else "knet")
        passive = self.totem.values.get("link_mode", "passive") == "passive"
        width = max((len(node.addresses) for node in nodes), default=0)
        # The nodes may have ring0_addr and ring2_addr, which are the first two links here.
        rings = [
            int(match[1])
            for node in self.root.one("nodelist").sections
            for key in node.values
            if (match := RING.fullmatch(key))
        ]
        order = sorted(set(rings)) + sorted(set(interfaces) - set(rings))
        for number, index in enumerate(order):
            interface = interfaces.get(index, Section("interface", self.totem.place))
            self.places[f"links.{number + 1}"] = interface.place
            network = interface.get("bindnetaddr")
            ttl = (
                {"ttl": int(interface.get("ttl"))}
                if interface.get("ttl", "1") not in ("", "0", "1") and interface.get("ttl").isdecimal()
                else {}
            )
            if nodes and number >= width and network:
                self.note(
                    interface.place,
                    f"interface of ring {number}, {network}: the nodes' addresses there are in no file; "
                    f"give both:  --node NAME=ADDRESS,ADDRESS",
                    Input.ADDRESSES,
                )
            preference = interface.get("knet_link_priority") if transport == "knet" and passive else ""
            if transport != "udp":
                known = preference.isdecimal() and int(preference) <= MAX_PRIORITY
                yield {"mode": "unicast", **({"priority": int(preference)} if known else {})}
            elif interface.is_true("broadcast"):
                yield {"mode": "broadcast", **ttl}
            elif group := interface.get("mcastaddr"):
                yield {"mode": "multicast", "group": group, **ttl}
            else:
                yield {"mode": "unicast"}

    # --- timers and encryption ----------------------------------------------------------------------------------------

    def _deadtime(self, nodes: int) -> int:
        """Return the time after which corosync treats a silent node as lost: the token, plus an amount for each node
        beyond two.
        """
        token = self.totem.number("token", OLD_TOKEN_MS if self.is_old else DEFAULT_TOKEN_MS)
        more = self.totem.number("token_coefficient", TOKEN_COEFFICIENT_MS)
        return token + (0 if self.is_old else max(0, nodes - 2) * more)

    def _is_encrypted(self) -> bool:
        """Return whether messages are encrypted.

        `crypto_cipher` overrides `secauth`, which is on by default with corosync 1.
        """
        cipher = self.totem.get("crypto_cipher").lower()
        secauth = self.totem.get("secauth", "on" if self.is_first else "off").lower() in TRUE
        return cipher != "none" if cipher else secauth

    # --- quorum -------------------------------------------------------------------------------------------------------

    def _left_out(self, key: str, why: str) -> None:
        self.note(self.quorum.place_of(key), f"{key} is left out: {why}")

    def _rules(self, nodes: tuple[FoundNode, ...], ids: dict[int, int], *, has_device: bool) -> dict[str, Any]:
        """Return the settings for the section [quorum] of vigil.toml.

        These are the options that had an effect in corosync, and missing options whose default is different in Vigil.
        """
        quorum = self.quorum
        votes = sum(node.votes for node in nodes)
        given = quorum.number("expected_votes", votes)
        found: dict[str, Any] = {}
        for key in ("two_node", "wait_for_all", "last_man_standing", "auto_tie_breaker", "allow_downscale"):
            self.places[f"quorum.{key}"] = quorum.place_of(key)
            if quorum.is_true(key):
                found[key] = True
        window = quorum.number("last_man_standing_window", 10_000)
        chosen = quorum.get("auto_tie_breaker_node")
        if found.get("two_node"):
            others = {
                "the quorum device decides": has_device,
                "auto_tie_breaker decides": "auto_tie_breaker" in found,
                f"there are {len(nodes)} nodes": bool(nodes) and len(nodes) != 2,
                "it needs exactly 2 expected votes": bool(nodes) and (votes != 2 or given != 2),
            }
            why = next((why for why, holds in others.items() if holds), "")
            if why:
                del found["two_node"]
                self._left_out("two_node", why)
        for key in ("last_man_standing", "allow_downscale") if found.get("two_node") else ():
            if found.pop(key, False):
                self._left_out(key, "with two_node a single node has quorum anyway")
        needs = next((key for key in ("two_node", "last_man_standing") if key in found), "")
        if needs and "wait_for_all" in quorum.values and "wait_for_all" not in found:
            self.note(
                quorum.place_of("wait_for_all"),
                f"{needs} needs wait_for_all here: after a boot a node waits until it has seen the others",
            )
        if "last_man_standing" in found:
            found["last_man_standing_window_ms"] = window
        if "auto_tie_breaker" in found and chosen and chosen != "lowest":
            found["auto_tie_breaker_node"] = self._tie_nodes(chosen, ids)
        if (given > votes and nodes) or found.get("allow_downscale"):
            found["expected_votes"] = given
        elif given < votes:
            self._left_out(
                "expected_votes",
                f"{given} is less than the nodes' votes ({votes}), so that two halves could each have a majority",
            )
        if len(nodes) in (0, 2) and not has_device:
            # Without the option, a single remaining node has no quorum. Vigil's default for two nodes differs, and
            # --node may add nodes later.
            found.setdefault("two_node", False)
            if not found["two_node"] and "last_man_standing" not in found:
                found.setdefault("wait_for_all", False)
        if not needs and "wait_for_all" in quorum.values and len(nodes) in (0, 2):
            # The file sets the option, so Vigil's default for two nodes does not apply.
            found.setdefault("wait_for_all", False)
        return found

    def _tie_nodes(self, chosen: str, ids: dict[int, int]) -> str | list[int]:
        if chosen == "highest":
            return chosen
        numbers = [int(word) for word in chosen.split() if word.isdecimal()]
        unknown = [number for number in numbers if number not in ids]
        if unknown or not numbers:
            raise NotUnderstoodError(
                f"{self.quorum.place_of('auto_tie_breaker_node')}: auto_tie_breaker_node is {chosen!r}; "
                f"expected lowest, highest or ids of the nodes"
            )
        return [ids[number] for number in numbers]

    def _device(self, ids: dict[int, int]) -> dict[str, Any]:
        """Return the settings of the tie-breaker that replaces corosync's quorum device.

        With last_man_standing or auto_tie_breaker, corosync ignores a quorum device (votequorum(5)).
        """
        device = next(self.quorum.all("device"), None)
        if device is None:
            return {}
        if device.get("model") != "net":
            self.note(
                device.place,
                f"quorum device of model {device.get('model')!r}: not known, left out; see crm help guide/quorum",
            )
            return {}
        net = device.one("net")
        host, algorithm, prefer = net.get("host"), net.get("algorithm", "ffsplit"), net.get("tie_breaker", "lowest")
        if not host:
            raise NotUnderstoodError(f"{device.place}: the quorum device has no host")
        self.places["quorum.tie_breaker"] = device.place
        for rule in ("last_man_standing", "auto_tie_breaker"):
            if self.quorum.is_true(rule):
                self.note(
                    device.place,
                    f"the quorum device {host} is left out: corosync does not use one beside {rule} (votequorum(5)). "
                    f"For an arbiter remove {rule} and import again",
                )
                return {}
        self.note(
            device.place,
            f"the quorum device {host} becomes an arbiter: start vigil-arbiter there, "
            f"and put what `vigil-arbiter add` gives into /etc/vigil/arbiter.pem",
        )
        if prefer.isdecimal() and int(prefer) in (min(ids, default=0), max(ids, default=0)):
            prefer = "highest" if int(prefer) == max(ids) else "lowest"
        if prefer not in ("lowest", "highest"):
            self.note(
                net.place_of("tie_breaker"),
                f"tie_breaker {prefer}: an arbiter prefers the lowest or the highest id; lowest is taken",
            )
        return {
            "type": "arbiter",
            "address": host,
            "certificate": "/etc/vigil/arbiter.pem",
            "algorithm": "lms" if algorithm == "lms" else "ffsplit",
            **({"prefer": "highest"} if prefer == "highest" else {}),
            **self._heuristics(device),
        }

    def _heuristics(self, device: Section) -> dict[str, Any]:
        """Return the programs that must all succeed before a node may ask for the vote."""
        section = next(device.all("heuristics"), None)
        if section is None:
            return {}
        mode = section.get("mode", "off")
        interval = section.number("interval", HEURISTICS_MS)
        timeout = min(section.number("timeout", HEURISTICS_TIMEOUT_MS), interval)
        programs = [section.get(key) for key in section.values if key.startswith("exec_")]
        if not programs or mode not in ("on", "sync"):
            why = f"mode is {mode}" if programs else "they have no exec_NAME"
            self.note(section.place, f"heuristics: left out, since {why}")
            return {}
        self.note(
            section.place,
            f"heuristics: {len(programs)} of {len(programs)} programs must succeed on a node that asks for the "
            f"arbiter's vote; they run every {interval} ms",
        )
        each = {"score": 1, "interval_ms": interval, "timeout_ms": timeout, "tko": 1}
        return {"min_score": len(programs), "heuristics": [{"program": program, **each} for program in programs]}

    def _services(self) -> None:
        """Report plugins of corosync 1 other than Pacemaker."""
        for service in self.root.all("service"):
            service.get("ver")
            if service.get("name", "pacemaker") != "pacemaker":
                self.note(service.place, f"service {service.get('name')}: a plugin of corosync 1, left out")


def _report(section: Section, block: str, remainder: Remainder) -> None:
    """Report the keys and sections that no reader has translated."""
    for key, value in section.values.items():
        if key not in section.used:
            remainder.add(
                section.place_of(key),
                block,
                key,
                f"{key}: {value}" if value else key,
                of=f"section {section.name}" if section.name else "",
            )
    for inner in section.sections:
        known = COROSYNC.find(block, inner.name)
        if known is None or known.fate != "=":
            remainder.add(inner.place, block, inner.name, f"section {inner.name}")
        else:
            _report(inner, inner.name, remainder)
