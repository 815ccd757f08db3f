"""Sites with one server each, and a slow network between them that loses packets. Its router is also the client.

The kernel has no netem. So the router sends each packet through a tun device, behind which `DELAY` holds it back.
Its MTU is 1400, and
nftables drops packets at random. The servers have /32 addresses, and no way out of these namespaces.
"""

import asyncio
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from fence_endpoints import process
from systemd_lan import Router, Server

from crm.shell.lab.watchdog import Watchdog

GATEWAY = "172.31.1.1"
WATCHDOG = "/run/watchdog"
DELAY = """
import collections, fcntl, os, select, struct, sys, time
tun, held = os.open("/dev/net/tun", os.O_RDWR), collections.deque()
fcntl.ioctl(tun, 0x400454CA, struct.pack("16sH", b"slow", 0x1001))  # TUNSETIFF, IFF_TUN | IFF_NO_PI
print("ready", flush=True)
while True:
    if select.select([tun], [], [], max(0, held[0][0] - time.monotonic()) if held else None)[0]:
        held.append((time.monotonic() + int(sys.argv[1]) / 1000, os.read(tun, 65536)))
    while held and held[0][0] <= time.monotonic():
        os.write(tun, held.popleft()[1])
"""


class WideArea:
    """`resets`: the servers that their watchdogs have switched off."""

    def __init__(self, router: Router, addresses: Mapping[str, str], loop: asyncio.AbstractEventLoop) -> None:
        self.router, self.addresses, self._loop = router, addresses, loop
        self.servers: dict[str, Server] = {}
        self.resets: list[str] = []
        self._watchdogs: dict[str, Watchdog] = {}

    def enter(self, name: str) -> list[str]:
        """Return the beginning of a command that runs in the network of a server."""
        return ["nsenter", "--target", str(self.servers[name].pid), "--net", "--"]

    def connect(self, name: str) -> None:
        """Give a server that has just booted its name, its cable, its resolver and its watchdog."""
        server, address = self.servers[name], self.addresses[name]
        self.shell(
            f"ip link add {name} type veth peer name eth0 netns {server.pid}",
            f"ip address add {GATEWAY}/32 dev {name}; ip link set {name} up; ip route add {address} dev {name}",
            f"ip rule add iif {name} lookup 10",
        )
        server.type(
            f"hostname {name}; ip link set lo up; ip address add {address}/32 dev eth0; ip link set eth0 up",
            f"ip route add default via {GATEWAY} dev eth0 onlink",
            f"rm -f /etc/resolv.conf; echo nameserver {GATEWAY} > /etc/resolv.conf",
        )

        async def watch() -> None:
            self._watchdogs[name] = Watchdog(server.path(WATCHDOG), partial(self._reset, name))

        asyncio.run_coroutine_threadsafe(watch(), self._loop).result()

    def cut_power(self, name: str) -> None:
        async def cut() -> None:
            self._cut_power(name)

        asyncio.run_coroutine_threadsafe(cut(), self._loop).result()

    def end_watchdogs(self) -> None:
        async def end() -> None:
            while self._watchdogs:
                self._watchdogs.popitem()[1].close()

        asyncio.run_coroutine_threadsafe(end(), self._loop).result()

    def cut(self, one: str, other: str) -> None:
        self.shell(
            f"nft 'add rule ip wide cut iifname {{ {one}, {other} }} ip daddr {{ {self._both(one, other)} }} drop'"
        )

    def heal(self) -> None:
        self.shell("nft flush chain ip wide cut")

    def shell(self, *lines: str) -> None:
        self.router.run("sh", "-ec", "\n".join(lines))

    def _both(self, *names: str) -> str:
        return ", ".join(self.addresses[each] for each in names)

    def _reset(self, name: str) -> None:
        self._cut_power(name)
        self.resets.append(name)

    def _cut_power(self, name: str) -> None:
        if watchdog := self._watchdogs.pop(name, None):
            watchdog.close()
            self.shell(f"ip link delete {name}")  # The kernel would go on answering for the server.
            self.servers[name].cut_power()


@contextmanager
def wide_area(folder: Path, addresses: Mapping[str, str], delay_ms: int, loss_percent: int) -> Iterator[WideArea]:
    """Delay and loss apply to each direction between two servers."""
    router, loop = Router(f"vigil-{folder.parent.name}-{folder.name}"), asyncio.new_event_loop()
    area, thread = WideArea(router, addresses, loop), threading.Thread(target=loop.run_forever, daemon=True)
    subprocess.run(["ip", "netns", "add", router.name], check=True)
    with ExitStack() as stack:
        stack.callback(subprocess.run, ["ip", "netns", "delete", router.name], check=True)
        thread.start()
        stack.callback(loop.close)
        stack.callback(thread.join)
        stack.callback(loop.call_soon_threadsafe, loop.stop)
        delay = router.command(sys.executable, "-I", "-S", "-c", DELAY, str(delay_ms))
        stack.enter_context(process(delay, folder / "delay.log", "ready"))
        hook = "{ type filter hook forward priority 0; }"
        area.shell(
            "echo 1 > /proc/sys/net/ipv4/ip_forward",
            "for each in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 > $each; done",
            f"ip link set lo up; ip address add {GATEWAY}/32 dev lo",
            "ip link set slow up txqueuelen 5000 mtu 1400; ip route add default dev slow table 10",
            f"nft add table ip wide; nft 'add chain ip wide cut {hook}'; nft 'add chain ip wide loss {hook}'",
            f"nft 'add rule ip wide loss oifname slow numgen random mod 100 < {loss_percent} drop'",
        )
        for name in addresses:
            (folder / name).mkdir()
            area.servers[name] = stack.enter_context(Server(folder / name, lasting=True))
            area.connect(name)
        try:
            yield area
        finally:
            area.end_watchdogs()
