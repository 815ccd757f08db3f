"""Reads the files of Heartbeat 1 to 3 together: ha.cf, haresources and authkeys.

A line of haresources names the preferred node, and then the resources in the order of their start. A resource is an
address or `SCRIPT::ARGUMENT::...`. The script is in /etc/ha.d/resource.d, or else it is an init script. Many scripts in
resource.d only called an OCF agent, with arguments by position. The import uses that agent instead.
"""

import ipaddress
import re
import shlex
from collections.abc import Iterator, Sequence
from typing import Any, Final

from crm.workflows.migration.importing.keywords import Remainder
from crm.workflows.migration.importing.result import (
    FoundNode,
    ImportResult,
    Names,
    Note,
    NotUnderstoodError,
    Place,
    Source,
    address_agent,
    is_address,
    pairs,
    primitive,
)
from crm.workflows.migration.importing.tables.heartbeat import HARESOURCES, HEARTBEAT
from crm.workflows.migration.importing.texts import logical_lines

WRAPPED: Final[dict[str, tuple[str, ...]]] = {
    "AudibleAlarm": ("nodelist",),
    "Delay": ("startdelay", "stopdelay", "mondelay"),
    "Filesystem": ("device", "directory", "fstype", "options"),
    "ICP": ("driveid", "device"),
    "IPsrcaddr": ("ipaddress",),
    "LVM": ("volgrpname",),
    "LinuxSCSI": ("scsi",),
    "MailTo": ("email", "subject"),
    "Raid1": ("raidconf", "raiddev", "homehost"),
    "SendArp": ("ip", "nic"),
    "ServeRAID": ("serveraid", "mergegroup"),
    "WinPopup": ("hostfile",),
    "Xinetd": ("service",),
    "apache": ("configfile",),
    "ldirectord": ("configfile",),
    "portblock": ("protocol", "portno", "action"),
}
"""Scripts of resource.d that called an OCF agent, with the names of their arguments."""
ADDRESSES: Final = ("IPaddr", "IPaddr2", "IPv6addr")
PREFERENCE: Final = 100
STAYS: Final = 1000
REACHES: Final = 10_000
"""Score that a node gets for each ping node that it reaches. It replaces ipfail, and outweighs all preferences."""
DEADTIME_MS: Final = 30_000
DEADPING_MS: Final = 30_000
LOOK_S: Final = 5
"""Seconds between two checks of a ping node."""
DURATION: Final = re.compile(r"(\d+(?:\.\d+)?)\s*(ms|s|m|us)?")
UNITS: Final = {"us": 0.001, "ms": 1, "s": 1000, "m": 60_000, None: 1000}
YES: Final = frozenset(("yes", "on", "true", "1", "y", "respawn"))
NO: Final = frozenset(("no", "off", "false", "0", "n"))

OWN_PROGRAMS: Final = {
    "pingd": "use a clone of ocf:pacemaker:ping, which keeps the same node attribute",
    "dopd": "DRBD calls crm-fence-peer.9.sh in its place (handler fence-peer)",
    "ifcheckd": "use a clone of ocf:heartbeat:ethmonitor",
    "mgmtd": "it was for Heartbeat's window; `crm console` opens today's",
    "hbagent": "metrics and events are described in crm help guide/monitoring",
    **dict.fromkeys(
        ("ccm", "cib", "crmd", "lrmd", "stonithd", "attrd"), "it is a part of Heartbeat, and Vigil has its own"
    ),
}
"""Programs of Heartbeat that `respawn` started, with their replacements."""
CIB: Final = (
    "the resources are in Heartbeat's CIB: cibadmin -Q > cib.xml there (or /var/lib/heartbeat/crm/cib.xml), then here  "
    "crm configure load xml replace cib.xml"
)


