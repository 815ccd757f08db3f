"""Power devices for tests, as real as they get without hardware: a BMC, a Redfish service, an SNMP switch, a hypervisor
behind sshd.

Each is a process of its own on the loopback address. They switch files in one folder, each of which contains `on` or
`off`. `Plugs` reads these files and the journal of their changes.
"""

import asyncio
import contextlib
import getpass
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

from crm.shell.lab.watchdog import Watchdog

HERE = Path(__file__).parent / "fence_parts"
COMES_UP_S = 30.0
SYSTEM_PYTHON = "/usr/bin/python3"
"""The system's Python. It has Debian's pyghmi, which our environment lacks."""
PROMPT = """-t '/bin/bash -c "PS1=\\\\[EXPECT\\\\]# /bin/bash --noprofile --norc"'"""
"""An ssh option of the fence agents. It starts a shell with the prompt that they wait for."""


class Plugs:
    """The files that the devices switch."""

    def __init__(self, folder: Path, *names: str) -> None:
        self.folder = folder
        folder.mkdir()
        for name in names:
            (folder / name).write_text("on")

    def __getitem__(self, name: str) -> str:
        return (self.folder / name).read_text()

    def __setitem__(self, name: str, state: str) -> None:
        (self.folder / name).write_text(state)

    @property
    def journal(self) -> list[str]:
        """Return the changes in their order, such as `off n1`, `on n1`."""
        path = self.folder / ".journal"
        return path.read_text().splitlines() if path.exists() else []


def free_port(kind: socket.SocketKind = socket.SOCK_STREAM) -> int:
    with socket.socket(socket.AF_INET, kind) as sock:
        sock.bind(("127.0.0.1", 0))
        port: int = sock.getsockname()[1]
        return port


@contextlib.contextmanager
def process(
    argv: list[str], log: Path, ready: str = "", environment: Mapping[str, str] | None = None
) -> Iterator[subprocess.Popen[bytes]]:
    """Run a process until the test ends. `ready` is the text that it prints when it serves."""
    with log.open("wb") as output:
        child = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            env={**os.environ, **(environment or {})},
        )
    try:
        patience = time.monotonic() + COMES_UP_S
        while ready and ready not in log.read_text(errors="replace"):
            assert child.poll() is None, f"{argv[0]} has ended: {log.read_text(errors='replace')}"
            assert time.monotonic() < patience, f"{argv[0]} does not serve: {log.read_text(errors='replace')}"
            time.sleep(0.02)
        yield child
    finally:
        child.send_signal(signal.SIGTERM)
        try:
            child.wait(5)
        except subprocess.TimeoutExpired:
            child.kill()
            child.wait()


@contextlib.contextmanager
def loop_device() -> Iterator[str]:
    """Yield a small block device. It is in memory, because some tests write it sector by sector."""
    with tempfile.NamedTemporaryFile(dir="/dev/shm") as backing:
        os.truncate(backing.name, 1 << 20)
        made = subprocess.run(["losetup", "-f", "--show", backing.name], capture_output=True, text=True, check=False)
        assert made.returncode == 0, made.stderr
        try:
            yield made.stdout.strip()
        finally:
            subprocess.run(["losetup", "-d", made.stdout.strip()], check=True)


@contextlib.contextmanager
def watchdog(pipe: Path, reset: Callable[[], None]) -> Iterator[None]:
    """Run the lab's emulated watchdog in a thread. `reset` must end the node."""
    ready = threading.Event()
    ending: list[Callable[[], object]] = []

    async def keep() -> None:
        over = asyncio.Event()
        loop = asyncio.get_running_loop()
        device = Watchdog(pipe, reset)
        ending.append(lambda: loop.call_soon_threadsafe(over.set))
        ready.set()
        await over.wait()
        device.close()

    thread = threading.Thread(target=lambda: asyncio.run(keep()), daemon=True)
    thread.start()
    assert ready.wait(COMES_UP_S)
    try:
        yield
    finally:
        ending[0]()
        thread.join(COMES_UP_S)


