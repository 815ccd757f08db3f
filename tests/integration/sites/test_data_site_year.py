"""A few days of a whole site. `make data-faults OPTIONS=site-postgresql` lives the year."""

import time

import pytest
from data_faults.services import sh
from data_faults.year import building, judge
from data_faults.year.work import YearTrial
from test_earlier_version import ROOT, unpack

from crm.shell.lab.configuration import timers_for

pytestmark = [
    pytest.mark.extended,
    pytest.mark.integration,
    pytest.mark.timeout(1800),
    pytest.mark.needs("root", "namespaces", "systemd", "podman", "busybox", "sshd", "rsync", "/usr/lib/postgresql"),
]


def test_a_site_tells_the_truth_through_a_deployment_a_switchover_a_shutdown_and_a_crash():
    with building.built(building.SITES["site-postgresql"], 2, timers_for(6000), limit_s=300) as site:
        for line in ("deploy", "switchover:1", "shut-down:1", "crash:0 served", "all-clear"):
            result = YearTrial(site, line).run()
            assert not result.wrongs, "\n".join(result.diary)

        told = {(each.code, each.state) for each in site.messages}
        assert {("service-down", "problem"), ("several", "resolved")} <= told, "the crash ends with one message"


@pytest.mark.needs("commit:ac50b573")
def test_a_site_of_the_last_release_upgrades_with_an_open_alert_and_set_aside_files():
    """Mounts in each node cover the checkout with the release's code. So all its programs run that."""
    each_package = f"cd {ROOT}; for name in crm messaging agents fencing; do"

    def prepare(lab):
        code = unpack(lab, "ac50b573")
        for node in lab.lab.nodes:
            sh(lab, node, f"{each_package} mount --bind {code}/$name $name; done")

    with building.built(building.SITES["site-postgresql"], 2, timers_for(6000), 300, prepare) as site:
        lab, home = site.lab, site.holder("shop")

        def trial(line):
            site.judged = time.time()
            result = YearTrial(site, line).run()
            assert not result.wrongs, "\n".join((*result.diary, *map(str, result.wrongs)))

        def told(code):
            return [each for each in site.messages if each.code == code]

        sh(lab, lab.other(home), "echo by hand > /srv/shop/note")
        sh(lab, home, "crm --force configure primitive absent systemd:absent")
        lab.wait(lambda: told("data-kept-aside") and told("service-down"), "0.6.0 tells nothing", 300)
        before = told("service-down")
        for node in (lab.other(home), home):
            sh(lab, node, f"crm --wait node standby {node}; crm cluster stop")
            sh(lab, node, f"{each_package} umount --lazy $name; done; crm cluster start")
            lab.wait_formed()
            sh(lab, node, f"crm --wait node online {node}")
            safe = 'crm status --json | grep -c \'"progress": "\\(current\\|follows\\)\' || true'
            lab.wait(lambda node=node, safe=safe: sh(lab, node, safe).strip() == "3", f"{node} does not catch up", 300)
            assert ("0.6.0" in sh(lab, node, "crm status || true")) == (node != home)
        assert not lab.fenced_since(0)
        assert told("service-down") == before
        assert {each.state for each in told("data-kept-aside")} == {"problem"}
        sh(lab, home, "crm --wait resource stop absent; crm configure delete absent")
        sh(lab, home, "crm files restore shop --aside; crm resource renew-defaults")
        assert sh(lab, site.holder("shop"), "cat /srv/shop/note").strip() == "by hand"
        sh(lab, home, "crm --force cluster secure --listen '*'")  # The trials have a client at each node.
        lab.wait(lambda: not judge.open_incidents(site.messages[:]), "the alert is not resolved", 300)
        trial("switchover:1")  # Its judge looks for all rows and files since the set-up.
        trial("crash:0 served")
