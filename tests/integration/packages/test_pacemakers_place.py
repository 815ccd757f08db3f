"""The packages take Pacemaker's place and give it back. apt, dpkg, systemd, storage-mon, crmsh and pcs are the judges.

tests/debian_13 runs the same story on Debian 13.
"""

import shutil
import subprocess

import pytest
from debian_package import ROOT, built
from systemd_lan import Server, lan

pytestmark = pytest.mark.extended

COROSYNC = """\
totem {
    version: 2
    cluster_name: shop
}
nodelist {
    node {
        ring0_addr: 10.0.0.1
        name: alpha
        nodeid: 1
    }
}
quorum {
    provider: corosync_votequorum
}
"""
RESOURCES = """\
<resources>
  <primitive id="job" class="ocf" provider="vigil" type="Process">
    <instance_attributes id="j"><nvpair id="j-c" name="command" value="sleep 98765"/></instance_attributes>
  </primitive>
  <primitive id="disk" class="ocf" provider="heartbeat" type="storage-mon">
    <instance_attributes id="d"><nvpair id="d-d" name="drives" value="/run/dead-disk"/></instance_attributes>
    <meta_attributes id="m"><nvpair id="m-t" name="target-role" value="Stopped"/></meta_attributes>
    <operations><op id="d-m" name="monitor" interval="5s" timeout="120s"/></operations>
  </primitive>
</resources>
"""
PLAIN_SHELL = (
    *("env", "-i", "-C", "/root", "PATH=/sbin:/usr/sbin:/bin:/usr/bin", "HOME=/root", "LC_ALL=C.UTF-8"),
    *("DEBIAN_FRONTEND=noninteractive", "sh", "-ec"),
)
"""A shell with the PATH that the kernel gives to DRBD's handlers."""
APT = "apt-get -y --no-install-recommends -o Dir::Etc::sourcelist=/dev/null -o Dir::Etc::sourceparts=/dev/null"
THEIRS = "./pacemaker_*.deb ./pacemaker-cli-utils_*.deb"
CLIENTS = {
    "crm configure property batch-limit=7": "",
    "crm configure primitive far ocf:pacemaker:remote params server=10.0.0.9 meta target-role=Stopped": "",
    "crm configure show": "primitive far",
    "pcs property set cluster-delay=70s": "",
    "pcs stonith create power fence_virsh ip=10.0.0.254 username=u password=p pcmk_host_list=alpha --disabled": "",
    "pcs status": "fence_virsh",
    "vigil configure show": "batch-limit=7",
}
"""Commands, each with a part of its output."""


def shell(server: Server, line: str) -> subprocess.CompletedProcess[str]:
    return server.run(*PLAIN_SHELL, line, check=False, stdin=subprocess.DEVNULL)


def typed(server: Server, line: str) -> str:
    ran = shell(server, line)
    assert ran.returncode == 0, f"{line}: {ran.stdout}{ran.stderr}"
    return ran.stdout


def await_text(server: Server, line: str, text: str) -> None:
    typed(server, f"until {line} 2>&1 | grep -F '{text}'; do sleep 1; done")


def begin_with_pacemaker(server: Server) -> None:
    subprocess.run([ROOT / "install/deb/build-pacemaker", server.path("/root")], check=True, capture_output=True)
    server.write("/etc/corosync/corosync.conf", COROSYNC)
    server.write("/etc/drbd.conf", 'common { handlers { fence-peer "/usr/lib/drbd/crm-fence-peer.9.sh"; } }')
    server.write("/etc/cron.d/report", "0 3 * * * root /opt/old/bin/crm_mon -1\n")
    typed(server, "rm -rf /etc/systemd/system/*.service.requires /usr/sbin/policy-rc.d /var/lib/man-db/auto-update")
    typed(server, "dpkg -i vigil_*.deb; mount -t tmpfs tmpfs /dev/shm; systemctl enable --now corosync pacemaker")
    await_text(server, "crm_attribute -n dc-deadtime -v 2s && crm_mon -1", "Online: [ alpha ]")
    typed(server, "touch /run/dead-disk; crm_attribute -n stonith-enabled -v false")
    typed(server, f"cibadmin --replace --scope resources --xml-text '{RESOURCES}'")
    await_text(server, "crm_mon -1", "Started alpha")
    await_text(server, "pgrep -axf 'sleep 98765'", "sleep")


def take_over(server: Server) -> None:
    assert "pacemaker runs here" in shell(server, "vigil takeover commands").stderr
    typed(server, "cp /usr/sbin/crm_mon /usr/local/bin/own-monitor")
    plan = typed(server, "vigil takeover plan; rm /etc/cron.d/report").splitlines()
    (helped,) = (line for line in plan if "These need that" in line)
    assert "fence-peer" in helped
    left = [line.split()[2] for line in plan if "cannot reach Vigil" in line]
    assert left == ["/etc/cron.d/report", "/usr/local/bin/own-monitor"]
    for step in ("detach", "switch", "attach"):
        typed(server, f"vigil takeover {step}")
    typed(server, "vigil resource start disk")
    await_text(server, "vigil node status-attr alpha show '#health-disk'", "red")
    assert "good  files of this node" in shell(server, "vigil cluster health").stdout
    typed(server, "vigil --wait resource stop disk")


