"""Debian machines n1, n2 and n3 in a network namespace of their own, for tests that need a real kernel.

Machine nN has the address 10.77.LINK.N. Link 0 is for ssh, clients and the power switch (10.77.0.254), link 1 for the
cluster, and link 2 for replication. Disk vda has the system, vdb is the machine's own, and vdc and vdd are shared.
udev's coldplug is off, so a test loads the drivers that it needs: `modprobe i6300esb` gives /dev/watchdog.

QEMU emulates the machines. User-mode Linux runs them many times as fast, but has no snapshots and no watchdog card.

All state is in one folder, so other processes can work the same rig: the power switch, and a developer.

    VIGIL_RIG_HOME=/tmp/rig python tests/storage/rig.py METHOD [ARGUMENT...]
"""

import contextlib
import ctypes
import os
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import zlib
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from rig_image import call, pack_changes

from agents.common.linux.syscalls import pidfd_open, pidfd_send_signal

MACHINES = ("n1", "n2", "n3")
NODES = ("n1", "n2")
LINKS = (CLIENTS, CLUSTER, REPLICATION) = (0, 1, 2)
SWITCH = ("10.77.0.254", 7000)
LIMIT_S = 900
DISK_BYTES = 256 * 2**20
# Fixed addresses let the emulator reuse its translations of the code. The rest saves checks that take long in it.
KERNEL_OPTIONS = (
    "console=ttyS0 quiet net.ifnames=0 norandmaps nokaslr mitigations=off no_timer_check cryptomgr.notests nowatchdog"
    " init_on_alloc=0 tsc=reliable"
)
USER_MODE_OPTIONS = (
    "mem=1280M seccomp=on root=/dev/ubda rw init=/usr/sbin/rig-user-mode con=null con0=null,fd:1 quiet"
    " init_on_alloc=0 systemd.show_status=0"
)
LOADER = "ld-linux-x86-64.so.2"
SSH_OPTIONS = (
    *("IdentitiesOnly=yes", "BatchMode=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null"),
    *("LogLevel=error", "ConnectTimeout=60", "ServerAliveInterval=30", "ControlMaster=auto", "ControlPersist=yes"),
)


def until[T](condition: Callable[[], T], what: str, limit_s: float = LIMIT_S, every_s: float = 2) -> T:
    """Return the first result of the condition that is true."""
    end = time.monotonic() + limit_s
    while not (result := condition()):
        assert time.monotonic() < end, f"not within {limit_s} s: {what}"
        time.sleep(every_s)
    return result


