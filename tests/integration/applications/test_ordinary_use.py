"""Ordinary use, with logrotate, raises no needless finding and holds no failover back. All share two nodes."""

import itertools
from dataclasses import replace
from functools import partial

import pytest
from applications import clients, nodes, strangers
from applications.driver import QUIET_S, Driver
from applications.strangers import STRANGERS
from applications.table import APPLICATIONS, Application
from data_faults.clients import enter_network
from harness import wait_for

pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.timeout(4200 + QUIET_S),
    pytest.mark.filterwarnings("ignore:.*Pika 2:DeprecationWarning"),
    pytest.mark.needs(*nodes.NEEDS, *strangers.NEEDS, "micromamba", "git", "mariadbd", "mariadb-backup"),
]
_OTHER_PORTS = {
    "dnsmasq": ("dhcp-alternate-port=1067", "/etc/dnsmasq.d/site.conf", partial(clients.Leases, dhcp_port=1067)),
    "powerdns": ("local-port=5300", "/etc/powerdns/pdns.conf", partial(clients.Records, port=5300)),
    "unbound": ("port: 5301", "/etc/unbound/unbound.conf.d/site.conf", partial(clients.Names, port=5301)),
}
"""dnsmasq keeps the port of DNS, and Kea that of DHCP."""


def beside_the_others(name: str) -> Application:
    if name not in _OTHER_PORTS:
        return APPLICATIONS[name]
    application, (line, file, client) = APPLICATIONS[name], _OTHER_PORTS[name]
    return replace(
        application, more_settings=f"echo {line} >> {file}", clients=dict.fromkeys(application.clients, client)
    )


def test_ordinary_use_raises_no_needless_finding_and_all_fail_over(capsys: pytest.CaptureFixture[str]) -> None:
    of_the_page, numbers = list(map(beside_the_others, APPLICATIONS)), itertools.count()
    with nodes.installed([*of_the_page, *(each.application for each in STRANGERS.values())]) as hosts:
        hosts.configure("property spare-check-interval=2min")
        driver = Driver(hosts, of_the_page, partial(enter_network, hosts.lab))
        # Here the proposal for Apache has MediaWiki, too.
        Driver(hosts, [each for each in of_the_page if each.service != "apache2"], lambda: None).check_proposals()
        driver.protect()
        for each in STRANGERS.values():
            each.protect(hosts)
            each.store(hosts, "first")
            each.follow_remedies(hosts)

        def use_the_strangers() -> None:
            for each in STRANGERS.values():
                each.store(hosts, f"quiet{next(numbers)}")

        try:
            driver.check_quiet(use_the_strangers)
        finally:
            with capsys.disabled():
                print("", *driver.report, sep="\n")  # noqa: T201
        assert not strangers.failures(hosts)
        # These findings excuse others of their mirrors, so none of them may be needless itself.
        with_store = {each["subject"] for each in strangers.findings(hosts, ("",), "store-in-mirror")}
        expected = [each.service for each in of_the_page if each.stores or each.late_stores]
        assert with_store <= {f"{each}-folders" for each in (*expected, "apache2", "kea-dhcp4-server")}

        units = " ".join(each.service for each in (*of_the_page, *STRANGERS.values()))
        assert "store=open" not in hosts.sh("n1", "cibadmin -Q"), hosts.sh("n1", "crm status", None)
        hosts.ask("crash", node="n1")
        wait_for(lambda: "OFFLINE: [ n1 ]" in hosts.sh("n2", "crm status", None), "the fencing", 120)
        hosts.wait_idle("n2")
        states = hosts.sh("n2", f"systemctl is-active {units}", None)
        assert set(states.split()) == {"active"}, hosts.sh("n2", "crm status", None)
