"""The steps of `crm protect --vm` on one host."""

import hashlib
import os
import re
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial
from pathlib import Path
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from agents.checks.problem import Cause, HostProblem, Unmet
from agents.common.foreign_text import command_line
from agents.common.linux import presence
from agents.runner.host import own_addresses
from agents.sdk.errors import AgentFailure
from agents.services.guests import firmware, storage
from agents.services.guests.definition import Definition, unpack
from agents.services.guests.domain import Domain
from agents.services.guests.facts import Copy, Fitness, Order
from agents.services.guests.programs import LOCAL, PROBING_S, REMOTE, TooSlow, virsh


def find(order: Order) -> Copy:
    name, local = order.name, Definition(order.name)
    running = bool(Domain(name).pid())
    if not running and not local.exists:
        return Copy()
    saved = re.search(r"Managed save: +yes", virsh("dominfo", "--domain", name))
    processor = ElementTree.fromstring(virsh("dumpxml", "--domain", name)).find("cpu[@mode='custom']")
    return Copy(
        running,
        {"name": name, "definition": local.read()},
        [f"{name} has saved memory, which the cluster would discard; first:  {command_line(('virsh', 'start', name))}"]
        if saved
        else [],
        local.starts_at_boot,
        "" if processor is None else ElementTree.tostring(processor, encoding="unicode"),
    )


def check(order: Order) -> Fitness:
    if shutil.which("virsh") is None:
        install = "apt-get install libvirt-daemon-system qemu-system"
        return Fitness(obstacles=[HostProblem(Unmet.SOFTWARE_MISSING, "it lacks libvirt", "on Debian", install)])
    domain = ElementTree.fromstring(unpack(order.parameters["definition"], order.name))
    host = _capabilities(LOCAL)
    with ThreadPoolExecutor() as threads:
        ways = threads.submit(closed_ways, order)
        obstacles = [HostProblem(Unmet.HOST_UNFIT, each) for each in _hardware(domain, order.processor)]
        obstacles += [*_networks(domain), *_namesake(domain, order.name)]
        paths = dict(_paths(domain))
    immobile = [text for _, text in ways.result()]
    if domain.find("devices/hostdev[@type='pci']") is not None:
        immobile.append("the machine uses a PCI device of its host")
    passed = any(each.get("mode") in ("host-passthrough", "maximum") for each in domain.iterfind("cpu"))
    return Fitness(
        obstacles=obstacles,
        immobile=immobile,
        remarks=list(_remarks(domain, order.name)),
        storage={path: storage.behind(path) for path, written in paths.items() if written},
        readable={path: presence.exists(Path(path)) for path, written in paths.items() if not written},
        processor=_processor(host) if passed else "",
        firmware=firmware.state_of(domain),
        addresses=[str(each.ip) for each in own_addresses()],
    )


def take(order: Order) -> None:
    Definition(order.name).end_autostart()
    Definition(order.name).forget()


def give(order: Order) -> None:
    """Leave the machine to libvirt on this host. If it runs, it starts at boot."""
    local = Definition(order.name)
    if not local.exists:
        local.install(order.parameters["definition"])
    local.forget()
    if Domain(order.name).pid():
        autostart(order)


def autostart(order: Order) -> None:
    virsh("autostart", "--domain", order.name)


def _refusal(*words: str, text: str = "") -> str:
    try:
        virsh(*words, text=text)
    except TooSlow:
        raise
    except AgentFailure as failure:
        return str(failure)
    return ""


def _hardware(domain: Element, processor: str) -> Iterator[str]:
    kind = [f"--virttype={domain.get('type')}"]
    kind += [f"--{name}={value}" for each in domain.iterfind("os/type") for name, value in each.items()]
    emulator = domain.findtext("devices/emulator", "")
    if why := _refusal("domcapabilities", *kind, f"--emulatorbin={emulator}"):
        yield Cause(f"it cannot run this kind of machine: {why}", "emulator")
    elif processor and domain.get("type") == "kvm":
        compare = ("hypervisor-cpu-compare", "/dev/stdin", *kind, f"--emulator={emulator}", "--error")
        if why := _refusal(*compare, text=processor):
            yield Cause(f"its processor lacks features of the machine's: {why}", "processor")
    needed_mib = int(domain.findtext("currentMemory", "0")) >> 10
    if needed_mib > (own_mib := os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 20):
        yield Cause(f"it has {own_mib} MiB of memory; the machine needs {needed_mib} MiB", "memory")
    for secret in domain.iterfind("devices/disk//secret[@uuid]"):
        if why := _refusal("secret-dumpxml", "--secret", secret.get("uuid", "")):
            yield Cause(f"it lacks the key of a disk: {why}", secret.get("uuid"))


