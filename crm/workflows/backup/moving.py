"""Makes the configuration of a lost site fit one new server (sans-I/O).

Theory of operation. All that names the old machines goes: fence devices, constraints, records, acceptances and
certificates. A volume needs two nodes, so its folders get a mirror. A resource whose data no backup has stays stopped.

An address that is not in a network of this machine stays on loopback. So the services still find each other by the
addresses in their own settings, and clients come to the machine's address.
"""

import ipaddress
import re
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from lxml import etree
from lxml.etree import _Element

from agents.common import known_agents
from agents.common.foreign_text import escape_path
from agents.common.known_agents import Kind
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import backups, lifecycle
from crm.admin.verbs.backups import Entry
from crm.cib import claims, nvpairs, ownership, xml
from crm.cib.nvpairs import META, PARAMETERS
from crm.cib.records import backups as records
from crm.cib.settings import Reader
from crm.workflows.protect.data import resources as volumes
from crm.workflows.protect.folders import resources as mirrors
from crm.workflows.wizards.recipes import WizardError

type Interface = ipaddress.IPv4Interface | ipaddress.IPv6Interface

_SECTIONS: Final = ("resources", "constraints", "rsc_defaults", "op_defaults", "tags", "acls", "alerts")
_OF_NODES: Final = ("addresses", "never_promoted", "never_synchronous", "delayed", "certificate_names", "copy_command")
_OF_FENCING: Final = re.compile(r"(stonith|fencing)-(enabled|watchdog-timeout)|maintenance-mode|cluster-name")
_WITH_ADDRESS: Final = (known_agents.IPADDR, known_agents.ROWS["IPaddr2"], known_agents.CLOUD_ADDRESS)


@dataclass(frozen=True, slots=True)
class Server:
    """`public`: its address for DNS names. `interfaces`: its addresses, each with its card. `ips`: new ones, by old."""

    name: str
    public: str
    interfaces: Mapping[Interface, str]
    ips: Mapping[str, str] = frozendict()


def adapt(cib: _Element, server: Server, restored: Collection[str]) -> list[str]:
    """Change the CIB of a backup. Return what a person has to know. `restored`: the services that have a backup."""
    entries = backups.list_entries(cib)
    ownership.take(cib)
    told = list(_stop_unrestored(cib, entries, restored))
    told += _replace_volumes(cib, entries)
    _remove_machines(cib)
    told += _adapt_addresses(cib, server)
    settings = Reader(cib)
    for each in _primitives(cib):
        told += _adapt_parameters(cib, each, claims.row_of(settings, each), server)
    for clone in cib.iterfind("configuration/resources/*"):
        nvpairs.take(nvpairs.pairs(clone, META, "clone-max") if Reader(cib).is_promotable(clone) else ())
    return told


def adopt(cib: _Element, adapted: _Element) -> None:
    """Give a new cluster of one node the adapted configuration. That node has nobody to fence."""
    ownership.take_records(adapted)
    configuration, options = xml.ensure_section(cib, xml.CONFIGURATION), Reader(adapted).options()
    for name in _SECTIONS:
        if (section := xml.section(adapted, name)) is not None:
            configuration.replace(xml.ensure_section(cib, name), etree.fromstring(etree.tostring(section)))
    holder = xml.ensure_section(cib, "crm_config")
    given = {name: value for name, value in options.items() if not _OF_FENCING.fullmatch(name)}
    for name, value in {**given, "fencing-enabled": "false"}.items():
        nvpairs.put(cib, holder, nvpairs.OPTIONS, name, value)
    for node in cib.iterfind("configuration/nodes/node"):
        records.write_rebuilt(cib, node.get("id"))


def _primitives(cib: _Element) -> list[_Element]:
    return cib.findall("configuration/resources//primitive")


def _delete(cib: _Element, *identities: str) -> None:
    configuration = Configuration(cib, cib)
    for each in identities:
        if each and configuration.find(each) is not None:
            configuration.delete([each])


def _stop_unrestored(cib: _Element, entries: Sequence[Entry], restored: Collection[str]) -> Iterator[str]:
    lacking = [each.held for each in entries if each.has_data and each.name not in restored]
    for name in (*lacking, *backups.list_uncovered(cib, entries)):
        lifecycle.set_one(cib, name, "target-role", "Stopped")
        yield f"{name} stays stopped, because no backup has its data."


