"""Debian's Ansible runs the playbook of docs/guide/configuration.md, by ssh, on servers with systemd."""

import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from debian_package import ROOT, built
from systemd_lan import Router, Server, lan

pytestmark = [
    pytest.mark.extended,
    pytest.mark.integration,
    pytest.mark.timeout(1800),  # The first test also builds the package, and runs the playbook three times.
    pytest.mark.needs("systemd", "/sys/fs/cgroup/systemd", "ansible-playbook", "sshd", "dpkg-deb", "fence_dummy"),
]

ADDRESSES = {"alpha": "10.0.0.1", "beta": "10.0.0.2"}
SITE = """
primitive power stonith:fence_dummy params status_file=/run/power pcmk_host_list="alpha beta"
primitive web ocf:heartbeat:Dummy params state=/run/web fake="pg://app:planted-url@db"
location home web inf: beta
"""
SETTINGS = """
[defaults]
inventory = inventory
log_path = ansible.log
roles_path = {roles}
interpreter_python = /usr/bin/python3
remote_user = root
private_key_file = key
host_key_checking = false
internal_poll_interval = 0.05
timeout = 120
[ssh_connection]
pipelining = true
ssh_args = -F ssh_config -o ControlMaster=auto -o ControlPersist=60 -o ControlPath=%h -o UserKnownHostsFile=/dev/null
"""


@dataclass
class Site:
    folder: Path
    servers: dict[str, Server]
    router: Router
    said: str = ""

    def play(self, *options: str, fails: bool = False) -> dict[str, int]:
        """Run the playbook. Return the number of changed tasks of each host."""
        command = self.router.command("ansible-playbook", "-v", "site.yml", *options)
        environment = {"PATH": "/usr/sbin:/usr/bin", "HOME": str(self.folder), "LC_ALL": "C.UTF-8"}
        ran = subprocess.run(command, cwd=self.folder, env=environment, input="", capture_output=True, text=True)
        self.said = ran.stdout + ran.stderr
        assert bool(ran.returncode) == fails, self.said
        assert not re.search(r"planted-url|:5411/", self.said), "a password or a token is in the output"
        return {host: int(count) for host, count in re.findall(r"(?m)^(\w+) +: ok=\d+ +changed=(\d+)", self.said)}

    def state(self) -> list[str]:
        """Return what a run without changes must keep."""
        looks = ("systemctl show -P MainPID vigild", "stat -c %y /etc/vigil/*", "vigil configure show")
        return [server.type(*looks) for server in self.servers.values()]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("ansible")
    blocks = dict(re.findall(r"(?s)```(\w+)\n(.*?)```", (ROOT / "docs/guide/configuration.md").read_text()))
    files = {
        "inventory": blocks["ini"],
        # A busy machine must not cost a node its membership.
        "site.yml": blocks["yaml"].replace("[--ping", "[--deadtime-ms, 6000, --ping"),
        "site.crm": SITE,
        "ansible.cfg": SETTINGS.format(roles=ROOT / "install/ansible/roles"),
        "ssh_config": "".join(f"Host {name}\nHostName {address}\n" for name, address in ADDRESSES.items()),
    }
    for name, text in files.items():
        (folder / name).write_text(text)
    (folder / "vigil.deb").symlink_to(built(tmp_path_factory))
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key"], check=True)
    with lan(folder, ADDRESSES) as (servers, router):
        for server in servers.values():
            server.write("/root/.ssh/authorized_keys", (folder / "key.pub").read_text(), 0o600)
            # The servers reach no mirror, and have all that the package needs.
            server.type("rm -rf /var/lib/apt/lists/*", "mkdir -p /run/sshd", "ssh-keygen -A", "systemctl start ssh")
        made = Site(folder, servers, router)
        assert all(made.play("--check").values())
        assert not any(server.path("/etc/vigil").exists() for server in servers.values())
        made.play()
        yield made


def test_the_first_run_leads_to_a_service_and_the_second_changes_nothing(site: Site) -> None:
    alpha, beta = site.servers.values()
    assert alpha.online() == set(ADDRESSES)
    assert beta.path("/run/web").exists()
    assert 'cluster="web"' in site.router.run("curl", "-sf", "--noproxy", "*", "http://10.0.0.2:9664/metrics").stdout
    assert "planted-url" not in alpha.type("journalctl --no-pager")
    before = site.state()
    assert site.play() == {"alpha": 0, "beta": 0}
    assert site.state() == before


def test_the_package_has_the_role_the_rules_and_the_dashboard(site: Site) -> None:
    for source, place in (("ansible/roles/vigil", "ansible/roles/vigil"), ("monitoring", "vigil/monitoring")):
        assert site.servers["alpha"].type(f"diff -r {ROOT}/install/{source} /usr/share/{place}") == ""


def test_check_mode_shows_drift_and_a_run_ends_it(site: Site) -> None:
    beta = site.servers["beta"]
    beta.type("vigil --force --wait resource param web set state /run/drifted")
    before = site.state()
    assert site.play("--check", "-e", "vigil_cluster_name=shop") == {"alpha": 2, "beta": 1}
    assert "/run/drifted" in site.said and "--name: the file has web, you ask for shop" in site.said
    assert site.state() == before
    assert site.play() == {"alpha": 1, "beta": 0}
    assert beta.path("/run/web").exists() and not beta.path("/run/drifted").exists()


def test_a_wrong_configuration_fails_with_its_reason(site: Site) -> None:
    site.play("--limit", "beta", "-e", "vigil_configuration='group all no-such-member'", fails=True)
    assert "no-such-member" in site.said


def test_a_first_node_that_lost_its_files_founds_no_second_cluster(site: Site) -> None:
    alpha, beta = site.servers.values()
    started = beta.path("/run/web").stat().st_mtime_ns
    alpha.type("systemctl stop vigild", "rm -rf /etc/vigil /var/lib/vigil")
    site.play("--limit", "alpha")
    assert alpha.path("/etc/vigil/keys").read_text() == beta.path("/etc/vigil/keys").read_text()
    assert beta.online() == set(ADDRESSES)
    assert beta.path("/run/web").stat().st_mtime_ns == started
