"""Translates the scripts, processes and interfaces that keepalived tracks.

Each tracked object becomes a node attribute, which a clone updates, and a location rule. The rule subtracts the
instance's weight from the node's score while the attribute reports a failure.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping
from typing import Final

from crm.shell.importing.blocks import Block
from crm.shell.importing.found import (
    Place,
    link_monitor,
    primitive,
)
from crm.shell.importing.keepalived_conf import INTERFACE, Conf, Instance, per_node

OWNER: Final = "255"
"""Priority of a node that owns the address (RFC 9568). keepalived never lowers it."""
LINK_DOWN: Final = -100_000
"""Score of a node whose link is down. It outweighs every priority and stickiness."""
MIN_SCRIPT_S: Final = 5
"""Shortest time limit in seconds for a script without `timeout`.

keepalived fails a script that still runs when the next run is due, often after 1 s. That is too short on a busy node.
"""


class Tracking:
    """Adds the statements for tracked objects. In its methods, `whole` is the resource or group of the addresses."""

    def __init__(self, conf: Conf) -> None:
        self.conf = conf
        self.tracked: dict[str, str] = {}  # node attribute for each tracked object

    def own_link(self, instance: Instance, whole: str) -> None:
        """Move the addresses when the link of the instance's own interface is down, unless `dont_track_primary`
        is set.
        """
        nics = {node: block.first("interface").partition(":")[0] for node, block in instance.blocks.items()}
        tracked = [
            line.name for block in instance.block.inside if block.name == "track_interface" for line in block.inside
        ]
        if instance.has("dont_track_primary") or not all(INTERFACE.fullmatch(nic) for nic in nics.values()):
            return
        if len(set(nics.values())) == 1:
            nic = next(iter(nics.values()))
            if nic not in tracked:
                self._rule(whole, self._interface(nic, instance.block.place), str(LINK_DOWN), 0, instance.block.place)
            return
        looks = {node: _carrier(nic) for node, nic in nics.items()}
        attribute = self._command(
            f"link-{instance.name}", per_node(looks, "$(crm_node -n)"), "2", {}, instance.block.place
        )
        self._rule(whole, attribute, str(LINK_DOWN), 0, instance.block.place)

    def add(self, blocks: Mapping[str, Block], whole: str, *, alone: bool) -> None:
        """Add the tracking of an instance or a sync group. `blocks` has its block in the file of each node.

        Often only the file of the preferred node tracks something. The check then has no effect on the other nodes. In
        a group, an instance's own weights count as 0 (keepalived.conf(5)).
        """
        kinds = (
            ("track_script", "vrrp_script", self._check),
            ("track_process", "vrrp_track_process", self._process),
        )
        for keyword, defined, made in kinds:
            for line, nodes in self._tracked_lines(blocks, keyword):
                known = {node: block for node, block in self._defined(defined, line.name).items() if node in nodes}
                if not known:
                    self.conf.note(line.place, f"{line.whole} of {keyword}: there is no {defined} {line.name}")
                    continue
                default = 0 if keyword == "track_script" else 1
                weight = _weight(line, next(iter(known.values())), default=default)
                neutral = "false" if _when(weight, alone=alone) else "true"
                others = {node: neutral for node in blocks if node not in known}
                owner = next((node for node in nodes if blocks[node].first("priority") == OWNER), "")
                if owner and weight[0] and alone:
                    self.conf.note(
                        line.place,
                        f"{line.whole} of {keyword}: keepalived ignores its weight on {owner}, "
                        f"which has priority {OWNER}; here it counts",
                    )
                self._weighted(whole, line, made(line.name, known, others), weight, alone=alone)
        for line, nodes in self._tracked_lines(blocks, "track_interface"):
            if not INTERFACE.fullmatch(line.name):
                self.conf.note(line.place, f"{line.whole} of track_interface: {line.name!r} is no interface, left out")
                continue
            weight, block = _weight(line), blocks[nodes[0]]
            if line.name == block.first("interface").partition(":")[0] and (
                weight[0] or block.one("dont_track_primary")
            ):
                self.conf.note(
                    line.place,
                    f"{line.whole} of track_interface: {line.name} is the instance's own interface; ignored, "
                    f"as by keepalived",
                )
                if block.one("dont_track_primary"):
                    continue
                weight = (0, False)
            if len(nodes) == len(blocks):
                attribute = self._interface(line.name, line.place)
            else:
                neutral = "false" if _when(weight, alone=alone) else "true"
                looks = {node: _carrier(line.name) if node in nodes else neutral for node in blocks}
                attribute = self._command(f"link-{line.name}", per_node(looks, "$(crm_node -n)"), "2", {}, line.place)
            self._weighted(whole, line, attribute, weight, alone=alone)

    def _tracked_lines(self, blocks: Mapping[str, Block], keyword: str) -> Iterator[tuple[Block, list[str]]]:
        """Yield each tracked object with the nodes whose files track it. Report different weights."""
        found: dict[str, tuple[Block, list[str]]] = {}
        for node, block in blocks.items():
            for line in (line for lines in block.all(keyword) for line in lines.inside):
                first, nodes = found.setdefault(line.name, (line, []))
                if node not in nodes:
                    nodes.append(node)
                if line.words != first.words:
                    self.conf.remainder.differs(line.place, line.whole, first.place, first.whole)
        yield from found.values()

    def _weighted(self, whole: str, line: Block, attribute: str, weight: tuple[int, bool], *, alone: bool) -> None:
        """Add the rule for a tracked object.

        With weight 0, a failure means the state FAULT, in which a node has no address. Any other weight changes the
        priority.
        """
        number, reverse = weight if alone else (0, weight[1])
        when = _when(weight, alone=alone)
        score = "-inf" if number == 0 else str(-number if reverse else number)
        self._rule(whole, attribute, score, when, line.place)

    def _rule(self, whole: str, attribute: str, score: str, when: int, place: Place) -> None:
        statement = f"{whole} rule {score}: {attribute} eq {when}"
        if not any(other.endswith(f" {statement}") for other in self.conf.statements):
            name = self.conf.names.new(f"{whole}-{attribute}")
            self.conf.say(name, place, f"location {name} {statement}")

    def _defined(self, kind: str, name: str) -> dict[str, Block]:
        """Return all definitions of a name in the files, by node."""
        found = {}
        for file in self.conf.files:
            for block in file.root.inside:
                if block.name == kind and block.text == name:
                    block.is_read = True
                    found[file.node] = block
        return found

    def _check(self, name: str, blocks: Mapping[str, Block], others: dict[str, str]) -> str:
        """Return the node attribute for a `vrrp_script`. `others` has the commands of the nodes without it."""
        first = next(iter(blocks.values()))
        commands = {node: block.value("script") for node, block in blocks.items()} | others
        interval = first.first("interval") or "1"
        timing = {
            "fall": first.first("fall") or "1",
            "rise": first.first("rise") or "1",
            "timeout": first.first("timeout") or str(max(int(interval), MIN_SCRIPT_S)),
        }
        return self._command(name, per_node(commands, "$(crm_node -n)"), interval, timing, first.place)

    def _process(self, name: str, blocks: Mapping[str, Block], others: dict[str, str]) -> str:
        """Return the node attribute for a `vrrp_track_process`. `others` has the commands of the nodes without it.

        The kernel stores only the first 15 bytes of a process name.
        """
        first = next(iter(blocks.values()))
        words = shlex.split(first.value("process", default=name)) or [name]
        least, most = first.first("quorum") or "1", first.first("quorum_max")
        if first.one("full_command") is not None or len(words) > 1:
            command = f"pgrep -f {shlex.quote('^' + re.escape(' '.join(words)))}"
        else:
            command = f"pgrep -x {shlex.quote(words[0].rpartition('/')[2][:15])}"
        if least != "1" or most:
            command = f'n=$({command} | wc -l); [ "$n" -ge {least} ]' + (f' && [ "$n" -le {most} ]' if most else "")
        commands = dict.fromkeys(blocks, command) | others
        return self._command(name, per_node(commands, "$(crm_node -n)"), "1", {}, first.place)

    def _command(self, title: str, command: str, interval: str, timing: Mapping[str, str], place: Place) -> str:
        """Return the node attribute that a clone of the command updates."""
        # Two instances may track the same object on different nodes, with a command for each.
        key = f"{title} {command}"
        if key not in self.tracked:
            name = self.conf.names.new(title)
            self.tracked[key] = name
            limit = timing.get("timeout", "")
            if re.search(r"/dev/(tcp|udp)/|\[\[ ", command) and not re.match(r"(/(usr/)?bin/)?bash ", command):
                command = f"bash -c {shlex.quote(command)}"  # sh is not bash on every system
            values = {"command": command, "attribute": name, **timing}
            seconds = max(20, 10 + round(float(limit or 0)))
            operations = (f"monitor interval={interval}s timeout={seconds}s",)
            self.conf.say(
                f"{name}-check", place, primitive(f"{name}-check", "ocf:vigil:Check", values, operations=operations)
            )
            self.conf.say(f"{name}-checks", place, f"clone {name}-checks {name}-check")
        return self.tracked[key]

    def _interface(self, interface: str, place: Place) -> str:
        """Return the node attribute that shows whether an interface has a link."""
        if interface not in self.tracked:
            name = self.conf.names.new(f"link-{interface}")
            self.tracked[interface] = name
            self.conf.say(name, place, link_monitor(name, interface, 2))
            self.conf.say(f"{name}-everywhere", place, f"clone {name}-everywhere {name}")
        return self.tracked[interface]


def _carrier(nic: str) -> str:
    """Return the command that succeeds while an interface has a link."""
    return f"grep -q 1 /sys/class/net/{nic}/carrier"


def _when(weight: tuple[int, bool], *, alone: bool) -> int:
    """Return the value of the node attribute at which a rule with this weight changes the score."""
    number, reverse = weight if alone else (0, weight[1])
    return 0 if number < 0 or (number == 0 and not reverse) else 1


def _weight(*blocks: Block, default: int = 0) -> tuple[int, bool]:
    """Return the weight, and whether `reverse` follows it, from the first block that has a weight."""
    for block in blocks:
        given = list(block.words)
        words = given[given.index("weight") + 1 :] if "weight" in given[:-1] else block.value("weight").split()
        if words and re.fullmatch(r"[+-]?\d+", words[0]):
            return int(words[0]), "reverse" in words[1:]
    return default, False
