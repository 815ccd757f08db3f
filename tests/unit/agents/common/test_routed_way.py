"""The way to an address on a server whose own addresses are /32, as the kernel's tables show it."""

import json
import subprocess
import sys

import pytest

pytestmark = pytest.mark.needs("namespaces")
SERVER = """
ip link add eth0 type veth peer name eth1; ip link set eth0 up; ip link set eth1 up
ip address add 198.51.100.11/32 dev eth0; ip route add default via 172.31.1.1 dev eth0 onlink
ip address add 10.0.0.2/32 dev eth1; ip route add 10.0.0.1 dev eth1; ip route add 10.0.0.0/16 via 10.0.0.1
ip address add 10.0.0.100/32 dev eth1
"""
ASK = (
    "import json, sys; from agents.common.net.routed import find_way; print(json.dumps([*map(find_way, sys.argv[1:])]))"
)


def test_an_address_belongs_to_the_interface_of_its_route():
    expected = {
        "203.0.113.10": ["eth0", "", "198.51.100.11", 0],
        "10.0.7.7": ["eth1", "10.0.0.0/16", "10.0.0.2", 0],
        "10.0.0.100": ["eth1", "10.0.0.0/16", "10.0.0.2", 32],
        "2001:db8::1": ["", "", "", 0],
    }
    command = ["unshare", "-Urn", "sh", "-ec", f'{SERVER}exec "$@"', "sh", sys.executable, "-c", ASK, *expected]
    assert json.loads(subprocess.run(command, capture_output=True, check=True).stdout) == list(expected.values())
