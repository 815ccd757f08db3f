"""The kernel's part in `vmac` of ocf:vigil:IPaddr, and in the watching of links (ip-sysctl.rst, rtnetlink(7))."""

import shlex
import sys
from pathlib import Path

import pytest
from namespace import Namespace

from agents.common.net import garp

pytestmark = pytest.mark.needs("root", "namespaces")

MAC = "00:00:5e:00:01:33"
WATCH = """
import asyncio, subprocess, sys
from agents.common.net.link_events import LinkEvents
async def main():
    lost = asyncio.Queue()
    links = LinkEvents(lost.put_nowait)
    links.watch("other", "lo")
    links.watch("cable", "d0")
    subprocess.run(sys.argv[1:], check=True)
    print(await asyncio.wait_for(lost.get(), 60))
asyncio.run(main())
"""


def test_addresses_share_a_virtual_interface_until_the_last_one_stops(tmp_path: Path) -> None:
    with Namespace(tmp_path) as network:

        def operate(action: str, ip: str, vmac: str = MAC.upper()) -> int:
            return int(network.operate(action, ip=ip, nic="d0", vmac=vmac, announce_count="0")["rc"])

        network.run("ip address add 192.0.2.1/24 dev d0")
        assert operate("start", "192.0.2.9", "01:00:5e:00:01:33") == 6
        assert [operate("start", ip) for ip in ("192.0.2.9", "fe80::9")] == [0, 0]
        assert "192.0.2.9/24" in network.run("ip -o address show dev vmac0")
        probe = shlex.join([sys.executable, "-I", garp.__file__, "probe", "d1", "192.0.2.9", "30000"])
        assert network.run(probe, check=False) == f"{MAC}\n"
        assert [operate("stop", "192.0.2.9"), operate("monitor", "fe80::9"), operate("stop", "fe80::9")] == [0, 0, 0]
        assert MAC not in network.run("ip link")
        assert operate("monitor", "fe80::9") == 7


@pytest.mark.parametrize("fault", ["ip link set d1 down", "ip link delete d0"])
def test_the_kernel_reports_a_lost_link(tmp_path: Path, fault: str) -> None:
    with Namespace(tmp_path) as network:
        assert network.run(f"{shlex.join([sys.executable, '-c', WATCH])} {fault}") == "cable\n"
