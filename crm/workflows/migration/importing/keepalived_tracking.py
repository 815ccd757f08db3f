"""Translates the scripts, processes, files and interfaces that keepalived tracks.

Each tracked object becomes a node attribute, which a clone of ocf:vigil:Check updates. A `Track` says what a value of
that attribute means for one node. `keepalived_election` turns the tracks into location rules. All files
of a unit share one attribute, which a clone of ocf:vigil:TrackFile keeps.
"""

import math
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from agents.network.vrrp.settings import FAULT, NUMBER, OWNER
from crm.workflows.migration.importing.blocks import Block
from crm.workflows.migration.importing.keepalived_conf import (
    INTERFACE,
    Conf,
    Unit,
    address_lines,
    device,
    per_node,
    split_parameters,
)
from crm.workflows.migration.importing.keepalived_routes import route_lines
from crm.workflows.migration.importing.keepalived_scripts import user_of
from crm.workflows.migration.importing.keepalived_vmac import VirtualMacs
from crm.workflows.migration.importing.result import Place, primitive

DEFINITIONS: Final = {"track_script": "vrrp_script", "track_process": "vrrp_track_process"}
LINK_INTERVAL_S: Final = 2
MIN_SCRIPT_S: Final = 5
"""Shortest time limit in seconds for a script without `timeout`.

keepalived fails a script that still runs when the next run is due, often after 1 s. That is too short on a busy node.
"""


@dataclass(frozen=True, slots=True)
class Check:
    """The names of a node attribute, and of the primitive and the clone that update it."""

    attribute: str
    primitive: str
    clone: str


@dataclass(frozen=True, slots=True)
class Track:
    """While `check` has the result `when`, `weight` is added to the priority. The weight 0 means the state FAULT.

    `link`: the interface, if the check is for a link. `implied`: no line asks for it. With the result `NUMBER`,
    the attribute itself is added.
    """

    check: Check
    when: int | str
    weight: int
    link: str = ""
    implied: bool = False

    @property
    def effect(self) -> str:
        """The end of its word for ocf:vigil:Notify and ocf:vigil:VRRP."""
        return f"{self.when}:{'add' if self.when == NUMBER else self.weight or 'fault'}"


Tracks = Mapping[str, tuple[Track, ...]]
"""The tracks of each node."""


