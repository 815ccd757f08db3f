"""Gives an installation by pip, pipx or the tarball what the packages have, and takes it away again.

Theory of operation. The files are those of `layout`, and the scripts are those that the packages run. A machine that
has the package is left to its package manager. vigild is never restarted here, because that would move resources.
"""

import os
import shutil
import stat
import sys
import sysconfig
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from agents.common.code_root import CODE_ROOT
from agents.common.process import programs
from agents.runner.paths import SYSTEM_PATH
from crm.shell.installation import layout, placing
from crm.shell.installation.layout import Installation
from crm.shell.installation.placing import InstallationError

RECORD: Final = layout.SHARE / "installed.json"
STAMP: Final = layout.SHARE / "installed-from"
"""Changes with each upgrade, also with one that keeps the version's number."""
DAEMON: Final = layout.PROGRAMS / "vigild"
HIDDEN: Final = ("/root", "/home", "/run", "/tmp", "/var/tmp")
"""Folders that some units do not see (ProtectHome=, PrivateTmp=), or that a boot empties."""


def this_installation() -> Installation:
    modules = CODE_ROOT
    checkout = modules / "install"
    data = checkout if (checkout / "scripts").is_dir() else Path(sysconfig.get_path("data"), "share/vigil")
    return Installation(Path(sys.executable).parent, modules, data)


def is_packaged() -> bool:
    """Return whether dpkg or rpm has installed Vigil on this machine."""
    return any(
        shutil.which(program) and programs.run([program, option, DAEMON]).returncode == 0
        for program, option in (("dpkg-query", "-S"), ("rpm", "-qf"))
    )


def check(installation: Installation) -> None:
    """Raise InstallationError if the units could not run this installation."""
    remedy = (
        "install it below /opt, with a Python of the system:  python3.15 -m venv /opt/vigil,  "
        "or  PIPX_HOME=/opt/pipx pipx install ..."
    )
    if installation.bin == layout.PROGRAMS or not (installation.bin / DAEMON.name).exists():
        raise InstallationError(f"Vigil has no environment of its own; {remedy}")
    for path in (installation.bin, installation.modules / "crm", (installation.bin / "python3").resolve()):
        for folder in reversed((path.resolve(), *path.resolve().parents)):
            if str(folder) in HIDDEN:
                raise InstallationError(f"Vigil's services cannot use {path}, because it is in {folder}; {remedy}")
            if not folder.stat().st_mode & stat.S_IXOTH:
                raise InstallationError(
                    f"the console and the network API do not run as root, and cannot enter {folder}; "
                    "install Vigil with umask 022, in a folder that every user can read"
                )


def install(installation: Installation) -> list[str]:
    """Add the files, and restart the daemons beside vigild after an upgrade. Return warnings."""
    with _changing():
        check(installation)
        stamp = (
            f"{installation.bin} {(installation.modules / 'agents/common/version.py').stat().st_ctime_ns}\n".encode()
        )
        is_new = not STAMP.exists() or STAMP.read_bytes() != stamp
        if is_new:
            _refuse_older_releases(installation)
        kept = placing.place(layout.files(installation), RECORD)
        if DAEMON.resolve() != (installation.bin / DAEMON.name).resolve():
            raise InstallationError(f"{DAEMON} belongs to another installation: remove it, and repeat this command")
        Path("/etc/vigil").mkdir(mode=0o755, exist_ok=True)
        warnings = [*map(_was_kept, kept), *_script("choose-pam"), *_script("after-install")]
        _run("sync", "--file-system", "/usr", "/etc")
        if is_new:
            if _node_runs():
                warnings.append("vigild runs on with the code that it has loaded; to restart it:  crm cluster restart")
            warnings += _script("after-upgrade")
            placing.put(STAMP, stamp)
        return warnings


def remove() -> list[str]:
    """Undo `install`. The configuration, the state and the Python environment stay. Return warnings."""
    with _changing():
        if not RECORD.exists():
            return []
        if _node_runs():
            raise InstallationError("this node is in its cluster; first:  crm cluster stop")
        warnings = _script("before-removal") if (layout.SCRIPTS / "before-removal").exists() else []
        STAMP.unlink(missing_ok=True)
        warnings += map(_was_kept, placing.place({}, RECORD))
        _systemctl("daemon-reload")
        return warnings


def _refuse_older_releases(installation: Installation) -> None:
    """Raise InstallationError if a node or a keeper is too old to run beside this version."""
    try:
        _run("sh", str(installation.data / "scripts/before-upgrade"), "releases")
    except InstallationError as error:
        refusal = str(error).removeprefix("sh failed: ").removeprefix("ERROR: ")
        raise InstallationError(
            f"{refusal}\npip has already replaced the programs. Unless the cluster is stopped, go back with pip now."
        ) from None


def _was_kept(path: Path) -> str:
    return f"{path} stays as it is, because somebody else has written or changed it"


@contextmanager
def _changing() -> Iterator[None]:
    if is_packaged():
        raise InstallationError("the package vigil owns the units and links here: remove it with dpkg or rpm first")
    if os.geteuid() != 0:
        raise InstallationError("only root can change units and links")
    try:
        yield
    except OSError as error:
        raise InstallationError(f"{error.filename2 or error.filename}: {error.strerror}") from None


def _node_runs() -> bool:
    # The exit code does not tell: in a chroot, systemctl ignores the question and ends with 0.
    return _systemctl("is-active", DAEMON.name) in ("active", "activating", "reloading", "deactivating")


def _systemctl(*words: str) -> str:
    program = shutil.which("systemctl")
    return programs.run([program, *words]).stdout.strip() if program else ""


def _script(name: str) -> list[str]:
    return _run(str(layout.SCRIPTS / name))


def _run(*words: str) -> list[str]:
    """Run a program, and return the lines that it has printed."""
    # The scripts stop and start the node, and an interruption would leave it half installed.
    ended = programs.try_run(words, variables={"PATH": SYSTEM_PATH}, limit_s=programs.WORK_S)
    if ended.returncode != 0:
        raise InstallationError(f"{words[0]} failed: {ended.stderr.strip()}")
    return (ended.stdout + ended.stderr).splitlines()
