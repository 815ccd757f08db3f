"""Run nodes as machines: with namespaces for each node, and virtual cables to the keeper's bridges.

The keeper has a network namespace of its own with the bridges. `lan0` carries the traffic of the cluster and its
clients. `power0` leads to the power switch. Each node has a cable to both. A partition connects the node's `lan` cable
to another bridge. The keeper has an address there, too, so that both sides can be watched. The power network is never
cut, as in a machine room.

A power cut kills the node's process 1. The kernel then kills every process of its PID namespace before process 1 counts
as ended. So the end of process 1 (seen on a pidfd) proves that all have ended. The process that created the namespaces
only waits for process 1. Its state proves nothing, because a paused node stops it, too. The cables are removed first: a
namespace can briefly outlive its processes, and the kernel would still answer for its addresses. A disk that
forgets does so after the last process has ended.
"""

import asyncio
import contextlib
import ctypes
import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from agents.common.linux.syscalls import pidfd_open
from crm.shell.lab import disk_images, systemd_init, volatile_disk
from crm.shell.lab.disk_images import ImageChange
from crm.shell.lab.layout import (
    OUTSIDE_ADDRESS,
    POWER_ADDRESS,
    POWER_SUBNET,
    PREFIX,
    SUBNET,
    SWITCH_ADDRESS,
    Lab,
    LabError,
    TieBreaker,
)
from crm.shell.lab.provider.server import DIALECTS
from crm.shell.lab.quorum_disk import FUSE, QuorumDiskPath

LAN_BRIDGES = 4  # The main part of the network, and up to three separated parts.
_PR_SET_PDEATHSIG = 1


def bridge_address(part: int) -> str:
    """Return the keeper's own address on a part of the network: .254 on the main part, .253 and lower on separated
    parts.
    """
    return SWITCH_ADDRESS if part == 0 else f"{SUBNET}.{254 - part}"


def die_with_parent() -> None:
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)


STRANGERS_S = 1.0
"""Time in seconds for which a node remembers processes that do not belong to it."""
CALLERS_S = 0.5
"""Time in seconds after which a power cut or shutdown that has not ended looks for stopped callers."""
RELEASE_LIMIT_S = 30.0
"""Time limit in seconds for the kernel to release a disk that forgets, after its node has ended."""
RELEASE_POLL_S = 0.02
SYSTEM_PATH = "/usr/local/sbin:/usr/sbin:/sbin"
"""Folders of programs such as `ip` and `nft`, which are not in the PATH of Debian's ordinary users."""

PACKAGES = {"nft": "nftables", "ip": "iproute2"}


async def command(*words: str, text: str = "") -> None:
    """Run a command with this input. Raise RuntimeError with its output if it fails, or if it is not installed."""
    program = shutil.which(words[0], path=f"{os.environ.get('PATH', os.defpath)}:{SYSTEM_PATH}")
    if program is None:
        raise RuntimeError(
            f"the program {words[0]} is not installed here (Debian's package: {PACKAGES.get(words[0], words[0])})"
        )
    process = await asyncio.create_subprocess_exec(
        program, *words[1:], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE
    )
    _, errors = await process.communicate(text.encode())
    if process.returncode != 0:
        raise RuntimeError(f"{' '.join(words)}: {errors.decode(errors='replace').strip()}")


def _let_devices_share_a_subnet() -> None:
    """Let each bridge answer its own traffic, although all have the same subnet and the routing table prefers one of
    them."""
    for name in ("all", "default", *(f"lan{part}" for part in range(LAN_BRIDGES))):
        Path(f"/proc/sys/net/ipv4/conf/{name}/rp_filter").write_text("0", encoding="ascii")
        Path(f"/proc/sys/net/ipv4/conf/{name}/arp_ignore").write_text("1", encoding="ascii")


