"""Reads cluster.conf: CMAN, its fence devices and the quorum disk. `rgmanager` reads the services."""

import shlex
from collections.abc import Iterator
from typing import Any, Final

from crm.workflows.migration.importing.elements import TRUE, Element, parse, report
from crm.workflows.migration.importing.keywords import Remainder
from crm.workflows.migration.importing.result import (
    FoundNode,
    ImportResult,
    Names,
    Note,
    NotUnderstoodError,
    Place,
    Source,
    primitive,
)
from crm.workflows.migration.importing.rgmanager import Services
from crm.workflows.migration.importing.tables.cman import CMAN

OF_FENCING: Final = {
    "ipaddr": "ip",
    "login": "username",
    "passwd": "password",
    "passwd_script": "password_script",
    "port": "plug",
    **dict.fromkeys(("blade", "partition", "module_name", "uuid"), "plug"),
    "hostname": "ip",
    "telnet_port": "ipport",
    "timeout": "power_timeout",
    "secure": "ssh",
    "udpport": "ipport",
}
"""Older names of fence agents' parameters, with the present ones."""
OF_PACEMAKER: Final = "fence_pcmk"
"""Fence agent that passes CMAN's requests to Pacemaker. With it, devices and resources are in Pacemaker's CIB."""
CIB: Final = (
    "the resources and fence devices are in Pacemaker's CIB: cibadmin -Q > cib.xml there, then here  "
    "crm configure load xml replace cib.xml"
)
TOKEN_MS: Final = 10_000
"""CMAN's default for `token`, the time after which a silent node counts as lost."""


def of_cluster_conf(source: Source) -> ImportResult:
    """Read a cluster.conf. Raise NotUnderstoodError, with the line, for an error in the file."""
    return _Conf(source, parse(source)).found()