@contextlib.contextmanager
def bmc(plugs: Plugs, plug: str) -> Iterator[dict[str, str]]:
    """Run the management controller of one node. Yield the parameters that every IPMI device needs."""
    port = free_port(socket.SOCK_DGRAM)
    argv = [SYSTEM_PYTHON, str(HERE / "bmc.py"), str(port), str(plugs.folder / plug)]
    with process(argv, plugs.folder / f".bmc-{plug}.log", "ready"):
        yield {"port": str(port), "user": "admin", "password": "secret"}


@contextlib.contextmanager
def web_api(kind: str, plugs: Plugs, *names: str, address: str = "127.0.0.1") -> Iterator[dict[str, str]]:
    """Run the API of `redfish`, `proxmox` or `vmware` for these machines."""
    port, files = str(free_port()), [str(plugs.folder / name) for name in names]
    argv = [sys.executable, str(HERE / "web_apis.py"), kind, address, port, *files]
    with process(argv, plugs.folder / f".{kind}-{names[0]}.log", "ready"):
        yield {"ip": address, "ipport": port, "username": "admin", "password": "secret", "ssl_insecure": "1"}


def redfish(plugs: Plugs, plug: str) -> contextlib.AbstractContextManager[dict[str, str]]:
    return web_api("redfish", plugs, plug)


@contextlib.contextmanager
def snmp_switch(plugs: Plugs, outlets: Mapping[int, str]) -> Iterator[dict[str, str]]:
    """Run a switched power strip (PowerNet-MIB), served by net-snmp's daemon."""
    port = free_port(socket.SOCK_DGRAM)
    numbered = " ".join(f"{number}={plugs.folder / plug}" for number, plug in outlets.items())
    config = plugs.folder / ".snmpd.conf"
    config.write_text(
        "rwcommunity private 127.0.0.1\nsysobjectid .1.3.6.1.4.1.318.1.3.4.5\n"
        f"pass_persist .1.3.6.1.4.1.318.1.1.12 {sys.executable} -u {HERE / 'power_strip.py'} {numbered}\n"
    )
    argv = [shutil.which("snmpd", path="/usr/sbin:/usr/bin") or "snmpd", "-f", "-Lo", "-C", "-c", str(config)]
    state = {"SNMP_PERSISTENT_DIR": str(plugs.folder / ".snmp")}
    with process([*argv, f"udp:127.0.0.1:{port}"], plugs.folder / ".snmpd.log", "NET-SNMP version", state):
        yield {"ip": "127.0.0.1", "ipport": str(port), "community": "private"}


@contextlib.contextmanager
def hypervisor(plugs: Plugs) -> Iterator[dict[str, str]]:
    """Run a hypervisor behind sshd, whose `virsh` lists the plugs as its guests."""
    folder = plugs.folder / ".ssh"
    folder.mkdir()
    for key in ("host", "client"):
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(folder / key)], check=True)
    programs = folder / "bin"
    programs.mkdir()
    (programs / "virsh").write_text(f'#!/bin/sh\nexec {sys.executable} {HERE / "virsh.py"} {plugs.folder} "$@"\n')
    (programs / "virsh").chmod(0o755)
    port = free_port()
    config = folder / "sshd_config"
    config.write_text(
        f"ListenAddress 127.0.0.1:{port}\nHostKey {folder}/host\nAuthorizedKeysFile {folder}/client.pub\nPidFile none\n"
        f"StrictModes no\nUsePAM no\nPasswordAuthentication no\nPermitRootLogin yes\nSetEnv PATH={programs}:/usr/bin:/bin\n"
    )
    if os.geteuid() == 0:
        Path("/run/sshd").mkdir(mode=0o755, exist_ok=True)
    sshd = shutil.which("sshd", path="/usr/sbin:/usr/bin") or "sshd"
    with process([sshd, "-D", "-e", "-f", str(config)], folder / "log", "Server listening"):
        yield {
            "ip": "127.0.0.1",
            "ipport": str(port),
            "username": getpass.getuser(),
            "identity_file": str(folder / "client"),
            "ssh_options": f"-o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null {PROMPT}",
        }
