"""Fixtures for tests with labs of real nodes.

Each lab is always taken down. A failed test shows its logs (evidence.py).
"""

import io
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, redirect_stderr, redirect_stdout, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import evidence
import pytest

from agents.common.ipc.errors import ApiError
from crm.shell import main as shell
from crm.shell.lab import cluster, layout
from crm.shell.lab.client import ask
from crm.shell.lab.layout import Isolation, Lab, LabError, ProviderName, TieBreaker, Timers
from crm.shell.lab.node_init import MARKER

ANSWER_LIMIT_S = 300.0
"""Time limit for a wait. Only a failing test may reach it: beside three other labs, a step takes five times as long."""
FORM_LIMIT_S = ANSWER_LIMIT_S
GONE_LIMIT_S = 60.0
TEST_LIMIT_S = 900


def pytest_configure() -> None:
    """Treat SIGTERM like ^C, so that the labs and nodes of the tests are taken down."""
    if threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGTERM, signal.default_int_handler)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    here = Path(__file__).parent
    for item in items:
        if item.path.is_relative_to(here) and item.get_closest_marker("timeout") is None:
            item.add_marker(pytest.mark.timeout(TEST_LIMIT_S))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup() -> None:
    evidence.forget_the_dead()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed:
        report.sections.extend(evidence.sections())
    return report


PROBE_INTERVAL_MS = 100
"""Pause between two requests of a lab's client. Each request takes more than a millisecond of processor time."""
CLOSE_MS = 25
"""A shorter pause, for tests that compare which node answered at which time."""
_OF_THE_PROCESS = threading.Lock()
"""Lock for commands that run in this process. All threads share the environment and the output."""
UNHURRIED = Timers(keepalive_ms=400, warntime_ms=1200, deadtime_ms=2000, initdead_ms=10_000)
"""Slow timers for labs that share the machine. A node must not count as dead because it waits for a processor."""


