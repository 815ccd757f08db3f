"""Functions of `crm lab`: create, inspect and remove labs.

Every function raises LabError with a sentence for the user if it cannot do its work.
"""

import contextlib
import os
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from agents.common.ipc.errors import ApiError
from agents.common.process import programs
from agents.common.process.waiting import poll, wait_until
from crm.api.client import Client
from crm.shell.lab import browser, docker_engine, isolation, layout, systemd_init
from crm.shell.lab.client import ask
from crm.shell.lab.configuration import write_configuration
from crm.shell.lab.layout import (
    CLIENT,
    MAX_NODES,
    MAX_REMOTES,
    Isolation,
    Lab,
    LabError,
    ProviderName,
    TieBreaker,
    Timers,
)
lazy from crm.api.status_answer import StatusAnswer

KEEPER_LIMIT_S = 60.0
POLL_S = 0.05
LONGEST_POLL_S = 0.25
AFTER_SLOW_LOOK_S = 1.0
PORTS = range(21000, 32000)
"""Ports for labs. The range is below the ports that the kernel assigns automatically."""


def plan(
    name: str,
    *,
    nodes: int = 2,
    tie_breaker: TieBreaker = TieBreaker.PING,
    isolation_wanted: str = "auto",
    timers: Timers | None = None,
    no_fencing: bool = False,
    watchdog_ms: int = 0,
    systemd: bool = False,
    docker: bool = False,
    agents: Sequence[Path] = (),
    gateways: bool = False,
    consoles: bool = False,
    remotes: int = 0,
    forgetting_disks: bool = False,
    second_link: bool = False,
    provider: ProviderName | None = None,
    python: str = sys.executable,
) -> tuple[Lab, str]:
    """Return the description of a new lab, and the reason for its kind of isolation. Nothing is created yet."""
    layout.check_name(name)
    if not 1 <= nodes <= MAX_NODES:
        raise LabError(f"a lab has 1 to {MAX_NODES} nodes, got {nodes}")
    if not 0 <= remotes <= MAX_REMOTES:
        raise LabError(f"a lab has 0 to {MAX_REMOTES} remote machines, got {remotes}")
    folder = layout.home() / name
    if (folder / "lab.json").exists():
        raise LabError(f"lab {name!r} exists already: crm lab down --name {name} removes it")
    systemd = systemd or docker
    if gateways and systemd:
        raise LabError("nodes with systemd start a gateway as any other does: systemctl start vigil-gateway")
    verdict = isolation.choose(isolation_wanted)
    if systemd:
        _check_systemd(verdict, docker)
    if forgetting_disks and (verdict.isolation is not Isolation.MACHINE or verdict.rootless):
        raise LabError(
            f"disks that forget need root and machine isolation; this lab would have {verdict.isolation} isolation "
            f"({verdict.reason})"
        )
    _check_network(verdict, remotes, second_link, provider)
    lab = Lab(
        name=name,
        folder=folder,
        nodes=tuple(f"n{number}" for number in range(1, nodes + 1)),
        isolation=verdict.isolation,
        rootless=verdict.rootless,
        tie_breaker=tie_breaker,
        timers=timers or Timers(),
        base_port=_free_port_block(nodes) if verdict.isolation is Isolation.PROCESS else 0,
        no_fencing=no_fencing,
        watchdog_ms=watchdog_ms,
        systemd=systemd,
        docker=docker,
        agents=tuple(str(each.resolve()) for each in agents),
        gateways=gateways,
        console_base_port=_free_ports(nodes) if consoles else 0,
        remotes=tuple(f"r{number}" for number in range(1, remotes + 1)),
        forgetting_disks=forgetting_disks,
        second_link=second_link,
        provider=provider,
        python=python,
    )
    layout.check_paths(lab)
    return lab, verdict.reason


def _check_network(verdict: isolation.Verdict, remotes: int, second_link: bool, provider: ProviderName | None) -> None:
    """Raise LabError if this lab cannot have such a network."""
    if (remotes or second_link or provider) and verdict.isolation is not Isolation.MACHINE:
        needs = "a provider needs" if provider else "remote machines need" if remotes else "a second link needs"
        raise LabError(f"{needs} machine isolation, and this lab would have none: {verdict.reason}")
    if provider and (remotes or second_link):
        raise LabError(f"a lab with a provider has no {'remote machines' if remotes else 'second link'}")


