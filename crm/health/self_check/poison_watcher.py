"""Finds a watcher for poison pills that runs now, but would be missing after the next boot."""

from agents.checks.problem import HostProblem, Unmet
from agents.common.process import programs
from agents.runner.host import has_systemd
from fencing.poison import settings
from fencing.poison.settings import WATCHER


def lasting() -> list[HostProblem]:
    """Return what `crm fencing setup` has arranged, and what the next boot would lack."""
    in_use = settings.read().get("SBD_DEVICE") and has_systemd()
    if in_use and _watcher("is-active") and not _watcher("is-enabled"):
        cause = f"{WATCHER} does not start at boot, so this node would then obey no poison pill"
        return [HostProblem(Unmet.BAD_SETTING, cause, "Enable it", f"systemctl enable {WATCHER}", item=WATCHER)]
    return []


def _watcher(question: str) -> bool:
    return programs.run(("systemctl", question, WATCHER)).returncode == 0