class Tracking:
    """Adds the checks for tracked objects. All instances share them."""

    def __init__(self, conf: Conf, units: Sequence[Unit], deadtime_ms: int, macs: Mapping[str, VirtualMacs]) -> None:
        self.macs = macs
        self.conf = conf
        self.units = units
        self.deadtime_ms = deadtime_ms
        self.checks: dict[tuple[str, str], Check] = {}  # by the kind and the name of the object

    def of(self, unit: Unit) -> Tracks:
        """Return what each node tracks. Often only the file of the preferred node tracks something."""
        files = self._files(unit)
        return {node: self._on(node, unit) + files.get(node, ()) for node in unit.priorities}

    def _files(self, unit: Unit) -> Tracks:
        """Add the clone that reads the unit's files, and return its tracks."""
        tracked = {node: found for node in unit.priorities if (found := dict(self._tracked_files(node, unit)))}
        if not tracked:
            return {}
        name = self.conf.names.new(f"{unit.title}-files")
        check = Check(name, self.conf.names.new(f"{name}-check"), self.conf.names.new(f"{name}-checks"))
        # Each node needs a result for the rule that waits for all checks.
        idle = {file.node: {"files": "0 /dev/null"} for file in self.conf.files}
        shared, rules = split_parameters(idle | {node: _file_parameters(each) for node, each in tracked.items()})
        values, monitor = {"attribute": name, **shared}, ("monitor interval=5s timeout=20s",)
        statement = primitive(check.primitive, "ocf:vigil:TrackFile", values, operations=monitor)
        self.conf.say(check.primitive, unit.place, statement + rules)
        self.conf.say(check.clone, unit.place, f"clone {check.clone} {check.primitive}")
        fault, number = Track(check, FAULT, 0), Track(check, NUMBER, 1)
        return {
            node: (fault, number) if any(int(weight) for weight, _ in files.values()) else (fault,)
            for node, files in tracked.items()
        }

    def _tracked_files(self, node: str, unit: Unit) -> Iterator[tuple[str, tuple[str, Block]]]:
        """Yield the name of each file that counts on a node, with its weight and definition."""
        for block in (*(each.blocks[node] for each in unit.on(node)), *filter(None, [unit.groups.get(node)])):
            for line in (line for lines in block.all("track_file") for line in lines.inside):
                defined = self._defined("vrrp_track_file", line.name) | self._defined("track_file", line.name)
                weight, reverse = _weight(line, defined.get(node))
                if weight == 1 and _why_no_weights(node, unit, block):
                    weight = 0  # keepalived 2.2.7 keeps a file with the default weight there, as a cause of faults.
                if node not in defined:
                    problem = f"there is no track_file {line.name}"
                elif not re.fullmatch(r"/[^;\s]+( [^;\s]+)*", defined[node].value("file")):
                    problem = "expected `file` with an absolute path without a semicolon; left out"
                elif weight and (why := _why_no_weights(node, unit, block)):
                    problem = f"keepalived ignores its weight on {node}, {why}; it has no effect here either"
                else:
                    yield line.name, (str((-weight or "-0") if reverse else weight), defined[node])
                    continue
                self.conf.note(line.place, f"{line.whole} of track_file: {problem}")

    def _on(self, node: str, unit: Unit) -> tuple[Track, ...]:
        group = unit.groups.get(node)
        found: list[Track] = []
        for instance in unit.on(node):
            found += self._needed_links(node, instance.blocks[node])
            found += self._listed(node, unit, instance.blocks[node])
        if group is not None:
            found += self._listed(node, unit, group)
        # The instances of a group often track the same object. It counts once.
        return tuple({(each.check, each.when, not each.weight): each for each in found}.values())

    def _needed_links(self, node: str, instance: Block) -> Iterator[Track]:
        """Yield the links that keepalived tracks unasked: that of the instance, and those of addresses and routes."""
        own = _own_interface(instance)
        lines = address_lines(instance) + [each for each in route_lines(instance) if "nexthop" not in each.words]
        devices = [
            self.macs[node].link(device(line).partition(":")[0]) for line in lines if "no_track" not in line.words
        ]
        untracked = own if instance.one("dont_track_primary") else ""
        for nic in (own, *devices):
            if nic != untracked and INTERFACE.fullmatch(nic):
                yield Track(self._link(nic, instance.place), 0, 0, nic, implied=True)

    def _listed(self, node: str, unit: Unit, block: Block) -> Iterator[Track]:
        """Yield the tracks of the lines in an instance or a sync group."""
        for lines in block.all(*DEFINITIONS, "track_interface"):
            for line in lines.inside:
                kind = DEFINITIONS.get(lines.name, "")
                definition = self._defined(kind, line.name).get(node) if kind else None
                weight, reverse = _weight(line, definition)
                if kind and definition is None:
                    problem = f"there is no {kind} {line.name}"
                elif not kind and not INTERFACE.fullmatch(line.name):
                    problem = f"{line.name!r} is no interface, left out"
                elif not kind and line.name == _own_interface(block) and (weight or block.one("dont_track_primary")):
                    problem = f"{line.name} is the instance's own interface; ignored, as by keepalived"
                elif weight and (why := _why_no_weights(node, unit, block)):
                    problem = f"keepalived ignores its weight on {node}, {why}; it has no effect here either"
                    if definition is not None:
                        definition.take()
                else:
                    nic = self.macs[node].link(line.name)
                    check = self._object(lines.name, line.name) if kind else self._link(nic, line.place)
                    when = int(weight > 0 if weight else reverse)
                    yield Track(check, when, -weight if reverse else weight, "" if kind else nic)
                    continue
                self.conf.note(line.place, f"{line.whole} of {lines.name}: {problem}")

    def _defined(self, kind: str, name: str) -> dict[str, Block]:
        """Return all definitions of a name in the files, by node."""
        found = {}
        for file in self.conf.files:
            for block in file.root.inside:
                if block.name == kind and block.text == name:
                    block.is_read = True
                    found[file.node] = block
        return found

    def _object(self, keyword: str, name: str) -> Check:
        """Return the check for a script or a process. Its command runs only on the nodes that track it."""
        blocks = {
            node: block
            for node, block in self._defined(DEFINITIONS[keyword], name).items()
            if self._counts(node, keyword, block)
        }
        first = next(iter(blocks.values()))
        interval = first.first("interval") or "1"
        values = {
            node: self._script(node, block, interval) if keyword == "track_script" else {"command": _search(block)}
            for node, block in blocks.items()
        }
        commands = {node: each.pop("command") for node, each in values.items()}
        commands |= {file.node: "true" for file in self.conf.files if file.node not in commands}
        return self.check((keyword, name), per_node(commands), interval, first.place, values)

    def _counts(self, node: str, keyword: str, definition: Block) -> bool:
        """Return whether the node tracks an object with a line that keepalived does not ignore."""
        return any(
            not (_weight(line, definition)[0] and _why_no_weights(node, unit, block))
            for unit in self.units
            if unit.on(node)
            for block in (*(each.blocks[node] for each in unit.on(node)), *filter(None, [unit.groups.get(node)]))
            for lines in block.all(keyword)
            for line in lines.inside
            if line.name == definition.text
        )

    def _script(self, node: str, block: Block, interval: str) -> dict[str, str]:
        """Return the parameters for a `vrrp_script`."""
        command = block.value("script")
        if re.search(r"[|;&<>`$]", re.sub(r"'[^']*'|\"[^\"]*\"", "", command)):
            text = "has syntax of a shell. Vigil gives the line to a shell, and keepalived may not; compare the results"
            self.conf.note(block.place, f"the script of {block.whole} {text}")
        if re.search(r"/dev/(tcp|udp)/|\[\[ |&>", command) and not re.match(r"(/(usr/)?bin/)?bash ", command):
            command = f"bash -c {shlex.quote(command)}"  # sh is not bash on every system
        return {
            "command": command,
            "fall": block.first("fall") or "1",
            "rise": block.first("rise") or "1",
            "timeout": block.first("timeout") or str(max(int(interval), MIN_SCRIPT_S)),
            "user": user_of(self.conf, node, block.value("user").split()),
        }

    def _link(self, nic: str, place: Place) -> Check:
        """Return the check of a link. A missing interface is a result like any other, and no failure of a resource."""
        command = f"ip -o link show dev {nic} | grep -q LOWER_UP"
        # A node whose cable is back must first listen for the others, as in VRRP. Otherwise it takes the addresses
        # while it is still alone.
        has_vrrp = any(_own_interface(block) == nic for each in self.conf.instances for block in each.blocks.values())
        rise = {"rise": str(1 + math.ceil(self.deadtime_ms / 1000 / LINK_INTERVAL_S))} if has_vrrp else {}
        more = {file.node: {"link": nic, **rise} for file in self.conf.files}
        return self.check(("track_interface", f"link-{nic}"), command, str(LINK_INTERVAL_S), place, more)

    def check(
        self,
        key: tuple[str, str],
        command: str,
        interval: str,
        place: Place,
        more: Mapping[str, Mapping[str, str]] | None = None,
    ) -> Check:
        """Return the check with this kind and name, and add it if it is new. `more`: further parameters by node."""
        if key not in self.checks:
            name = self.conf.names.new(key[1])
            check = Check(name, self.conf.names.new(f"{name}-check"), self.conf.names.new(f"{name}-checks"))
            self.checks[key] = check
            more = more or {"": {}}
            shared, rules = split_parameters(more)
            # The agent gives its command at most four fifths of the operation's time.
            longest = max(float(each.get("timeout", 0)) for each in more.values())
            seconds = round(max(20, longest + 10, longest * 5 / 4 + 1))
            operations = [f"start timeout={seconds}s"] if seconds > 20 else []
            operations.append(f"monitor interval={interval}s timeout={seconds}s")
            values = {"command": command, "attribute": name, **shared}
            statement = primitive(check.primitive, "ocf:vigil:Check", values, operations=operations)
            self.conf.say(check.primitive, place, statement + rules)
            self.conf.say(check.clone, place, f"clone {check.clone} {check.primitive}")
        return self.checks[key]


