"""Translates keepalived.conf, one file for each node. This module has the VRRP instances and their sync groups.

Each VRRP instance is a set of addresses that one node has. `keepalived_addresses` makes their resources.

`keepalived_conf` reads the files. `keepalived_election`, `keepalived_tracking`, `keepalived_alerts`, `keepalived_vrrp`
and `virtual_servers` translate the other parts. `keepalived_scripts` and `keepalived_unread` report what is left.
tests/integration/support/beside_keepalived compares the result with the real keepalived.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from crm.config.addresses import unfit
from crm.config.model import MAX_LINKS
from crm.workflows.migration.importing.blocks import Block
from crm.workflows.migration.importing.expand import Includes
from crm.workflows.migration.importing.keepalived_addresses import Addresses, first_of, state_file
from crm.workflows.migration.importing.keepalived_alerts import NOTICES, add_mail, add_notices
from crm.workflows.migration.importing.keepalived_conf import (
    Conf,
    Instance,
    Unit,
    address_lines,
    files_of,
    per_node,
    speaks_ipv6,
)
from crm.workflows.migration.importing.keepalived_election import STAYS, Election
from crm.workflows.migration.importing.keepalived_scripts import report_dependent_scripts
from crm.workflows.migration.importing.keepalived_tracking import Tracking
from crm.workflows.migration.importing.keepalived_unread import report_unread
from crm.workflows.migration.importing.keepalived_vmac import VirtualMacs, keep_interfaces
from crm.workflows.migration.importing.keepalived_vrrp import Speakers
from crm.workflows.migration.importing.result import (
    FoundNode,
    ImportResult,
    Note,
    NotUnderstoodError,
    Place,
    Source,
    is_address,
    pairs,
    primitive,
)
from crm.workflows.migration.importing.virtual_servers import Owner, VirtualServers

RECOVERY: Final = {"migration-threshold": "1", "failure-timeout": "5s"}
"""A node that loses an address gives it up, and takes part again soon, as in keepalived. Nobody has to clean up."""
MIN_DEADTIME_MS: Final = 250
DEADTIME_SHARE: Final = 0.5
"""`deadtime` as a part of the time for VRRP's missed advertisements. Five heartbeats fit into it, where VRRP has three.

