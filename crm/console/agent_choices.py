"""List the agents and wizards that a user can choose from, each with a description.

To run hundreds of agents for their meta-data takes long. So a description is read from the agent's file if it stands
there in plain text. Only the other resource agents are run, once.
"""

import html
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Final
from urllib.parse import quote

from agents.common.ipc.errors import ApiError
from agents.runner.paths import first_existing
from agents.types import AgentId
from crm.admin.verbs import agents
from crm.admin.verbs.this_node import node_paths
from crm.workflows.fencing.ways import WAYS
from crm.workflows.wizards import recipes

COMMON: Final = (
    *("ocf:heartbeat:IPaddr2", "ocf:heartbeat:Filesystem", "ocf:heartbeat:nginx", "ocf:heartbeat:apache"),
    *("ocf:heartbeat:pgsql", "ocf:heartbeat:mysql", "ocf:heartbeat:redis", "ocf:linbit:drbd"),
    *("ocf:heartbeat:LVM-activate", "ocf:heartbeat:VirtualDomain", "ocf:heartbeat:podman", "ocf:pacemaker:ping"),
    *("ocf:vigil:IPaddr", "ocf:vigil:Process", "ocf:heartbeat:Dummy"),
    *("stonith:fence_ipmilan", "stonith:fence_redfish", "stonith:fence_vigil_sbd", "stonith:fence_virsh"),
    *("stonith:fence_pve", "stonith:fence_vmware_rest", "stonith:fence_apc_snmp", "stonith:fence_aws"),
)
_IN_FILE: Final = (
    re.compile(
        r"""(?:docs\[["']shortdesc["']\] *=|^SHORT_DESC *=|^description = \()\s*["'](.+)["'],?$""", re.MULTILINE
    ),
    re.compile(r'<resource-agent [^>]*shortdesc="([^"$%{]+)"'),
    re.compile(r"<resource-agent (?:(?!<parameter).)*?<shortdesc[^>]*>([^<$%{`]+)</shortdesc>", re.DOTALL),
)
_CLASSES: Final = {"systemd": "Units of systemd", "lsb": "Init scripts", "heartbeat": "Scripts of Heartbeat"}


@dataclass(frozen=True, slots=True)
class AgentChoice:
    """An agent or a wizard, with the address of its form. `origin`: its class and provider, or its category."""

    name: str
    origin: str
    text: str
    address: str

    def fits(self, search: str) -> bool:
        """Return whether all words of a search occur in it."""
        return all(word in f"{self.origin}:{self.name} {self.text}".lower() for word in search.lower().split())


def offers(*, fencing: bool) -> dict[str, list[AgentChoice]]:
    """Return the offers for fence devices or for services, under their headings. The common ones come first."""
    wizards = [
        AgentChoice(name, each.category.lower(), each.title, f"/configuration/wizard/{quote(name)}")
        for name, each in recipes.every().items()
        if (each.category == "Stonith") == fencing
    ]
    kinds = {"All other fence agents": ("stonith", "")}
    if not fencing:
        text = "Your application: systemd units behind one address, with a health check"
        wizards.insert(0, AgentChoice("protect", "application", text, "/configuration/form/protect"))
        for kind, text in (
            ("container", "A container of podman"),
            ("vm", "A virtual machine of libvirt"),
            ("compose", "A project of Docker Compose, with its data and images"),
        ):
            form = f"/configuration/form/protect-{kind}"
            wizards.insert(1, AgentChoice(f"protect --{kind}", "application", f"{text}, checked on each node", form))
        kinds = {f"Other agents of {each}": ("ocf", each) for each in agents.providers()}
        kinds |= {title: (standard, "") for standard, title in _CLASSES.items()}
    found = {title: dict(_of_class(*kind)) for title, kind in kinds.items()}
    common = [some.pop(name) for name in COMMON for some in found.values() if name in some]
    ways = [
        AgentChoice(f"{name} set-up", "", way.title, f"/configuration/fencing/setup?way={name}")
        for name, way in WAYS.items()
    ]
    first = {"For all nodes, with a test": ways} if fencing else {}
    first |= {"Wizards": wizards, "Common agents": common}
    return first | {title: list(some.values()) for title, some in found.items()}


def _of_class(standard: str, provider: str) -> Iterator[tuple[str, AgentChoice]]:
    paths = node_paths()
    for name in sorted(agents.known_names(standard, provider), key=str.lower):
        agent, text = AgentId(standard, provider, name), ""
        files = paths.fence_candidates(name) if standard == "stonith" else paths.ocf_candidates(provider, name)
        with suppress(OSError):
            file = None if standard in _CLASSES else first_existing(files)
            text = _description(agent, file, file.stat().st_mtime_ns if file else 0)
        origin = f"{standard}:{provider}" if provider else standard
        yield str(agent), AgentChoice(name, origin, text, f"/configuration/new?agent={quote(str(agent), safe=':')}")


@lru_cache(maxsize=2000)
def _description(agent: AgentId, file: Path | None, changed_ns: int) -> str:
    """Return an agent's short description. `changed_ns` keeps the cache current."""
    text = file.read_text(encoding="utf-8", errors="replace") if file else ""
    for pattern in _IN_FILE:
        if found := pattern.search(text):
            return " ".join(html.unescape(found[1]).split())
    if agent.standard == "stonith":
        return f"Fence agent for {agent.type.rpartition('/')[2].removeprefix('fence_')}"
    try:
        return " ".join(agents.describe(agent).shortdesc.split())
    except ApiError:
        return ""
