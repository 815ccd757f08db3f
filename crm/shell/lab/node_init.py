"""Run as process 1 of a lab node: mount the node's own folders, start its network, and keep vigild running.

Like an init system it starts vigild, restarts it after a failure (as `Restart=on-failure` does), collects orphaned
processes, and ends vigild cleanly on SIGTERM (the power button). It stays connected to the keeper. When that connection
closes, the keeper has ended, and the node ends with it. It uses only the standard library, so that it starts in a few
milliseconds.

With process isolation there are no namespaces. Then this program is only the root of the node's process tree (a child
subreaper). Every process of the node has VIGIL_LAB_NODE in its environment, by which the keeper finds it.
"""

import argparse
import ctypes
import hashlib
import json
import os
import select
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from agents.common.process import programs
from crm.shell.lab import disk, systemd_init
lazy from agents.providers.table import MOCK_FILE
lazy from crm.shell.lab import docker_engine

MARKER = "VIGIL_LAB_NODE"
RESTART_DELAY_S = 0.2  # Seconds before a failed vigild is started again.
STOP_LIMIT_S = 60.0  # Time limit in seconds for a clean end of vigild.
_PR_SET_CHILD_SUBREAPER = 36


def _sh(*command: str) -> None:
    programs.run_raw(command, check=True, stdout=subprocess.DEVNULL)


def make_own_mounts(
    hosts: Path, run_dir: Path, own_disk: str, same: list[str], own_tmp: bool, state: Path | None = None
) -> None:
    """Mount the node's own folders. `own_disk` empty: the node has no disk. `state`: as for `disk.insert`."""
    for folder in ("/run", "/dev/shm", *(() if own_disk else disk.to_keep_in_memory(same))):
        if Path(folder).is_dir():
            disk.in_memory(Path(folder))
    if own_disk:
        disk.insert(Path(own_disk), [Path(folder) for folder in same], own_tmp, state)
    # The host must reach the sockets in RUN_DIR, so that folder is on a disk. These parts of it get files for each
    # operation, and are in memory as on a server.
    for name in ("executor", "operations"):
        (run_dir / name).mkdir(parents=True, exist_ok=True)
        disk.mount("tmpfs", run_dir / name, "tmpfs", options="mode=0700")
    for folder in ("/run/lock", "/run/resource-agents", "/var/log/nginx"):
        Path(folder).mkdir(parents=True, exist_ok=True)
    Path("/run/lock").chmod(0o1777)
    _make_own_identity(hosts.parent)
    if hosts.exists() and Path("/etc/hosts").exists():
        _sh("mount", "--bind", str(hosts), "/etc/hosts")
    if Path("/etc/resolv.conf").exists():
        # The host's name servers cannot be reached. Services would wait 10 s for each name that is not in /etc/hosts.
        _sh("mount", "--bind", "/dev/null", "/etc/resolv.conf")


def mount_quorum_disk(path: Path, descriptor: int) -> None:
    """Cover the quorum disk with the file that the keeper serves (`quorum_disk`)."""
    disk.mount("vigil-lab", path, "fuse", options=f"fd={descriptor},rootmode=100600,user_id=0,group_id=0")
    os.close(descriptor)


def _make_own_identity(lab: Path) -> None:
    """Cover the files that name the host. systemd sets the host name from /etc/hostname at boot (hostname(5))."""
    name = socket.gethostname()
    machine_id = hashlib.sha256(os.fsencode(lab / name)).hexdigest()[:32]
    for file, text in (("hostname", name), ("machine-id", machine_id)):
        if Path("/etc", file).exists():
            own = Path("/run", f"lab-{file}")
            own.write_text(f"{text}\n", encoding="ascii")
            _sh("mount", "--bind", str(own), f"/etc/{file}")


def same_as_the_host(arguments: argparse.Namespace) -> list[str]:
    """Return the folders that host and node share: the lab's, the programs, and the agents under development."""
    lab = Path(arguments.keeper).parent
    agents = [folder for folder in os.environ.get("VIGIL_OCF_PATH", "").split(":") if folder]
    other_installation = [] if arguments.python == sys.executable else [str(Path(arguments.python).parents[1])]
    return [str(lab), *map(str, disk.programs()), *other_installation, *agents]