def _processor(host: Element) -> str:
    features = " ".join(sorted(each.get("name", "") for each in host.iterfind("host/cpu/feature")))
    return f"{host.findtext('host/cpu/model')} (features {hashlib.sha256(features.encode()).hexdigest()[:6]})"


def _networks(domain: Element) -> Iterator[HostProblem]:
    for source in domain.iterfind("devices/interface/source"):
        if network := source.get("network"):
            if network not in virsh("net-list", "--name", "--autostart").splitlines():
                cause = f"libvirt's network {network} must be active and start at boot"
                yield HostProblem(Unmet.NO_NETWORK, cause, "see", "virsh net-list --all", item=network)
        elif (link := source.get("bridge") or source.get("dev")) and not presence.exists(Path("/sys/class/net", link)):
            yield HostProblem(Unmet.NO_NETWORK, f"the network interface {link} is missing", item=link)


def _namesake(domain: Element, name: str) -> Iterator[HostProblem]:
    if Definition(name).exists and virsh("domuuid", "--domain", name) != domain.findtext("uuid"):
        yield HostProblem(Unmet.HOST_UNFIT, f"it has another machine with the name {name}", "see", "virsh domrename")


def _paths(domain: Element) -> Iterator[tuple[str, bool]]:
    """Yield the files and devices of a machine, and whether it writes to them."""
    for tag in ("kernel", "initrd", "loader"):
        yield from ((each.text, False) for each in domain.iterfind(f"os/{tag}") if each.text)
    for disk in (*domain.iterfind("devices/disk"), *domain.iterfind("devices/filesystem")):
        for source in disk.iter("source"):
            path = source.get("file") or source.get("dev") or source.get("dir")
            if pool := source.get("pool"):
                path = virsh("vol-path", "--pool", pool, "--vol", source.get("volume", ""))
            if path and path.startswith("/") and source.get("startupPolicy") != "optional":
                yield path, disk.find("readonly") is None and source is disk.find("source")


@cache
def _capabilities(uri: str) -> Element:
    """Ask a host once, however many machines this process checks."""
    return ElementTree.fromstring(virsh("capabilities", uri=uri, limit_s=PROBING_S))


def closed_ways(order: Order) -> list[tuple[str, str]]:
    """Return each peer to which no machine can migrate from here, with the reason."""
    with ThreadPoolExecutor() as threads:
        ways = threads.map(partial(_way_to, order, _capabilities(LOCAL).findtext("host/uuid")), order.peers)
        return [(peer, text) for peer, text in zip(order.peers, ways, strict=True) if text]


def _way_to(order: Order, own: str | None, peer: str) -> str:
    uri = order.parameters.get("migration_uri", REMOTE).replace("%n", peer)
    try:
        other = _capabilities(uri)
    except AgentFailure as failure:
        return (
            f"it does not reach libvirt on {peer}: {failure}. This must work for root:  "
            f"{command_line(('virsh', '-c', uri, 'list'))}"
        )
    same = other.findtext("host/uuid") == own
    where = "/etc/libvirt/libvirtd.conf, or in virtqemud.conf if virtqemud runs"
    return f"libvirt takes it and {peer} for one host; set host_uuid in {where}" if same else ""


def _remarks(domain: Element, name: str) -> Iterator[str]:
    if domain.find("devices/disk[@type='network']") is not None:
        yield f"The network disks of {name} were not tried."
    if domain.find("devices/interface/source[@network='default']") is not None:
        yield f"libvirt's network default ends at its host, so clients lose {name} in a move. Use a bridge."
    if Definition(name).exists and virsh("snapshot-list", "--name", "--domain", name):
        yield f"Only one node knows the snapshots of {name}. It keeps the definition: never start {name} there by hand."
