"""Servers with a small Debian that has no Python (.ci/debian-root), and what the tests of the packages do with them."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
from fence_endpoints import Plugs
from systemd_lan import ROUTER, Router, Server, lan
from test_pacemakers_place import PLAIN_SHELL, typed
from test_packages import switched_plugs

ROOTS = {release: Path(f"/var/cache/vigil/plain-{release}") for release in (11, 12, 13)}
MARKS = [pytest.mark.needs("systemd", "rpmbuild", *map(str, ROOTS.values())), pytest.mark.timeout(3600)]
ADDRESSES = {"alpha": "10.0.0.1", "beta": "10.0.0.2"}
PLUGS = {"alpha": "10.0.0.11", "beta": "10.0.0.12"}
LIMIT_S = 300
FENCING = "".join(
    f"primitive plug-{node} stonith:fence_vigil_plug params ip={address} pcmk_host_list={node}\n"
    for node, address in PLUGS.items()
)
WEB = "primitive web ocf:vigil:WebServer params port=8080 op monitor interval=10s timeout=120s op start timeout=120s\n"
SERVICE = f"""{WEB}primitive ip ocf:vigil:IPaddr params ip=10.0.0.100 cidr_netmask=24
group front ip web
location at-first front 1000: beta
"""
PYTHON = "/usr/lib/vigil/bin/python3"


def give(server: Server, folder: Path, pattern: str, name: str) -> None:
    """Copy the one file that matches into root's home."""
    (file,) = folder.glob(pattern)
    shutil.copy(file, server.path(f"/root/{name}"))


def slowly(server: Server, line: str) -> None:
    """Run a line that can take longer than `typed` waits."""
    subprocess.run(server.command(*PLAIN_SHELL, line), check=True, stdin=subprocess.DEVNULL)


def online(server: Server, line: str) -> str:
    """Run a line that downloads, and return its output. The lab has no way out, so it uses the host's network."""
    command = ["nsenter", "--target", str(server.pid), "--mount", "--pid", "--uts", *PLAIN_SHELL, line]
    ran = subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    assert ran.returncode == 0, f"{line}: {ran.stdout[-3000:]}{ran.stderr[-3000:]}"
    return ran.stdout


def apt(server: Server, words: str) -> None:
    """Run apt-get on a server. Only the download uses the host's network."""
    command = f"apt-get -qq --no-install-recommends -o Acquire::Languages=none {words}"
    online(server, f"apt-get -qq -o Acquire::Languages=none update; {command} --download-only")
    slowly(server, command)


@contextmanager
def single(folder: Path, system: Path) -> Iterator[Server]:
    with lan(folder, {"alpha": ADDRESSES["alpha"]}, system) as (servers, _):
        yield servers["alpha"]


def found_cluster(server: Server) -> None:
    typed(server, "vigil cluster init --name shop --node alpha=10.0.0.1")
    is_member(server)


def is_member(server: Server) -> None:
    server.wait(lambda: "alpha" in server.online(), "the node is not online", LIMIT_S)


def guides_work(server: Server) -> None:
    """Expect on a node that the other units start, and that PAM, agents and the system's authorities can be used."""
    typed(server, "vigil-arbiter init; systemctl enable --now vigil-console vigil-gateway vigil-arbiter")
    assert "/login#" in typed(server, "crm console")
    for port in (5412, 5413, 5414):
        server.wait(lambda port=port: f":{port} " in typed(server, "ss -ltn"), f"nothing listens on {port}", LIMIT_S)
    typed(server, "systemctl cat vigil-sbd vigil-remote; vigil-sbd --help; vigil-arbiter add other; crm_mon -1")
    for agent in typed(server, "ls -d /usr/lib/ocf/resource.d/vigil/*").split():
        assert "<resource-agent" in typed(server, f"{agent} meta-data")

    typed(server, "useradd carol; echo carol:sesame | chpasswd; echo 'auth required pam_deny.so' > /etc/pam.d/other")
    for password, answer in (("sesame", "carol"), ("wrong", "null")):
        proof = f'{{"user": "carol", "password": "{password}"}}'
        assert answer in typed(server, f"echo '{proof}' | {PYTHON} -m crm.daemon.auth.logins")

    trusted = f"{PYTHON} -c 'import ssl; print(ssl.get_default_verify_paths().openssl_capath)'"
    assert typed(server, f"readlink -m $({trusted})") == "/etc/ssl/certs\n"


def leftovers(server: Server) -> list[str]:
    return typed(server, "find /usr /etc/systemd /etc/alternatives -name '*vigil*' -o -lname '*vigil*'").split()


@dataclass(frozen=True)
class Pair:
    """Two servers, each with a switched plug."""

    alpha: Server
    beta: Server
    router: Router
    plugs: Plugs

    def form(self, configuration: str = FENCING + SERVICE, on_beta: str = "") -> None:
        """Make a cluster by invitation. `on_beta`: words before beta's command."""
        nodes = " ".join(f"--node {name}={address}" for name, address in ADDRESSES.items())
        typed(
            self.alpha, f"crm cluster init --name shop {nodes} --tie-breaker ping --ping {ROUTER} --deadtime-ms 10000"
        )
        typed(self.alpha, "crm cluster invite beta > invitation 2>&1 &")
        join = typed(self.alpha, "until grep -e --token invitation; do sleep 1; done")
        typed(self.beta, f"{on_beta} {join}")
        self.together()
        self.configure(configuration)

    def configure(self, configuration: str) -> None:
        self.alpha.write("/root/shop.crm", f"property fencing-action=off\n{configuration}")
        typed(self.alpha, "crm --force configure load update shop.crm")

    def together(self) -> None:
        self.alpha.wait(lambda: self.alpha.online() == self.beta.online() == set(ADDRESSES), "a node lacks", LIMIT_S)

    def served_by(self, node: str, address: str = "10.0.0.100") -> None:
        ask = self.router.command("curl", "-s", "--noproxy", "*", "--max-time", "3", f"http://{address}:8080/")
        self.alpha.wait(
            lambda: node.encode() in subprocess.run(ask, capture_output=True).stdout, f"{node} does not serve", LIMIT_S
        )

    def fails_over(self) -> None:
        self.served_by("beta")
        assert self.plugs.journal == []
        self.beta.cut_power()
        self.served_by("alpha")
        assert self.plugs.journal == ["off beta"]


@contextmanager
def pair(folder: Path, system: Path) -> Iterator[Pair]:
    with (
        lan(folder, ADDRESSES, system, lasting=True) as (servers, router),
        switched_plugs(router, folder / "plugs") as plugs,
    ):
        yield Pair(servers["alpha"], servers["beta"], router, plugs)
