"""`crm protect` and `crm drill` claim only what they have tested, with Kea and BIND."""

import json

import pytest
from conftest import make_labs
from test_protect import Site

pytestmark = [
    *(pytest.mark.integration, pytest.mark.extended, pytest.mark.timeout(900)),
    pytest.mark.needs("root", "namespaces", "systemd"),
]
KEA = """{"Dhcp4": {
"interfaces-config": {"interfaces": ["*"], "dhcp-socket-type": "udp"},
"lease-database": {"type": "memfile", "persist": false},
"subnet4": [{"id": 1, "subnet": "%s/24"}]}}"""
CONTROL = "[Service]\nExecStart=/usr/bin/python3 -m http.server --directory /usr/share/doc 8000\n"
ZONE = "$TTL 60\n@ SOA ns root 1 60 60 60 60\n@ NS ns\nns A 192.0.2.1\n"
NAMED = """options { directory "/var/cache/bind"; recursion no; notify no; dnssec-validation no; };
zone "shop.test" { type primary; file "/etc/bind/shop.test"; };"""


@pytest.fixture(scope="module")
def site():
    with make_labs() as make:
        made = make("proof", systemd=True, kind=Site)
        made.configure("property stonith-enabled=false")
        yield made


def answer(site, words, code):
    return json.loads(site.sh("n1", f"crm --force {words} --json 2> /dev/null", code))


@pytest.mark.needs("kea-dhcp4", "rsync")
def test_the_control_port_of_a_dhcp_server_proves_nothing(site):
    site.install("control.service", CONTROL)
    for node in site.lab.nodes:
        site.sh(node, "cat > /etc/kea/kea-dhcp4.conf", text=KEA % site.ip(0))
    site.sh("n1", "systemctl start kea-dhcp4-server")
    site.serve("n1", "control", 8000)
    site.wait(lambda: site.sh("n1", "ss -Hlun sport = 67"), "Kea does not listen")
    protect = f"protect kea-dhcp4-server control --ip {site.ip(102)} --accept fencing-disabled --accept store-in-mirror"
    first = answer(site, protect, 1)
    assert first["proof"] == "failed" and f"does not serve DHCP at {site.ip(102)}" in first["failures"][0]

    site.sh("n1", first["failures"][-1].partition(":  ")[2].replace("crm ", "crm --force ", 1))
    site.wait(lambda: site.sh("n1", f"ss -Hlun src {site.ip(102)}:67"), "Kea does not listen at the address")
    second = answer(site, protect, 0)
    assert (second["good"], second["proof"]) == (True, "untested") and "DHCP client" in second["unproven"][0]
    said = site.sh("n1", "crm --force drill kea-dhcp4-server --stay 0", 3)
    assert "has served" not in said and "Nothing has tried DHCP on UDP port 67" in said


@pytest.mark.needs("named", "dig")
def test_a_name_server_is_proven_by_the_advised_check_and_a_dead_zone_fails(site):
    for node in site.lab.nodes:
        site.sh(node, "cat > /etc/bind/named.conf", text=NAMED)
        site.sh(node, "cat > /etc/bind/shop.test", text=ZONE)
    site.sh("n1", "systemctl start named")
    advice = answer(site, f"protect named --ip {site.ip(101)} --leave /var/lib/bind", 0)["unproven"][0]
    assert answer(site, "drill named --stay 0", 3)["visits"][0]["outcome"] == "untested"

    said = site.sh("n1", advice.partition(":  ")[2].replace("NAME", "shop.test"))
    assert "Nothing has asked" not in said
    said = site.sh("n1", "crm --force drill named --stay 0")
    assert f"n2 has served named. n1 got an answer from tcp://{site.ip(101)}:53" in said and "dig @" in said

    site.sh("n1", "crm --wait resource param named-check set warmup 5")
    site.sh("n2", "echo broken >> /etc/bind/shop.test")
    assert answer(site, "drill named --stay 0", 1)["proof"] == "failed"
