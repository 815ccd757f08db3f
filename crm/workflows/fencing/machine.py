"""Inspects and prepares one machine: `python -m crm.workflows.fencing.machine STEP`, with JSON on standard input and
output.

The daemon runs this as a process, because a disk may hang. Each step can be repeated. No step overwrites data.
"""

import contextlib
import os
import shlex
import socket
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from agents.checks.step_program import serve
from agents.common.linux.devices import why_unfit
from agents.common.linux.durable import write_atomically
from agents.common.process import programs
from agents.runner.paths import AgentPaths, first_existing
from crm.workflows.fencing.ways import WAYS
from crm.workflows.steps.orders import Fencing
from fencing.poison import disk as pills
from fencing.poison import settings, times
from fencing.poison.command import DEFAULT_WATCHDOG
from fencing.poison.settings import WATCHER
from messaging.config import MessagingConfig, load_resolved
from messaging.errors import SetupError
from messaging.tiebreak import qdisk
from messaging.tiebreak.qdisk_blocks import BLOCK_SIZE, EMPTY
from messaging.watchdog import device as watchdog
lazy from messaging.arbiter import certificates
lazy from messaging.arbiter.protocol import DEFAULT_PORT
lazy from messaging.tiebreak.arbiter import client_context
lazy from messaging.tiebreak.ping import split_target

DISK_BYTES: Final = 4 << 20
"""Room for a quorum disk and poison pills. So much must be empty at both ends: RAID and ZFS also write to the end."""
CONNECT_S: Final = 5.0
REFUSAL_S: Final = 0.5
"""Time to wait for the arbiter's refusal. With TLS 1.3 it comes after the handshake."""
SOFTDOG: Final = "/etc/systemd/system/{}.d/softdog.conf"
DRIVER: Final = "/etc/systemd/system/{}.d/watchdog-driver.conf"


def look(config: MessagingConfig, order: Fencing) -> dict[str, Any]:
    """Return the fields of `survey.Machine`."""
    paths, sbd = AgentPaths.from_environment(), settings.read()
    device = order.watchdog or config.watchdog.device or sbd.get("SBD_WATCHDOG_DEV") or DEFAULT_WATCHDOG
    missing = device == DEFAULT_WATCHDOG and not Path(device).exists()
    loadable = missing and "/softdog.ko" in _text(Path("/lib/modules", os.uname().release, "modules.dep"))
    systemd = Path("/run/systemd/system").is_dir()
    watches = bool(systemd and sbd.get("SBD_DEVICE")) and not _failure("systemctl", "is-active", WATCHER)
    soft = _driver(device, "identity") == "Software Watchdog"
    module = module_of(device)
    ours = device == config.watchdog.device or watches
    rules, breaker = config.quorum.rules(), config.quorum.tie_breaker
    return {
        "agents": [
            way.agent for way in WAYS.values() if way.agent and first_existing(paths.fence_candidates(way.agent))
        ],
        "controller": any(Path(each).exists() for each in ("/dev/ipmi0", "/sys/firmware/dmi/entries/38-0")),
        "systemd": systemd,
        "watchdog": device,
        "watchdog_problem": "" if (loadable and systemd) or ours else _watchdog_problem(device),
        "softdog": systemd and (loadable or (soft and not Path(SOFTDOG.format(WATCHER)).exists())),
        "module": module if systemd and _text(Path(DRIVER.format(WATCHER))) != _loading(module) else "",
        "fed": config.watchdog.device,
        "fed_ms": config.watchdog.timeout_ms if config.watchdog.device else 0,
        "resets": config.watchdog.on_quorum_loss == config.watchdog.on_crm_loss == "reset",
        "pill_disks": settings.disks(sbd.get("SBD_DEVICE", ""))
        if watches and not _failure("systemctl", "is-enabled", WATCHER)
        else (),
        "tie_breaker": breaker.kind.value,
        "vote_at": breaker.address or breaker.device,
        "ignores_quorum": rules.ignore or not breaker.master_wins,
        "corosync": config.corosync,
        "vendor": _text(Path("/sys/class/dmi/id/sys_vendor")).strip(),
    }


def _watchdog_problem(device: str) -> str:
    if not Path(device).exists():
        return f"there is no watchdog {device}"
    try:
        watchdog.check_present(device)
    except SetupError as error:
        return str(error)
    busy = _driver(device, "state") == "active"
    return f"another program uses {device}, perhaps systemd (RuntimeWatchdogSec=)" if busy else ""


def _driver(device: str, attribute: str) -> str:
    return watchdog.attribute(device, attribute) if device.startswith("/dev/") else ""


def module_of(device: str, sysfs: Path = Path("/sys")) -> str:
    """Return the kernel module of a hardware watchdog; "" if it is built in, or not known."""
    name = Path(device).resolve().name if device.startswith("/dev/") else ""
    entry = sysfs / "class/watchdog" / ("watchdog0" if name == "watchdog" else name)
    # ipmi_watchdog provides /dev/watchdog without an entry in that class.
    by_ipmi = name == "watchdog" and not entry.exists()
    module = sysfs / "module/ipmi_watchdog" if by_ipmi else entry / "device/driver/module"
    return module.resolve().name if (module / "initstate").exists() else ""  # Only loadable modules have that file.