@dataclass
class LabCluster(evidence.Witness):
    """A lab with helper methods for tests."""

    lab: Lab
    kept: list[evidence.Section] | None = None

    def crm(
        self, node: str, *words: str, text: str | None = None, check: bool = True
    ) -> subprocess.CompletedProcess[str]:
        """Run `crm` with these arguments on a node, as a user does."""
        result = cluster.run(self.lab, node, ["crm", *words], input=text, text=True, capture_output=True)
        if check:
            assert result.returncode == 0, f"crm {' '.join(words)} on {node}: {result.stdout}{result.stderr}"
        return result

    def configure(self, text: str) -> None:
        """Load a configuration on the first node, as `crm configure load update` does there.

        The shell's code runs in this process, because a new node would first have to load its modules.
        """
        node, said = self.lab.nodes[0], io.StringIO()
        file = self.lab.folder / "configure.txt"
        file.write_text(text, encoding="utf-8")
        with (
            _OF_THE_PROCESS,
            pytest.MonkeyPatch.context() as patched,
            redirect_stdout(said),
            redirect_stderr(said),
            ThreadPoolExecutor(1) as thread,  # where a browser is open, this thread has an event loop already
        ):
            for name, value in self.lab.environment(node).items():
                patched.setenv(name, value)
            code = thread.submit(shell.start, ["configure", "load", "update", str(file)]).result()
        assert code == 0, f"crm configure load update on {node}: {said.getvalue()}"

    def online(self) -> set[str]:
        """Return the nodes that every node's daemon reports online."""
        return cluster.online(self.lab)

    def wait(self, condition: Callable[[], bool], what: str, limit_s: float = ANSWER_LIMIT_S) -> float:
        return cluster.wait_for(condition, limit_s, what)

    def wait_formed(self) -> None:
        self.wait(lambda: self.online() == set(self.lab.nodes), "the cluster has not formed", FORM_LIMIT_S)

    def wait_idle(self, node: str) -> None:
        def idle() -> bool:
            try:
                with cluster.api(self.lab, node) as client:
                    client.call("wait", timeout_ms=20_000)
            except ApiError:
                return False
            return True

        self.wait(idle, f"{node}: the cluster does not become idle")

    def places(self, resource: str) -> list[str]:
        """Return the nodes on which a resource runs, according to the first member that answers."""
        for node in self.lab.nodes:
            if cluster.status(self.lab, node) is not None:
                words = ["crm_resource", "--locate", "-r", resource]
                said = cluster.run(self.lab, node, words, capture_output=True, text=True).stdout
                return sorted(re.findall(r"is running on: (\S+)", said))
        return []

    def place(self, resource: str) -> str:
        """Return the only node on which a resource runs. Empty if it runs on none or on several."""
        found = self.places(resource)
        return found[0] if len(found) == 1 else ""

    def ask(self, do: str, **parameters: Any) -> dict[str, Any]:
        return ask(self.lab, do, **parameters)

    def watch(
        self,
        name: str = "probe",
        device: str | None = None,
        address: str | None = None,
        interval_ms: int = PROBE_INTERVAL_MS,
    ) -> None:
        """Request the service's page all the time, at its own address or at another one."""
        where = {"device": device, "address": address or self.lab.service_address, "port": self.lab.service_port()}
        self.ask("probe-start", name=name, interval_ms=interval_ms, **where)

    def answers(self, since: float = 0.0, name: str = "probe") -> list[tuple[float, str]]:
        return [(at, node) for at, node in self.ask("probe-report", name=name, since=since)["answers"]]

    def first_answer(
        self, since: float, *, by: str | None = None, limit_s: float = ANSWER_LIMIT_S
    ) -> tuple[float, str]:
        found: list[tuple[float, str]] = []

        def answered() -> bool:
            found[:] = [(at, node) for at, node in self.answers(since) if by is None or node == by]
            return bool(found)

        self.wait(answered, f"no answer{f' by {by}' if by else ''}", limit_s)
        return found[0]

    def server(self) -> str:
        """Return the node that answers now."""
        return self.first_answer(time.time())[1]

    def fenced_since(self, at: float) -> list[str]:
        log = self.ask("status")["power_log"]
        return [entry["plug"] for entry in log if entry["at"] >= at and entry["action"] in ("off", "reboot")]

    def pids_of(self, node: str) -> dict[str, list[int]]:
        """Return the host pids of a node's processes by kind: init, vigild, messaging, crm, web (a web server), other.

        A child with the same program as its parent counts as other. It is the policy worker, or will become an agent.
        """
        seen: dict[int, tuple[str, int]] = {}
        for pid in self.ask("pids", node=node)["pids"]:
            with suppress(OSError):
                words = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
                stat = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                if stat[0] not in "ZX":
                    seen[pid] = _role(b" ".join(words).decode(errors="replace")), int(stat[1])
        found: dict[str, list[int]] = {}
        for pid, (role, parent) in seen.items():
            own = role if seen.get(parent, ("", 0))[0] != role else "other"
            found.setdefault(own, []).append(pid)
        return found

    def kill(self, node: str, role: str) -> None:
        """Kill a process of the node. Wait until it runs again and all nodes are in one view again."""
        watched = self.other(node)
        before = cluster.view_at(self.lab, watched)
        killed: list[int] = []

        def kill() -> bool:
            killed[:] = self.pids_of(node).get(role, [])[:1]
            with suppress(ProcessLookupError):
                for pid in killed:
                    os.kill(pid, signal.SIGKILL)
                return bool(killed)
            return False

        def replaced() -> bool:
            pids = self.pids_of(node).get(role, [])
            return bool(pids) and killed[0] not in pids

        def together() -> bool:
            views = {cluster.view_at(self.lab, each) for each in self.lab.nodes}
            noticed = role not in ("messaging", "crm") or views.isdisjoint({"", before})
            return noticed and len(views) == 1 and self.online() == set(self.lab.nodes)

        self.wait(kill, f"there is no {role} on {node}")
        self.wait(replaced, f"{role} of {node} is not started again")
        self.wait(together, f"not everybody is back after the death of {role} on {node}")

    def other(self, node: str) -> str:
        """Return another node than this one."""
        return next(each for each in self.lab.nodes if each != node)

    def last_words(self, *, asked: bool = True) -> list[evidence.Section]:
        lab, name = self.lab, self.lab.name
        found = []
        if asked:
            with suppress(LabError):
                found.append((f"lab {name}: machine room", json.dumps(self.ask("status"))))
            found += evidence.told_by_daemons(f"lab {name}", {node: lab.run_dir(node) for node in lab.nodes})
        found += evidence.events(f"lab {name}: event logs", {node: lab.state_dir(node) for node in lab.nodes})
        for node in lab.machines:
            found += evidence.tail(f"lab {name}: log of {node}", lab.log(node))
            found += evidence.tail(f"lab {name}: console of {node}", lab.node_folder(node) / "console.log")
        found += evidence.tail(f"lab {name}: keeper", lab.folder / "keeper.log")
        found += evidence.tail(f"lab {name}: arbiter", lab.arbiter_folder / "log")
        return found


