"""Control this node's service: vigild as a systemd unit, so that the node joins again after a boot.

A package of the distribution brings the unit. An installation with pip or from a checkout has no unit, and its vigild
is in a folder that only the installation knows. `register` then writes a unit for the vigild beside this `crm`. A unit
that somebody else wrote is not changed.
"""

import contextlib
import importlib.resources
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents.common.linux import durable
from agents.common.process import programs
from crm.shell.cluster.level import CONFIG
from crm.shell.session import ShellError

NAME: Final = "vigild.service"
PLACE: Final = Path("/etc/systemd/system") / NAME
BOOTED: Final = Path("/run/systemd/system")  # Exists only if systemd is process 1, see sd_booted(3).
MARK: Final = "# Written by crm cluster: an installation outside the distribution's packages.\n"
LAST_WORDS: Final = 8


def why_not() -> str:
    """Return why this machine cannot have the service; "" if it can."""
    if not BOOTED.is_dir() or shutil.which("systemctl") is None:
        return "systemd does not run here"
    if os.geteuid() != 0:
        return "only root can register a service"
    return ""


def is_known() -> bool:
    return _systemctl("cat", NAME).returncode == 0


def serves(config: str) -> bool:
    """Return whether the service runs the daemons of this configuration. Raise ShellError if the unit is masked."""
    if why_not():
        return False
    ended = _systemctl("show", "--property=LoadState", "--property=ExecStart", NAME)
    told = dict(line.partition("=")[::2] for line in ended.stdout.splitlines())
    if told.get("LoadState") == "masked":
        raise ShellError(f"{NAME} is masked, so systemd does not start it; to allow it:  systemctl unmask {NAME}")
    command = told.get("ExecStart", "")
    # A drop-in may start vigild in its own way, such as by a script. The usual configuration is the service's in any
    # case.
    return bool(command) and (config == CONFIG or re.search(rf"{re.escape(config)}(?![\w./-])", command) is not None)


def unit() -> str:
    """Return the text of the shipped systemd unit, with the path of this installation's vigild."""
    shipped = (importlib.resources.files("crm.daemon") / NAME).read_text(encoding="utf-8")
    vigild = Path(sys.executable).with_name("vigild")
    return MARK + re.sub(r"(?m)^(ExecStart=)\S*vigild", lambda found: f"{found[1]}{_quoted(vigild)}", shipped)


def _quoted(path: Path) -> str:
    """Quote a path for systemd, where `%` begins a specifier and a blank ends a word."""
    text = str(path).replace("\\", "\\\\").replace("%", "%%")
    return f'"{text}"' if re.search(r"\s", text) else text


@dataclass(frozen=True, slots=True)
class Before:
    """State of the systemd unit before `register`: its text, and whether it was enabled. `withdraw` restores it."""

    text: str | None
    enabled: bool


def register() -> Before:
    """Write the unit if there is none, and enable it at boot. Raise ShellError if systemd refuses.

    Return the previous state of the unit, for `withdraw`.
    """
    before = Before(PLACE.read_text(encoding="utf-8") if PLACE.exists() else None, _is_enabled())
    ours = before.text is not None and before.text.startswith(MARK)
    if ours or not is_known():
        PLACE.write_text(unit(), encoding="utf-8")
        _demand("daemon-reload")
    try:
        _demand("enable", NAME)
    except ShellError:
        withdraw(before)
        raise
    _save()
    return before


def _save() -> None:
    """Return when the unit and its link are on the disk. systemctl does not wait for that."""
    for path in (PLACE, PLACE.parent / "multi-user.target.wants", PLACE.parent):
        with contextlib.suppress(OSError):  # A package has its unit elsewhere.
            durable.flush(path)


def withdraw(before: Before) -> None:
    """Stop the service, and restore the unit as it was before `register`."""
    _systemctl("stop", NAME)
    if not before.enabled:
        _systemctl("disable", NAME)
    if before.text is None:
        PLACE.unlink(missing_ok=True)
    else:
        PLACE.write_text(before.text, encoding="utf-8")
    _systemctl("daemon-reload")


def start() -> None:
    _demand("start", NAME)


def owns(processes: Iterable[int]) -> bool:
    """Return whether the service started one of these processes."""
    for process in processes:
        try:
            if f"/{NAME}" in Path(f"/proc/{process}/cgroup").read_text(encoding="utf-8", errors="replace"):
                return True
        except OSError:
            continue
    return False


def is_active() -> bool:
    """Return whether systemd counts the service as running. It does so until the service has ended completely."""
    return state() in ("active", "deactivating", "reloading")


def may_run(unit: str) -> bool:
    """Return whether a unit runs, starts, stops, or waits for its start.

    A unit whose job waits for another unit is still `inactive` (systemctl(1), "list-jobs").
    """
    lines = _systemctl("show", "--property=ActiveState,Job", unit).stdout.splitlines()
    shown = {name: value for name, _, value in (line.partition("=") for line in lines)}
    return shown.get("ActiveState", "inactive") not in ("inactive", "failed") or bool(shown.get("Job"))


def state() -> str:
    """Return what systemd says about the service: `active`, `activating`, `inactive` (it has ended), `failed`..."""
    return _systemctl("is-active", NAME).stdout.strip()


def stop() -> None:
    """Stop the service. The node leaves the cluster first."""
    _demand("stop", NAME)


def enable() -> None:
    """Let the node join the cluster at each boot."""
    _wanted()
    register()


def disable() -> None:
    _wanted()
    _demand("disable", NAME)
    _save()


def last_words() -> tuple[str, ...]:
    """Return the last lines of the service's log."""
    command = ["journalctl", "--no-pager", "--output=cat", f"--lines={LAST_WORDS}", f"--unit={NAME}"]
    return tuple(programs.try_output(command).splitlines())


def _wanted() -> None:
    reason = why_not()
    if reason:
        raise ShellError(f"{reason}, so nothing can be changed about the start at boot")


def _is_enabled() -> bool:
    return _systemctl("is-enabled", NAME).stdout.strip() == "enabled"


def _systemctl(*words: str) -> subprocess.CompletedProcess[str]:
    return programs.run(["systemctl", *words])


def _demand(*words: str) -> None:
    ended = _systemctl(*words)
    if ended.returncode != 0:
        said = ended.stderr.strip().splitlines()
        raise ShellError(f"systemctl {' '.join(words)} failed{': ' + said[0] if said else ''}", tuple(said[1:]))