The rest is for the decision and the start of the addresses, and after a boot for the start of the daemons.
"""


def of_keepalived_conf(sources: Sequence[Source], includes: Includes) -> ImportResult:
    """Read the files of all nodes together. Raise NotUnderstoodError, with the line, for an error in a file."""
    notes: list[Note] = []
    conf = Conf(list(files_of(sources, includes, notes)), notes)
    return _Translator(conf).found(includes)


class _Translator:
    """Translates the instances, and calls the translators of the other parts."""

    def __init__(self, conf: Conf) -> None:
        self.conf = conf
        self.deadtime_ms = self._deadtime()
        self.units = self._units()
        self.macs = {file.node: VirtualMacs(conf, file.node) for file in conf.files}
        self.addresses = Addresses(conf, self.macs)
        self.tracking = Tracking(conf, self.units, self.deadtime_ms, self.macs)
        self.speakers = Speakers(conf)
        self.owners: list[Owner] = []

    def found(self, includes: Includes) -> ImportResult:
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
        for unit in self.units:
            self._place(unit)
        keep_interfaces(self.conf, self.macs)
        self.speakers.doubts += report_dependent_scripts(self.conf, includes)
        self.conf.note(
            Place(self.conf.files[0].source.name),
            "keepalived does not fence, so fencing is off here (property fencing-enabled=false). "
            "Turn it on before you add a service that writes data",
        )
        self.conf.note(
            Place(self.conf.files[0].source.name),
            "keepalived has no quorum, so it is ignored here (property no-quorum-policy=ignore): a node that is alone "
            "takes the addresses, and so does each side of a split network. Set no-quorum-policy=stop and delete "
            "dc-deadtime when you turn fencing on",
        )
        addresses = self._node_addresses()
        balanced = VirtualServers([file.root for file in self.conf.files], self.owners, self.conf.names, self.conf.note)
        self.conf.statements += balanced.statements
        self.conf.places |= balanced.places
        add_mail(self.conf)
        settings = {
            "timers": {"deadtime_ms": self.deadtime_ms, "initdead_ms": self.deadtime_ms + self._startup_delay()}
        }
        # A node that boots alone has waited for `initdead_ms` already, and would wait for 20 s more.
        options = "fencing-enabled=false no-quorum-policy=ignore dc-deadtime=0s"
        report_unread(self.conf)
        return ImportResult(
            name="",
            nodes=tuple(
                FoundNode(file.node, addresses[file.node], place=Place(file.source.name)) for file in self.conf.files
            ),
            settings=settings,
            statements=(f"property {options}", *self.conf.statements),
            notes=(*self.conf.notes, *self.conf.remainder.notes()),
            places=self.conf.places,
            change_over=self.speakers.result(),
        )

    # --- nodes --------------------------------------------------------------------------------------------------------

    def _others(self) -> None:
        """Report the nodes whose files are missing."""
        file = self.conf.files[0]
        peers = [
            peer.name
            for instance in self.conf.instances
            for line in instance.block.all("unicast_peer")
            for peer in line.inside
        ]
        known = f" (unicast_peer): --node NAME={' --node NAME='.join(dict.fromkeys(peers))}" if peers else ""
        self.conf.note(
            Place(file.source.name),
            f"one file is one node: give the others' files, too, so that their priorities are known, "
            f"or at least their addresses{known}",
        )

    def _node_addresses(self) -> dict[str, tuple[str, ...]]:
        """Return the addresses of each node, one for each network with VRRP. Report networks without them.

        A pulled cable on one network must not split the cluster while the instances of another one still meet.
        """
        networks: dict[str, dict[str, str]] = {}  # by the interface in the first file
        for instance in self.conf.instances:
            known = networks.setdefault(instance.block.first("interface").partition(":")[0], {})
            for node, block in instance.blocks.items():
                if (own := self._source(block)) and all(own != each.get(node) for each in networks.values()):
                    known.setdefault(node, own)
        complete = [each for each in networks.values() if len(each) == len(self.conf.files)][:MAX_LINKS]
        if len(networks) > max(1, len(complete)):
            self.conf.note(
                Place(self.conf.files[0].source.name),
                f"VRRP runs on {' and '.join(filter(None, networks))}. The cluster needs a link on each, or one pulled "
                f"cable leaves addresses on two nodes: --node NAME=ADDRESS,ADDRESS",
            )
        return {
            file.node: tuple(each[file.node] for each in complete)
            or tuple(each[file.node] for each in networks.values() if file.node in each)[:1]
            for file in self.conf.files
        }

    def _source(self, instance: Block) -> str:
        """Return the node's address if the instance has it. Only unicast peers know each other's addresses."""
        own = instance.first("unicast_src_ip", "mcast_src_ip").partition("/")[0]
        if is_address(own) and (why := unfit(own)):
            place = instance.place_of("unicast_src_ip", "mcast_src_ip")
            self.conf.note(place, f"{own} of {instance.whole}: {why}; left out")
            return ""
        return own if is_address(own) else ""

    def _startup_delay(self) -> int:
        """Return the longest delay after the start of keepalived or the boot, in milliseconds."""
        blocks = [each for file in self.conf.files for each in file.root.all("global_defs")]
        delays = [each.first(name) for each in blocks for name in ("vrrp_startup_delay", "vrrp_delay_after_boot")]
        return round(1000 * max(map(float, filter(None, delays)), default=0))

    def _deadtime(self) -> int:
        """Return `deadtime_ms`. VRRP waits for three advertisements, unless the file has another number."""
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
        for instance in self.conf.instances:
            for block in instance.blocks.values():
                interval, count = block.first("advert_int") or "1", block.first("down_timer_adverts") or usual
                times.setdefault(float(interval) * float(count), block)
        shortest = min(times, default=3.0)
        deadtime_ms = max(MIN_DEADTIME_MS, round(shortest * 1000 * DEADTIME_SHARE))
        for time, block in times.items():
            if time != shortest:
                self.conf.note(
                    block.place_of("advert_int", "down_timer_adverts"),
                    f"advert_int or down_timer_adverts of {block.text}: "
                    f"a lost node is noticed after {time:g} s there; here after {deadtime_ms / 1000:g} s for all",
                )
        return deadtime_ms

    # --- addresses ----------------------------------------------------------------------------------------------------

    def _units(self) -> list[Unit]:
        """Return the instances that are alone, then the sync groups. Groups that share an instance are the same."""
        groups: list[Unit] = []
        for file in self.conf.files:
            for block in file.root.all("vrrp_sync_group"):
                members = list(self._members(file.node, block))
                same = (each for each in groups if any(member in each.instances for member in members))
                unit = next((each for each in same if file.node not in each.groups), None)
                if unit is None:
                    groups.append(unit := Unit(block.text, []))
                unit.groups[file.node] = block
                for member in members:
                    if all(member not in each.instances for each in groups):
                        unit.instances.append(member)
        alone = [each for each in self.conf.instances if all(each not in unit.instances for unit in groups)]
        return [*(Unit(each.name, [each]) for each in alone), *(unit for unit in groups if unit.instances)]

    def _members(self, node: str, group: Block) -> Iterator[Instance]:
        """Yield the instances of a sync group in a node's file."""
        lines = [line for inner in group.all("group") for line in inner.inside]
        # Some files leave out the inner `group { }`. keepalived then ignores the names, but the intention is clear.
        bare = [line for line in group.inside if self.conf.instance(node, line.name) and not line.inside]
        for line in (*lines, *bare):
            line.take()
            for name in (line.name, *line.words):
                if instance := self.conf.instance(node, name):
                    yield instance
                else:
                    self.conf.note(
                        line.place, f"{name} of vrrp_sync_group {group.text}: there is no such vrrp_instance"
                    )

    def _place(self, unit: Unit) -> None:
        """Add the addresses of instances that move together, with their checks, scores and scripts."""
        read = [each for instance in unit.instances for each in self.addresses.read(instance)]
        addresses = [first_of(each).located for each in read]
        members = self.addresses.resources(unit, read) or self._stand_in(unit)
        if not members:
            return
        tracks = self.tracking.of(unit)
        election = Election(self.conf, unit, tracks)
        whole = self._resources(unit, members, election.stickiness)
        for address in read:
            nics = {each.nic for each in address.values()}
            self.owners.append(Owner(first_of(address).ip, whole, nics.pop() if len(nics) == 1 else ""))
        sign = {"address": addresses[-1]} if addresses else {"file": state_file(whole)}
        # An address that only this unit has is the better sign.
        plain = [each for each in addresses if "%" not in each]
        if plain:
            sign, is_master = {"address": plain[-1]}, f"ip -o address show to {plain[0]} | grep -qv ': lo '"
        elif addresses:
            parts = {node: each.located.partition("%") for node, each in read[0].items()}
            is_master = per_node(
                {n: f"ip -o address show to {a} | grep -q ': {nic} '" for n, (a, _, nic) in parts.items()}
            )
        else:
            is_master = f"test -e {state_file(whole)}"
        own = {} if plain or not addresses else {node: each.located for node, each in read[-1].items()}
        election.add(whole, self.tracking, is_master)
        add_notices(self.conf, unit, tracks, whole, sign, own)
        self.speakers.add(unit, tracks, whole, sign.get("file", ""))
        for instance in unit.instances:
            self._preemption(instance)
            self._recovery(instance, unit.title, whole)

    def _recovery(self, instance: Instance, title: str, whole: str) -> None:
        """Report the settings with which keepalived does not recover from the loss of its interface."""
        reported = set()
        for block in instance.blocks.values():
            for setting, effect in _after_lost_interface(block).items():
                if setting not in reported and (nic := block.first("interface")):
                    reported.add(setting)
                    self.conf.note(
                        block.place_of(setting),
                        f"{setting} of {title}: after {nic} was removed and created again, keepalived 2.2.7 {effect}. "
                        f"Here the node takes part again; to prevent that: crm resource ban {whole} NODE",
                    )

    def _resources(self, unit: Unit, members: dict[str, str], stickiness: int) -> str:
        """Add the statements of the members, and a group if there are several. Return the name of the whole."""
        first = next(iter(members))
        # A group's stickiness counts once for each member, but the one that decides a tie must count only once.
        own = {"resource-stickiness": "1"} if stickiness == 1 and len(members) > 1 else {}
        meta = f" \\\n    meta {pairs({'resource-stickiness': str(0 if own else stickiness), **RECOVERY})}"
        if len(members) == 1:
            self.conf.statements.append(members[first] + meta)
            return first
        for name, statement in members.items():
            self.conf.statements.append(statement + (f" \\\n    meta {pairs(own)}" if own and name == first else ""))
        whole = self.conf.names.new(unit.title)
        self.conf.say(whole, unit.place, f"group {whole} {' '.join(members)}{meta}")
        return whole

    def _stand_in(self, unit: Unit) -> dict[str, str]:
        """Return the name and statement of a resource without an address, for instances that only run scripts."""
        title = " and ".join(instance.name for instance in unit.instances)
        blocks = [*(block for each in unit.instances for block in each.blocks.values()), *unit.groups.values()]
        if any(address_lines(block) for block in blocks) or not any(block.one(*NOTICES) for block in blocks):
            self.conf.note(unit.place, f"vrrp_instance {title}: has no addresses, so there is nothing to move")
            return {}
        name = self.conf.names.new(title)
        self.conf.note(
            unit.place,
            f"vrrp_instance {title}: has no addresses; the resource {name} (ocf:vigil:Dummy) stands "
            f"for its state MASTER",
        )
        self.conf.places[name] = unit.place
        values = {"state": state_file(name)}
        return {name: primitive(name, "ocf:vigil:Dummy", values, operations=("monitor interval=10s timeout=20s",))}

    def _preemption(self, instance: Instance) -> None:
        """Report a `nopreempt` or `preempt_delay` that has no effect in keepalived."""
        for node, block in instance.blocks.items():
            if float(block.first("preempt_delay") or 0) and not instance.delay_s(node):
                self.conf.note(
                    block.place_of("preempt_delay"),
                    f"preempt_delay of {instance.name}: has no effect with state MASTER, nopreempt or priority 255, "
                    f"as in keepalived",
                )
            if block.first("state") == "MASTER" and block.one("nopreempt") is not None:
                self.conf.note(
                    block.place_of("nopreempt"),
                    f"nopreempt of {instance.name}: has no effect with state MASTER (keepalived.conf(5)); "
                    f"to get that effect here, set resource-stickiness={STAYS}",
                )


def _after_lost_interface(instance: Block) -> dict[str, str]:
    """Return what keepalived does wrong when its interface is back, by the setting that causes it."""
    found = {keyword: "never becomes MASTER" for keyword in ("unicast_peer", "nopreempt") if instance.one(keyword)}
    if speaks_ipv6(instance) and "unicast_peer" not in found:
        if instance.one("use_vmac"):
            found["use_vmac"] = "stays in FAULT with IPv6"
        else:
            found["IPv6"] = "cannot send advertisements, so two nodes can be MASTER"
    return found
