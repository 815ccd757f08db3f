"""The Director's assumptions about nftables and conntrack, checked in a separate network namespace.

Sources: nft(8), Documentation/networking/nf_conntrack-sysctl.rst. tests/integration/recipes/test_director.py sends
connections through whole tables.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from namespace import Namespace

from agents.network.director import nft
from agents.network.director.model import Real, Service

pytestmark = pytest.mark.needs("root", "namespaces", "nft")

ROOT = Path(__file__).resolve().parents[2]
WEB = Service("web", "10.9.8.100", 80, (), persistence_s=60)
FORGET = f"""{sys.executable} -c 'import sys; sys.path.insert(0, "{ROOT}")
from agents.network.flows import forget
print(forget(("10.9.8.100", 80), {{("10.9.8.2", 80)}}))'"""


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Namespace]:
    with Namespace(tmp_path) as made:
        yield made


def load(network: Namespace, rules: str) -> None:
    network.run(f"nft -f - <<'END'\n{rules}END")


def test_a_table_can_be_removed_whether_it_is_there_or_not(network: Namespace) -> None:
    """`add table` succeeds for a table that exists; `delete table` fails for one that does not."""
    load(network, nft.end(WEB))
    load(network, nft.rules(WEB, (Real("10.9.8.2", 80),)))
    load(network, nft.rules(WEB, (Real("10.9.8.3", 80),)))
    shown = network.run("nft list ruleset")
    assert "10.9.8.3 . 80" in shown and "10.9.8.2" not in shown, "`flush chain` empties it in the same transaction"
    load(network, nft.end(WEB))
    assert network.run("nft list ruleset") == ""


def test_a_table_is_loaded_atomically(network: Namespace) -> None:
    load(network, nft.rules(WEB, (Real("10.9.8.2", 80),)))
    before = network.run("nft list ruleset")
    broken = nft.rules(WEB, (Real("10.9.8.3", 80),)) + "add rule ip no_such_table chain accept\n"
    network.run(f"nft -f - <<'END'\n{broken}END", check=False)
    assert network.run("nft list ruleset") == before


def test_learnt_clients_are_listed_as_json(network: Namespace) -> None:
    """Elements of a map with time limits are [{"elem": {"val": CLIENT, ...}}, {"concat": [ADDRESS, PORT]}]."""
    load(network, nft.rules(WEB, (Real("10.9.8.2", 80),)))
    load(network, "add element ip vigil_web learnt { 10.9.8.50 : 10.9.8.2 . 80 }\n")
    shown = json.loads(network.run(" ".join(("nft", *nft.list_learnt(WEB)))))
    ((client, server),) = next(entry["map"]["elem"] for entry in shown["nftables"] if "map" in entry)
    assert (client["elem"]["val"], server["concat"]) == ("10.9.8.50", ["10.9.8.2", 80])
    expired = "10.9.8.51"
    load(network, nft.forget(WEB, {"10.9.8.50": "10.9.8.2 . 80", expired: "10.9.8.2 . 80"}))
    assert "elem" not in network.run(" ".join(("nft", *nft.list_learnt(WEB))))


def test_conntrack_remembers_a_server_until_its_entry_is_deleted(network: Namespace) -> None:
    """A datagram to the virtual address makes an entry, which the kernel deletes on demand (nfnetlink_conntrack.h)."""
    network.run("ip addr add 10.9.8.1/24 dev d0; ip neigh add 10.9.8.2 lladdr 02:00:00:00:00:02 dev d0")
    network.run("ip route add 10.9.8.100 dev d0")
    load(network, nft.rules(Service("web", "10.9.8.100", 80, (), protocol="udp"), (Real("10.9.8.2", 80),)))
    send = "import socket; socket.socket(socket.AF_INET, socket.SOCK_DGRAM).sendto(b'?', ('10.9.8.100', 80))"
    network.run(f'{sys.executable} -c "{send}"')
    assert network.run(FORGET) == "1\n"
    assert network.run(FORGET) == "0\n"