def vigil_answers(server: Server) -> None:
    assert 'id="job"' in typed(server, "cibadmin -Ql")
    assert "Vigil" in typed(server, "/usr/sbin/pacemakerd --version")
    await_text(server, "systemctl show -p ActiveState pacemaker", "=active")
    assert shell(server, "pidof pacemakerd corosync").stdout == ""


def there_and_back(server: Server, clients: dict[str, str]) -> None:
    """Run the story on a server that has the packages of Vigil and of Pacemaker in root's home."""
    begin_with_pacemaker(server)
    job, files = (typed(server, line) for line in ("pgrep -xf 'sleep 98765'", "ls -A /usr/sbin"))
    take_over(server)
    daemon = typed(server, "systemctl show -P MainPID vigild")
    vigil_answers(server)

    typed(server, f"{APT} install ./vigil-pacemaker_*.deb")
    states = "dpkg-query -W -f '${db:Status-Status} ' crmsh pacemaker pcs resource-agents-paf"
    assert typed(server, states).split() == ["installed", "config-files", "installed", "installed"]
    vigil_answers(server)
    wrong = []
    for line, expected in clients.items():
        ran = shell(server, line)
        if ran.returncode or expected not in ran.stdout or "ERROR" in ran.stderr:
            wrong.append(f"{line}: {ran.returncode} {ran.stdout}{ran.stderr}")

    typed(server, "vigil maintenance on")
    assert "Pacemaker is not installed" in shell(server, "vigil takeover back").stderr
    typed(server, f"{APT} install {THEIRS}")
    vigil_answers(server)
    assert typed(server, "systemctl show -P MainPID vigild") == daemon
    typed(server, "systemctl stop vigild")
    await_text(server, "systemctl is-active pacemaker", "inactive")
    typed(server, "vigil cluster start; vigil cluster wait")
    vigil_answers(server)

    typed(server, "vigil takeover back")
    await_text(server, "crm_resource --locate -r job", "running on: alpha")
    assert typed(server, "pgrep -x pacemakerd")
    assert "/usr/sbin" not in shell(server, "dpkg --verify pacemaker pacemaker-cli-utils corosync").stdout
    assert "vigil" not in typed(server, "dpkg-divert --list")
    assert typed(server, "ls -A /usr/sbin") == files
    assert typed(server, "pgrep -xf 'sleep 98765'") == job
    assert not wrong, "\n".join(wrong)


def other_daemons_follow_the_package(server: Server, upgrade: str, remove: str) -> None:
    """Expect that an upgrade restarts the daemons beside vigild, and that a removal leaves no process and no link."""
    # The real watcher needs a watchdog device. The package's scripts only know its unit.
    server.write(
        "/run/systemd/system/vigil-sbd.service.d/test.conf", "[Service]\nType=exec\nExecStart=\nExecStart=sleep inf\n"
    )
    units = ("vigil-arbiter", "vigil-sbd")
    typed(server, f"vigil-arbiter init; systemctl daemon-reload; systemctl start {' '.join(units)}")

    def processes() -> set[str]:
        return set(typed(server, f"systemctl show -P MainPID {' '.join(units)}").split()) - {"0"}

    before = processes()
    assert len(before) == len(units)
    typed(server, upgrade)
    server.wait(lambda: len(processes() - before) == len(units), "a daemon runs on with the old code")
    after = processes()
    typed(server, f"systemctl stop pacemaker || :; vigil takeover commands; {remove}")
    assert [pid for pid in after if server.path(f"/proc/{pid}").exists()] == []
    assert typed(server, "find /usr/sbin /usr/lib/ocf /etc/systemd -name '*vigil*' -o -lname '*vigil*'") == ""


@pytest.mark.integration
@pytest.mark.needs(
    *("systemd", "/sys/fs/cgroup/systemd", "/usr/sbin/pacemakerd", "/usr/sbin/crm", "corosync", "pcs", "apt-get"),
    *("fence_virsh", "ocf:heartbeat:pgsqlms", "ocf:heartbeat:storage-mon"),
)
def test_vigil_takes_pacemakers_place_and_gives_it_back(tmp_path_factory: pytest.TempPathFactory) -> None:
    folder = tmp_path_factory.mktemp("place")
    subprocess.run(["apt-get", "-qq", "download", "pacemaker", "pacemaker-cli-utils"], cwd=folder, check=True)
    packages = [built(tmp_path_factory), *folder.glob("*.deb")]
    with lan(folder, {"alpha": "10.0.0.1"}) as (servers, _):
        for package in packages:
            shutil.copy(package, servers["alpha"].path("/root"))
        there_and_back(servers["alpha"], CLIENTS)
        other_daemons_follow_the_package(servers["alpha"], "dpkg -i vigil_*.deb", "dpkg --purge vigil")