class _Conf:
    def __init__(self, source: Source, root: Element) -> None:
        self.source = source
        self.root = root
        self.names = Names()
        self.notes: list[Note] = []
        self.places: dict[str, Place] = {}
        self.members = [node for node in root.below("clusternodes") if node.tag == "clusternode"]

    def note(self, place: Place, text: str) -> None:
        self.notes.append(Note(place, text))

    def found(self) -> ImportResult:
        """Return everything that the file contains."""
        if not self.members:
            raise NotUnderstoodError(f"{self.source.name}: no <clusternode> in <clusternodes>")
        nodes = tuple(
            FoundNode(
                node.get("name"), self._addresses(node), node.number("votes", 1), node.number("nodeid", 0), node.place
            )
            for node in self.members
        )
        for node in nodes:
            if not node.name:
                raise NotUnderstoodError(f"{node.place}: a <clusternode> without a name")
        settings = self._settings(nodes)
        statements = list(self._fencing())
        if (manager := self.root.one("rm")) is not None:
            services = Services(manager, [node.name for node in nodes], self.names, self.note, self.places)
            statements += services.statements()
        name, links = self.root.get("name"), tuple(self._links(nodes))
        remainder = Remainder(CMAN)
        report(self.root, remainder)
        notes = (*self.notes, *remainder.notes())
        return ImportResult(name, nodes, settings, links, tuple(statements), notes, self.places)

    # --- nodes and links ----------------------------------------------------------------------------------------------

    def _addresses(self, node: Element) -> tuple[str, ...]:
        """Return a node's names on both networks, if every node has a second name.

        CMAN reached a node by its name, and over a second network by its `altname`.
        """
        own = node.one("altname")
        if own is None:
            return ()
        second = own.get("name")
        if any(each.one("altname") is None for each in self.members):
            self.note(own.place, f"{second}: a second link needs an address of every node, and some have no altname")
            return ()
        return (node.get("name"), second)

    def _links(self, nodes: tuple[FoundNode, ...]) -> Iterator[dict[str, Any]]:
        """Yield the first link if the file describes it. Otherwise the cluster gets a link with default settings."""
        cman = self.root.one("cman")
        if cman is None:
            return
        multicast = cman.one("multicast")
        transport = cman.get("transport")  # udpu and rdma become unicast
        self.places["links.1"] = cman.place
        if cman.is_true("broadcast") or transport == "udpb":
            yield {"mode": "broadcast"}
        elif multicast is not None and (group := multicast.get("addr")):
            yield {"mode": "multicast", "group": group}

    # --- vigil.toml ---------------------------------------------------------------------------------------------------

    def _settings(self, nodes: tuple[FoundNode, ...]) -> dict[str, dict[str, Any]]:
        totem, cman, disk = (
            self.root.one(tag) or Element(tag, {}, self.root.place) for tag in ("totem", "cman", "quorumd")
        )
        settings: dict[str, dict[str, Any]] = {"timers": {"deadtime_ms": totem.number("token", TOKEN_MS)}}
        self.places |= {
            "timers.deadtime_ms": totem.place,
            "quorum.two_node": cman.place,
            "quorum.tie_breaker": disk.place,
        }
        if totem.get("secauth", "on").lower() in TRUE:
            settings["cluster"] = {"encryption": "aes-256-gcm"}
        two_node, given = cman.is_true("two_node"), cman.number("expected_votes", 0)
        has_disk = self.root.one("quorumd") is not None
        if has_disk:
            settings["quorum.tie_breaker"] = self._quorum_disk(disk, nodes)
            if two_node:
                self.note(
                    cman.place,
                    'two_node="1" is left out: the quorum disk decides (Red Hat wants it off beside a quorum disk)',
                )
        elif len(nodes) == 2:
            equal = all(node.votes == 1 for node in nodes)
            if two_node and not equal:
                self.note(cman.place, 'two_node="1" is left out: it needs one vote for each node')
            # Without the option, a single remaining node has no quorum. Vigil's default for two nodes differs.
            settings["quorum"] = {"two_node": two_node and equal}
        elif two_node:
            self.note(cman.place, f'two_node="1" is left out: there are {len(nodes)} nodes')
        votes = sum(node.votes for node in nodes)
        if given > votes and not has_disk:
            settings.setdefault("quorum", {})["expected_votes"] = given
        return settings

    def _quorum_disk(self, disk: Element, nodes: tuple[FoundNode, ...]) -> dict[str, Any]:
        """Return the settings of the quorum disk.

        Its intervals follow from deadtime, since those of qdiskd were chosen for CMAN's token.
        """
        label = disk.get("label")
        found: dict[str, Any] = {"type": "qdisk", "device": disk.get("device") or "/dev/disk/by-label/CHOOSE"}
        made = f"crm cluster mkqdisk {found['device']}" + (f" --label {label}" if label else "")
        self.note(disk.place, f"the quorum disk is made anew, on a device of its own: {made}")
        if label:
            found["label"] = label
        # According to qdisk(5), the default for `votes` is one less than the number of nodes.
        votes = disk.number("votes", max(1, len(nodes) - 1))
        if votes > 1:
            found["votes"] = votes
        if not disk.is_true("master_wins", "1") and disk.values.get("master_wins"):
            found["master_wins"] = False
            found.pop("votes", None)
        heuristics = [
            {
                "program": _program(each.get("program")),
                "score": each.number("score", 1),
                "interval_ms": 1000 * (each.number("interval", 2) or 2),
                "tko": each.number("tko", 1) or 1,
            }
            for each in disk.all("heuristic")
        ]
        least = disk.number("min_score", 0)
        if heuristics:
            found["heuristics"] = heuristics
            if least:
                total = sum(int(str(each["score"])) for each in heuristics)
                found["min_score"] = min(least, total)
                if least > total:
                    self.note(
                        disk.place,
                        f"min_score={least}: more than all heuristics together ({total}), "
                        f"so no node could have quorum; {total} is taken",
                    )
        return found

    # --- fencing ------------------------------------------------------------------------------------------------------

    def _fencing(self) -> Iterator[str]:
        """Yield the statements of the fence devices, and of the fencing topology if it is needed.

        Each node gets devices of its own, because they contain values of the node.
        """
        devices = {device.values.get("name", ""): device for device in self.root.below("fencedevices")}
        redirect = next((each for each in devices.values() if each.values.get("agent") == OF_PACEMAKER), None)
        if redirect is not None:
            self.note(redirect.place, f"{redirect.title} ({OF_PACEMAKER}): {CIB}")
        topology: list[str] = []
        for node in self.members:
            name, levels = node.get("name"), []
            for method in (each for each in node.below("fence") if each.tag == "method"):
                used = []
                for use in _power_cycled(method):
                    device = devices.get(use.get("name"))
                    if device is None:
                        self.note(use.place, f"there is no <fencedevice> {use.get('name')!r}")
                        continue
                    if device.values.get("agent") == OF_PACEMAKER:
                        device.used |= set(device.values)
                        use.used |= set(use.values)
                        continue
                    used.append(self.names.new(f"fence-{name.partition('.')[0]}-{use.get('name')}"))
                    self.places[used[-1]] = use.place
                    yield _device(used[-1], name, device, use)
                levels.append(",".join(used))
            if sum(map(bool, levels)) > 1 or any("," in level for level in levels):
                topology.append(f"{name}: {' '.join(filter(None, levels))}")
            if not any(levels) and redirect is None:
                self.note(
                    node.place,
                    f"nothing fences {name}; its resources would never be started elsewhere after its death",
                )
        if topology:
            yield f"fencing_topology {' '.join(topology)}"