def _file_parameters(files: Mapping[str, tuple[str, Block]]) -> dict[str, str]:
    """Return the parameters of ocf:vigil:TrackFile for weights and their definitions."""
    found: dict[str, list[str]] = {"files": [], "initial": [], "overwrite": []}
    for weight, definition in files.values():
        path = definition.value("file")
        found["files"].append(f"{weight} {path}")
        if first := definition.one("init_file"):
            value = next((int(each) for each in first.words if re.fullmatch(r"[+-]?[0-9]{1,10}", each)), 0)
            found["overwrite" if "overwrite" in first.words else "initial"].append(f"{value} {path}")
    return {name: "; ".join(entries) for name, entries in found.items()}


def _why_no_weights(node: str, unit: Unit, block: Block) -> str:
    """Return why keepalived ignores the block's lines that have a weight; empty if they count."""
    if unit.priorities[node] == OWNER:
        return f"which has priority {OWNER}"
    group = unit.groups.get(node, block)
    if group is block or group.one("sync_group_tracking_weight", "global_tracking"):
        return ""
    return "because the instance is in a sync group"


def _own_interface(instance: Block) -> str:
    return instance.first("interface").partition(":")[0]


def _search(process: Block) -> str:
    """Return the command for a `vrrp_track_process`. The kernel stores only the first 15 bytes of a process name."""
    words = shlex.split(process.value("process", default=process.text)) or [process.text]
    least, most = process.first("quorum") or "1", process.first("quorum_max")
    if process.one("full_command") is not None or len(words) > 1:
        command = f"pgrep -f {shlex.quote('^' + re.escape(' '.join(words)))}"
    else:
        command = f"pgrep -x {shlex.quote(words[0].rpartition('/')[2][:15])}"
    if least != "1" or most:
        command = f'n=$({command} | wc -l); [ "$n" -ge {least} ]' + (f' && [ "$n" -le {most} ]' if most else "")
    return command


def _weight(line: Block, definition: Block | None) -> tuple[int, bool]:
    """Return the weight, and whether `reverse` follows it. The line of the list overrides the definition."""
    own = line.words[line.words.index("weight") + 1 :] if "weight" in line.words else ()
    for words in (own, definition.value("weight").split() if definition else ()):
        if words and re.fullmatch(r"[+-]?\d+", words[0]):
            return int(words[0]), "reverse" in words[1:]
    return int(definition is not None and definition.name != "vrrp_script"), False
