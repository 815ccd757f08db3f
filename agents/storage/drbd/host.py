"""Finds out whether this node can have a volume, and what it offers for one. It changes no disk and no setting."""

import grp
import json
import os
import pwd
import re
import shutil
import socket
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.checks.problem import HostProblem, Unmet
from agents.common.foreign_text import command_line
from agents.common.known_agents import resource_of
from agents.common.linux import mount_table, presence
from agents.common.net.routed import find_way
from agents.common.process import programs
from agents.common.secrecy import covered
from agents.runner.host import StepError, has_systemd, need, run
from agents.storage.drbd import (
    copying,
    disks,
    handler_proof,
    lost_file,
    maintenance,
    mounts,
    owners,
    ports,
    records,
    settings,
    tunnel,
)
from agents.storage.drbd.facts import FIRST_PORT, Folder, Host, Link, Order, Volume

PORTS: Final = range(FIRST_PORT, FIRST_PORT + 100)
COMMANDS: Final = "/run/vigil/commands"
_PAGE: Final = "crm help guide/data"
BOOT = Path("/boot")
_BLOCK: Final = 4096
_PROGRAMS: Final = {"drbdadm": "drbd-utils", "rsync": "rsync", "mkfs.ext4": "e2fsprogs", "modprobe": "kmod"}
_OF_ELREPO: Final = {"drbdadm": "drbd9x-utils"}
_UNFIT_GROUPS: Final = {
    "vg_exported": "is exported",
    "vg_partial": "lacks one of its disks",
    "vg_clustered": "is shared with other machines",
    "vg_shared": "is shared with other machines",
    "vg_systemid": "has a system id, so it may move between machines",
}
ENFORCING = Path("/sys/module/module/parameters/sig_enforce"), Path("/sys/kernel/security/lockdown")
"""These tell whether the kernel loads only signed modules, as it does with Secure Boot."""
_FILE_SYSTEMS: Final = ("ext4", "xfs")
"""They write a preallocated file in place, and with direct I/O."""
_HOST_PREFIX: Final = 32


def inspect(order: Order, commands: str = COMMANDS, members: Mapping[str, Mapping[int, str]] = frozendict()) -> Host:
    """`commands`: the folder in which DRBD's handlers find Vigil's commands. `members`: their addresses, by link."""
    record = records.find(order.name)
    own = record.volume.device if record else ""
    found = Host(
        os.uname().nodename,
        folders={each: _folder(Path(each), own) for each in order.folders},
        volume=record.volume if record else None,
        guarded=bool(record and record.guarded),
    )
    if problems := list(_problems()):
        return replace(found, problems=problems)
    broken, untested = _test_handlers(commands)
    problems += filter(None, [broken])
    text = _drbd_settings()
    if not record and re.search(rf'\bresource\s+"?{re.escape(resource_of(order.name))}"?\s', text):
        problems.append(f"DRBD has a resource {resource_of(order.name)} already; expected another --name")
        problems += [f"if a former volume has left it, see Leftovers in:  {_PAGE}"] * _is_own(resource_of(order.name))
    minors = re.findall(r"(?:/dev/drbd|\bminor\s+)(\d+)", " ".join((text, *map(str, Path("/dev").glob("drbd*")))))
    disk = next(filter(presence.exists, (records.HOME, records.HOME.parent)))
    groups, passed_over = _volume_groups() if (order.anew or not record) and not order.device else ({}, {})
    found = replace(
        found,
        problems=problems,
        untested=untested,
        drbd=disks.module_version() or 0,
        users={each.pw_name: each.pw_uid for each in pwd.getpwall() if not order.is_for_compose},
        groups={each.gr_name: each.gr_gid for each in grp.getgrall() if not order.is_for_compose},
        maps_ids=owners.kernel_is_at_least(5, 12),
        links=list(_links(members.get(found.hostname, {}))),
        no_tunnel=tunnel.find_lack(next_kernel()),
        has_tunnel=any(map(tunnel.exists, filter(None, [found.volume]))),
        minors=sorted(set(map(int, minors))),
        ports=[each for each in PORTS if re.search(rf"[: ]{each}\s*;", text) or ports.is_taken(each)],
        volume_groups=groups,
        passed_over=passed_over,
        file_bytes=shutil.disk_usage(disk).free,
        file_problem=_file_problem(disk),
    )
    return _with_device(found, order) if order.device else found


