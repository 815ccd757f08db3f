"""Installs applications on one server only, and lets `crm protect` build the other one."""

import os
import sys
from collections.abc import Iterator
from functools import partial

import pytest
from applications import bare, nodes
from applications.driver import STORES, Driver
from applications.packages import settings
from applications.table import APPLICATIONS, LABS
from data_faults.clients import enter_network
from hosting.hosts import Hosts

from crm.shell.commands.drill import NOT_TESTED

pytestmark = [pytest.mark.integration, pytest.mark.extended, pytest.mark.timeout(3600), pytest.mark.needs(*bare.NEEDS)]
CHOSEN = os.environ.get("VIGIL_APPLICATIONS", "").split() or LABS
CURL = "curl -fsSk --noproxy '*' --max-time 20"
PACKAGES = "tomcat10 syncthing roundcube roundcube-sqlite3 libapache2-mod-php"


@pytest.mark.filterwarnings("ignore:.*Pika 2:DeprecationWarning")
@pytest.mark.needs("micromamba", "git", "curl", "apache2", "mariadbd", "mariadb-backup")
@pytest.mark.parametrize("names", CHOSEN)
def test_the_applications_of_the_page_need_one_command_each(names: str) -> None:
    applications = [APPLICATIONS[each] for each in names.split(",")]
    with nodes.installed_on_one(applications) as hosts:
        driver = Driver(hosts, applications, partial(enter_network, hosts.lab))
        driver.protect_from_one()
        driver.drill()
        driver.cut_power(0)


def until(hosts: Hosts, node: str, command: str) -> str:
    """Return the output of a command as soon as it succeeds."""
    loop = f"until said=$({command} 2> /dev/null); do [ $SECONDS -lt 200 ] || {{ crm status; exit 1; }}; sleep 1; done"
    return hosts.sh(node, f'{loop}; echo "$said"')


def certificate(ip: str, port: int) -> str:
    return (
        f"(openssl s_client -connect {ip}:{port} < /dev/null 2> /dev/null || true) | openssl x509 -noout -fingerprint"
    )


@pytest.mark.needs("curl", "apache2", "openssl")
def test_four_further_applications_keep_their_data_settings_and_identity() -> None:
    with bare.servers(PACKAGES.split()) as hosts:
        units = ("notes", "tomcat10", "apache2", "syncthing@sync1")
        notes, tomcat, mail, sync = ips = [f"10.77.0.{100 + number}" for number in range(len(units))]
        hosts.sh("n1", "echo roundcube-core roundcube/database-type select sqlite3 | debconf-set-selections")
        bare.install(hosts, PACKAGES)
        hosts.sh("n1", "\n".join(map(settings, ("notes", "tomcat10", "roundcube", "syncthing"))))
        hosts.sh("n1", f"systemctl daemon-reload; systemctl enable --now {' '.join(units)}")
        for url in ("http://localhost:8000/add/one", "https://localhost:8443/shop/", "http://localhost/roundcube/"):
            until(hosts, "n1", f"{CURL} {url}")
        for unit, ip in zip(units, ips, strict=True):
            hosts.sh("n1", f"crm --force protect {unit} --ip {ip} {STORES} 2>&1")
        assert "active" not in hosts.sh("n2", f"systemctl is-active {' '.join(units)}", None).split()
        sessions = (
            'python3 -c \'import sqlite3; print(*sqlite3.connect("/var/lib/dbconfig-common/sqlite3/roundcube/roundcube")'
            '.execute("select sess_id from session order by rowid limit 1").fetchone())\''
        )
        questions = (
            f"{CURL} http://{notes}:8000/",
            f"{CURL} https://{tomcat}:8443/shop/",
            certificate(tomcat, 8443),
            f"{CURL} http://{mail}/roundcube/ | grep -o '<title>Post of the lab'",
            "grep des_key /etc/roundcube/config.inc.php",
            sessions,
            certificate(sync, 22000),
            "cat /var/lib/syncthing/Sync/letter",
        )
        for name in (*units[:3], "syncthing-sync1"):
            said = hosts.crm("n2", "drill", name, "--force", "--stay", "0", "--timeout", "180", check=False)
            sys.stdout.write(said.stdout)
            assert said.returncode in (0, NOT_TESTED) and "TLS certificate" not in said.stdout, (
                said.stdout + said.stderr
            )
        hosts.sh("n1", f"{CURL} http://{notes}:8000/add/two")
        until(hosts, "n2", "ls /var/lib/notes/two")
        before = [until(hosts, "n1", each) for each in questions]
        hosts.sh("n1", "crm status", None)

        hosts.ask("crash", node="n1")

        assert [until(hosts, "n2", each) for each in questions] == before