async def build_network() -> None:
    await command("ip", "link", "set", "lo", "up")
    # The addresses are fixed. Otherwise a bridge takes the lowest address of its ports, which changes when a node is
    # disconnected.
    for part in range(LAN_BRIDGES):
        address = f"02:77:00:00:00:{254 - part:02x}"
        await command("ip", "link", "add", f"lan{part}", "address", address, "type", "bridge", "forward_delay", "0")
        await command("ip", "address", "add", f"{bridge_address(part)}/{PREFIX}", "dev", f"lan{part}")
        await command("ip", "link", "set", f"lan{part}", "up")
    await command("ip", "link", "add", "power0", "address", "02:78:00:00:00:fe", "type", "bridge", "forward_delay", "0")
    await command("ip", "address", "add", f"{POWER_ADDRESS}/{PREFIX}", "dev", "power0")
    await command("ip", "link", "set", "power0", "up")
    _let_devices_share_a_subnet()


def _end_of(pid: int) -> asyncio.Future[None]:
    """Return a future that is done when the process has ended."""
    loop = asyncio.get_running_loop()
    ended = loop.create_future()
    handle = pidfd_open(pid)

    def readable() -> None:
        loop.remove_reader(handle)
        os.close(handle)
        if not ended.done():
            ended.set_result(None)

    loop.add_reader(handle, readable)
    return ended


def _pid_namespace(pid: str) -> int:
    """Return the number of a process's PID namespace. Raise OSError if the process has ended."""
    return os.stat(f"/proc/{pid}/ns/pid").st_ino  # noqa: PTH116


