"""A lab neither hides faults that servers have, nor adds faults of its own. The machines are asked, not Vigil."""

import pytest
from conftest import make_labs

from crm.shell.lab import cluster

pytestmark = pytest.mark.needs("root", "namespaces", "systemd")


@pytest.fixture(scope="module")
def made():
    with make_labs() as make:
        yield make(systemd=True)


def on(made, node, script):
    done = cluster.run(made.lab, node, ["sh", "-c", script], capture_output=True, text=True)
    return (done.stdout + done.stderr).strip()


def test_each_node_has_its_own_name_and_machine_id(made):
    assert [on(made, node, "uname -n") for node in made.lab.nodes] == ["n1", "n2"]
    assert on(made, "n1", "cat /etc/machine-id") != on(made, "n2", "cat /etc/machine-id")


def test_the_folders_that_all_users_share_are_open_to_them(made):
    assert on(made, "n1", "stat -c %a /dev/shm /run/lock /tmp /var/tmp").split() == ["1777"] * 4


@pytest.mark.needs("pg_ctlcluster")
def test_the_postgresql_of_debian_starts_as_it_is_installed(made):
    script = "cd /; pg_ctlcluster --skip-systemctl-redirect $(pg_lsclusters -h | cut -d' ' -f1,2) start >/dev/null"
    assert on(made, "n1", f"{script} && su postgres -c \"psql -Atc 'select 6 * 7'\"") == "42"


@pytest.mark.needs("/usr/sbin/crm_mon")  # its package brings the user hacluster
def test_alert_agents_run_as_hacluster_and_get_no_file_of_root(made):
    on(made, "n1", "echo own > /var/log/root.log")
    made.configure("""
        property fencing-enabled=false
        alert taken file to /var/log/root.log
        alert open file to /var/tmp/alerts
        alert new file to /var/log/cluster.log
        primitive web ocf:vigil:Dummy
        location here web inf: n1
    """)
    files = "/var/tmp/alerts /var/log/cluster.log"
    made.wait(lambda: on(made, "n1", f"grep -sl 'start of web' {files} | wc -l") == "2", "no alert")
    made.wait(lambda: "Permission denied" in made.crm("n1", "events").stdout, "no alert has failed")
    assert on(made, "n1", f"stat -c %U {files} /var/log/root.log").split() == ["hacluster", "hacluster", "root"]
    assert on(made, "n1", "cat /var/log/root.log") == "own"


def test_services_stick_to_their_node_as_in_a_new_cluster(made):
    assert "resource-stickiness=1" in made.crm("n2", "configure", "show").stdout
