"""Says which Pacemaker the commands stand in for. Agents and clients choose their options by this version."""

from importlib.metadata import version
from typing import Final

LIKE: Final = "2.1.5"
"""Version of Pacemaker with the same commands and output."""
FEATURE_SET: Final = "3.16.1"
"""Feature set of that version."""
FEATURES: Final = ("acls", "cibsecrets", "systemd")
OWN: Final = f"(Vigil {version('vigil')})"


def text(command: str) -> str:
    """Return the answer to `--version`. Scripts read the second word of the first line."""
    if command.startswith("corosync"):
        return f"{command} {OWN}"
    if command == "pacemakerd":
        return f"Pacemaker {LIKE} {OWN}"
    return f"{command} {LIKE} {OWN}" if command == "crm_report" else f"Pacemaker {LIKE}\n{command} {OWN}"


def attributes() -> dict[str, str]:
    """Return the same answer as the attributes of an XML element."""
    return {
        "program": "Pacemaker",
        "version": LIKE,
        "author": "Vigil",
        "build": "vigil",
        "features": " ".join(FEATURES),
    }