def _check_systemd(verdict: isolation.Verdict, docker: bool) -> None:
    """Raise LabError if the nodes of this lab cannot have systemd, or the Docker that it is to run."""
    why = systemd_init.why_not()
    if verdict.isolation is not Isolation.MACHINE or verdict.rootless:
        why = "they need machine isolation and root"
    if why:
        raise LabError(f"no nodes with systemd here: {why}")
    if docker and (why := docker_engine.why_not()):
        raise LabError(f"no nodes with Docker here: {why}")


def _free_port_block(nodes: int) -> int:
    """Return the first port of a free block on loopback that is large enough for a lab with this number of nodes."""
    return _free_ports(layout.ports_needed(nodes))


def _free_ports(size: int) -> int:
    """Return the first port of a free block of this size.

    The search begins at a random port, so that two labs created at the same time get different blocks.
    """
    count = len(PORTS) // size
    first = secrets.randbelow(count)
    for number in range(count):
        base = PORTS.start + (first + number) % count * size
        if all(_is_free(port) for port in range(base, base + size)):
            return base
    raise LabError(f"no free block of {size} ports between {PORTS.start} and {PORTS.stop} on loopback")


def _is_free(port: int) -> bool:
    """Return whether a port is free for TCP and UDP."""
    with socket.socket() as stream, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as datagram:
        stream.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            stream.bind(("127.0.0.1", port))
            datagram.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def up(lab: Lab, *, power_on: bool = True) -> None:
    """Create the lab and power all its nodes on. If this fails, remove everything that was created."""
    lab.folder.mkdir(parents=True)
    try:
        lab.save()
        write_configuration(lab)
        _start_keeper(lab)
        if lab.console_base_port:
            browser.start(lab)
        if power_on:
            for node in lab.machines:
                ask(lab, "power-on", node=node)
    except BaseException:
        down(lab.name)
        raise


def _start_keeper(lab: Lab) -> None:
    command = [sys.executable, "-m", "crm.shell.lab.keeper", "--lab", str(lab.folder)]
    if lab.isolation is Isolation.MACHINE:
        command = [*isolation.namespace_prefix(lab.rootless), *command]
    log = lab.folder / "keeper.log"
    with log.open("ab") as said:
        try:
            # The command ends as soon as the keeper is ready, and the keeper continues.
            result = programs.run(command, stdout=said, stderr=said, cwd="/", limit_s=KEEPER_LIMIT_S)
        except programs.Overdue:
            raise LabError(f"the keeper did not come up within {KEEPER_LIMIT_S:.0f} s; see {log}") from None
    if result.returncode != 0:
        lines = log.read_text(errors="replace").strip().splitlines()
        raise LabError(f"the keeper ended: {lines[-1] if lines else f'exit code {result.returncode}'}")


def down(name: str) -> None:
    """Power everything off, end the keeper, and remove the folder. This also works for an incomplete or damaged lab."""
    layout.check_name(name)
    folder = layout.home() / name
    if not folder.exists():
        raise LabError(f"there is no lab named {name!r}")
    pid = _keeper_pid(folder)
    with contextlib.suppress(LabError):  # If the lab is damaged or not running, the signals below end it.
        ask(layout.load(name), "shutdown")
    if pid is not None:
        _end(pid)
    shutil.rmtree(folder)
    if not any(layout.home().iterdir()):
        layout.home().rmdir()


def _keeper_pid(folder: Path) -> int | None:
    """Return the keeper's process id if that process is still this lab's keeper."""
    try:
        pid = int((folder / "keeper.pid").read_text(encoding="ascii"))
    except OSError, ValueError:
        return None
    return pid if str(folder).encode() in _words(pid).split(b"\0") else None


def _words(pid: int) -> bytes:
    """Return the command line of a process. It is empty as soon as the process has ended (proc_pid_cmdline(5)).

    Its folder in /proc stays until process 1 collects it. That can take seconds, and in some containers for ever.
    """
    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return b""


def _end(pid: int) -> None:
    """Wait until the keeper ends by itself. If it does not, send SIGTERM, then SIGKILL."""
    for number, limit_s in ((None, 3.0), (signal.SIGTERM, 10.0), (signal.SIGKILL, 5.0)):
        if number is not None:
            try:
                os.kill(pid, number)
            except ProcessLookupError:
                return
        if wait_until(lambda: not _words(pid), limit_s, POLL_S):
            return
    raise LabError(f"the keeper (pid {pid}) did not end")


