"""The tutorial and the site's recipe on a server like Ubuntu's and one like RHEL's, whose firewalls begin closed."""

import dataclasses
import json
import re
import subprocess
import sys
import time
from contextlib import ExitStack, closing

import pytest
import recording
from conftest import make_labs
from data_faults import services, stores
from data_faults.clients import ADDRESS, Clients
from data_faults.services import sh
from data_faults.year import building, outside
from ordinary_servers import RHEL, UBUNTU, apt, download, equip, printed_commands
from test_data_site_recipe import PAGE, commands, plugs_in

from crm.shell.lab import cluster
from crm.shell.lab.layout import SUBNET, Lab

pytestmark = [
    pytest.mark.extended,
    pytest.mark.integration,
    pytest.mark.timeout(2400),
    pytest.mark.needs("root", "namespaces", "systemd", "podman", "busybox", "sshd", "rsync", "nginx", "apt-get"),
    pytest.mark.needs("/usr/lib/postgresql"),
]
KINDS = {"n1": UBUNTU, "n2": RHEL}
NGINX = f"{SUBNET}.103"
ADDRESSES = building.ADDRESSES | {"nginx": NGINX}
SERVICES = [f"{name}-ip" for name in ADDRESSES]
PACKAGES = "nginx podman postgresql-15 postgresql-common"
POSTGRES = "/usr/lib/postgresql/15/bin/postgres"
PROGRAMS = {POSTGRES: "/var/lib/postgresql/15/main/postmaster.pid", "/usr/sbin/nginx": "/run/nginx.pid"}
PROCESSES = f"systemctl show -P InvocationID shop nginx; podman ps -q --no-trunc; head -1 {PROGRAMS[POSTGRES]}"
DAEMON = "systemctl show -P InvocationID vigild"
STORED = {
    "db": "cd /; runuser -u postgres -- psql -Atc 'select k from writes'",
    "shop": "ls /srv/shop",
    "wiki": "ls /srv/wiki",
}
RESTART = "crm database restart db"
INTERVAL_S = 0.5
LIMIT_S = 180


def typed(lab, node, line):
    """Type a command, and on both servers the lines that it prints for firewalls. Then repeat it if it has failed."""
    for _ in range(3):
        ended = cluster.run(
            lab.lab, node, ["bash", "-ec", f"exec 2>&1; {line}"], input="", text=True, capture_output=True
        )
        sys.stdout.write(f"{time.strftime('%X')} {node}# {line}\n{ended.stdout}")
        lines = {each: printed_commands(ended.stdout, kind) for each, kind in KINDS.items()}
        for each, own in lines.items():
            sh(lab, each, "\n".join(own))
        if ended.returncode == 0 or not any(lines.values()):
            break
    assert ended.returncode == 0, ended.stdout


