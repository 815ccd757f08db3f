"""Translates keepalived's advertisements.

The advertisements are needed only for a change-over. So their statements are kept apart from the others, and
their settings are read from copies of the blocks: the import still reports them as not needed.
"""

import hashlib
import re
import shlex
from collections.abc import Iterator, Sequence
from copy import deepcopy
from typing import Final

from agents.common.net import local_addresses
from agents.network.vrrp import settings
from agents.network.vrrp.router import BANNED, PREFERRED
from crm.workflows.migration.importing.blocks import OFF, Block
from crm.workflows.migration.importing.keepalived_conf import (
    ADDRESS_LISTS,
    Conf,
    Instance,
    Unit,
    located,
    split_parameters,
)
from crm.workflows.migration.importing.keepalived_tracking import Tracks
from crm.workflows.migration.importing.result import is_address, primitive
from crm.workflows.migration.keepalived.folder import ChangeOver

ELECTED: Final = 50_000
"""Score of a node that has won VRRP's election. It outweighs priorities and stickiness."""
LEFT_BEHIND: Final = (
    *("static_ipaddress", "static_routes", "static_rules"),
    *("use_ipvlan", "no_accept", "track_bfd", "net_namespace"),
)
"""Keywords without a translation, whose loss would change what clients see."""
WITH_VRRP: Final = ("global_defs", "vrrp_instance")
"""The blocks whose settings can reach an advertisement."""


def fingerprint(root: Block) -> str:
    """Return a digest of a node's settings. It ignores comments, layout, and the folder of the file."""
    folder = root.place.file.rpartition("/")[0] or "."

    def content(block: Block) -> list[object]:
        # ${_PWD} is the folder of the copy in an import, and /etc/keepalived on the node.
        words = [re.sub(rf"(?<!\S){re.escape(folder)}/", "/etc/keepalived/", word) for word in block.words]
        return [block.name, words, *map(content, block.inside)]

    return hashlib.sha256(repr(content(root)).encode()).hexdigest()


def signed_instances(root: Block) -> list[str]:
    """Return an obstacle for each instance with `auth_hmac`.

    By default, keepalived then ignores unsigned advertisements, such as Vigil's, and both become master. The other
    modes have not been tested. The steps of the remedy reverse those that keepalived.conf(5) gives for a running group.
    """
    return [
        f"{line.place}: {block.whole} has auth_hmac, and Vigil does not sign VRRP. To change node by node, give it "
        f"mode permissive, then mode receive-only, and then remove it. Reload keepalived on all nodes after each step, "
        f"and import again"
        for block in root.inside
        for line in block.inside
        if line.name == "auth_hmac"
    ]


def _from_the_environment(block: Block) -> Iterator[str]:
    """Yield an obstacle for each line with `${_ENV NAME}`. With a wrong password or peer, both nodes become master."""
    for line in (*block.inside, *block.unknown):
        if "${_ENV" in line.whole:
            yield f"{line.place}: the line needs keepalived's environment. Write the value itself, and import again"
        if line.name != "auth_hmac":
            yield from _from_the_environment(line)