def _role(command: str) -> str:
    for word, role in (
        ("crm.daemon.supervisor", "vigild"),
        ("-m messaging.arbiter", "other"),
        ("-m messaging", "messaging"),
        ("-m crm.daemon.remote", "remote"),
        ("-m crm.daemon.", "other"),
        ("crm.daemon", "crm"),
        ("crm.shell.lab.node_init", "init"),
        ("webserver.py start", "web"),
    ):
        if word in command:
            return role
    return "other"


WEB = """
primitive web-ip ocf:vigil:IPaddr params ip={address} cidr_netmask=24 op monitor interval=5s
primitive web ocf:vigil:WebServer params port={port} op monitor interval=2s
group web-service web-ip web meta resource-stickiness=100
"""


def web_service(lab: Lab, *, fencing: bool = True, action: str = "off") -> str:
    """Return the demo's configuration, adapted for the tests."""
    if not fencing:
        return "property stonith-enabled=false\n" + WEB.format(address=lab.service_address, port=lab.service_port())
    power = (
        f"primitive power stonith:fence_vigil_lab params ip={lab.power_address} ipport={lab.power_port()} "
        f'pcmk_host_list="{" ".join(lab.nodes)}" op monitor interval=60s\n'
    )
    return (
        f"property stonith-enabled=true stonith-action={action}\n"
        + power
        + WEB.format(address=lab.service_address, port=lab.service_port())
    )


@contextmanager
def make_labs() -> Iterator[Callable[..., LabCluster]]:
    """Yield a function that makes labs. At the end, take them down and check that no process is left."""
    home = Path(tempfile.mkdtemp(prefix="vl", dir="/tmp"))  # short: the paths of Unix sockets are limited
    home.chmod(0o711)  # Alert agents and services run as other users.
    before = os.environ.get("VIGIL_LAB_HOME")
    os.environ["VIGIL_LAB_HOME"] = str(home)
    made: list[LabCluster] = []

    def make(
        name: str = "t",
        *,
        nodes: int = 2,
        tie_breaker: TieBreaker = TieBreaker.PING,
        isolation_wanted: str = Isolation.MACHINE,
        timers: Timers = UNHURRIED,
        watchdog_ms: int = 0,
        gateways: bool = False,
        consoles: bool = False,
        form: bool = True,
        power_on: bool = True,
        remotes: int = 0,
        agents: Sequence[Path] = (),
        systemd: bool = False,
        docker: bool = False,
        forgetting_disks: bool = False,
        second_link: bool = False,
        provider: ProviderName | None = None,
        python: str = sys.executable,
        kind: type[LabCluster] = LabCluster,
    ) -> LabCluster:
        lab, _ = cluster.plan(
            name,
            nodes=nodes,
            tie_breaker=tie_breaker,
            isolation_wanted=isolation_wanted,
            timers=timers,
            watchdog_ms=watchdog_ms,
            gateways=gateways,
            consoles=consoles,
            remotes=remotes,
            agents=agents,
            systemd=systemd,
            docker=docker,
            forgetting_disks=forgetting_disks,
            second_link=second_link,
            provider=provider,
            python=python,
        )
        each = kind(lab)
        made.append(each)
        evidence.call(each)
        cluster.up(lab, power_on=power_on)
        if form and power_on:
            each.wait_formed()
        return each

    problems = []
    try:
        yield make
    finally:
        for each in made:
            each.kept = each.kept or each.last_words(asked=False)
        for name in layout.names():
            try:
                cluster.down(name)
            except (LabError, OSError) as error:
                problems.append(f"lab {name} does not go down: {error}")
        problems += [f"left over: {each}" for each in end_leftovers(home)]
        shutil.rmtree(home, ignore_errors=True)
        if before is None:
            del os.environ["VIGIL_LAB_HOME"]
        else:
            os.environ["VIGIL_LAB_HOME"] = before
    assert not problems, "\n".join(problems)


@pytest.fixture
def make_lab() -> Iterator[Callable[..., LabCluster]]:
    """Provide `make_labs` for one test."""
    with make_labs() as make:
        yield make


def end_leftovers(home: Path) -> list[str]:
    """Wait until the processes of the labs below `home` have ended. Kill and return those that are left."""
    marks = [f"{MARKER}={home}/".encode(), f"VIGIL_LAB_HOME={home}\0".encode(), f"{home}/".encode()]
    deadline = time.monotonic() + GONE_LIMIT_S
    while (found := evidence.command_lines(marks)) and time.monotonic() < deadline:
        time.sleep(0.05)
    for each in found:
        with suppress(ProcessLookupError):
            os.kill(int(each.split()[0]), signal.SIGKILL)
    return found