def join(lab):
    """Invite n2. The first attempt meets the closed port of the invitation, and prints how to open it."""
    prefix, environment = cluster.enter(lab.lab, "n1")
    invite = [*prefix, "crm", "cluster", "invite", "n2", "--minutes", "3"]
    with subprocess.Popen(invite, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as host:
        typed(lab, "n2", next(line for line in host.stdout if "--token" in line))
        host.communicate()
    lab.wait_formed()


def warnings(lab):
    found = json.loads(sh(lab, "n1", "crm status --json || true"))["findings"]
    return [each for each in found if each["severity"] != "notice"]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with make_labs() as make:
        lab = make(nodes=2, power_on=False, systemd=True, forgetting_disks=True)
        room = lab.lab = building.Servers(*(getattr(lab.lab, each.name) for each in dataclasses.fields(Lab)))
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", room.shared / "key"], check=True)
        (room.shared / "release").write_text("1\n")
        download(room.shared, f"{PACKAGES} systemd")
        for node, kind in KINDS.items():
            building.install(lab, node, building.SITES["site-postgresql"])
            equip(lab, node, kind)
            # The packages then bring other programs, even if the archive has no newer version.
            sh(lab, node, f"truncate -s +1 {' '.join(PROGRAMS)}")
        init, _, _, fencing, database, *rest = commands(room)
        tutorial = re.search(
            r"crm protect nginx.*", PAGE.parent.with_name("guide").joinpath("two-servers.md").read_text()
        )
        with plugs_in(room, tmp_path_factory.mktemp("site")), outside.chat(room):
            typed(lab, "n1", f"{init} --deadtime-ms 15000")
            join(lab)
            typed(lab, "n1", f"{fencing} --no-test; crm configure property spare-check-interval=30s")
            sh(lab, "n2", "systemctl start nginx")
            typed(lab, "n2", tutorial[0].replace("10.0.0.100", NGINX))
            typed(lab, "n1", database)
            sh(lab, lab.place("db-ip"), services.POSTGRESQL_TABLE)
            for line in rest:
                typed(lab, "n1", line)
            yield lab


class Nginx(outside.Shop):
    PORT = 80

    def write(self, key):
        if not self.ask("/"):
            raise stores.Refused("no page")
        return self._name


@pytest.fixture(scope="module")
def visitors(site):
    """Yield the recording clients of each service. They come from outside, through the firewalls."""
    kinds = {"db": stores.Postgresql, "shop": outside.Shop, "wiki": outside.Wiki, "nginx": Nginx}
    with ExitStack() as stack:
        yield {
            name: stack.enter_context(closing(Clients(site.lab, kind, INTERVAL_S, ADDRESSES[name])))
            for name, kind in kinds.items()
        }


def await_clients(lab, visitors, after):
    since = time.time()
    for name, clients in visitors.items():
        lab.wait(lambda its=clients: ADDRESS in its.served(since), f"{name} serves nobody after {after}", LIMIT_S)


def undergo(lab, visitors, node, name, line):
    """Let another manager work. Nothing may fail, move or get lost. Print the longest gap of each service."""
    began, home = time.time(), lab.place("db-ip")
    sys.stdout.write(sh(lab, node, f"exec 2>&1; {line}"))
    lab.wait_idle("n1")
    await_clients(lab, visitors, name)
    writes = {service: [each for each in its.writes if each.client == ADDRESS] for service, its in visitors.items()}
    gaps = (f"{service} {recording.longest_gap_s(its, began, time.time()):.1f} s" for service, its in writes.items())
    sys.stdout.write(f"gaps at {name} on {node}: {', '.join(gaps)}\n")
    for service, listing in STORED.items():
        assert not recording.lost(writes[service], sh(lab, home, listing).split()), (name, service)
    assert "fail-count" not in sh(lab, "n1", "cibadmin -Q"), sh(lab, "n1", "crm events")
    assert lab.online() == set(KINDS) and not lab.fenced_since(began), name
    assert {lab.place(each) for each in SERVICES} == {home}, name


def upgrade(lab, visitors, node, packages):
    daemon = sh(lab, node, DAEMON)
    for package in packages:
        line = f"NEEDRESTART_MODE=a {apt(lab.lab.shared, package)} --no-download"
        undergo(lab, visitors, node, f"the upgrade of {package}", line)
        assert sh(lab, node, DAEMON) == daemon, package


def old_programs(lab, node):
    compared = (f"cmp -s /proc/$(head -1 {pid})/exe {path} || echo {path}" for path, pid in PROGRAMS.items())
    return sh(lab, node, "\n".join(compared)).split()


def gather(lab, visitors, node):
    other = lab.other(node)
    lab.wait(lambda: lab.crm("n1", "--wait", "node", "standby", other, check=False).returncode == 0, "no move", LIMIT_S)
    lab.crm("n1", "--wait", "node", "online", other)
    lab.wait(lambda: {lab.place(each) for each in SERVICES} == {node}, "the services are apart", LIMIT_S)
    await_clients(lab, visitors, "the move")


@pytest.fixture(scope="module", params=KINDS)
def home(site, visitors, request):
    """Bring all services to one server."""
    gather(site, visitors, request.param)
    return request.param


def test_no_chore_of_a_manager_restarts_an_application(site, visitors, home):
    before = sh(site, home, PROCESSES)
    for name, line in KINDS[home].chores.items():
        undergo(site, visitors, home, name, line)
        assert sh(site, home, PROCESSES) == before, name
    sys.stdout.write(sh(site, home, "crm events --kind upkeep"))


def test_after_each_upgrade_the_new_version_serves_or_the_old_one_is_reported(site, visitors, home):
    upgrade(site, visitors, home, f"{PACKAGES} {KINDS[home].packages} systemd".split())
    assert old_programs(site, home) == [POSTGRES]
    site.wait(lambda: RESTART in str(warnings(site)), "the old server is not reported", LIMIT_S)
    sh(site, home, RESTART)
    site.wait(lambda: "program-replaced" not in str(warnings(site)), "the report stays", LIMIT_S)
    assert POSTGRES not in old_programs(site, home)
    await_clients(site, visitors, RESTART)


def test_upgrades_on_the_spare_start_nothing_there(site, visitors):
    gather(site, visitors, "n2")
    before = sh(site, "n2", PROCESSES)
    upgrade(site, visitors, "n1", [PACKAGES])
    assert sh(site, "n2", PROCESSES) == before
    assert not sh(site, "n1", "pgrep -x nginx || true; podman ps -q")