@pytest.fixture
def with_a_package() -> Iterator[Hosts]:
    """n1 runs a package whose script starts its unit. On n2, that script waits for a file."""
    with bare.servers() as hosts:
        for version in ("2", "1"):
            hosts.sh("n1", f"VERSION={version} {settings('ticker')}")
        bare.offer(hosts)
        hosts.sh("n1", f"apt-get update -qq; {bare.INSTALL} ticker=1; echo word=mine > /etc/ticker/ticker.conf")
        hosts.sh("n1", "systemctl restart ticker")
        yield hosts


def test_the_life_of_a_package_on_a_spare(with_a_package: Hosts) -> None:
    hosts, setting = with_a_package, "/etc/ticker/ticker.conf"
    protect = "crm --force protect ticker --ip 10.77.0.100"
    has_never_run = "test ! -e /var/log/ticker-started && ! systemctl -q is-active ticker"

    # The power fails while the package's script runs.
    hosts.sh("n2", "touch /run/ticker-waits")
    hosts.sh("n1", f"({protect} || true; touch /run/ended) > /run/said 2>&1 &")
    until(hosts, "n2", "ls /run/ticker-is-waiting")
    hosts.sh("n2", "sync -f /etc")
    hosts.ask("crash", node="n2")
    hosts.boot("n2")
    until(hosts, "n1", "ls /run/ended")
    hosts.sh("n2", f"systemctl start ticker; {has_never_run}")
    until(hosts, "n1", "crm status | grep 'Online: . n1 n2'")
    hosts.wait_idle("n1")
    hosts.sh("n1", f"cat /run/said; {protect} 2>&1")
    hosts.sh("n2", f"{has_never_run} && test ! -e /usr/sbin/policy-rc.d && grep mine {setting}")
    assert hosts.sh("n2", "dpkg-query -Wf '${Version}' ticker") == "1"

    # An edit follows, and one on the spare stays. The printed remedy ends the difference, without ssh.
    hosts.sh("n1", f"echo word=second > {setting}")
    until(hosts, "n2", f"grep second {setting}")
    hosts.sh("n2", f"echo word=spare > {setting}")
    hosts.sh("n1", f"echo word=third > {setting}")
    remedy = until(hosts, "n1", "crm status | grep -o 'crm cluster copy.*'").splitlines()[0]
    assert "spare" in hosts.sh("n2", f"cat {setting}")
    assert "+word=spare" in hosts.sh("n1", f"crm cluster diff {setting}", None)
    hosts.sh("n1", remedy)
    hosts.sh("n2", f"grep third {setting} && grep -r word=spare {hosts.lab.state_dir('n2')}/replaced")
    until(hosts, "n1", "! crm status | grep nodes-differ")

    # Newer data stay away from the older program, until the printed remedy has upgraded it.
    hosts.sh("n1", f"{bare.INSTALL} -o Dpkg::Options::=--force-confold ticker=2")
    until(hosts, "n1", "crm status | grep -A3 versions-differ")
    until(hosts, "n1", "cibadmin -Q | grep older-program-")
    assert "was not tried" in hosts.sh("n1", "crm --force drill ticker 2>&1", None)
    remedy = until(hosts, "n1", "crm status | grep -o 'that version:  crm .*'").partition("crm ")[2]
    hosts.sh("n1", f"crm --force {remedy}")
    assert "n2: unchanged" in hosts.sh("n1", "crm node prepare n2")
    until(hosts, "n1", "! cibadmin -Q | grep older-program- && ! crm status | grep versions-differ")
    hosts.sh("n2", has_never_run)

    hosts.sh("n1", "crm --force cluster update n2 --run 'systemctl restart vigild && nice > /run/updated'")
    assert hosts.sh("n2", "cat /run/updated") == "0"


@pytest.mark.needs("pg_createcluster")
def test_a_wizard_installs_its_database() -> None:
    packages = "postgresql-15 postgresql-common pgbackrest"  # The purge takes the last one along.
    with bare.servers(packages.split()) as hosts:
        hosts.sh("n2", f"DEBIAN_FRONTEND=noninteractive apt-get purge -qq {packages} > /dev/null")
        bare.install(hosts, packages)  # The host's version may have left the sources.
        hosts.sh("n1", "[ -d /etc/postgresql/15/main ] || pg_createcluster 15 main; systemctl start postgresql@15-main")
        hosts.sh("n1", "runuser -u postgres -- psql -c 'create table kept as select 42 as answer'")

        hosts.sh("n1", "crm --force script run postgresql ip=10.77.0.100")

        assert "42" in until(hosts, "n2", "runuser -u postgres -- psql -Atc 'table kept'")