class Speakers:
    """Collects a clone of ocf:vigil:VRRP for each unit, and what stands in the way of a change-over."""

    def __init__(self, conf: Conf) -> None:
        self.conf = conf
        self.statements: list[str] = []
        self.obstacles: list[str] = []
        self.doubts: list[str] = []

    def result(self) -> ChangeOver:
        files = self.conf.files
        if len(files) < 2:
            self.obstacles.append("the import had the file of only one node; import those of all nodes together")
        self.obstacles += [text for each in files for text in signed_instances(each.root)]
        for_vrrp = (block for each in files for block in each.root.inside if block.name in WITH_VRRP)
        self.obstacles += [text for block in for_vrrp for text in _from_the_environment(block)]
        blocks = [*(each.root for each in files), *(b for each in self.conf.instances for b in each.blocks.values())]
        lost = [line for block in blocks for line in block.inside if line.name in LEFT_BEHIND]
        self.doubts += [f"{line.place}: {line.name} is not translated; replace it first" for line in lost]
        self.doubts += [
            f"{each.source.name}: keepalived's rules for vrrp_iptables would stay; remove them after the change"
            for each in files
            if _filters_by_iptables(self.conf, each.node)
        ]
        prints = {each.node: fingerprint(each.root) for each in files}
        return ChangeOver(prints, self.statements, self.obstacles, self.doubts)

    def add(self, unit: Unit, tracks: Tracks, whole: str, sign: str) -> None:
        """Add the statements for the resource or group `whole`. `sign`: its file, if it has no addresses."""
        new = self.conf.names.new
        name, clone = new(f"vrrp-{unit.title}"), new(f"vrrp-{unit.title}-clone")
        for instance in unit.instances:
            self._check(instance)
        by_node = {node: self._parameters(unit, node, tracks) for node in tracks}
        # A node without the instance never runs the speaker, but its probe needs valid parameters.
        others = {file.node: next(iter(by_node.values())) for file in self.conf.files if file.node not in by_node}
        shared, rules = split_parameters(by_node | others)
        values = {"attribute": name, "sign": sign, **shared}

        def is_one_of(states: Sequence[str]) -> str:
            return " or ".join(f"{name} eq {state}" for state in states)

        # A missing attribute bans nothing: a node that joins with keepalived's addresses must keep them.
        self.statements += [
            primitive(name, "ocf:vigil:VRRP", values, operations=("monitor interval=10s timeout=20s",)) + rules,
            f"clone {clone} {name}",
            *(f"location {new(f'{name}-not-on-{node}')} {clone} -inf: {node}" for node in others),
            f"location {new(f'{name}-lost')} {whole} rule -inf: {is_one_of(BANNED)}",
            f"location {new(f'{name}-won')} {whole} rule {ELECTED}: {is_one_of(PREFERRED)}",
            f"colocation {new(f'{name}-needed')} inf: {whole} {clone}",
            f"order {new(f'{name}-first')} Optional: {clone} {whole}",
        ]

    def _parameters(self, unit: Unit, node: str, tracks: Tracks) -> dict[str, str]:
        blocks = [each.blocks[node] for each in unit.on(node)]
        passwords = [self._authentication(node, block)[1] for block in blocks]
        return {
            "instances": "; ".join(self._text(node, each) for each in unit.on(node)),
            "password": shlex.join(passwords) if any(passwords) else "",
            "excluded": ",".join(each for block in blocks for each in self._located(node, block, ADDRESS_LISTS[1])),
            "tracks": " ".join(f"{each.check.attribute}:{each.effect}" for each in tracks[node]),
        }

    def _located(self, node: str, block: Block, keyword: str) -> list[str]:
        lines = (line for each in block.all(keyword) for line in each.inside if is_address(line.name.partition("/")[0]))
        return [located(self.conf.root(node), block, line) for line in lines]

    def _text(self, node: str, instance: Instance) -> str:
        block = deepcopy(instance.blocks[node])
        addresses = self._located(node, block, ADDRESS_LISTS[0])
        family = 6 if ":" in "".join(addresses) else 4

        def setting(own: str, general: str) -> str:
            return block.first(own) or _general(self.conf, node, general)

        version, seconds = setting("version", "vrrp_version"), float(block.first("advert_int") or 1)
        if family == 4 and version != "3":
            seconds = max(1, int(seconds + 0.5))  # Version 2 has only whole seconds.
        group = setting("mcast_dst_ip", f"vrrp_mcast_group{family}")
        values = {
            "id": block.first("virtual_router_id"),
            "nic": block.first("interface").partition(":")[0],
            "addresses": ",".join(addresses),
            "priority": str(instance.priorities[node]),
            "version": version,
            "interval_ms": str(round(seconds * 100) * 10),
            "adverts": setting("down_timer_adverts", "vrrp_down_timer_adverts"),
            "source": block.first("unicast_src_ip", "mcast_src_ip").partition("/")[0],
            "to": ",".join(_listed(block, "unicast_peer")) or group,
            "preempt": str(int(instance.preempts(node))),
            "preempt_delay_ms": str(round(instance.delay_s(node) * 1000)),
            "pseudo_header": str(int((setting("v3_checksum_as_v2", "v3_checksum_as_v2") or "no") in OFF)),
        }
        return settings.instance_text(values)

    def _authentication(self, node: str, block: Block) -> tuple[str, str]:
        """Return the type and the password. keepalived ignores both in its strict mode."""
        block = deepcopy(block)
        general, given = _general(self.conf, node, "vrrp_strict"), block.one("authentication")
        strict = (block.first("strict_mode") or general or "no") not in OFF
        if given is None:
            return "", ""
        kind, password = given.first("auth_type"), given.one("auth_pass")
        if strict or kind not in ("PASS", "AH") or password is None or not password.words:
            return "", ""
        return kind, password.words[0]

    def _check(self, instance: Instance) -> None:
        """Note why the speaker cannot stand in for an instance, and whether the nodes' files contradict each other."""
        read = []
        for node, block in instance.blocks.items():
            kind, password = self._authentication(node, block)
            try:
                read.append(settings.read_instance(self._text(node, instance), password))
            except ValueError as error:
                self.obstacles.append(f"{block.place}: {block.whole}: {error}")
                continue
            if kind == "AH" and read[-1].version == 2:
                self.obstacles.append(f"{block.place}: {block.whole} has auth_type AH; expected PASS or none")
            if len(set(read[-1].to) - {read[-1].source}) >= max(2, len(self.conf.files)):
                self.doubts.append(f"{block.place}: {block.whole} has a unicast_peer whose file was not imported")
        compared: dict[str, set[object]] = {
            "virtual_router_id": {each.id for each in read},
            "version": {each.version for each in read},
            "auth_pass": {each.password for each in read},
            "advert_int": {each.interval_ms for each in read if each.version == 2},
            "virtual_ipaddress": {frozenset(map(local_addresses.plain, each.addresses)) for each in read},
        }
        self.doubts += [
            f"{instance.block.place}: {keyword} of {instance.name} differs between the nodes, so each may be master"
            for keyword, values in compared.items()
            if len(values) > 1
        ]


def _filters_by_iptables(conf: Conf, node: str) -> bool:
    """Return whether keepalived may have rules in iptables. Virtual interfaces and refused packets need some."""
    used = {line.name for block in conf.root(node).inside for line in block.inside}
    has_rules = not used.isdisjoint(("use_vmac", "use_vmac_addr", "vrrp_strict", "strict_mode", "no_accept"))
    return has_rules and "vrrp_iptables" in used and used.isdisjoint(("nftables", "vrrp_nftables"))


def _general(conf: Conf, node: str, keyword: str) -> str:
    return next(filter(None, [deepcopy(each).first(keyword) for each in conf.root(node).all("global_defs")]), "")


def _listed(block: Block, keyword: str) -> Iterator[str]:
    """Yield the addresses of a list, without their prefixes."""
    return filter(is_address, (line.name.partition("/")[0] for each in block.all(keyword) for line in each.inside))