def _replace_volumes(cib: _Element, entries: Sequence[Entry]) -> Iterator[str]:
    for parts in volumes.every(cib):
        entry = next((each for each in entries if each.name == parts.service), None)
        _delete(cib, parts.mount)
        volumes.remove_drbd(cib, parts)
        if entry and entry.subject.folders:
            mirror = mirrors.mirror_of(cib, entry.name) or mirrors.proposed(cib, entry.name)
            paths, units = shlex.join(map(escape_path, entry.subject.folders)), " ".join(entry.subject.units)
            mirror = replace(
                mirror, parameters={**mirror.parameters, "paths": paths, "service": entry.name, "units": units}
            )
            mirrors.write(Configuration(cib, cib), mirror, ())
            mirrors.tie(Configuration(cib, cib), mirror)
            yield f"{entry.name} gets a mirror in the place of its volume, which needs two nodes."


def _remove_machines(cib: _Element) -> None:
    settings, configuration = Reader(cib), xml.ensure_section(cib, xml.CONFIGURATION)
    for each in configuration.findall("fencing-topology"):
        configuration.remove(each)
    devices = (each for each in _primitives(cib) if settings.definition(each).get("class") == "stonith")
    remotes = (each for each in _primitives(cib) if claims.uses(settings, each, known_agents.REMOTE))
    named = "configuration/constraints/rsc_location[@node or .//expression[@attribute='#uname'][@value]]"
    places = (each for each in cib.xpath(named) if isinstance(each, _Element))  # type: ignore[union-attr]
    _delete(cib, *[each.get("id", "") for each in (*places, *devices, *remotes)])


def _adapt_addresses(cib: _Element, server: Server) -> Iterator[str]:
    settings = Reader(cib)
    own = {
        settings.parameter(each, "ip").text: each
        for each in _primitives(cib)
        if claims.row_of(settings, each) in _WITH_ADDRESS
    }
    if unknown := sorted(server.ips.keys() - own.keys()):
        raise WizardError(f"no service has the address {unknown[0]}; expected one of {', '.join(own) or 'none'}")
    networks = ", ".join(str(each.network) for each in server.interfaces)
    for old, primitive in own.items():
        new = ipaddress.ip_address(server.ips.get(old, old))
        if any(each.ip == new for each in server.interfaces):
            raise WizardError(f"{new} is this machine's own address; expected a free one:  --ip {old}=ADDRESS")
        is_near = any(new in each.network for each in server.interfaces)
        if old in server.ips and not is_near:
            raise WizardError(f"{new} is in no network of this machine; expected one in {networks}")
        for holder in primitive.findall(PARAMETERS):
            primitive.remove(holder)
        primitive.attrib.pop("template", "")
        primitive.attrib.update(
            {"class": "ocf", "provider": known_agents.IPADDR.provider, "type": known_agents.IPADDR.type}
        )
        apart = {} if is_near else {"nic": "lo", "cidr_netmask": str(new.max_prefixlen)}
        for name, value in {"ip": old, **apart}.items():
            nvpairs.put(cib, primitive, PARAMETERS, name, value)
        if not is_near:
            yield f"Only this machine reaches {old}. Clients use {server.public}, unless you add --ip {old}=ADDRESS."
    yield from _renumber(cib, server.ips)


def _renumber(cib: _Element, ips: Mapping[str, str]) -> Iterator[str]:
    pattern = re.compile(rf"(?<![\w.])({'|'.join(map(re.escape, ips))})(?![\w]|\.\d)")
    for pair in cib.iterfind(f"configuration/resources//{PARAMETERS}/nvpair") if ips else ():
        pair.set("value", pattern.sub(lambda found: ips[found[1]], pair.get("value", "")))
    for old, new in ips.items():
        yield f"{old} becomes {new}. Change it in the applications' own settings, if they have it."


def _adapt_parameters(cib: _Element, primitive: _Element, row: known_agents.Row, server: Server) -> Iterator[str]:
    name = primitive.get("id", "")
    if row in (known_agents.POSTGRESQL, known_agents.MARIADB, known_agents.FOLDERS):
        nvpairs.take([pair for each in _OF_NODES for pair in nvpairs.pairs(primitive, PARAMETERS, each)])
    if row in (known_agents.POSTGRESQL, known_agents.MARIADB):
        nvpairs.put(cib, primitive, PARAMETERS, "first_primary", server.name)
        if Reader(cib).parameter(primitive, "replication").text == "strict":
            nvpairs.put(cib, primitive, PARAMETERS, "replication", "sync")
            yield f"{name} gets replication=sync, because strict would take no write without a standby."
    if row is known_agents.DNS_NAME:
        nvpairs.put(cib, primitive, PARAMETERS, "addresses", f"{server.name}={server.public}")
        yield f"{claims.first(Reader(cib), primitive, Kind.DNS_NAME)} will lead to {server.public}."