def disk(config: MessagingConfig, order: Fencing) -> dict[str, Any]:
    """Return the ids of the quorum disk and of the pills on a device. Raise SetupError if it has anything else."""
    path = order.disk
    if problem := why_unfit(path):
        raise SetupError(problem)
    if not (Path(path).is_block_device() or Path(path).is_file()):
        raise SetupError(f"there is no disk {path}; lsblk lists the disks")
    found: dict[str, Any] = {"vote": "", "pills": "", "wait_s": 0, "timeout_s": 0}
    with contextlib.suppress(pills.DiskError), pills.Disk(path) as mailboxes:
        header = mailboxes.header
        found |= {"pills": str(header.identity), "wait_s": header.times.msgwait_s, "timeout_s": header.times.watchdog_s}
        names = {node.name.lower() for node in config.nodes}
        users = {entry.slot.name.lower() for entry in mailboxes.entries()}
        if users and not users & names:
            raise SetupError(f"{path} belongs to another cluster, with the nodes {', '.join(sorted(users))}")
    with contextlib.closing(qdisk.Disk(path)) as blocks:
        with contextlib.suppress(qdisk.NoLabel):
            found["vote"] = qdisk.read_label(blocks, config.cluster, "").uuid if blocks.size >= BLOCK_SIZE else ""
        if found["vote"] or found["pills"]:
            return found
        if blocks.size < DISK_BYTES:
            raise SetupError(f"{path} has {blocks.size} bytes; expected at least {DISK_BYTES >> 20} MiB")
        count, total = DISK_BYTES // BLOCK_SIZE, blocks.size // BLOCK_SIZE
        step = count // 4
        for first in (*range(0, count, step), *range(total - count, total, step)):
            if any(block != EMPTY for block in blocks.read(first, step)):
                raise SetupError(f"{path} has data, which the set-up never overwrites; expected an empty disk")
    return found


def format_disk(config: MessagingConfig, order: Fencing) -> dict[str, Any]:
    """Make a quorum disk (`use` is `vote`) or mailboxes (`pills`), unless they are there."""
    if not disk(config, order)[order.use]:
        if order.use == "vote":
            qdisk.make(order.disk, config.cluster, "")
        else:
            pills.create(order.disk, times.derive(order.timeout_s)).close()
    return disk(config, order)


def arbiter(config: MessagingConfig, order: Fencing) -> dict[str, Any]:
    """Raise SetupError unless the arbiter accepts this cluster's certificate from here."""
    with tempfile.NamedTemporaryFile("w", encoding="utf-8", dir=config.run_dir) as file:
        file.write(order.certificate)
        file.flush()
        try:
            context, cluster = client_context(file.name), certificates.cluster_of(Path(file.name))
        except SetupError:
            raise SetupError("the certificate is not a file that vigil-arbiter add made") from None
    if cluster != config.cluster:
        raise SetupError(f"the certificate is for the cluster {cluster}; expected {config.cluster}")
    host, port = split_target(order.arbiter)
    try:
        with context.wrap_socket(socket.create_connection((host, port or DEFAULT_PORT), CONNECT_S)) as connection:
            local = connection.getsockname()[0] == connection.getpeername()[0]
            connection.settimeout(REFUSAL_S)
            with contextlib.suppress(TimeoutError):
                connection.recv(1)
                raise SetupError(f"the arbiter {order.arbiter} refuses the certificate")
    except OSError as error:
        raise SetupError(f"the arbiter {order.arbiter} cannot be used: {error.strerror or error}") from None
    # The nodes of a lab may share one machine, and the arbiter with them.
    in_lab = all(each.host.startswith("127.") for node in config.nodes for each in node.endpoints)
    return {"local": local and not in_lab}


def softdog(config: MessagingConfig, order: Fencing) -> dict[str, Any]:
    """Load the kernel's own watchdog, now and at each start. modules-load.d would skip it where it is blacklisted."""
    _load_at_each_start("softdog", SOFTDOG)
    return {}


def driver(config: MessagingConfig, order: Fencing) -> dict[str, Any]:
    """Load the driver of a hardware watchdog at each start. Ubuntu loads none by itself."""
    if module := module_of(order.watchdog):
        _load_at_each_start(module, DRIVER)
    return {}


def _loading(module: str) -> str:
    return f"[Service]\nExecStartPre=-modprobe {module}\n"


def _load_at_each_start(module: str, drop_in: str) -> None:
    for unit in ("vigild.service", WATCHER):
        file = Path(drop_in.format(unit))
        file.parent.mkdir(exist_ok=True)
        _write(file, _loading(module))
    _run("modprobe", module)
    _run("systemctl", "daemon-reload")


def watch(config: MessagingConfig, order: Fencing) -> dict[str, Any]:
    """Let this node obey poison pills, now and after each boot."""
    file = Path(next((each for each in settings.FILES if Path(each).exists()), settings.FILES[0]))
    wanted = {"SBD_DEVICE": order.disk, "SBD_WATCHDOG_DEV": order.watchdog}
    kept = [line for line in _text(file).splitlines() if not settings.parse(line).keys() & wanted.keys()]
    _write(file, "\n".join([*kept, *(f"{name}={shlex.quote(value)}" for name, value in wanted.items()), ""]))
    # vigild waits for an enabled watcher. One that cannot start would keep the node out after its next boot.
    _run("systemctl", "start", WATCHER)
    _run("systemctl", "enable", WATCHER)
    return {}


def _write(path: Path, text: str) -> None:
    write_atomically(path, text.encode())
    path.chmod(0o644)


def _text(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace") if path.exists() else ""


def _failure(*command: str) -> str:
    ended = programs.run(command)
    return f"{' '.join(command)} has failed: {' '.join(ended.stderr.split())}" if ended.returncode else ""


def _run(*command: str) -> None:
    if failure := _failure(*command):
        raise SetupError(failure)


STEPS: Final[Mapping[str, Callable[[MessagingConfig, Fencing], dict[str, Any]]]] = {
    each.__name__: each for each in (look, disk, arbiter, format_disk, softdog, driver, watch)
}

if __name__ == "__main__":
    serve(
        lambda step, job: STEPS[step](load_resolved(Path(job["resolved"])), Fencing.decode(job)),
        SetupError,
        pills.DiskError,
    )
