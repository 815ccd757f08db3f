"""Vigil's assumptions about the kernel's UDP sockets, checked in a separate network namespace.

Sources: socket(7), Documentation/networking/ip-sysctl.rst (`unres_qlen_bytes`).
"""

import sys
from pathlib import Path

import pytest
from namespace import Namespace

pytestmark = pytest.mark.needs("root", "namespaces")

BEATS = 400
"""More heartbeats than a node sends in the three seconds for which the kernel waits for an answer to ARP."""
SENDER = """
import json, sys
from crm import config
from messaging.config import from_document
from messaging.links import udp

absent, beats, as_it_is = map(int, sys.argv[1:])
if as_it_is:
    udp.make_room_for_absent_hosts = lambda made: None
hosts = ["10.8.0.1", *(f"10.8.0.{10 + n}" for n in range(absent)), "10.8.0.2"]
nodes = [(f"n{n}", [f"{host}:5405"]) for n, host in enumerate(hosts, 1)]
settings = from_document(json.loads(config.example("c", nodes).to_resolved_json()))
link = udp.UdpLink(settings, settings.links[0], lambda *_: None)
for _ in range(beats):
    link.send(bytes(300))
print(link.counters.send_errors)
"""


@pytest.mark.parametrize("absent", [2, 15])
def test_nodes_that_are_off_do_not_hold_back_the_heartbeats_for_the_others(tmp_path: Path, absent: int) -> None:
    (tmp_path / "sender.py").write_text(SENDER)
    send = f"{sys.executable} {tmp_path}/sender.py {absent} {BEATS}"
    with Namespace(tmp_path) as network:
        network.run("ip addr add 10.8.0.1/24 dev d0; ip addr add 10.8.0.2/24 dev d0")
        assert int(network.run(f"{send} 0")) == 0
        assert int(network.run(f"{send} 1")) > 0, "the kernel has changed: the large buffer can be removed"
