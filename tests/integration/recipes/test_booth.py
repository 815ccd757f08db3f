"""docs/recipes/tickets.md with a real booth: two sites with a cluster each, and an arbitrator.

VIGIL_BOOTHD may name the program. The commands that booth calls are always tested (tests/unit/crm/shell/tools).
"""

import re
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import needs
import pytest
from conftest import LabCluster, make_labs
from test_recipes import PAGES

from crm.shell.lab import cluster
from crm.shell.lab.layout import TieBreaker

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "booth 1.2")]

NETWORK = "10.79.0"
BOOTHD = needs.boothd()
SERVICE = """
property fencing-enabled=false
primitive web ocf:vigil:Dummy op monitor interval=10s
rsc_ticket web-needs-ticket service-site: web loss-policy=stop
primitive booth ocf:vigil:Process params command="{boothd} daemon -S -c booth" output={log} op monitor interval=10s
"""


def block(language: str) -> str:
    """Return a file from the page, where it is part of a numbered step."""
    page = (PAGES / "tickets.md").read_text(encoding="utf-8")
    found = re.search(rf"^   ```{language}\n(.*?)^   ```", page, re.MULTILINE | re.DOTALL)
    assert found, f"the page has no {language}"
    return textwrap.dedent(found[1])


@contextmanager
def wide_area(sites: list[LabCluster], folder: Path) -> Iterator[None]:
    """Connect the sites with each other and with the arbitrator, in a network of their own."""
    script = f"ip link set lo up; ip link add wan type bridge; ip address add {NETWORK}.3/24 dev wan; ip link set wan up; mkdir -p /run/booth"
    script += f"; echo ready; read -r _; exec {BOOTHD} daemon -S -c {folder}/arbitrator.conf -l {folder}/lock"
    command = ["unshare", "--net", "sh", "-c", script]
    with (
        (folder / "arbitrator.log").open("w") as log,
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True) as machine,
    ):
        assert machine.stdin is not None and machine.stdout is not None
        try:
            assert machine.stdout.readline() == "ready\n"
            for number, site in enumerate(sites, 1):
                node = site.ask("status")["nodes"]["n1"]["pid"]
                here, there = (["nsenter", "--target", str(pid), "--net", "--", "ip"] for pid in (machine.pid, node))
                for words in (
                    [*here, "link", "add", f"s{number}", "type", "veth", "peer", "name", "wan", "netns", str(node)],
                    [*here, "link", "set", f"s{number}", "master", "wan", "up"],
                    [*there, "address", "add", f"{NETWORK}.{number}/24", "dev", "wan"],
                    [*there, "link", "set", "wan", "up"],
                ):
                    subprocess.run(words, check=True)
            machine.stdin.write("go\n")
            machine.stdin.flush()
            yield
        finally:
            machine.kill()


def on(site: LabCluster, *words: str) -> subprocess.CompletedProcess[str]:
    ran: subprocess.CompletedProcess[str] = cluster.run(site.lab, "n1", list(words), text=True, capture_output=True)
    return ran


@pytest.fixture
def key() -> Iterator[Path]:
    """Provide a file for the key. booth refuses paths of more than 63 characters, so the file is outside the test's
    folder.
    """
    with TemporaryDirectory(prefix="booth-", dir="/tmp") as folder:
        yield Path(folder, "authkey")


@pytest.mark.workload("two sites")
def test_booth_passes_the_ticket_to_the_other_site_when_one_is_cut_off(key: Path, tmp_path: Path) -> None:
    key.write_text("a key that nobody else knows")
    key.chmod(0o600)
    text = block("booth").replace("198.51.100", NETWORK).replace("/etc/booth/authkey", str(key))
    text = text.replace("expire = 120", "expire = 12").replace("acquire-after = 60", "acquire-after = 10")
    text = text.replace("timeout = 5", "timeout = 1")
    (tmp_path / "arbitrator.conf").write_text(text)
    parents = Path(sys.executable).resolve().parents[:-1]
    with make_labs() as make:
        sites = [make(name, nodes=1, tie_breaker=TieBreaker.NONE) for name in ("a", "b")]
        with wide_area(sites, tmp_path):
            for number, site in enumerate(sites):
                handler = tmp_path / "can-run"
                handler.write_text(block("handler"))
                # At the sites, booth runs as hacluster, which must reach the daemon and the interpreter. Nodes have
                # their own /root.
                site.lab.run_dir("n1").parents[2].chmod(0o711)
                install = (
                    f"mkdir -p /etc/booth; cp {tmp_path}/arbitrator.conf /etc/booth/booth.conf; "
                    f"install -m 755 {handler} /etc/booth/can-run; chmod o+x {' '.join(map(str, parents))}"
                )
                assert on(site, "sh", "-ec", install).returncode == 0
                site.configure(SERVICE.format(boothd=BOOTHD, log=tmp_path / f"site{number}.log"))
            first, second = sites
            first.wait(
                lambda: on(first, BOOTHD, "grant", "-w", "service-site").returncode == 0, "booth grants the ticket"
            )
            first.wait(lambda: first.place("web") == "n1", "the first site runs the service")
            assert second.place("web") == ""
            on(first, "ip", "link", "set", "wan", "down")
            second.wait(lambda: second.place("web") == "n1", "the other site runs the service")
            assert first.place("web") == ""
