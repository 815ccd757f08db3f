"""The tutorial and `crm protect --data` on servers like RHEL's: SELinux is enforcing, and firewalld runs."""

import re
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from enforcing_servers import EnforcingServer, enforcing_lan
from plain_servers import ADDRESSES, LIMIT_S
from systemd_lan import Router
from test_make_install import MOCK
from test_packages import follow_the_last_steps, let_join, switched_plugs, written

pytestmark = [
    pytest.mark.extended,
    pytest.mark.needs("root", "namespaces", "mmdebstrap", "rpmbuild", "ssh", "/dev/net/tun"),
    pytest.mark.timeout(7200),
]

Lan = tuple[EnforcingServer, EnforcingServer, Router]
SLOW_MACHINES = "--deadtime-ms 10000"
PROTECT = "crm --force protect nginx.service --data /var/www --data-size 100M"


@pytest.fixture
def network(dist: Path, tmp_path: Path) -> Iterator[Lan]:
    """Provide the servers with the RPM in root's home. Debian has no RPMs, so a mock has the dependencies' names."""
    (tmp_path / "mock.spec").write_text(MOCK)
    build = ("rpmbuild", "-bb", "--quiet", "--define", f"_topdir {tmp_path}", "--define", f"_dbpath {tmp_path}/db")
    subprocess.run([*build, tmp_path / "mock.spec"], check=True)
    with enforcing_lan() as (alpha, beta, router):
        for package in (*tmp_path.glob("RPMS/*/*.rpm"), *dist.glob("vigil-[0-9]*.x86_64.rpm")):
            alpha.rig.install(package, f"/root/{package.name}")
        for server in (alpha, beta):
            server.type("dnf install -y ./mock-system-*.rpm")
        yield alpha, beta, router


def install_and_join(alpha: EnforcingServer, beta: EnforcingServer) -> None:
    """Follow the steps 1 and 2 of the tutorial."""
    with ThreadPoolExecutor() as people:
        for said in people.map(lambda server: server.type("dnf install -y ./vigil-*.rpm 2>&1"), (alpha, beta)):
            assert "SELinux" not in said
    for server in (alpha, beta):
        server.type(*written("Ports"), "firewall-cmd --permanent --add-service=http", "firewall-cmd --reload")
    alpha.type(f"{written(2)[0]} {SLOW_MACHINES}")
    joined = let_join(alpha, beta)
    assert joined.returncode == 0, joined.stderr
    await_both(alpha)


def await_both(server: EnforcingServer) -> None:
    server.wait(lambda: server.online() == set(ADDRESSES), "a node is missing", LIMIT_S)
    server.type("crm cluster wait --timeout 200")


def await_copy(server: EnforcingServer) -> None:
    def progress() -> list[str]:
        return [each["progress"] for each in server.status().get("standbys", ())]

    server.wait(lambda: progress() == ["current"], "the spare lacks data", LIMIT_S)
    await_both(server)


def publish(server: EnforcingServer, router: Router, text: str) -> None:
    """Write a new file, and expect that the confined nginx may read it."""
    server.type(f"echo {text} | dd of=/var/www/html/{text} conv=fsync && sync /var/www/html")
    assert page(router, text) == f"{text}\n"
    assert ":httpd_t:" in server.type("ps -o label= -C nginx")
    assert server.type("restorecon -Rnv /var/www") == ""


def page(router: Router, name: str) -> str:
    retry = ("--retry", str(LIMIT_S), "--retry-delay", "1", "--retry-max-time", str(LIMIT_S), "--retry-all-errors")
    return router.run("curl", "-sf", "--max-time", "5", *retry, f"http://10.0.0.100/{name}").stdout


def protect_the_data(alpha: EnforcingServer, beta: EnforcingServer, router: Router) -> None:
    """Put the pages on a volume. The first attempt names the port that firewalld closes."""
    publish(alpha, router, "before")
    refused = alpha.run("sh", "-c", PROTECT, check=False)
    commands = re.findall(r"firewall-cmd --add-port[^`\n]*", refused.stderr)
    assert refused.returncode == 1 and commands, refused.stdout + refused.stderr
    for server in (alpha, beta):
        server.type(*commands)
    assert "beta has each flushed write" in alpha.type(PROTECT)
    assert "drbd" in alpha.type("findmnt -no SOURCE /var/www")


def break_the_replication(active: EnforcingServer, router: Router) -> None:
    """Expect that a write goes on after the kernel's handler has banned the spare, and that the ban ends again."""
    active.type("nft 'add table inet cut; add chain inet cut in { type filter hook input priority -1; }'")
    active.type("nft 'add rule inet cut in tcp dport 7789 drop; add rule inet cut in tcp sport 7789 drop'")
    publish(active, router, "alone")
    assert "drbd-fence-by-handler" in active.type("crm configure show")
    active.type("nft delete table inet cut")
    await_copy(active)
    active.wait(lambda: "drbd-fence-by-handler" not in active.type("crm configure show"), "the ban stays", LIMIT_S)


def test_the_tutorial_and_a_volume_work_with_the_rpm(network: Lan, tmp_path: Path) -> None:
    alpha, beta, router = network
    assert alpha.type("findmnt -no FSTYPE /") == "xfs\n"
    install_and_join(alpha, beta)
    assert ":unconfined_t:" in alpha.type("ps -o label= $(systemctl show -P MainPID vigild)")
    with switched_plugs(router, tmp_path / "plugs") as plugs:
        follow_the_last_steps(alpha, beta, router, plugs, lambda server, *_: server.boot())

        plugs["beta"] = "on"
        beta.boot()
        await_both(alpha)
        protect_the_data(alpha, beta, router)
        publish(alpha, router, "mirrored")
        await_copy(alpha)
        alpha.cut_power()
        assert page(router, "mirrored") == "mirrored\n"
        assert "off alpha" in plugs.journal
        alpha.boot()
        await_copy(beta)
        break_the_replication(beta, router)

        beta.type("crm --force unprotect nginx")
    assert beta.type("findmnt -no FSTYPE --target /var/www; restorecon -Rnv /var/www") == "xfs\n"
    assert beta.type("cd /var/www/html; cat before mirrored alone").split() == ["before", "mirrored", "alone"]

    alpha.type("dnf remove -y --noautoremove vigil")
    assert "vigil" not in alpha.type("semodule --list").split()
