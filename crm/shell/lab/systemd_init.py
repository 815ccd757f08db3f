"""Prepare a node whose process 1 is systemd, and replace `node_init` with systemd.

Theory of operation. systemd gets its own control groups (`join`, before the node's namespaces are created), the folders
that it expects, and its units in /run. These are vigild's unit as in its packages, with the lab's configuration, and
empty units for devices, terminals and the cleaning of shared folders. The host's services do not start, only
basic.target, vigild and the console. A child process stays connected to the keeper and passes on its orders.
"""

import json
import os
import shutil
import signal
import socket
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

from agents.common.code_root import CODE_ROOT
from agents.common.process import programs
from crm.shell.lab.disk import mount

SYSTEMD = (Path("/lib/systemd/systemd"), Path("/usr/lib/systemd/systemd"))
UNIT = CODE_ROOT / "crm/daemon/vigild.service"
UNITS = Path("/run/systemd/system")
OFF = (
    *("systemd-udevd.service", "systemd-udev-trigger.service", "systemd-logind.service", "getty.target"),
    *("systemd-tmpfiles-setup.service", "systemd-tmpfiles-clean.timer", "systemd-remount-fs.service"),
    *("systemd-tmpfiles-setup-dev.service", "systemd-sysctl.service", "systemd-modules-load.service"),
    "swap.target",  # Its stop is ordered after the unmounts of the host's tmpfs, and sometimes never begins.
)
TARGET = "[Unit]\nDescription=A node of a laboratory\nRequires=basic.target\nAfter=basic.target\n"
CONSOLE = (
    "[Unit]\nDescription=Vigil web console\nAfter=vigild.service\n[Service]\nExecStart=\nRestart=always\nRestartSec=1s"
)
"""The package's unit needs a user and a program that a lab lacks."""
_READ_ONLY = 1


def hierarchy() -> tuple[Path, str] | None:
    """Return the folder of this host's control groups, and the type of their file system.

    None if systemd cannot run in a control group here.
    """
    groups = Path("/sys/fs/cgroup")
    if (groups / "systemd").is_dir():
        return groups / "systemd", "cgroup"
    return (groups, "cgroup2") if (groups / "cgroup.procs").exists() else None


def why_not() -> str:
    """Return why nodes cannot have systemd on this host; empty if they can."""
    if not any(path.exists() for path in SYSTEMD):
        return "systemd is not installed"
    return "" if hierarchy() is not None else "there are no control groups in /sys/fs/cgroup"


def groups(name: str) -> tuple[Path, ...]:
    """Return the control groups of a node, named after its folder.

    On hosts with version 1, systemd also uses `unified`, a hierarchy of version 2. Without a group of its own there, a
    node would share `system.slice` with other nodes, and each would delete groups that another one needs.
    """
    found = hierarchy()
    assert found is not None
    unified = found[0].parent / "unified"
    own = "vigil-lab" + name.replace("/", "-")
    return (found[0] / own, unified / own) if found[1] == "cgroup" and unified.is_dir() else (found[0] / own,)


def join(paths: tuple[Path, ...]) -> list[str]:
    """Return the words to put before the command that creates a node.

    They move the process into these control groups, which become the roots of the node's own groups.
    """
    for path in paths:
        path.mkdir(exist_ok=True)
    enter = 'while [ "$1" != -- ]; do echo $$ > "$1/cgroup.procs" || exit; shift; done; shift; exec "$@"'
    return ["sh", "-c", enter, "sh", *map(str, paths), "--"]


def log_in(paths: tuple[Path, ...]) -> list[str]:
    """Return the words to put before a command that enters the node.

    They move the process into a group of the node, as a login does. From a group outside, a command cannot run in the
    node's warm process.
    """
    return join(tuple(path / "login" for path in paths))


def leave(paths: tuple[Path, ...]) -> None:
    """Remove the control groups of a node that has ended, with all groups that systemd created in them."""
    for path in paths:
        for folder, _, _ in os.walk(path, topdown=False):
            with suppress(OSError):
                Path(folder).rmdir()


def hand_over(
    keeper: socket.socket,
    python: str,
    config: str,
    log: str,
    environment: Mapping[str, str],
    console: Sequence[str] = (),
) -> NoReturn:
    """Replace this process with systemd. A child process takes over the connection to the keeper.

    `console`: module and arguments of the web console, if the node has one.
    """
    _prepare()
    _write_units(python, config, log, environment, console)
    if os.fork() == 0:
        for number in (signal.SIGTERM, signal.SIGCHLD, signal.SIGALRM):
            # At a shutdown, systemd waits for every process that ignores its signals.
            signal.signal(number, signal.SIG_DFL)
        try:
            _pass_on_orders(keeper)
        finally:
            os._exit(0)
    keeper.close()
    program = next(path for path in SYSTEMD if path.exists())
    words = [str(program), "--system", "--unit=lab.target", "--show-status=0", "--log-target=journal"]
    os.execve(program, words, {"PATH": os.environ["PATH"], "container": "vigil-lab"})


def _prepare() -> None:
    found = hierarchy()
    assert found is not None
    kind = found[1]
    mount("sysfs", Path("/sys"), "sysfs", _READ_ONLY)
    groups = Path("/sys/fs/cgroup")
    if kind == "cgroup2":
        mount("cgroup2", groups, kind)
    else:
        mount("tmpfs", groups, "tmpfs", 0, "mode=755")
        (groups / "systemd").mkdir()
        mount("cgroup", groups / "systemd", kind, 0, "none,name=systemd")
    UNITS.mkdir(parents=True, exist_ok=True)
    for unit in OFF:
        (UNITS / unit).symlink_to("/dev/null")
    # The option --remove is missing on purpose. It would empty /tmp, where other nodes and the host have files.
    create = shutil.which("systemd-tmpfiles")
    if create is not None:
        without = (f"--exclude-prefix={path}" for path in ("/tmp", "/var/tmp", "/dev", "/sys", "/proc"))
        programs.try_run((create, "--create", "--boot", *without))


def _write_units(python: str, config: str, log: str, environment: Mapping[str, str], console: Sequence[str]) -> None:
    def write(unit: str, text: str, *words: str) -> None:
        lines = []
        for line in text.splitlines():
            lines.append(f"ExecStart={python} -m {' '.join(words)}" if line.startswith("ExecStart=") else line)
            if line == "[Service]":
                lines += [f"StandardOutput=append:{log}", f"StandardError=append:{log}"]
                lines += [
                    f"Environment={json.dumps('='.join(each).replace('%', '%%'))}" for each in environment.items()
                ]
        (UNITS / unit).write_text("\n".join(lines) + "\n", encoding="utf-8")

    write("vigild.service", UNIT.read_text(encoding="utf-8"), "crm.daemon.supervisor", "--config", config)
    if console:
        write("vigil-console.service", CONSOLE, *console)
    write("lab.target", TARGET + "Wants=vigil-console.service" * bool(console))
    wanted = UNITS / "lab.target.wants"  # Only with such a link does systemd call vigild enabled.
    wanted.mkdir(exist_ok=True)
    (wanted / "vigild.service").symlink_to(UNITS / "vigild.service")


def _pass_on_orders(keeper: socket.socket) -> None:
    """Carry out the orders `stop-vigild` and `start-vigild` until the keeper ends. The kernel then ends the node."""
    with keeper.makefile("r", encoding="utf-8") as orders:
        for line in orders:
            verb = {"stop-vigild": "stop", "start-vigild": "start"}.get(json.loads(line)["do"])
            if verb is not None:
                programs.try_run(("systemctl", "--no-block", verb, "vigild"), stderr=None)