def of_heartbeat(ha_cf: Sequence[Source], haresources: Sequence[Source], authkeys: Sequence[Source]) -> ImportResult:
    """Read all files of a cluster. Raise NotUnderstoodError, with the line, for an invalid value."""
    reader = _Heartbeat()
    for source in ha_cf:
        reader.main_file(source)
    for source in haresources:
        reader.resources(source)
    # The keys are not imported. They are shorter than Vigil's, and many people may have seen them over the years.
    for source in authkeys:
        reader.notes.append(Note(Place(source.name), "the keys are not taken over: crm cluster init makes new ones"))
    return reader.found()


class _Heartbeat:
    def __init__(self) -> None:
        self.names = Names()
        self.notes: list[Note] = []
        self.remainder = Remainder(HEARTBEAT)
        self.places: dict[str, Place] = {}
        self.nodes: dict[str, Place] = {}
        self.timers: dict[str, int] = {}
        self.pinged: dict[str, tuple[str, ...]] = {}  # targets of each ping node or group, by its name
        self.singles: list[str] = []
        self.groups: list[dict[str, Any]] = []
        self.links: list[dict[str, Any]] = []
        self.peers: dict[str, list[str]] = {}  # addresses of `ucast`, by interface
        self.failback = "legacy"
        self.deadping_ms = DEADPING_MS
        self.watchdog = ""
        self.own_crm = False
        self.ipfail: Place | None = None
        self.statements: list[str] = []
        self.defined: dict[str, tuple[Place, str]] = {}  # first place of each resource of haresources, with its line
        self.wholes: list[str] = []  # resources and groups, which move as a whole

    def note(self, place: Place, text: str) -> None:
        self.notes.append(Note(place, text))

    def say(self, name: str, place: Place, statement: str) -> None:
        """Add a statement, and store the line of the user's file that it comes from."""
        self.places[name] = place
        self.statements.append(statement)

    # --- ha.cf --------------------------------------------------------------------------------------------------------

    def main_file(self, source: Source) -> None:
        """Read ha.cf."""
        for line, text in logical_lines(source):
            directive, *rest = text.split(maxsplit=1)
            self._directive(source.at(line), directive, "".join(rest))

    def _directive(self, place: Place, directive: str, rest: str) -> None:
        words = rest.replace(",", " ").split()
        match directive:
            case "node":
                for name in words:
                    if re.fullmatch(r"[\w.-]+", name, re.ASCII) is None:
                        self.note(place, f"node {rest}: {name!r} is no name of a host; left out from there on")
                        break
                    self.nodes.setdefault(name, place)
            case "keepalive" | "warntime" | "deadtime" | "initdead":
                value = milliseconds(rest, place, directive)
                if self.timers.get(f"{directive}_ms", value) != value:
                    other = self.places[f"timers.{directive}_ms"]
                    self.note(place, f"{directive} {rest}: {other} has another value; this one counts")
                self.timers[f"{directive}_ms"] = value
                self.places[f"timers.{directive}_ms"] = place
            case "deadping":
                self.deadping_ms = milliseconds(rest, place, directive)
            case "ping" if words:
                self.singles += [word for word in words if word not in self.singles]
                self.pinged |= {word: (word,) for word in words}
                self.places["quorum.tie_breaker"] = place
            case "ping_group" if len(words) > 1:
                if words[0] not in self.pinged:
                    self.groups.append({"targets": words[1:], "need": "one"})
                self.pinged[words[0]] = tuple(words[1:])
                self.places["quorum.tie_breaker"] = place
            case "mcast" if len(words) >= 2:
                self._link(place, directive, rest, {"mode": "multicast", "group": words[1], "interface": words[0]})
            case "bcast" | "udp" if words:  # Heartbeat 0.4 called it udp
                for name in words:
                    self._link(place, "bcast", name, {"mode": "broadcast", "interface": name})
            case "ucast" if len(words) == 2:
                self._link(place, directive, words[0], {"mode": "unicast"})
                known = self.peers.setdefault(words[0], [])
                if words[1] not in known:
                    known.append(words[1])
                    self.note(
                        place,
                        f"ucast {rest}: {words[1]} is a node's address on {words[0]}: "
                        f"give it with --node NAME={words[1]}",
                    )
            case "auto_failback" | "nice_failback":
                self._failback(place, directive, rest.lower())
            case "watchdog" if rest:
                self.watchdog = rest
                self.places["watchdog.device"] = place
            case "crm" | "pacemaker":
                if rest.lower() in YES and not self.own_crm:
                    self.own_crm = True
                    self.note(place, f"{directive} {rest}: {CIB}")
            case "respawn":
                self._respawn(place, rest, words)
            case "stonith" | "stonith_host":
                kind = words[1] if directive == "stonith_host" and len(words) > 1 else "".join(words[:1]) or "TYPE"
                told = " ".join([*words[:2], "..."]) if len(words) > 2 else rest  # the rest has the device's password
                self.note(
                    place,
                    f"{directive} {told}: configure  primitive fence stonith:{kind} ...  (crm ra info stonith:{kind})",
                )
            case "serial":
                self.note(
                    place, f'the serial cable on {rest}: add a link with mode = "serial" (crm help reference/links)'
                )
            case _:
                self.remainder.add(place, "", directive, f"{directive} {rest}".strip())

    def _link(self, place: Place, directive: str, shown: str, link: dict[str, Any]) -> None:
        """Add a link, if it is new. `ucast` has a line for each node, and the user may pass the files of two nodes."""
        name = f"{directive} {shown}"
        if name not in self.places:
            self.places[name] = place
            self.places[f"links.{len(self.links) + 1}"] = place
            self.links.append(link)

    def _failback(self, place: Place, directive: str, value: str) -> None:
        if value not in (*YES, *NO, "legacy"):
            raise NotUnderstoodError(f"{place}: {directive} is {value!r}; expected on, off or legacy")
        # nice_failback, from Heartbeat 1.0, has the opposite meaning: it leaves resources where they are.
        self.failback = ("off" if value in YES else "on") if directive == "nice_failback" else value

    def _respawn(self, place: Place, rest: str, words: Sequence[str]) -> None:
        program = words[1] if len(words) > 1 else ""
        name = program.rpartition("/")[2]
        if name == "ipfail":
            self.ipfail = place
        elif name in OWN_PROGRAMS:
            self.note(place, f"respawn {rest}: {OWN_PROGRAMS[name]}")
        else:
            self.note(
                place,
                f"respawn {rest}: {program or 'the program'} was kept running by heartbeat: make a unit of it, "
                f"or a clone of ocf:heartbeat:anything",
            )

    def _timers(self) -> dict[str, int]:
        """Return timers that fit together.

        Users rely on deadtime, so timers that do not fit it get a value that follows from it.
        """
        timers = {"deadtime_ms": DEADTIME_MS} | self.timers
        dead = timers["deadtime_ms"]
        keepalive = timers.get("keepalive_ms", dead // 5)
        wrong = {
            "keepalive_ms": (3 * keepalive > dead, "at most a third of it"),
            "warntime_ms": (not keepalive < timers.get("warntime_ms", dead // 2) < dead, "between keepalive and it"),
            "initdead_ms": (timers.get("initdead_ms", dead) < dead, "no less than it"),
        }
        for name, (is_wrong, expected) in wrong.items():
            if name in timers and is_wrong:
                self.note(
                    self.places[f"timers.{name}"],
                    f"{name.removesuffix('_ms')} of {timers.pop(name)} ms: "
                    f"does not fit the deadtime of {dead} ms (expected {expected}); it follows from deadtime here",
                )
        return timers

    # --- haresources --------------------------------------------------------------------------------------------------

    def resources(self, source: Source) -> None:
        """Read haresources. Each line becomes a group that prefers its node.

        With `crm on`, Heartbeat does not use the file. Its resources may be in the CIB, too, and must not run twice.
        """
        if self.own_crm:
            self.note(
                Place(source.name),
                "left out: Heartbeat does not use this file with `crm` in ha.cf; the resources are in its CIB",
            )
            return
        for line, text in logical_lines(source):
            place = source.at(line)
            node, *resources = _words(text, place)
            if not resources:
                more = (
                    "; to continue the line before, end that one with \\" if re.search(r"::|^[\d.]+(/|$)", node) else ""
                )
                self.note(place, f"{node}: left out; expected NODE RESOURCE...{more}")
                continue
            members = [self._resource(resource, place) for resource in resources if self._is_new(resource, place, text)]
            if not members:
                continue
            whole = members[0]
            if len(members) > 1:
                whole = self.names.new(f"on-{node.partition('.')[0]}")
                self.say(whole, place, f"group {whole} {' '.join(members)}")
            self.wholes.append(whole)
            known = self._known(node, place)
            if known:
                name = self.names.new(f"{whole}-prefers")
                self.say(name, place, f"location {name} {whole} {PREFERENCE}: {known}")

    def _is_new(self, resource: str, place: Place, text: str) -> bool:
        """Return whether no other node's file has this resource. Twice in the cluster, it could run on two nodes.

        An address counts without its prefix and interface, which may differ. `text`: the whole line.
        """
        last = resource.rpartition("::")[2] if resource.partition("::")[0] in ADDRESSES else resource
        bare = last.partition("/")[0]
        key = bare if is_address(bare) else resource
        first, line = self.defined.setdefault(key, (place, text))
        if first.file == place.file:
            return True
        if line != text:
            self.note(place, f"{resource}: {first} has it, too; it is imported once")
        return False

    def _known(self, node: str, place: Place) -> str:
        """Return the node's name in ha.cf. Without ha.cf, haresources defines the nodes."""
        if node in self.nodes:
            return node
        if not any(self.links) and not self.timers:
            self.nodes[node] = place
            return node
        short = [name for name in self.nodes if name.partition(".")[0] == node.partition(".")[0]]
        if len(short) == 1:
            self.note(place, f"{node} is called {short[0]} in ha.cf, which is taken")
            return short[0]
        self.note(
            place,
            f"{node} is not a node of ha.cf ({', '.join(self.nodes) or 'it has none'}): these resources prefer no node",
        )
        return ""

    def _resource(self, text: str, place: Place) -> str:
        """Add a resource and return its id."""
        kind, *arguments = text.split("::")
        kind = next((name for name in ADDRESSES if name.lower() == kind.lower()), kind)
        # An IPv6 address contains colons itself.
        if kind in ADDRESSES or is_address(text.partition("/")[0]):
            return self._address(text.partition("::")[2] if kind in ADDRESSES else text, place)
        kind = kind.removeprefix("/etc/init.d/")
        if arguments == [""]:
            arguments = []
        name = self.names.new(kind)
        known = HARESOURCES.find("", kind)
        if kind in WRAPPED:
            parameters = WRAPPED[kind]
            if len(arguments) > len(parameters):
                raise NotUnderstoodError(
                    f"{place}: {kind} has {len(arguments)} arguments; expected at most {'::'.join(parameters)}"
                )
            operations = ("monitor interval=20s timeout=40s",) if kind == "Filesystem" else ("monitor interval=30s",)
            values = dict(zip(parameters, arguments, strict=False))
            self.say(name, place, primitive(name, f"ocf:heartbeat:{kind}", values, operations=operations))
        elif arguments:
            numbered = {str(number): argument for number, argument in enumerate(arguments, start=1)}
            advice = f"; {known.text}" if known else ""
            self.note(place, f"{kind} keeps its script in /etc/ha.d/resource.d{advice}")
            self.say(name, place, primitive(name, f"heartbeat:{kind}", numbered, operations=("monitor interval=30s",)))
        else:
            self.note(
                place,
                f"{kind} is taken for an init script; with a unit: systemd:{kind}, with a script of resource.d: "
                f"heartbeat:{kind}",
            )
            self.say(name, place, primitive(name, f"service:{kind}", {}, operations=("monitor interval=30s",)))
        return name

    def _address(self, text: str, place: Place) -> str:
        """Add an address and return its id.

        The text is `ADDRESS[/PREFIX[/INTERFACE[:ALIAS]][/BROADCAST]]`, with a prefix or a netmask.
        """
        address, *rest = text.split("/")
        if not is_address(address):
            raise NotUnderstoodError(f"{place}: {address!r} is no address")
        values = {"ip": address}
        for word in rest:
            if word.isdecimal():
                values["cidr_netmask"] = word
            elif is_address(word) and word.startswith("255.") and "cidr_netmask" not in values:
                values["cidr_netmask"] = str(ipaddress.ip_network(f"0.0.0.0/{word}", strict=False).prefixlen)
            elif is_address(word):
                values["broadcast"] = word
            elif word:
                values["nic"], _, values["iflabel"] = word.partition(":")
        name = self.names.new(f"ip-{address}")
        self.say(
            name,
            place,
            primitive(name, address_agent(values), values, operations=("monitor interval=10s timeout=20s",)),
        )
        return name

    # --- the result ---------------------------------------------------------------------------------------------------

    def _connectivity(self) -> Iterator[str]:
        """Yield statements that replace ipfail: resources move to the node that reaches more ping nodes."""
        place = self.ipfail
        if place is None:
            return
        if not self.pinged:
            self.note(place, "ipfail: there are no ping nodes, so it decided nothing")
            return
        if not self.wholes:
            self.note(
                place,
                "ipfail: the ping nodes become the tie-breaker; give haresources, too, "
                "so that resources move to the node that reaches them",
            )
            return
        for title, targets in self.pinged.items():
            name = self.names.new(f"reaches-{title}")
            self.places[f"{name}-check"] = place
            command = " || ".join(f"ping -q -c 1 -W 2 {shlex.quote(target)}" for target in targets)
            values = {
                "command": command,
                "attribute": name,
                "fall": str(max(1, round(self.deadping_ms / 1000 / LOOK_S))),
                "rise": "1",
            }
            yield primitive(
                f"{name}-check", "ocf:vigil:Check", values, operations=(f"monitor interval={LOOK_S}s timeout=20s",)
            )
            yield f"clone {name}-checks {name}-check"
            for whole in self.wholes:
                yield f"location {self.names.new(f'{whole}-{name}')} {whole} rule {REACHES}: {name} eq 1"

    def found(self) -> ImportResult:
        """Return everything that the files contain."""
        settings: dict[str, dict[str, Any]] = {}
        if self.links or self.timers:
            settings["timers"] = self._timers()
        if self.singles or self.groups:
            tie_breaker: dict[str, Any] = {"type": "ping"}
            if self.singles:
                tie_breaker["targets"] = self.singles
            if self.groups:
                tie_breaker["groups"] = self.groups
            settings["quorum.tie_breaker"] = tie_breaker
        if self.watchdog:
            settings["watchdog"] = {"device": self.watchdog}
        # With its own crm, Heartbeat had no haresources, and auto_failback had no effect.
        defaults = (
            ()
            if self.own_crm
            else (f"rsc_defaults {pairs({'resource-stickiness': str(STAYS if self.failback in NO else 0)})}",)
        )
        connected = tuple(self._connectivity())
        return ImportResult(
            nodes=tuple(FoundNode(name, place=place) for name, place in self.nodes.items()),
            settings=settings,
            links=tuple(self.links),
            statements=(*defaults, *self.statements, *connected),
            notes=(*dict.fromkeys(self.notes), *self.remainder.notes()),
            places=self.places,
        )


def milliseconds(text: str, place: Place, name: str) -> int:
    """Return a duration in milliseconds. A number without a unit means seconds."""
    match = DURATION.fullmatch(text.strip())
    if match is None:
        raise NotUnderstoodError(f"{place}: {name} is {text!r}; expected seconds, or a number with ms")
    return round(float(match[1]) * UNITS[match[2]])


def _words(text: str, place: Place) -> list[str]:
    try:
        return shlex.split(text)
    except ValueError as error:
        raise NotUnderstoodError(f"{place}: {error}") from None