def _program(text: str) -> str:
    """Return the program of a heuristic. qdiskd gave it to a shell (qdisk(5)), but Vigil starts a program with
    arguments.
    """
    return f"/bin/sh -c {shlex.quote(text)}" if set(text) & set("|&;<>()$`*?[]{}~\"'\\") else text


def _device(identity: str, node: str, device: Element, use: Element) -> str:
    """Return the statement of a fence device for one node."""
    given = {**device.values, **use.values}
    device.used |= set(device.values)
    use.used |= set(use.values)
    agent = device.get("agent")
    for_node = {"pcmk_host_list": node, "pcmk_host_check": "static-list"}
    if agent in ("fence_manual", "fence_ack_manual"):
        return primitive(identity, "stonith:meatware", {"hostlist": node, **for_node})
    action, delay = given.get("action") or given.get("option") or "", given.get("delay", "")
    values = {
        OF_FENCING.get(key, key): value
        for key, value in given.items()
        if key not in ("agent", "name", "action", "option", "delay", "nodename")
    }
    values |= for_node
    if action and action != "reboot":
        values["pcmk_reboot_action"] = action
    if delay and delay != "0":
        values["pcmk_delay_base"] = f"{delay}s"
    return primitive(identity, f"stonith:{agent}", values, operations=("monitor interval=60s timeout=60s",))


def _power_cycled(method: Element) -> Iterator[Element]:
    """Yield the devices of a method.

    For a machine with two power supplies, the file has each outlet twice, for `off` and for `on`. Yield such an outlet
    once, as a device that does both.
    """
    devices = list(method.all("device"))
    seen: dict[tuple[tuple[str, str], ...], set[str]] = {}
    for device in devices:
        seen.setdefault(_outlet(device), set()).add(_action(device))
    done = set()
    for device in devices:
        outlet = _outlet(device)
        if seen[outlet] != {"off", "on"}:
            yield device
            continue
        device.used |= set(device.values)
        if outlet not in done:
            done.add(outlet)
            yield Element(device.tag, dict(outlet), device.place)


def _outlet(device: Element) -> tuple[tuple[str, str], ...]:
    return tuple(sorted((key, value) for key, value in device.values.items() if key not in ("action", "option")))


def _action(device: Element) -> str:
    return (device.values.get("action") or device.values.get("option") or "").lower()
