"""Gives the nodes of a lab the other managers of ordinary servers. The host only downloads the packages."""

import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from data_faults.services import sh

NEEDRESTART = Path(__file__).resolve().parents[3] / "install/system/needrestart.conf"


@dataclass(frozen=True)
class Kind:
    """`set_up` gets the node's address as `{address}`. `chores`: what administrators and updates do, by name."""

    packages: str
    set_up: str
    firewall: str
    """A pattern for the beginning of the commands that open a port."""
    chores: dict[str, str]


UBUNTU = Kind(
    "ufw needrestart",
    # Without Broadcast=no, networkd 252 spins on the address that the lab has set.
    """
    printf '[Match]\\nName=eth0\\n[Address]\\nAddress={address}/24\\nBroadcast=no\\n[Network]\\nIPv6AcceptRA=no\\n' \\
        > /etc/systemd/network/10-lan.network
    systemctl start systemd-networkd
    sed -i 's|^IPT_SYSCTL=.*|IPT_SYSCTL=|; s|^IPT_MODULES=.*|IPT_MODULES=|' /etc/default/ufw
    ufw logging off; ufw --force enable
    """,
    "ufw (?:route )?allow",
    {
        "networkd-reload": "echo Domains=d$RANDOM.example >> /etc/systemd/network/10-lan.network; networkctl reload",
        "networkd-reconfigure": "networkctl reconfigure eth0",
        "networkd-restart": "systemctl restart systemd-networkd",
        "ufw-reload": "ufw reload",
        "ufw-restart": "ufw disable; ufw --force enable",
        "needrestart": "needrestart -r a -l",
    },
)
RHEL = Kind(
    "network-manager firewalld",
    """
    printf '[main]\\ndns=none\\nno-auto-default=*\\n[keyfile]\\nunmanaged-devices=*,except:interface-name:eth0\\n' \\
        > /etc/NetworkManager/conf.d/lab.conf
    sed -i 's/^IPv6_rpfilter=.*/IPv6_rpfilter=no/' /etc/firewalld/firewalld.conf
    systemctl start dbus NetworkManager firewalld
    nmcli connection add type ethernet con-name lan ifname eth0 ip4 {address}/24 ipv6.method ignore
    nmcli device set eth0 managed yes; nmcli connection up lan
    """,
    "firewall-cmd --add-port",
    {
        "nm-reapply": "nmcli connection modify lan ipv4.dns-search d$RANDOM.example; nmcli device reapply eth0",
        "nm-up": "nmcli connection up lan",
        "nm-restart": "systemctl restart NetworkManager; nm-online -s",
        "firewalld-reload": "firewall-cmd --reload",
        "firewalld-restart": "systemctl restart firewalld",
    },
)


def apt(folder: Path, packages: str) -> str:
    """Return the command that installs packages. When it is repeated, their scripts see an upgrade."""
    options = f"-o Dir::Cache::archives={folder} -o Debug::NoLocking=1 -o APT::Sandbox::User=root -o Dpkg::Use-Pty=0"
    return f"env DEBIAN_FRONTEND=noninteractive apt-get install -qq --reinstall --no-install-recommends {options} {packages}"


def download(folder: Path, packages: str) -> None:
    (folder / "partial").mkdir(exist_ok=True)
    subprocess.run([*apt(folder, packages).split(), "--download-only"], check=True)


def equip(lab, node: str, kind: Kind) -> None:
    download(lab.lab.shared, kind.packages)
    sh(lab, node, "rm -f /var/lib/man-db/auto-update")  # The index of the manuals would take minutes.
    sh(lab, node, f"NEEDRESTART_SUSPEND=1 {apt(lab.lab.shared, kind.packages)} --no-download; systemctl daemon-reload")
    # Vigil's package has this file. Without it, needrestart restarts vigild after an upgrade of a database.
    sh(lab, node, f"install -D -m 644 {NEEDRESTART} /etc/needrestart/conf.d/vigil.conf")
    sh(lab, node, f"rm -f /usr/sbin/policy-rc.d\n{kind.set_up.format(address=lab.lab.address(node))}")


def printed_commands(said: str, kind: Kind) -> list[str]:
    """Return the lines for a server's firewall in what Vigil has printed."""
    return list(dict.fromkeys(re.findall(rf"(?:`|:  +)({kind.firewall}[^`\n]*)", said)))


def build_package(folder: Path, name: str, version: int, *, stops: bool) -> Path:
    """Build a web server that tells its version. `stops`: it stops its unit, and is unpacked when /run/go exists."""
    top = folder / f"{name}-{version}"
    files = {
        "DEBIAN/control": f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: nobody\nDescription: test\n",
        "DEBIAN/preinst": f"#!/bin/sh\ndeb-systemd-invoke stop {name}.service\nuntil [ -e /run/go ]; do sleep 0.1; done\n",
        "DEBIAN/postinst": f"#!/bin/sh\nsystemctl daemon-reload; deb-systemd-invoke start {name}.service\n",
        f"usr/share/{name}/index.html": str(version),
        f"lib/systemd/system/{name}.service": (
            f"[Service]\nExecStart=/usr/lib/{name}/busybox httpd -f -p 8182 -h /usr/share/{name}\n"
            "[Install]\nWantedBy=multi-user.target\n"
        ),
    }
    for path, text in files.items():
        if stops or not path.startswith("DEBIAN/p"):
            (top / path).parent.mkdir(0o755, parents=True, exist_ok=True)
            (top / path).write_text(text)
            (top / path).chmod(0o755 if text.startswith("#!") else 0o644)
    (top / f"usr/lib/{name}").mkdir(parents=True)
    with Path(shutil.copy("/bin/busybox", top / f"usr/lib/{name}")).open("ab") as program:
        program.write(bytes(version))
    subprocess.run(["dpkg-deb", "-Znone", "--build", top, f"{top}.deb"], check=True, capture_output=True)
    return Path(f"{top}.deb")