def lasting(configured: Collection[str], commands: str = COMMANDS) -> Iterator[HostProblem]:
    """Yield the conditions of this node's volumes that no longer hold. `configured`: the cluster's DRBD resources."""
    found = records.every()
    for resource in sorted(filter(_is_own, {*configured} - {each.volume.resource for each in found})):
        cause = f"its record of DRBD's resource {resource} is missing in {records.HOME}, so nothing checks that copy"
        remedy = "Give it up as a leftover, and then use crm data replace. See"
        yield HostProblem(Unmet.PATH_MISSING, cause, remedy, _PAGE, item=f"record-{resource}")
    if not found:
        return
    for text in filter(None, list(_problems()) or _test_handlers(commands)):
        yield HostProblem(Unmet.HOST_UNFIT, text, item=re.sub(r"\W+", "-", text)[:24])
    for record in found:
        volume = record.volume
        if record.guarded and volume.resource not in configured:
            cause = f"the configuration has no volume {volume.name}, but {volume.store} may have its only current data"
            yield HostProblem(Unmet.BAD_SETTING, cause, "See Leftovers in", _PAGE, item=volume.resource)
            continue
        needed = [records.resource_file(volume), *([Path(volume.disk)] if record.stage == records.Stage.MADE else [])]
        for path in (each for each in needed if not presence.exists(each)):
            cause = f"the volume {volume.name} needs {path}, which is missing"
            remedy = f"crm data replace {volume.name} {os.uname().nodename}"
            yield HostProblem(Unmet.PATH_MISSING, cause, "To give it a new copy", remedy, str(path))
        yield from _dangers(volume)
        yield from _of_tunnel(volume) if volume.is_tunnelled else ()
        for node, address in volume.drbd_addresses.items():
            if ports.is_filtered(address, volume.port):
                cause = f"a firewall blocks TCP port {volume.port} of {address}, so DRBD may fail to connect again"
                yield HostProblem(Unmet.HOST_UNFIT, cause, f"Open it on {node}", item=f"port-{volume.port}")
        for unit in (each for each in record.units if not presence.exists(records.guard_file(each))):
            cause = f"{unit} can start without its data, because {records.guard_file(unit)} is missing"
            yield HostProblem(
                Unmet.BAD_SETTING, cause, "To write it", command_line(("crm", "protect", unit)), item=unit
            )


def next_kernel() -> str:
    """Return the newest installed kernel, which boot loaders choose unless they are told otherwise."""
    names = [each.name.removeprefix("vmlinuz-") for each in BOOT.glob("vmlinuz-[1-9]*")]
    return max(names, key=lambda name: [int(each) for each in re.findall(r"\d+", name)], default="")


def _problems() -> Iterator[str]:
    if not has_systemd():
        yield "systemd does not run on it"
        return
    if programs.run(("systemd-detect-virt", "--container", "--quiet")).returncode == 0:
        yield "it is a container, and DRBD needs a kernel of its own on each node; expected a machine, or --folder"
        return
    try:
        need(_PROGRAMS if shutil.which("apt-get") or shutil.which("zypper") else _PROGRAMS | _OF_ELREPO)
    except StepError as error:
        yield str(error)
    remedy = (
        "install the package with that module (RHEL: kmod-drbd9x of ELRepo; Ubuntu up to 25.04: linux-modules-extra)"
    )
    if (major := disks.module_version()) is None:
        yield f"its kernel {os.uname().release} has no module drbd; {remedy}"
    elif (coming := next_kernel()) and disks.module_version("-k", coming) != major:
        yield f"the kernel {coming}, which boots next, lacks the module drbd in version {major}; {remedy}"
    else:
        yield from _load_problems(coming)
    parts = ("/usr/lib/ocf/resource.d/linbit/drbd", settings.handler("fence", major or 8))
    if shutil.which("drbdadm") and not all(presence.exists(Path(each)) for each in parts):
        yield "it lacks DRBD's agent or handlers; install drbd-pacemaker"


def _load_problems(coming: str) -> Iterator[str]:
    """Yield why a module that is installed does not load, now or in the kernel that boots next."""
    try:
        run("modprobe", "drbd")
    except (OSError, StepError) as error:
        yield f"its kernel does not load the module drbd ({error}); with Secure Boot, enrol its key with mokutil"
        return
    if coming in ("", os.uname().release) or not _needs_signed_modules():
        return
    # A kernel trusts its own modules. The key of the loaded module is known to be trusted, too.
    is_own, key = (run("modinfo", "-k", coming, "-F", each, "drbd") for each in ("intree", "sig_key"))
    if is_own != "Y" and (not key or key != run("modinfo", "-F", "sig_key", "drbd")):
        signature = "another key than the present one" if key else "no signature"
        yield f"the kernel {coming}, which boots next, may refuse its module drbd, which has {signature}; see mokutil"