def bring_network_up(cables: list[dict[str, Any]]) -> None:
    """Configure the node's network interfaces, and allow ping without root.

    `cables`: for each interface its name, its address with prefix, and optionally the default gateway, its MTU,
    and further routes.
    """
    _sh("ip", "link", "set", "lo", "up")
    for cable in cables:
        _sh("ip", "address", "add", cable["address"], "dev", cable["interface"])
        _sh("ip", "link", "set", cable["interface"], "up", *(("mtu", str(cable["mtu"])) if "mtu" in cable else ()))
        for route in cable.get("routes", ()):
            _sh("ip", "route", "add", *route.split(), "dev", cable["interface"])
        if "gateway" in cable:
            _sh("ip", "route", "add", "default", "via", cable["gateway"])
    for name, value in (("ping_group_range", "0 2147483647"), ("ip_nonlocal_bind", "0")):
        try:
            Path(f"/proc/sys/net/ipv4/{name}").write_text(value, encoding="ascii")
        except OSError:
            try:  # In a user namespace, only the mapped group has a name.
                Path(f"/proc/sys/net/ipv4/{name}").write_text("0 0", encoding="ascii")
            except OSError as error:
                print(f"node: {name} not set: {error}", file=sys.stderr)


class Init:
    """Main loop of the node: handles signals, orders of the keeper, and the end of processes."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        self.arguments = arguments
        self.keeper = socket.socket(socket.AF_UNIX)
        self.vigild: subprocess.Popen[bytes] | None = None
        self.gateway: subprocess.Popen[bytes] | None = None
        self.wanted = True  # True while vigild should be running.
        # True to restart vigild even after a normal end, because the order to start it came while it was ending.
        self.again = False
        self.start_at: float | None = None
        self.ending = False
        self.buffer = b""
        # The signals are caught from the beginning, because process 1 loses a signal that has no handler.
        self.wake_read, wake_write = os.pipe()
        os.set_blocking(self.wake_read, False)
        os.set_blocking(wake_write, False)
        signal.set_wakeup_fd(wake_write, warn_on_full_buffer=False)
        for number in (signal.SIGCHLD, signal.SIGTERM, signal.SIGALRM):
            signal.signal(number, lambda *_: None)

    def greet(self) -> None:
        """Report the start to the keeper, wait until it has connected the cables, and configure the network."""
        self.keeper.connect(self.arguments.keeper)
        self.keeper.sendall(json.dumps({"do": "hello", "node": self.arguments.node}).encode() + b"\n")
        reply = self._line()
        if not self.arguments.process:
            bring_network_up(reply["cables"])

    def _line(self) -> dict[str, Any]:
        while b"\n" not in self.buffer:
            data = self.keeper.recv(65536)
            if not data:
                raise SystemExit("node: the keeper closed the connection")
            self.buffer += data
        line, _, self.buffer = self.buffer.partition(b"\n")
        answer: dict[str, Any] = json.loads(line)
        return answer

    def start_vigild(self) -> None:
        self.start_at, self.again = None, False
        if self.arguments.remote:
            places = ("--credentials", self.arguments.config, "--run-dir", self.arguments.remote)
            self.vigild = self._start("crm.daemon.remote", *places)
        else:
            self.vigild = self._start("crm.daemon.supervisor", "--config", self.arguments.config)

    def _start(self, module: str, *arguments: str) -> subprocess.Popen[bytes]:
        log = os.open(self.arguments.log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        command = [self.arguments.python, "-m", module, *arguments]
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        os.close(log)
        return process

    def reap(self) -> None:
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if pid == 0:
                return
            if self.vigild is not None and pid == self.vigild.pid:
                self.vigild = None
                if self.ending:
                    raise SystemExit(0)
                if self.wanted and (status != 0 or self.again):
                    self.start_at = time.monotonic() + RESTART_DELAY_S

    def obey(self) -> None:
        order = self._line()["do"]
        if order == "stop-vigild":
            self.wanted = self.again = False
            self.start_at = None
            self._terminate()
        elif order == "start-vigild":
            self.wanted = True
            self.again = self.vigild is not None
            if self.vigild is None:
                self.start_vigild()

    def _terminate(self) -> None:
        if self.vigild is not None:
            self.vigild.terminate()

    def power_button(self) -> None:
        self.ending = True
        self.wanted = False
        if self.vigild is None:
            raise SystemExit(0)
        self._terminate()
        signal.setitimer(signal.ITIMER_REAL, STOP_LIMIT_S)

    def run(self) -> None:
        self.start_vigild()
        if self.arguments.gateway:
            self.gateway = self._start("crm.daemon.gateway.command")
        if self.arguments.console:
            self._start(*_console(self.arguments.console))
        while True:
            limit = None if self.start_at is None else max(0.0, self.start_at - time.monotonic())
            ready, _, _ = select.select([self.keeper.fileno(), self.wake_read], [], [], limit)
            if self.wake_read in ready:
                for signaled in os.read(self.wake_read, 512):
                    if signaled == signal.SIGTERM:
                        self.power_button()
                    elif signaled == signal.SIGALRM:
                        raise SystemExit("node: vigild did not end in time")
            self.reap()
            if self.keeper.fileno() in ready:
                self.obey()
            if self.start_at is not None and time.monotonic() >= self.start_at:
                self.start_vigild()


def _console(url: str) -> tuple[str, ...]:
    """Return module and arguments of the web console."""
    return "crm.console.command", "--socket", str(Path(os.environ["VIGIL_RUN_DIR"], "console.sock")), "--url", url


def main() -> None:
    parser = argparse.ArgumentParser()
    for name in ("keeper", "node", "config", "log", "hosts"):
        parser.add_argument(f"--{name}", required=True)
    parser.add_argument("--python", default=sys.executable, help="the interpreter that runs Vigil")
    parser.add_argument("--disk", default="")
    parser.add_argument("--state", type=Path, help="the disk forgets, and holds this STATE_DIR")
    parser.add_argument("--quorum-disk", nargs=2, metavar=("PATH", "DESCRIPTOR"), help="the quorum disk can fail")
    parser.add_argument("--remote", default="", help="the machine is no member: the RUN_DIR of its vigil-remote")
    parser.add_argument("--provider-url", default="", help="the mock that takes the place of each provider")
    parser.add_argument("--process", action="store_true")
    parser.add_argument("--systemd", action="store_true")
    parser.add_argument("--docker", action="store_true")
    parser.add_argument("--gateway", action="store_true")
    parser.add_argument("--console", default="", help="the address at which browsers reach this node's web console")
    arguments = parser.parse_args()
    init = Init(arguments)
    if arguments.process:
        ctypes.CDLL(None, use_errno=True).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    else:
        socket.sethostname(arguments.node)
        same = same_as_the_host(arguments)
        run_dir = Path(os.environ["VIGIL_RUN_DIR"])
        make_own_mounts(Path(arguments.hosts), run_dir, arguments.disk, same, arguments.systemd, arguments.state)
        if arguments.provider_url:
            MOCK_FILE.write_text(f"{arguments.provider_url}\n", encoding="ascii")
            MOCK_FILE.chmod(0o644)
        if arguments.quorum_disk:
            mount_quorum_disk(Path(arguments.quorum_disk[0]), int(arguments.quorum_disk[1]))
        if arguments.docker:
            docker_engine.install()
    init.greet()
    if arguments.systemd:
        signal.set_wakeup_fd(-1)
        kept = ("VIGIL_RUN_DIR", "VIGIL_LAB_SHARED", "VIGIL_OCF_PATH", "VIGIL_FENCE_PATH", "PYTHONPATH", "PATH")
        environment = {name: os.environ[name] for name in kept if name in os.environ}
        console = _console(arguments.console) if arguments.console else ()
        systemd_init.hand_over(init.keeper, arguments.python, arguments.config, arguments.log, environment, console)
    init.run()


if __name__ == "__main__":
    main()