def enter(lab: Lab, node: str) -> tuple[list[str], dict[str, str]]:
    """Return the words to put before a command that runs on a node, and its environment variables.

    Raise LabError if the node is off. `CLIENT` is the host, with the network of the lab's clients.
    """
    if node == CLIENT:
        return _enter_client(lab), dict(os.environ, no_proxy="*", NO_PROXY="*")
    check_node(lab, node)
    state = ask(lab, "status")["nodes"][node]
    if state["power"] != "on" or state["pid"] is None:
        raise LabError(f"{node} is off (crm lab power-on {node})")
    environment = os.environ | lab.environment(node) | {"VIGIL_NODE": node}
    environment["PATH"] = f"{Path(lab.python).parent}:{environment.get('PATH', '')}:/usr/sbin:/sbin"
    if lab.isolation is Isolation.PROCESS:
        return [], environment
    user = ["--user", "--preserve-credentials"] if lab.rootless else []
    namespaces = ["--mount", "--uts", "--ipc", "--net", "--pid", *(["--cgroup"] if lab.systemd else [])]
    # Commands start in the caller's current folder, as the node sees it.
    here = ["sh", "-c", 'cd "$0" 2>/dev/null; exec "$@"', str(Path.cwd())]
    login = systemd_init.log_in(systemd_init.groups(str(lab.node_folder(node)))) if lab.systemd else []
    return [*login, "nsenter", "--target", str(state["pid"]), *user, *namespaces, "--", *here], environment


def _enter_client(lab: Lab) -> list[str]:
    ask(lab, "status")  # This raises if the lab is not running.
    if lab.isolation is Isolation.PROCESS:
        return []
    user = ["--user", "--preserve-credentials"] if lab.rootless else []
    return ["nsenter", "--target", str(_keeper_pid(lab.folder)), *user, "--net", "--"]


def run(
    lab: Lab, node: str, command: list[str], timeout: float = programs.JOB_S, **options: Any
) -> subprocess.CompletedProcess[Any]:
    """Run a command on a node. `timeout` and `options` are those of subprocess.run."""
    prefix, environment = enter(lab, node)
    return programs.run_raw([*prefix, *command], env=environment, limit_s=timeout, **options)


def check_node(lab: Lab, node: str) -> None:
    if node not in lab.machines:
        raise LabError(f"lab {lab.name!r} has no node {node!r}; it has {', '.join(lab.machines)}")


def api(lab: Lab, node: str, *, timeout_s: float = 60.0) -> Client:
    """Connect to the node's daemon, whose socket is in the lab's folder."""
    check_node(lab, node)
    return Client(str(lab.run_dir(node)), timeout_s=timeout_s)


def status(lab: Lab, node: str) -> dict[str, Any] | None:
    """Return the cluster's status as the node's daemon sees it. None when no daemon answers."""
    try:
        with api(lab, node, timeout_s=5.0) as client:
            answer: dict[str, Any] = client.call("status")
            return answer
    except ApiError:
        return None


def online(lab: Lab) -> set[str]:
    """Return the nodes that every daemon reports as online."""
    return set.intersection(*(online_at(lab, node) for node in lab.nodes))


def online_at(lab: Lab, node: str) -> set[str]:
    """Return the members that this node's daemon reports as online. Empty when it does not answer."""
    answer = StatusAnswer.decode(status(lab, node) or {})
    return answer.online.intersection(answer.members)


def view_at(lab: Lab, node: str) -> str:
    """Return the id of the node's view. Empty if its crm has no view or does not answer."""
    view = StatusAnswer.decode(status(lab, node) or {}).view
    return view.id if view else ""


def wait_for(condition: Callable[[], bool], limit_s: float, what: str) -> float:
    """Wait until `condition()` holds, and return the seconds that it took. Raise LabError after `limit_s`."""
    began = time.monotonic()
    if not any(condition() for _ in poll(limit_s, pause_s)):
        raise LabError(f"{what}: not within {limit_s:.0f} s")
    return time.monotonic() - began


def pause_s(waited_s: float, look_s: float = 0.0) -> float:
    """Return the time until the next look at something that was awaited for `waited_s`.

    Each look costs the nodes several milliseconds of processor time. So the pauses grow with the time that has passed.
    They also grow with `look_s`, the time of the last look, because a look that starts programs costs much more.
    """
    usual_s = min(max(POLL_S, waited_s / 20), LONGEST_POLL_S)
    return max(usual_s, min(5 * look_s, waited_s / 4, AFTER_SLOW_LOOK_S))