class MachineNode:
    """One node with its namespaces, cables and power."""

    def __init__(self, lab: Lab, name: str) -> None:
        self.lab = lab
        self.name = name
        self._systemd = lab.systemd and name in lab.nodes
        self._forgets = lab.forgetting_disks and name in lab.nodes
        self._disk: volatile_disk.Disk | None = None
        can_fail = self._forgets and lab.tie_breaker is TieBreaker.QDISK and os.access(FUSE, os.R_OK | os.W_OK)
        self.quorum_disk = QuorumDiskPath(lab.quorum_disk) if can_fail else None
        self.part = 0  # Part of the network that the cable is connected to.
        self.init_pid: int | None = None
        self._process: asyncio.subprocess.Process | None = None
        # Done when process 1, and so every process of the node, has ended.
        self._ended: asyncio.Future[None] | None = None
        # Processes that do not belong to this node, and the time when they were looked up.
        self._strangers: set[str] = set()
        self._looked_up_s = 0.0

    @property
    def powered(self) -> bool:
        if self._ended is not None:
            return not self._ended.done()
        return self._process is not None and self._process.returncode is None

    async def power_on(self) -> None:
        lab, folder = self.lab, self.lab.node_folder(self.name)
        namespaces: tuple[str, ...] = (
            "--net",
            "--mount",
            "--uts",
            "--ipc",
            "--pid",
            "--fork",
            "--kill-child",
            "--mount-proc",
        )
        remote = self.name in lab.remotes
        starts_from = lab.credentials(self.name) if remote else lab.config(self.name)
        arguments = ("--keeper", str(lab.keeper_socket), "--node", self.name, "--config", str(starts_from))
        files: tuple[str, ...] = ("--log", str(lab.log(self.name)), "--hosts", str(lab.folder / "hosts"))
        if image := lab.find_disk(self.name):
            files = (*files, "--disk", str(image))
        if self._forgets:
            await self._wait_for_disk()
            files = (*files, "--state", str(lab.state_dir(self.name)))
        descriptors = [self.quorum_disk.connect()] if self.quorum_disk else []
        if descriptors:
            files = (*files, "--quorum-disk", str(lab.quorum_disk), str(descriptors[0]))
        if lab.gateways and not remote:
            files = (*files, "--gateway")
        if url := lab.console_url(self.name):
            files = (*files, "--console", url)
        if lab.provider:
            files = (*files, "--provider-url", f"http://{OUTSIDE_ADDRESS}{DIALECTS[lab.provider].path}")
        if remote:
            files = (*files, "--remote", str(lab.run_dir(self.name)))
        before: list[str] = []
        if self._systemd:
            namespaces, files = ("--cgroup", *namespaces), (*files, "--systemd", *["--docker"] * lab.docker)
            before = systemd_init.join(systemd_init.groups(str(folder)))
        with (folder / "console.log").open("ab") as console:
            self._process = await asyncio.create_subprocess_exec(
                *before,
                "unshare",
                *namespaces,
                sys.executable,
                "-m",
                "crm.shell.lab.node_init",
                *arguments,
                *files,
                *("--python", lab.python),
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=console,
                pass_fds=descriptors,
                start_new_session=True,
                preexec_fn=die_with_parent,
                env=os.environ | lab.environment(self.name),
            )

    async def _wait_for_disk(self) -> None:
        deadline = time.monotonic() + RELEASE_LIMIT_S
        while self._disk is not None and self._disk.in_use():
            if time.monotonic() > deadline:
                raise LabError(f"the disk of {self.name} is still in use: a process of the host has a file of it open")
            await asyncio.sleep(RELEASE_POLL_S)
        self._disk = None

    async def plug_in(self, init_pid: int) -> list[dict[str, Any]]:
        """Connect the cables of a node whose process 1 has started.

        Return the name and the address of each interface.
        """
        self.init_pid = init_pid
        self._ended = _end_of(init_pid)
        if self._systemd:
            self._watch_shutdown(self._ended)
        if self._forgets:
            self._disk = volatile_disk.Disk(self.lab.disk(self.name), init_pid)
        if self.quorum_disk:
            self.quorum_disk.serve()
        return await self.connect_cables(init_pid)

    async def connect_cables(self, init_pid: int) -> list[dict[str, Any]]:
        number = self.lab.number(self.name)
        for kind, bridge in (("lan", f"lan{self.part}"), ("pwr", "power0")):
            outside = f"{kind}-{self.name}"[:15]
            inside = "eth0" if kind == "lan" else "eth1"
            # The hardware address stays the same after each power-on, like that of a real machine. Other nodes cache it
            # for half a minute.
            hardware = f"02:{77 if kind == 'lan' else 78}:00:01:00:{number:02x}"
            peer = ("name", inside, "address", hardware, "netns", str(init_pid))
            await command("ip", "link", "add", outside, "type", "veth", "peer", *peer)
            await command("ip", "link", "set", outside, "master", bridge, "up")
        return [
            {"interface": "eth0", "address": f"{SUBNET}.{number}/{PREFIX}", "gateway": SWITCH_ADDRESS},
            {"interface": "eth1", "address": f"{POWER_SUBNET}.{number}/{PREFIX}"},
        ]

    async def remove_cables(self) -> None:
        await self.delete_links([f"{kind}-{self.name}"[:15] for kind in ("lan", "pwr")])

    async def delete_links(self, names: list[str]) -> None:
        for name in names:
            with contextlib.suppress(RuntimeError):  # The cable may have been removed with its namespace.
                await command("ip", "link", "delete", name)

    async def replug(self, part: int) -> None:
        self.part = part
        if self.powered and self.init_pid is not None:
            await command("ip", "link", "set", f"lan-{self.name}"[:15], "master", f"lan{part}")

    async def break_disk(self, fault: volatile_disk.DiskFault) -> None:
        if not self._forgets:
            raise LabError(f"{self.name} has no disk that can fail (crm lab up --forgetting-disks)")
        if self._disk is None or not self.powered:
            raise LabError(f"{self.name} is off")
        await asyncio.to_thread(self._disk.suffer, fault)  # A freeze first writes all that is cached.

    async def change_image(self, how: ImageChange) -> None:
        if not self._forgets:  # Only such a disk has the node's STATE_DIR, too.
            raise LabError(f"{self.name} has no disk that can be copied or replaced (crm lab up --forgetting-disks)")
        image = self.lab.disk(self.name)
        if not self.powered:
            await self._wait_for_disk()
            await asyncio.to_thread(disk_images.change, image, how)
        elif how is not ImageChange.SNAPSHOT:
            raise LabError(f"{self.name} is on, and uses its disk. First cut its power (crm lab crash {self.name})")
        else:
            await self.break_disk(volatile_disk.DiskFault.HANG)
            try:
                await asyncio.to_thread(disk_images.change, image, how)
            finally:
                await self.break_disk(volatile_disk.DiskFault.RESUME)

    async def power_off(self) -> None:
        """Cut the node's power. Return when all its processes have ended.

        Raise LabError if its disk should have forgotten, and has not. The node is off then, too.
        """
        if self._process is None:
            return
        if self.init_pid is not None:
            await self.remove_cables()
        disk = None  # A node that has ended by itself has unmounted its disk.
        if self.init_pid is not None and self._ended is not None and not self._ended.done():
            if disk := self._disk:
                disk.hold()
            os.kill(self.init_pid, signal.SIGKILL)
        if self._disk is not None:
            self._disk.thaw()
        if self.quorum_disk:
            self.quorum_disk.release()
        while self._ended is not None and not (await asyncio.wait([self._ended], timeout=CALLERS_S))[0]:
            self.continue_callers()
        if self._process.returncode is None:
            self._process.kill()
        await self._process.wait()
        self._process = self._ended = self.init_pid = None
        if self.quorum_disk:
            self.quorum_disk.disconnect()
        if self._systemd:
            systemd_init.leave(systemd_init.groups(str(self.lab.node_folder(self.name))))
        if disk is not None:
            try:
                await asyncio.to_thread(disk.forget)
            except (LabError, OSError) as error:
                raise LabError(f"{self.name} is off, but its disk has forgotten nothing: {error}") from None

    def _watch_shutdown(self, ended: asyncio.Future[None]) -> None:
        """Let the node end although a command ran in it. At a shutdown, systemd stops all processes for a moment."""
        if ended.done():
            return
        with contextlib.suppress(OSError):
            if Path(f"/proc/{self.init_pid}/comm").read_bytes().startswith(b"systemd-shut"):
                self.continue_callers()
        asyncio.get_running_loop().call_later(CALLERS_S, self._watch_shutdown, ended)

    def continue_callers(self) -> None:
        """Continue the processes outside the node that have started a command in it.

        nsenter stops when its command is stopped, as in a pause. It then does not collect the command's exit status,
        and process 1 cannot end before that (pid_namespaces(7)).
        """
        inside = self.pids()
        for pid in inside:
            with contextlib.suppress(OSError):  # The process has just ended.
                parent = int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[1])
                if parent > 1 and parent not in inside:
                    os.kill(parent, signal.SIGCONT)

    def press_power_button(self) -> None:
        """Ask process 1 to end cleanly. This does not wait for the end."""
        if self.init_pid is not None:
            os.kill(self.init_pid, signal.SIGRTMIN + 4 if self._systemd else signal.SIGTERM)

    async def wait_ended(self) -> None:
        if self._ended is not None:
            await asyncio.shield(self._ended)

    def pids(self) -> list[int]:
        """Return the ids of all processes of the node, including process 1.

        Tests ask many times a second. A process keeps its PID namespace until it ends (pid_namespaces(7)), so processes
        that were just found to be foreign are not looked up again. Their ids cannot have new owners yet, because the
        kernel assigns all other ids first.
        """
        if self.init_pid is None:
            return []
        try:
            own = _pid_namespace(str(self.init_pid))
        except OSError:
            return []
        now_s = time.monotonic()
        known = self._strangers if now_s - self._looked_up_s < STRANGERS_S else set()
        found, strangers = [], set()
        for name in os.listdir("/proc"):  # noqa: PTH208 - pathlib takes twice as long
            if name in known:
                strangers.add(name)
            elif name.isdigit():
                try:
                    if _pid_namespace(name) == own:
                        found.append(int(name))
                    else:
                        strangers.add(name)
                except OSError:
                    continue  # The process has just ended.
        self._strangers, self._looked_up_s = strangers, now_s
        return found
