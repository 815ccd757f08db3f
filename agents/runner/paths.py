"""Defines the folders of agents, and the folders that agents use.

Theory of operation. `AgentPaths` has all paths that depend on the machine. The daemon creates it once. Tools and tests
call `AgentPaths.from_environment()`. Providers are in a list of folders with the layout `PROVIDER/TYPE`, like
`/usr/lib/ocf/resource.d`. Our own agents are in `agents/ocf`. They appear as provider `vigil` without being installed.

`OCF_ROOT` is `/usr/lib/ocf` for every agent, whatever the search list is, because agents find their shell functions
there.
"""

import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents.common.code_root import CODE_ROOT
from agents.runner import published_environment

AGENTS_DIR: Final = CODE_ROOT / "agents"
SHIPPED_OCF: Final = AGENTS_DIR / "ocf"
SHIPPED_PROVIDER: Final = "vigil"
SHIPPED_ALERTS: Final = AGENTS_DIR / "alerts"
SHIPPED_FENCE: Final = CODE_ROOT / "fencing" / "plugins"
STAND_INS: Final = {
    ("pacemaker", "controld"): SHIPPED_OCF / "DLM",
    ("pacemaker", "remote"): AGENTS_DIR / "runner/built_in/remote",
}
"""Agents that come only with Pacemaker's daemons, and our agents that run if they are not installed."""

ENV_OCF_PATH: Final = "VIGIL_OCF_PATH"
"""Environment variable with colon-separated folders of the layout PROVIDER/TYPE.

They are searched before the installed ones.
"""
ENV_FENCE_PATH: Final = "VIGIL_FENCE_PATH"
"""Environment variable with colon-separated folders of fence agents. They are searched before the installed ones."""
ENV_RSCTMP: Final = "HA_RSCTMP"
ENV_SBIN: Final = "HA_SBIN_DIR"
DEFAULT_RUN_DIR: Final = Path("/run/vigil")
SYSTEM_PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PACEMAKERS_COMMANDS: Final = (
    "attrd_updater",
    "cibadmin",
    "cibsecret",
    "crm_attribute",
    "crm_diff",
    "crm_error",
    "crm_failcount",
    "crm_master",
    "crm_mon",
    "crm_node",
    "crm_report",
    "crm_resource",
    "crm_rule",
    "crm_shadow",
    "crm_simulate",
    "crm_standby",
    "crm_ticket",
    "crm_verify",
    "crmadmin",
    "iso8601",
    "pacemakerd",
    "stonith_admin",
)
"""The commands that Vigil has in common with Pacemaker."""


@dataclass(frozen=True, slots=True)
class AgentPaths:
    """Folders of agents. `tools` is the folder with our `crm_attribute` and similar commands.

    Agents find them before the system's.
    """

    ocf_root: Path = Path("/usr/lib/ocf")
    ocf_search: tuple[Path, ...] = ()
    lsb: Path = Path("/etc/init.d")
    heartbeat: Path = Path("/etc/ha.d/resource.d")
    fence_search: tuple[Path, ...] = (SHIPPED_FENCE, Path("/usr/sbin"), Path("/usr/local/sbin"))
    systemctl: str = "systemctl"
    rsctmp: Path = Path("/run/resource-agents")
    tools: Path | None = None
    run_dir: Path | None = None

    @classmethod
    def from_environment(cls, environment: Mapping[str, str] | None = None) -> AgentPaths:
        """Create the paths from environment variables, with defaults for those that are missing.

        The variables are OCF_ROOT, VIGIL_OCF_PATH, VIGIL_FENCE_PATH, VIGIL_RUN_DIR, HA_RSCTMP and HA_SBIN_DIR. A node
        with its own run folder also keeps its agents' state there, because several nodes may share a machine.

        Tools call this without `environment`. Then the variables of this process take precedence over those that the
        node's daemon has published.
        """
        values = _by_hand() if environment is None else environment
        default = cls()
        run_dir = values.get("VIGIL_RUN_DIR")
        tools = values.get(ENV_SBIN)
        own = Path(run_dir) / "resource-agents" if run_dir and Path(run_dir) != DEFAULT_RUN_DIR else default.rsctmp
        return cls(
            ocf_root=Path(values.get("OCF_ROOT") or default.ocf_root),
            ocf_search=_folders(values.get(ENV_OCF_PATH)),
            fence_search=_folders(values.get(ENV_FENCE_PATH)) + default.fence_search,
            rsctmp=Path(values.get(ENV_RSCTMP) or own),
            tools=Path(tools) if tools else None,
            run_dir=Path(run_dir) if run_dir else None,
        )

    def variables(self) -> dict[str, str]:
        """Return the variables from which `from_environment` makes these paths."""
        found = {
            "OCF_ROOT": str(self.ocf_root),
            ENV_OCF_PATH: ":".join(map(str, self.ocf_search)),
            ENV_FENCE_PATH: ":".join(
                str(folder) for folder in self.fence_search if folder not in type(self)().fence_search
            ),
            ENV_RSCTMP: str(self.rsctmp),
        }
        return found if self.tools is None else {**found, ENV_SBIN: str(self.tools)}

    def provider_folders(self) -> tuple[Path, ...]:
        """Return the folders with the layout PROVIDER/TYPE, in the order of the search."""
        return (*self.ocf_search, self.ocf_root / "resource.d")

    def ocf_candidates(self, provider: str, name: str) -> tuple[Path, ...]:
        """Return every possible path of an agent, in the order of the search."""
        found = tuple(folder / provider / name for folder in self.provider_folders())
        shipped = SHIPPED_OCF / name if provider == SHIPPED_PROVIDER else STAND_INS.get((provider, name))
        return found if shipped is None else (*found, shipped)

    def fence_candidates(self, name: str) -> tuple[Path, ...]:
        return tuple(folder / name for folder in self.fence_search)


def first_existing(candidates: tuple[Path, ...]) -> Path | None:
    """Return the first candidate that is a file, executable or not. Return None if there is none.

    A candidate that cannot be examined is skipped, for example because its disk is broken or its name is too long.
    `Path.is_file` would raise an exception.
    """
    for candidate in candidates:
        if os.path.isfile(candidate):  # noqa: PTH113
            return candidate
    return None


def _by_hand() -> Mapping[str, str]:
    """Return this process's environment, with the daemon's variables as defaults.

    The lists of agent folders are joined.
    """
    known = published_environment.places(Path(os.environ.get("VIGIL_RUN_DIR") or DEFAULT_RUN_DIR))
    values = {**known, **os.environ}
    for name in (ENV_OCF_PATH, ENV_FENCE_PATH):
        parts = f"{os.environ.get(name, '')}:{known.get(name, '')}".split(":")
        values[name] = ":".join(dict.fromkeys(filter(None, parts)))
    return values


def _folders(text: str | None) -> tuple[Path, ...]:
    return tuple(Path(part) for part in (text or "").split(":") if part)