def _needs_signed_modules() -> bool:
    said = "".join(each.read_text(encoding="ascii") for each in ENFORCING if presence.exists(each))
    return bool(re.search(r"^Y|\[(integrity|confidentiality)\]", said))


def _test_handlers(commands: str) -> tuple[str, str]:
    """Return why DRBD's handlers do not work, and why that is unknown. At most one of the two has a text."""
    try:
        return handler_proof.find_problem(disks.module_version() or 8, commands), ""
    except handler_proof.Untried as error:
        return "", f"it is not proven that DRBD's handlers reach the cluster, because their test cannot run: {error}"


def _dangers(volume: Volume) -> Iterator[HostProblem]:
    """Yield what endangers the data of a volume that still works."""
    repair = command_line(("crm", "data", "repair", volume.name))
    if lost_file.is_lost(volume):
        cause = f"the file {volume.store} of the volume {volume.name} was deleted or moved, so a reboot ends this copy"
        yield HostProblem(Unmet.PATH_MISSING, cause, "Do not reboot. To save it", repair, volume.store)
    elif not presence.exists(record := records.file_of(volume.name)):
        cause = f"the record {record} of the volume {volume.name} was deleted"
        yield HostProblem(Unmet.PATH_MISSING, cause, "To write it again before a reboot", repair, str(record))
    if presence.exists(records.resource_file(volume)) and (cause := _fault_of_handlers(volume)):
        remedy = "writes would hang after a broken link. Correct it; DRBD needs no restart"
        yield HostProblem(Unmet.BAD_SETTING, cause, remedy, item=f"handlers-{volume.name}")
    shown = ""
    with suppress(OSError, StepError):
        shown = run("drbdsetup", "show", volume.resource)
    if re.search(r'\bdisk\s+"', shown) and not re.search(rf"\bfencing\s+{settings.FENCING};", shown):
        cause = f"DRBD runs the volume {volume.name} without fencing, so an outdated copy could serve"
        yield HostProblem(
            Unmet.BAD_SETTING, cause, "To apply its settings again", repair, item=f"fencing-{volume.name}"
        )


def _of_tunnel(volume: Volume) -> Iterator[HostProblem]:
    item = f"tunnel-{volume.name}"
    if lack := tunnel.find_lack(next_kernel()):
        yield HostProblem(Unmet.HOST_UNFIT, f"the volume {volume.name} needs its tunnel, but {lack}", item=item)
    elif fault := tunnel.find_fault(volume, is_needed=bool(maintenance.read_state(volume).resources)):
        cause = f"the tunnel of the volume {volume.name} is broken: {fault}"
        repair = command_line(("crm", "data", "repair", volume.name))
        yield HostProblem(Unmet.NO_NETWORK, cause, "To make it again", repair, item=item)


def _fault_of_handlers(volume: Volume) -> str:
    """Return why the kernel would miss the volume's own handlers. For each call, drbdadm reads all its files anew."""
    try:
        # Only a dry run does without the tunnel's address, which a node gets when DRBD starts.
        return settings.find_wrong_handler(run("drbdadm", "--dry-run", "dump", volume.resource), volume, _is_program)
    except OSError:  # The lack of drbdadm is a problem of its own.
        return ""
    except StepError as error:
        return f"DRBD's handlers cannot run, because drbdadm refuses its settings ({covered(str(error))})"


def _is_program(name: str) -> bool:
    return shutil.which(name) is not None


def _is_own(resource: str) -> bool:
    """Return whether a set-up has written the settings of a DRBD resource on this node."""
    with suppress(OSError):
        return (records.DRBD / f"{resource}.res").read_text(errors="replace").startswith(settings.HEAD)
    return False


def _folder(path: Path, own_device: str) -> Folder:
    parent = next(filter(presence.is_dir, path.parents))
    found = Folder(disk=parent.stat().st_dev, free_bytes=shutil.disk_usage(parent).free)
    own = mounts.points(own_device) if own_device else []
    inside = [point for _, point in mounts.table() if Path(point).is_relative_to(path) and point not in own]
    if (real := os.path.realpath(path)) != str(path):
        return replace(found, problem=f"{path} leads to {real}; expected that path")
    if inside:
        return replace(found, problem=f"{inside[0]} is a mount point; expected a folder within one file system")
    if not presence.is_dir(path):
        return replace(found, problem=f"{path} is no folder" if presence.exists(path) else "")
    entries = size = 0

    def counted() -> Iterator[tuple[Path, os.stat_result]]:
        nonlocal entries, size
        yield path, path.stat()
        for name, each in copying.walk(path):
            entries += 1
            size += max(each.st_blocks * 512, _BLOCK) // (1 if each.st_mode & 0o40000 else max(each.st_nlink, 1))
            yield path / name, each

    names = owners.of_files(counted())
    return replace(
        found, exists=True, entries=entries, size_bytes=size, users=list(names["users"]), groups=list(names["groups"])
    )


