"""Translates keepalived.conf, one file for each node. This module has the VRRP instances and their sync groups.

Each VRRP instance is a set of addresses that one node has. Its addresses become resources, and its priorities become
location preferences. The highest value wins in both systems. `nopreempt` becomes a stickiness that is higher than any
preference.

`keepalived_conf` reads the files. `keepalived_tracking`, `keepalived_alerts` and `virtual_servers` translate the other
parts, and `keepalived_unread` reports what is left.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from crm.config.addresses import unfit
from crm.shell.importing.blocks import Block
from crm.shell.importing.expand import Includes
from crm.shell.importing.found import (
    Found,
    FoundNode,
    Note,
    NotUnderstoodError,
    Place,
    Source,
    is_address,
    pairs,
    primitive,
)
from crm.shell.importing.keepalived_alerts import NOTICES, add_mail, add_notices
from crm.shell.importing.keepalived_conf import INTERFACE, Conf, Instance, files_of
from crm.shell.importing.keepalived_tracking import Tracking
from crm.shell.importing.keepalived_unread import report_unread
from crm.shell.importing.virtual_servers import Owner, VirtualServers

STAYS: Final = 1000
MIN_DEADTIME_MS: Final = 250
ADDRESS_OPTIONS: Final = ("dev", "label", "brd", "scope", "peer", "preferred_lft", "track_group")
"""Words after an address that are followed by a value."""


def of_keepalived_conf(sources: Sequence[Source], includes: Includes) -> Found:
    """Read the files of all nodes together. Raise NotUnderstoodError, with the line, for an error in a file."""
    notes: list[Note] = []
    return _Translator(Conf(list(files_of(sources, includes, notes)), notes)).found()


class _Translator:
    """Translates the instances, and calls the translators of the other parts."""

    def __init__(self, conf: Conf) -> None:
        self.conf = conf
        self.tracking = Tracking(conf)
        self.owners: list[Owner] = []
        self.nics: dict[str, str] = {}  # by address

    def found(self) -> Found:
        """Return everything that the files contain."""
        servers = [block for file in self.conf.files for block in file.root.inside if block.name == "virtual_server"]
        if not self.conf.instances and not servers:
            first = (
                self.conf.notes[0]
                if self.conf.notes
                else f"{self.conf.files[0].source.name}: neither a vrrp_instance nor a virtual_server in it"
            )
            raise NotUnderstoodError(str(first))
        if len(self.conf.files) == 1:
            self._others()
        together: dict[str, str] = {}
        for member, group in self._sync_groups():
            together.setdefault(member, group)
        for name, instance in self.conf.instances.items():
            if name not in together:
                self._place([instance], name, {})
        for group in dict.fromkeys(together.values()):
            blocks = {
                file.node: block
                for file in self.conf.files
                for block in file.root.all("vrrp_sync_group")
                if block.text == group
            }
            self._place([self.conf.instances[name] for name in together if together[name] == group], group, blocks)
        self.conf.note(
            Place(self.conf.files[0].source.name),
            "keepalived does not fence, so fencing is off here (property fencing-enabled=false). "
            "Turn it on before you add a service that writes data",
        )
        balanced = VirtualServers([file.root for file in self.conf.files], self.owners, self.conf.names, self.conf.note)
        self.conf.statements += balanced.statements
        self.conf.places |= balanced.places
        add_mail(self.conf)
        settings = {"timers": {"deadtime_ms": self._deadtime()}}
        report_unread(self.conf)
        return Found(
            name="",
            nodes=tuple(
                FoundNode(file.node, self._address(file.root), place=Place(file.source.name))
                for file in self.conf.files
            ),
            settings=settings,
            statements=("property fencing-enabled=false", *self.conf.statements),
            notes=(*self.conf.notes, *self.conf.remainder.notes()),
            places=self.conf.places,
        )

    # --- nodes --------------------------------------------------------------------------------------------------------

    def _others(self) -> None:
        """Report the nodes whose files are missing."""
        file = self.conf.files[0]
        peers = [
            peer.name
            for instance in self.conf.instances.values()
            for line in instance.block.all("unicast_peer")
            for peer in line.inside
        ]
        known = f" (unicast_peer): --node NAME={' --node NAME='.join(dict.fromkeys(peers))}" if peers else ""
        self.conf.note(
            Place(file.source.name),
            f"one file is one node: give the others' files, too, so that their priorities are known, "
            f"or at least their addresses{known}",
        )

    def _address(self, root: Block) -> tuple[str, ...]:
        """Return the node's address if a file has it. Only unicast peers know each other's addresses."""
        for instance in root.all("vrrp_instance"):
            own = instance.first("unicast_src_ip", "mcast_src_ip")
            if not is_address(own):
                continue
            if not (why := unfit(own)):
                return (own,)
            place = instance.place_of("unicast_src_ip", "mcast_src_ip")
            self.conf.note(place, f"{own} of {instance.whole}: {why}; left out")
        return ()

    def _deadtime(self) -> int:
        """Return the time after which VRRP treats a node as lost: three advertisements, unless the file has another
        number.
        """
        usual = next(
            (
                general.first("vrrp_down_timer_adverts")
                for file in self.conf.files
                for general in file.root.all("global_defs")
                if general.one("vrrp_down_timer_adverts")
            ),
            "3",
        )
        times: dict[float, Block] = {}
        for instance in self.conf.instances.values():
            for block in instance.blocks.values():
                interval, count = block.first("advert_int") or "1", block.first("down_timer_adverts") or usual
                times.setdefault(float(interval) * float(count), block)
        shortest = min(times, default=3.0)
        for time, block in times.items():
            if time != shortest:
                self.conf.note(
                    block.place_of("advert_int", "down_timer_adverts"),
                    f"advert_int or down_timer_adverts of {block.text}: "
                    f"a lost node is noticed after {time:g} s there; here after {shortest:g} s for all",
                )
        return max(MIN_DEADTIME_MS, round(shortest * 1000))

    # --- addresses ----------------------------------------------------------------------------------------------------

    def _sync_groups(self) -> Iterator[tuple[str, str]]:
        """Yield each instance that moves together with others, with the name of their group."""
        for block in (block for file in self.conf.files for block in file.root.all("vrrp_sync_group")):
            lines = [line for group in block.all("group") for line in group.inside]
            # Some files leave out the inner `group { }`. keepalived then ignores the names, but the intention is clear.
            bare = [line for line in block.inside if line.name in self.conf.instances and not line.inside]
            for line in (*lines, *bare):
                line.take()
                for member in (line.name, *line.words):
                    if member in self.conf.instances:
                        yield member, block.text
                    else:
                        self.conf.note(
                            line.place, f"{member} of vrrp_sync_group {block.text}: there is no such vrrp_instance"
                        )

    def _place(self, instances: Sequence[Instance], title: str, groups: Mapping[str, Block]) -> None:
        """Add the addresses of instances that move together, with their preferences and tracking rules.

        `groups` has the blocks of their sync group, by node.
        """
        known = set(self.nics)
        members = [name for instance in instances for name in self._addresses(instance)]
        place = instances[0].block.place
        if not members:
            members = [self._stand_in(instances)]
            if not members[0]:
                return
        stays = any(instance.has("nopreempt") for instance in instances) and not any(
            each.preempts() for each in instances
        )
        # In VRRP only a higher priority takes an address away. With equal ones it stays where it is.
        given = [priority for each in instances for priority in each.priorities.values()]
        equal = len(given) > len(instances) and len(set(given)) == 1
        meta = {"resource-stickiness": str(STAYS if stays else int(equal))}
        whole = members[0]
        if len(members) == 1:
            self.conf.statements[-1] += f" \\\n    meta {pairs(meta)}"
        else:
            whole = self.conf.names.new(title)
            self.conf.say(whole, place, f"group {whole} {' '.join(members)} \\\n    meta {pairs(meta)}")
        self.owners += [Owner(address, whole, nic) for address, nic in self.nics.items() if address not in known]
        for file in self.conf.files:
            given = [instance.priorities[file.node] for instance in instances if file.node in instance.priorities]
            if given:
                name = self.conf.names.new(f"{whole}-on-{file.node}")
                self.conf.say(name, place, f"location {name} {whole} {min(given)}: {file.node}")
        for instance in instances:
            self._preemption(instance)
            self.tracking.own_link(instance, whole)
            self.tracking.add(instance.blocks, whole, alone=len(instances) == 1)
            add_notices(self.conf, instance.name, "INSTANCE", instance.blocks, instance.priorities, members[0])
        if groups:
            priorities = {
                file.node: min((each.priorities.get(file.node, 255) for each in instances), default=0)
                for file in self.conf.files
            }
            self.tracking.add(groups, whole, alone=True)
            add_notices(self.conf, title, "GROUP", groups, priorities, members[0])

    def _stand_in(self, instances: Sequence[Instance]) -> str:
        """Add a resource without an address for an instance that only runs scripts. Return its name."""
        place, title = instances[0].block.place, " and ".join(instance.name for instance in instances)
        lines = [
            line
            for instance in instances
            for line in instance.block.inside
            if line.name.startswith("virtual_ipaddress")
        ]
        scripts = [keyword for instance in instances for _, keyword, _ in NOTICES if instance.has(keyword)]
        if any(line.inside for line in lines) or (
            not scripts and not any(instance.has("notify") for instance in instances)
        ):
            self.conf.note(place, f"vrrp_instance {title}: has no addresses, so there is nothing to move")
            return ""
        name = self.conf.names.new(title)
        self.conf.note(
            place,
            f"vrrp_instance {title}: has no addresses; the resource {name} (ocf:pacemaker:Dummy) stands "
            f"for its state MASTER",
        )
        self.conf.say(
            name, place, primitive(name, "ocf:pacemaker:Dummy", {}, operations=("monitor interval=10s timeout=20s",))
        )
        return name

    def _addresses(self, instance: Instance) -> Iterator[str]:
        """Add a resource for each address, and yield their names.

        If the interface differs between the nodes, `nic` has a rule for each node.
        """
        usual = {node: block.first("interface") for node, block in instance.blocks.items()}
        lines: dict[str, dict[str, Block]] = {}
        for node, block in instance.blocks.items():
            for addresses in block.all("virtual_ipaddress", "virtual_ipaddress_excluded"):
                for line in addresses.inside:
                    lines.setdefault(line.name, {})[node] = line
        for by_node in lines.values():
            line = next(iter(by_node.values()))
            address, _, prefix = line.name.partition("/")
            try:
                network = ipaddress.ip_interface(line.name).network
            except ValueError:
                self.conf.note(
                    line.place, f"{line.whole} of vrrp_instance {instance.name}: {line.name!r} is no address, left out"
                )
                continue
            if prefix:
                prefix = str(network.prefixlen)
            if address in self.nics:
                # Two resources with one address could run on two nodes.
                self.conf.note(
                    line.place,
                    f"{line.whole} of vrrp_instance {instance.name}: {address} is there already, left out here",
                )
                continue
            options = self._options(line)
            nics = usual | {node: _device(each) for node, each in by_node.items() if _device(each)}
            # `eth0:1` is the label of an address on eth0. IPaddr2 wants both apart.
            interface, _, alias = next(iter(nics.values())).partition(":")
            own = {node: nic.partition(":")[0] for node, nic in nics.items() if INTERFACE.fullmatch(nic)}
            if len(set(nics.values())) > 1:
                interface = ""
            label = options.get("label", "")
            values = {
                "ip": address,
                "cidr_netmask": prefix or ("128" if ":" in address else "32"),  # keepalived's defaults
                "nic": interface,
                "broadcast": options.get("brd", "").strip("+-"),
                "iflabel": label.partition(":")[2] or alias,
            }
            name = self.conf.names.new(f"ip-{address}")
            self.nics[address] = values["nic"]
            statement = primitive(
                name, "ocf:heartbeat:IPaddr2", values, operations=("monitor interval=5s timeout=20s",)
            )
            for node, nic in own.items() if not interface else ():
                statement += f" \\\n    params rule #uname eq {node} {pairs({'nic': nic})}"
            self.conf.say(name, line.place, statement)
            yield name

    def _options(self, address: Block) -> dict[str, str]:
        """Return the options after an address: `dev NIC label NAME ...`. Report those that IPaddr2 does not have."""
        found, words = {}, list(address.words)
        while words:
            word = words.pop(0)
            if word in ADDRESS_OPTIONS and not words:
                self.conf.note(address.place, f"{address.whole}: {word} has no value, left out")
                continue
            found[word] = words.pop(0) if word in ADDRESS_OPTIONS else "yes"
            if word not in ("dev", "label", "brd"):
                self.conf.remainder.add(address.place, "address", word, of=address.name)
        return found

    def _preemption(self, instance: Instance) -> None:
        """Report a `nopreempt` that has no effect in keepalived."""
        for block in instance.blocks.values():
            if block.first("state") == "MASTER" and block.one("nopreempt") is not None:
                self.conf.note(
                    block.place_of("nopreempt"),
                    f"nopreempt of {instance.name}: has no effect with state MASTER (keepalived.conf(5)); "
                    f"to get that effect here, set resource-stickiness={STAYS}",
                )


def _device(address: Block) -> str:
    """Return the interface in the line of an address; empty if it has none."""
    words = address.words
    return words[words.index("dev") + 1] if "dev" in words[:-1] else ""
