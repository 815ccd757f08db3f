"""Give a node with systemd its own Docker engine, from the programs of the host.

Theory of operation. The engine runs in the node's namespaces, so its bridges, packet rules and containers end with the
node. Its files are on the node's disk, and cover those of the host's Docker. An image store cannot lie on the node's
overlay, so it gets a plain folder of that disk. The node never reaches the host's engine, because it has its own /run.
"""

import json
import os
import shutil
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from crm.shell.lab import disk, systemd_init

NEEDED: Final = ("docker", "dockerd", "containerd", "containerd-shim-runc-v2", "runc", "iptables")
HELPERS: Final = ("docker-proxy", "docker-init")
PLUGINS: Final = ("docker-compose", "docker-buildx")
"""One that is in PATH takes the place of the host's plugin."""
STORES: Final = (Path("/var/lib/docker"), Path("/var/lib/containerd"))
SETTINGS: Final = {"exec-opts": ["native.cgroupdriver=cgroupfs"], "dns": ["127.0.0.1"]}
"""A node reaches no name server. Without one of its own, Docker would give its containers public ones."""
_ENABLED: Final = Path("/etc/systemd/system/multi-user.target.wants")
_UNIT: Final = """\
[Unit]
Description=Docker of a lab node
[Service]
Type=notify
Delegate=yes
KillMode=process
Restart=always
TimeoutStartSec=300
ExecStart={start}
"""
_WITH_UNIFIED: Final = (
    "unshare -m --propagation slave sh -c 'mount --bind /sys/fs/cgroup/unified /sys/fs/cgroup; exec dockerd'"
)
"""A node has no controllers of version 1, without which Docker refuses that version."""


def _find(program: str) -> str | None:
    return shutil.which(program, path=f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin")


def why_not() -> str:
    """Return why nodes cannot have Docker on this host; empty if they can."""
    missing = [each for each in NEEDED if _find(each) is None]
    return f"PATH lacks {', '.join(missing)}; install Docker on this machine" if missing else ""


def install() -> None:
    """Prepare the engine in a node that is about to start systemd."""
    for store in STORES:
        (own := disk.TOP / store.name).mkdir(0o710, exist_ok=True)
        store.mkdir(exist_ok=True)
        disk.bind(own, store)
    if not (mark := disk.TOP / "has-docker").exists():  # Later changes of the user stay.
        _link(Path("/usr/local/bin"), (*NEEDED[:-1], *HELPERS))
        _link(Path("/usr/local/lib/docker/cli-plugins"), PLUGINS)
        Path("/etc/docker").mkdir(exist_ok=True)
        Path("/etc/docker/daemon.json").write_text(json.dumps(SETTINGS) + "\n", encoding="utf-8")
        mark.touch()
        disk.flush()
    wanted = systemd_init.UNITS / "lab.target.wants"
    wanted.mkdir(parents=True, exist_ok=True)
    start = _WITH_UNIFIED if Path("/sys/fs/cgroup/systemd").is_dir() else "dockerd"
    (systemd_init.UNITS / "docker.service").write_text(_UNIT.format(start=start), encoding="utf-8")
    (wanted / "docker.service").symlink_to(systemd_init.UNITS / "docker.service")
    # A node boots without multi-user.target, which starts the keepers of protected projects on a server.
    for keeper in presence.glob(_ENABLED, "vigil-images-*.service"):
        (wanted / keeper.name).symlink_to(keeper.resolve())


def _link(folder: Path, programs: tuple[str, ...]) -> None:
    """Put programs where units find them, which do not have the caller's PATH."""
    folder.mkdir(parents=True, exist_ok=True)
    for name in programs:
        if (found := _find(name)) and (real := Path(found).resolve()) != folder / name:
            (folder / name).unlink(missing_ok=True)
            (folder / name).symlink_to(real)