def _drbd_settings() -> str:
    files = (records.DRBD.with_suffix(".conf"), *records.DRBD.glob("*"))
    return re.sub("#.*", "", "\n".join(each.read_text(errors="replace") for each in files if presence.is_file(each)))


def _links(of_cluster: Mapping[int, str]) -> Iterator[Link]:
    numbers = {address: number for number, address in of_cluster.items()}
    routes = (each for family in ("-4", "-6") for each in json.loads(run("ip", "-json", family, "route") or "[]"))
    routed, named = {each.get("dev") for each in routes if each.get("dst") == "default"}, set()
    with suppress(OSError):
        named = {each[4][0] for each in socket.getaddrinfo(os.uname().nodename, None)}
    for interface in json.loads(run("ip", "-json", "address", "show", "up")):
        for each in interface.get("addr_info", ()):
            if each.get("scope") == "global" and not any(map(each.get, ("secondary", "temporary", "tentative"))):
                address = f"{each['local']}/{_find_prefix(each['local'], each['prefixlen'])}"
                yield Link(address, interface["ifname"] in routed, each["local"] in named, numbers.get(each["local"]))


def _find_prefix(ip: str, own: int) -> str:
    """Return the prefix length of an address's network. A rented server has a /32, and a route to that network."""
    return str(own) if own != _HOST_PREFIX else find_way(ip).network.partition("/")[2] or str(own)


def _volume_groups() -> tuple[dict[str, int], dict[str, str]]:
    """Return the free bytes of the groups that this node has for itself, and why each other group is passed over."""
    if not shutil.which("pvs"):
        return {}, {}
    # The field vg_attr has all these facts, but its length depends on the version.
    columns = ",".join(("vg_name", "vg_free", "vg_permissions", "pv_name", *_UNFIT_GROUPS))
    options = ("--reportformat=json", "--binary", "--units=b", "--nosuffix", "--options", columns)
    free, unfit = {}, {}
    for row in json.loads(run("pvs", *options, variables={"LC_ALL": "C"}))["report"][0]["pv"]:
        if not (name := row["vg_name"]):
            continue
        free[name] = int(row["vg_free"] or 0)
        if marks := [text for column, text in _UNFIT_GROUPS.items() if row[column] not in ("", "0")]:
            unfit[name] = marks[0]
        elif row["vg_permissions"] != "writeable":
            unfit[name] = "is read-only"
        elif not _is_local(row["pv_name"]):
            unfit[name] = f"is on {row['pv_name']}, which is no fixed disk of this node"
    return {name: size for name, size in free.items() if name not in unfit}, unfit


def _is_local(device: str) -> bool:
    below = run("lsblk", "--inverse", "--noheadings", "--raw", "--output", "KNAME,TYPE,TRAN", device)
    return not re.search(r"^(drbd|loop|nbd|rbd)|\b(mpath|iscsi|fc|fcoe|usb)\b", below, re.MULTILINE)


def _file_problem(disk: Path) -> str:
    if (kind := mount_table.kind_of(disk)) not in _FILE_SYSTEMS:
        return f"{disk} is on {kind}, and a file needs {' or '.join(_FILE_SYSTEMS)}"
    return "" if owners.kernel_is_at_least(5, 10) else "a file needs Linux 5.10"


def _with_device(found: Host, order: Order) -> Host:
    device, real = order.device, Path(order.device).resolve()
    if found.volume and Path(found.volume.store).resolve() == real and not order.anew:
        return replace(found, device=found.volume.store)
    if problem := disks.device_problem(device):
        return replace(found, device_problem=problem)
    # The kernel may give the name sdb to another disk at the next boot.
    stable = (each for kind in ("by-id", "by-path") for each in sorted(Path("/dev/disk", kind).glob("*")))
    name = next((str(each) for each in stable if each.resolve() == real and re.fullmatch(r"[\w.:-]+", each.name)), "")
    return replace(found, device=name if name and str(real) == device else device, device_bytes=disks.size_of(device))