class Rig:
    def __init__(self, home: Path) -> None:
        self.image = home / "image"
        self.snapshots = home / "snapshots"
        self.folder = home / "machines"
        """Disks, consoles and the log of the power switch. A snapshot has each `*.disk` in it."""
        self.user_mode = self.folder / "user-mode"
        """A link to the files of User-mode Linux, if that runs the machines."""
        self.apparmor = self.folder / "apparmor"
        """If this file exists, the machines boot with AppArmor, and log its denials."""
        self.namespace = f"vigil-rig-{zlib.crc32(bytes(home)):x}"
        self.inside = ("ip", "netns", "exec", self.namespace)
        """What to put before a command of this machine, so that it runs in the rig's network. `down` ends it."""

    # The rig as a whole

    def up(self, owner: int = 0, user_mode: Path | str = "") -> None:
        """Make network, empty disks and power switch. All machines are off. The rig ends with the process `owner`."""
        self.down()
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir(parents=True)
        (self.folder / "power.log").touch()
        if user_mode:
            self.user_mode.symlink_to(user_mode)
        call("ip", "netns", "add", self.namespace)
        self._ip("link set lo up")
        for link in LINKS:  # the machines of a snapshot remember the bridge's address
            self._ip(f"link add link{link} address 52:54:00:77:0{link}:fe up type bridge")
        self._ip(f"address add {SWITCH[0]}/24 dev link{CLIENTS}")
        for node in MACHINES:
            for link in LINKS:
                self._ip(f"tuntap add {node}-{link} mode tap")
            self.mend(node, *LINKS)
            system = self.folder / f"{node}-system.disk"
            if not user_mode:
                call("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", self.image / "root.img", system)
        for name in (*MACHINES, "shared1", "shared2"):
            with (self.folder / f"{name}.disk").open("wb") as disk:
                disk.truncate(DISK_BYTES)
        with (self.folder / "switch.log").open("w") as log:
            subprocess.run(
                [
                    "setsid",
                    "--fork",
                    "nsenter",
                    f"--net=/run/netns/{self.namespace}",
                    sys.executable,
                    __file__,
                    "serve",
                    str(owner),
                ],
                env=os.environ | {"VIGIL_RIG_HOME": str(self.folder.parent)},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                check=True,
            )

    def down(self) -> None:
        if not Path("/run/netns", self.namespace).exists():
            return
        for pid in {*map(int, call("ip", "netns", "pids", self.namespace).split())} - {os.getpid()}:
            _kill(pid)
        call("ip", "netns", "delete", self.namespace)

    def serve(self, owner: str) -> None:
        """Be the power switch: carry out the requests of `fence_rig`, one after the other."""
        watched = [pidfd_open(int(owner))] if int(owner) else []
        with socket.create_server(SWITCH) as server:
            while select.select([server, *watched], [], [])[0] == [server]:
                client, (address, _) = server.accept()
                client.settimeout(60)
                with client, client.makefile() as lines, contextlib.suppress(OSError, ValueError):
                    action, node = lines.readline().split()
                    if node in MACHINES and f"n{address.rpartition('.')[2]}" in self.running():
                        {"on": self.on, "off": self.off, "reboot": self.reboot}[action](node)
                        with (self.folder / "power.log").open("a") as log:
                            log.write(f"{action} {node}\n")
                        client.sendall(b"done\n")
        self.down()

    def fencings(self) -> list[str]:
        """Return what the power switch has done, such as "off n2"."""
        return (self.folder / "power.log").read_text().splitlines()

    # Power and cables

    def running(self) -> list[str]:
        return [node for node in MACHINES if self._pid(node)]

    def on(self, node: str, *options: str) -> None:
        if not self._pid(node):
            self._start_user_mode(node) if self.user_mode.exists() else self._start_emulator(node, *options)

    def system_disk(self, node: str) -> Path:
        """Return the raw disk of a machine under User-mode Linux."""
        if not (disk := self.folder / f"{node}-system.disk").exists():
            call("cp", "--sparse=always", self.image / "root.img", disk)
        return disk

    def identity(self, node: str) -> str:
        """Return the kernel's options for the machine's name and its security module."""
        security = "lsm=apparmor" if self.apparmor.exists() else "audit=0 apparmor=0"
        return f"systemd.hostname={node} selinux=0 {security}"

    def _start_user_mode(self, node: str) -> None:
        at, files = self.folder / node, self.user_mode.resolve()
        libraries = files / "usr/lib/x86_64-linux-gnu"
        disks = (f"ubda={self.system_disk(node)}", f"ubdb={at}.disk")
        shared = (f"ubd{letter}c={self.folder}/shared{number}.disk" for letter, number in ("c1", "d2"))
        # Without gro, large transfers stall.
        cards = (f"vec{n}:transport=tap,ifname={node}-{n},gro=1,mac=52:54:00:77:0{n}:0{node[1]}" for n in LINKS)
        # Its kernel and its processes take turns, which is much faster on one core.
        cores = sorted(os.sched_getaffinity(0))
        with_loader = f'mount --bind {libraries}/{LOADER} /lib64/{LOADER} && LD_LIBRARY_PATH={libraries} exec "$@"'
        shutil.rmtree(f"{at}.pid.d", ignore_errors=True)
        with Path(f"{at}.console").open("a") as console:
            subprocess.run(
                [
                    *("setsid", "--fork", "nsenter", f"--net=/run/netns/{self.namespace}"),
                    *("taskset", "-c", str(cores[int(node[1]) % len(cores)])),
                    *("sh", "-c", f'echo $$ > {at}.pid && exec "$@"', "-"),
                    *("unshare", "--mount", "--pid", "--fork", "--kill-child", "setsid", "sh", "-c", with_loader, "-"),
                    *(files / "usr/bin/linux.uml", *USER_MODE_OPTIONS.split(), f"hostfs={files}/guest/lib/modules"),
                    *(f"uml_dir={self.folder}", f"umid={node}.pid.d"),
                    *(*self.identity(node).split(), *disks, *shared, *cards),
                ],
                env=os.environ | {"TMPDIR": "/dev/shm"},
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=console,
                check=True,
            )
        until(lambda: self._pid(node), f"{node} starts", 60, 0.05)

    def _start_emulator(self, node: str, *options: str) -> None:
        at = self.folder / node
        # "unsafe" loses nothing when the emulator is killed, except with qcow2, whose tables are in its memory.
        disks = [f"{at}-system.disk,format=qcow2"]
        disks += [f"{self.folder / name}.disk,format=raw,cache=unsafe" for name in (node, "shared1", "shared2")]
        devices = [word for disk in disks for word in ("-drive", f"if=virtio,file.locking=off,file={disk}")]
        for link in LINKS:
            devices += ["-netdev", f"tap,id=l{link},ifname={node}-{link},script=no,downscript=no"]
            devices += ["-device", f"virtio-net-pci,netdev=l{link},romfile=,mac=52:54:00:77:0{link}:0{node[1]}"]
        call(
            *(*self.inside, "qemu-system-x86_64", "-accel", "tcg", "-m", "1024", "-nodefaults", "-display", "none"),
            *("-daemonize", "-D", f"{at}.log", "-pidfile", f"{at}.pid", "-monitor", f"unix:{at}.monitor,server,nowait"),
            *("-chardev", f"file,id=console,path={at}.console,append=on", "-serial", "chardev:console"),
            *("-kernel", self.image / "vmlinuz", "-initrd", self.image / "initrd"),
            *("-append", f"{KERNEL_OPTIONS} {self.identity(node)} tsc_early_khz={_tsc_khz()}"),
            *("-device", "i6300esb", *devices, *options),
        )

    def off(self, node: str) -> None:
        """Cut the power. The machine loses its page cache."""
        if pid := self._pid(node):
            with contextlib.suppress(OSError):  # User-mode Linux is the child, and its processes end with it.
                for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
                    _kill(int(child))
            _kill(pid)
        self.hang_up(node)

    def reboot(self, node: str) -> None:
        self.off(node)
        self.on(node)

    def boot(self, *nodes: str) -> None:
        """Switch the machines on, and wait until they take commands."""
        for node in nodes:
            self.on(node)
        for node in nodes:
            until(lambda node=node: self.attempt(node, "true").returncode == 0, f"{node} has booted")

    def cut(self, node: str, *links: int) -> None:
        for link in links:
            self._ip(f"link set {node}-{link} nomaster")

    def mend(self, node: str, *links: int) -> None:
        for link in links:
            self._ip(f"link set {node}-{link} master link{link} up")

    # Commands

    def attempt(
        self, node: str, command: str, text: str = "", limit_s: float = LIMIT_S
    ) -> subprocess.CompletedProcess[str]:
        """Run a line of bash as root, with `text` as its input."""
        ssh = self.ssh(node, command)
        return subprocess.run(ssh, input=text, capture_output=True, errors="replace", timeout=limit_s, check=False)

    def run(self, node: str, command: str, text: str = "") -> str:
        """Return the output of a command that must succeed."""
        done = self.attempt(node, command, text)
        assert done.returncode == 0, f"{node}: {command}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout

    def each(self, command: str, text: str = "", nodes: Sequence[str] = NODES) -> list[str]:
        """Run the command on all nodes at once."""
        with ThreadPoolExecutor() as pool:
            return list(pool.map(lambda node: self.run(node, command, text), nodes))

    def wait(self, node: str, command: str) -> None:
        """Repeat the command until it succeeds."""
        until(lambda: self.attempt(node, command).returncode == 0, f"{node}: {command}", every_s=3)

    def ssh(self, node: str, command: str) -> list[str]:
        options = [f"-o{option}" for option in (*SSH_OPTIONS, f"ControlPath={self.folder / node}.ssh")]
        return [*self.inside, "ssh", "-Fnone", f"-i{self.image}/key", *options, f"root@10.77.0.{node[1]}", command]

    def hang_up(self, node: str) -> None:
        """End the connection that commands share. After a reset of the machine it would only time out."""
        subprocess.run(
            ["ssh", "-Fnone", f"-S{self.folder / node}.ssh", "-Oexit", node], capture_output=True, check=False
        )

    def enter(self) -> None:
        """Put this thread into the rig's network."""
        with Path("/run/netns", self.namespace).open() as namespace:
            assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0

    def connect(self, address: str, port: int, timeout_s: float) -> socket.socket:
        """Return a TCP connection from the rig's network."""

        def in_namespace() -> socket.socket:
            self.enter()
            return socket.create_connection((address, port), timeout_s)

        with ThreadPoolExecutor() as thread:
            return thread.submit(in_namespace).result()

    def install(self, file: Path, target: str) -> None:
        """Copy a file to all running machines."""
        for node in self.running():
            with file.open("rb") as content:
                command = f"install -D -m {file.stat().st_mode & 0o777:o} /dev/stdin {target} && sync"
                subprocess.run(self.ssh(node, command), stdin=content, check=True)

    def push(self) -> None:
        """Copy the code that has changed since the image was built. Daemons use it after a restart."""
        with tempfile.TemporaryDirectory() as folder:
            archive = pack_changes(self.image, Path(folder)).read_bytes()
        unpack = "tar -xm -C /usr/lib/vigil/lib/python3*/site-packages && sync -f /"
        for node in self.running():
            subprocess.run(self.ssh(node, unpack), input=archive, check=True)

    # Snapshots

    def pause(self) -> None:
        """Stop all machines and their clocks."""
        for node in self.running():
            self._monitor(node, "stop")

    def resume(self) -> None:
        for node in self.running():
            self._monitor(node, "cont")

    def save(self, name: str) -> None:
        """Save the disks, and the memory of the running machines, at one moment."""
        self.snapshots.mkdir(exist_ok=True)
        unfinished = Path(tempfile.mkdtemp(dir=self.snapshots))
        self.pause()
        for node in self.running():  # through a socket: with "exec:cat > FILE", QEMU 7.2 loses the end
            with _listening(self.folder / "memory") as server, (unfinished / f"{node}.memory").open("wb") as file:
                self._monitor(node, "migrate_set_parameter max-bandwidth 10G")
                self._monitor(node, f"migrate -d unix:{server.getsockname()}")
                with server.accept()[0] as emulator, emulator.makefile("rb") as memory:
                    shutil.copyfileobj(memory, file)
            self._reach(node, "paused (postmigrate)")
        call("cp", "--sparse=always", *self.folder.glob("*.disk"), unfinished)
        shutil.rmtree(self.snapshots / name, ignore_errors=True)
        unfinished.rename(self.snapshots / name)
        self.resume()

    def load(self, name: str) -> None:
        """Go on from a snapshot, with all cables in place."""
        for node in MACHINES:
            self.off(node)
            self.mend(node, *LINKS)
        call("cp", *(self.snapshots / name).glob("*.disk"), self.folder)
        for memory in (self.snapshots / name).glob("*.memory"):
            self.on(memory.stem, "-S", "-incoming", f"exec:cat {memory}")
        for node in self.running():
            self._reach(node, "paused")
        self.resume()
        self.boot(*self.running())

    def _reach(self, node: str, state: str) -> None:
        until(lambda: f"status: {state}\r" in self._monitor(node, "info status"), f"{node} is {state}", every_s=0.2)

    def _monitor(self, node: str, command: str) -> str:
        with socket.socket(socket.AF_UNIX) as monitor:
            monitor.settimeout(LIMIT_S)
            monitor.connect(f"{self.folder / node}.monitor")
            monitor.sendall(f"{command}\n".encode())
            said = b""
            while said.count(b"(qemu) ") < 2 and (more := monitor.recv(65536)):
                said += more
        return said.decode()

    def _pid(self, node: str) -> int | None:
        file = self.folder / f"{node}.pid"
        with contextlib.suppress(OSError, ValueError):
            pid = int(file.read_text())
            if bytes(self.folder / node) in Path(f"/proc/{pid}/cmdline").read_bytes():
                return pid
        return None

    def _ip(self, command: str) -> None:
        call("ip", "-n", self.namespace, *command.split())


def _tsc_khz() -> int:
    """Return the rate of the host's time stamp counter, which the machines read. Linux shows twice that as BogoMIPS.

    On a busy host a machine can measure it wrongly. Its clock then runs many times too fast.
    """
    line = next(each for each in Path("/proc/cpuinfo").read_text().splitlines() if each.startswith("bogomips"))
    return round(float(line.partition(":")[2]) * 500)


def _kill(pid: int) -> None:
    """Kill a process, and wait until all its threads have ended."""
    with contextlib.suppress(ProcessLookupError), os.fdopen(pidfd_open(pid)) as process:
        pidfd_send_signal(process.fileno(), signal.SIGKILL)
        select.select([process], [], [])


@contextlib.contextmanager
def _listening(path: Path) -> Iterator[socket.socket]:
    path.unlink(missing_ok=True)
    with socket.create_server(str(path), family=socket.AF_UNIX) as server:
        server.settimeout(LIMIT_S)
        yield server


if __name__ == "__main__":
    answer = getattr(Rig(Path(os.environ["VIGIL_RIG_HOME"]).resolve()), sys.argv[1])(*sys.argv[2:]) or ""
    sys.stdout.write(answer if isinstance(answer, str) else "".join(f"{line}\n" for line in answer))
