"""Types a provider's guide on two empty servers of a lab, and watches the services from outside.

Only the names, the private network and the URL of the API are the lab's.
"""

import dataclasses
import os
import pty
import re
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import recording
from conftest import LabCluster, make_labs
from data_faults import services, stores
from data_faults.clients import ADDRESS, Clients
from data_faults.services import sh
from data_faults.year import building
from fenced_labs import await_restart, incarnation

from crm.shell.lab import cluster
from crm.shell.lab.layout import CLIENT, OUTSIDE_ADDRESS, SUBNET, VIRTUAL_IP, Lab, ProviderName
from crm.shell.lab.provider.server import DIALECTS

HERE = Path(__file__).resolve().parent
INTERVAL_S = 0.25
LIMIT_S = float(os.environ.get("VIGIL_LIMIT_S", "300"))
# This is what apt does on a server. The page says which node has served it, although both have the same files.
INSTALLED = r"""
until systemctl stop vigild 2> /dev/null; do sleep 0.2; done
sed -i 's|^\tlocation / {|\tlocation = / { return 200 "$hostname\\n"; }\n&|' /etc/nginx/sites-available/default
systemctl enable --now nginx
"""


def read_steps(lab: Lab) -> dict[int, list[str]]:
    """Return the commands of each numbered section of the guide."""
    assert lab.provider
    text = (HERE.parents[2] / f"docs/recipes/{lab.provider}.md").read_text(encoding="utf-8")
    text = text.replace("alpha", "n1").replace("beta", "n2").replace("10.0.0.", f"{SUBNET}.")
    own = (
        f"--password-file {lab.provider_credential} --option url=http://{OUTSIDE_ADDRESS}{DIALECTS[lab.provider].path}"
    )
    text, count = re.subn(r"--password-file \w+", own, text)
    assert count == text.count("crm fencing setup") == 1, "no command may go to the provider's own URL"
    sections = re.findall(r"(?ms)^## (\d)\.(.*?)(?=^## )", text)
    return {int(number): re.findall(r"(?m)^    (crm .*)$", section) for number, section in sections}


def type_on(lab: LabCluster, node: str, command: str, *, check: bool = True) -> str:
    """Run a command with a terminal as its input, where the user answers each question with yes."""
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, b"y\n" * 5)
        ended = cluster.run(lab.lab, node, ["bash", "-c", command], stdin=terminal, text=True, capture_output=True)
    finally:
        os.close(keyboard)
        os.close(terminal)
    print(f"{node}# {command}\n{ended.stdout}{ended.stderr}")  # noqa: T201 - a failed test shows it
    assert ended.returncode == 0 or not check, f"{command}: {ended.stdout}{ended.stderr}"
    return str(ended.stdout + ended.stderr)


