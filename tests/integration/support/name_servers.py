"""The zone example.com on a real BIND and a real Knot, and unbound as the clients' resolver.

Each runs in a network namespace of a test. `enter` is the beginning of a command that runs there. unbound knows only
this zone and refuses all other names, so it never uses its root hints.
"""

import subprocess
from collections.abc import Sequence
from contextlib import AbstractContextManager
from pathlib import Path

from fence_endpoints import process

NAME = "shop.example.com"
NEEDS = ("named", "tsig-keygen", "knotd", "unbound", "dig", "nsupdate")


class Zone:
    """`key` may change the addresses of `NAME`, and `idle_key` nothing."""

    def __init__(self, folder: Path, primary: str, secondary: str) -> None:
        self.folder, self.primary, self.secondary = folder, primary, secondary
        self.key, self.idle_key = folder / "shop.key", folder / "idle.key"
        folder.mkdir(exist_ok=True)
        for file in (self.key, self.idle_key):
            file.write_bytes(subprocess.check_output(["tsig-keygen", file.stem]))
        (folder / "zone").write_text(
            f"$TTL 300\n@ SOA ns1 root 1 5 2 86400 1\n@ NS ns1\n@ NS ns2\nns1 A {primary}\nns2 A {secondary}\n"
        )

    def bind(self, enter: Sequence[str], *, grants: bool = True) -> AbstractContextManager[object]:
        grant = f"update-policy {{ grant shop name {NAME}. A AAAA; }};" * grants
        (settings := self.folder / "named.conf").write_text(f"""
            include "{self.key}"; include "{self.idle_key}"; controls {{ }};
            options {{
                directory "{self.folder}"; pid-file none; session-keyfile none; recursion no; dnssec-validation no;
                listen-on {{ {self.primary}; }}; listen-on-v6 {{ none; }}; notify-source {self.primary};
                notify explicit; also-notify {{ {self.secondary}; }}; notify-delay 0; allow-transfer {{ any; }};
            }};
            zone "example.com" {{ type primary; file "zone"; {grant} }};
        """)
        return process([*enter, "named", "-g", "-n", "1", "-c", str(settings)], self.folder / "named.log", " running")

    def knot(self, enter: Sequence[str]) -> AbstractContextManager[object]:
        (settings := self.folder / "knot.conf").write_text(
            f"server:\n  rundir: {self.folder}\n  listen: {self.secondary}@53\n"
            "  udp-workers: 1\n  tcp-workers: 1\n  background-workers: 1\n"
            f"log:\n  - target: stdout\n    any: info\ndatabase:\n  storage: {self.folder}\n"
            f"remote:\n  - id: primary\n    address: {self.primary}@53\n"
            f"acl:\n  - id: notify\n    address: {self.primary}\n    action: notify\n"
            f"zone:\n  - domain: example.com\n    storage: {self.folder}\n    master: primary\n    acl: notify\n"
        )
        command = [*enter, "stdbuf", "-oL", "knotd", "-c", str(settings)]
        return process(command, self.folder / "knot.log", "server started")

    def unbound(self, enter: Sequence[str], address: str) -> AbstractContextManager[object]:
        (settings := self.folder / "unbound.conf").write_text(
            f'server:\n interface: {address}\n access-control: 0.0.0.0/0 allow\n do-ip6: no\n username: ""\n chroot: ""\n'
            f' directory: "{self.folder}"\n pidfile: ""\n use-syslog: no\n module-config: "iterator"\n infra-host-ttl: 5\n'
            ' local-zone: "." refuse\n local-zone: "example.com." transparent\n'
            f'stub-zone:\n name: "."\n stub-addr: {self.primary}\n'
            f'stub-zone:\n name: "example.com"\n stub-addr: {self.primary}\n stub-addr: {self.secondary}\n'
        )
        return process([*enter, "unbound", "-d", "-c", str(settings)], self.folder / "unbound.log", "start of service")


def dig(enter: Sequence[str], server: str, kind: str = "A") -> list[str]:
    command = [*enter, "dig", "+short", "+time=1", "+tries=1", f"@{server}", NAME, kind]
    ended = subprocess.run(command, capture_output=True, text=True, check=False)
    return ended.stdout.split() if ended.returncode == 0 else []
