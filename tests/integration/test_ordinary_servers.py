"""The tutorial and the site's recipe on a server like Ubuntu's and one like RHEL's, whose firewalls begin closed."""

from __future__ import annotations

import dataclasses
import json
import re
import subprocess
import sys
import time

import pytest
from conftest import make_labs
from data_faults import services
from data_faults.services import sh
from data_faults.year import building, outside
from ordinary_servers import RHEL, UBUNTU, apt, download, equip, printed_commands
from test_data_site_recipe import PAGE, commands, plugs_in

from crm.lab import cluster
from crm.lab.layout import SUBNET, Lab

pytestmark = [
    pytest.mark.extended,
    pytest.mark.integration,
    pytest.mark.timeout(2400),
    pytest.mark.needs("root", "namespaces", "systemd", "podman", "busybox", "sshd", "rsync", "nginx", "apt-get"),
    pytest.mark.needs("/usr/lib/postgresql"),
]
KINDS = {"n1": UBUNTU, "n2": RHEL}
NGINX = f"{SUBNET}.103"
SERVICES = ("db-ip", "shop-ip", "wiki-ip", "nginx-ip")
PACKAGES = "nginx podman postgresql-15 postgresql-common"
PROCESSES = "systemctl show -P InvocationID shop nginx; podman ps -q --no-trunc; head -1 /var/lib/postgresql/15/main/postmaster.pid"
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
        download(room.shared, PACKAGES)
        for node, kind in KINDS.items():
            building.install(lab, node, building.SITES["site-postgresql"])
            equip(lab, node, kind)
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


def served(lab, node):
    """Return whether the other node gets all pages. That of the shop needs the database."""
    urls = (f"{NGINX}/", f"{building.ADDRESSES['shop']}:8080/health", f"{building.ADDRESSES['wiki']}:8090/")
    asked = "; ".join(f"curl -s --noproxy '*' -m 5 -o /dev/null -w '%{{http_code}} ' {each} || true" for each in urls)
    return all("200" <= each < "500" for each in sh(lab, lab.other(node), asked).split())


@pytest.fixture(scope="module", params=KINDS)
def home(site, request):
    """Bring all services to one server."""
    other = site.other(request.param)
    site.wait(
        lambda: site.crm("n1", "--wait", "node", "standby", other, check=False).returncode == 0, "no move", LIMIT_S
    )
    site.crm("n1", "--wait", "node", "online", other)
    site.wait(lambda: {site.place(each) for each in SERVICES} == {request.param}, "the services are apart", LIMIT_S)
    site.wait(lambda: served(site, request.param), "a firewall keeps the clients out", LIMIT_S)
    return request.param


def test_no_chore_of_a_manager_restarts_an_application(site, home):
    before, began = sh(site, home, PROCESSES), time.time()
    for name, line in KINDS[home].chores.items():
        if name == "needrestart":  # It may restart what uses an old library.
            assert sh(site, home, PROCESSES) == before
            before = ""
        sh(site, home, line)
        site.wait(lambda: served(site, home), f"clients are not served after {name}", LIMIT_S)
        site.wait_idle("n1")
        assert before in sh(site, home, PROCESSES), name
    sys.stdout.write(sh(site, home, "crm events --kind upkeep"))
    assert "fail-count" not in sh(site, "n1", "cibadmin -Q")
    assert not site.fenced_since(began)


def test_each_package_is_upgraded_without_a_failure(site, home):
    for package in (*PACKAGES.split(), *KINDS[home].packages.split()):
        sh(site, home, f"NEEDRESTART_MODE=a {apt(site.lab.shared, package)} --no-download")
        site.wait(lambda: served(site, home), f"clients are not served after the upgrade of {package}", LIMIT_S)
    site.wait_idle("n1")
    assert "fail-count" not in sh(site, "n1", "cibadmin -Q")
    assert site.online() == set(KINDS) and {site.place(each) for each in SERVICES} == {home}
    old = sh(
        site,
        home,
        "cmp /proc/$(head -1 /var/lib/postgresql/15/main/postmaster.pid)/exe /usr/lib/postgresql/15/bin/postgres || true",
    )
    site.wait(lambda: not old or "program-replaced" in str(warnings(site)), "an old server is not reported", LIMIT_S)