class Rented:
    """The guide's cluster after its step 4. `said`: what the set-up of fencing has printed."""

    def __init__(self, lab: LabCluster, clients: Clients, steps: dict[int, list[str]], said: str) -> None:
        self.lab, self.clients, self.steps, self.said = lab, clients, steps, said
        self.twice: list[float] = []
        """The times at which nginx ran on both nodes."""

    def wait(self, condition: Callable[[], bool], what: str) -> None:
        self.lab.wait(condition, what, LIMIT_S)

    def processes(self, node: str, name: str) -> set[int]:
        found = set()
        for pid in self.lab.ask("pids", node=node)["pids"]:
            with suppress(OSError):
                words = Path(f"/proc/{pid}/cmdline").read_text(errors="replace").split("\0")
                # The checks of a spare run `nginx -t`, which serves nobody. A process that is ending has no words.
                if Path(f"/proc/{pid}/comm").read_text().strip() == name and "-t" not in words and any(words):
                    found.add(pid)
        return found

    def watch(self, stop: threading.Event) -> None:
        while not stop.wait(INTERVAL_S):
            # The third look tells a move between two looks from two servers.
            if all(self.processes(node, "nginx") for node in ("n1", "n2", "n1")):
                self.twice.append(time.time())

    def page(self) -> str:
        """Return the node that serves the public address; empty if none does."""
        words = ["curl", "-s", "-m", "1", f"http://{self.lab.lab.service_address}/"]
        return str(cluster.run(self.lab.lab, CLIENT, words, capture_output=True, text=True).stdout).strip()

    def state(self, node: str) -> str:
        return str(self.lab.ask("provider-status")["servers"][node]["state"])

    def wait_for_requests(self, count: int, *nodes: str) -> None:
        """Wait until each of these nodes has sent so many more requests to the API."""

        def sent() -> list[int]:
            return [self.lab.ask("provider-status")["callers"].get(node, 0) for node in nodes]

        before = sent()
        self.wait(
            lambda: all(new - old >= count for new, old in zip(sent(), before, strict=True)), "nobody asks the API"
        )

    def wait_served_by(self, node: str) -> None:
        since = time.time()
        self.wait(lambda: {node, ADDRESS} <= set(self.clients.served(since)), f"{node} does not take writes")
        self.wait(lambda: self.page() == node, f"{node} does not serve the page")

    def recover(self) -> None:
        """End all faults, and wait until the standby could take over."""
        lab = self.lab
        lab.ask("provider-heal")
        lab.ask("heal")

        def follows() -> bool:
            for node in lab.lab.nodes:
                if self.state(node) == "off":
                    lab.ask("power-on", node=node)
            status = lab.online() == set(lab.lab.nodes) and cluster.status(lab.lab, "n1")
            if not status or status["busy"]:
                return False
            return '"current"' in lab.crm("n1", "status", "--json", check=False).stdout

        self.wait(follows, "the standby does not follow")

    def gather(self) -> tuple[str, str]:
        """Put both services on one node. Return it, and the other one."""
        self.recover()
        active = self.lab.place("db-ip")
        if self.page() != active:
            sh(self.lab, active, f"crm --wait resource move nginx {active}; crm --wait resource clear nginx")
        self.wait_served_by(active)
        return active, self.lab.other(active)

    def judge(self, survivor: str) -> None:
        """Check that this node serves both addresses, that nothing ran twice, and that no write is lost."""
        self.wait_served_by(survivor)
        writes = list(self.clients.writes)
        with self.clients.connection(survivor) as database:
            assert recording.lost(writes, database.stored()) == []
        assert recording.rivals(each for each in writes if each.client != ADDRESS) == []
        assert self.twice == []


@contextmanager
def built(provider: ProviderName) -> Iterator[Rented]:
    with make_labs() as make:
        lab = make(provider=provider, power_on=False, systemd=True, forgetting_disks=True)
        room = lab.lab = building.Servers(*(getattr(lab.lab, each.name) for each in dataclasses.fields(Lab)))
        for node in room.nodes:
            subprocess.run(["tune2fs", "-o", "nobarrier", room.disk(node)], check=True, capture_output=True)
            room.config(node).unlink()  # so that the lab's own cluster does not start
            lab.ask("power-on", node=node)
        for node in room.nodes:
            sh(lab, node, f"{HERE}/as-a-server {sys.executable} {room.run_dir(node)}{INSTALLED}sync -f /etc")
        steps = read_steps(room)
        init, *joining = steps[2]
        assert joining == ["crm cluster invite n2", "crm cluster join --token TOKEN"]
        type_on(lab, "n1", init)
        building.join(lab, "n2")
        (fencing,), before = steps[3], incarnation(lab, "n1")
        said = type_on(lab, "n1", fencing, check=False)
        assert "If this session ends" in said and "has failed" not in said, said
        await_restart(lab, "n1", before)
        for command in steps[4]:
            type_on(lab, "n1", command)
        sh(lab, lab.place("db-ip"), services.POSTGRESQL_TABLE)
        stop = threading.Event()
        with (
            closing(Clients(room, stores.Postgresql, INTERVAL_S, VIRTUAL_IP)) as clients,
            ThreadPoolExecutor(1) as pool,
        ):
            rented = Rented(lab, clients, steps, said)
            watching = pool.submit(rented.watch, stop)
            try:
                yield rented
            finally:
                stop.set()
                watching.result()
