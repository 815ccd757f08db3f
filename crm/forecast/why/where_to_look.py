"""Finds places that may show the cause of a failure if neither the agent nor the cluster knows it: settings, logs,
and the address that was tested.
"""

import re
from pathlib import Path
from typing import Final

from crm.cib.settings import Reader
from crm.policy.model import Primitive

_LOG: Final = re.compile(
    r"^\s*(?:ErrorLog|error_log|log[-_]error|log_directory|logfile)[\s=]+[\"']?(/[^\s\"';]+)",
    re.IGNORECASE | re.MULTILINE,
)
"""Matches the settings of servers that name their log file."""
_MAX_BYTES: Final = 1_000_000


def where_to_look(rsc: Primitive) -> str:
    """Return the files and the address that the parameters of a resource name; "" if they name none."""
    given = Reader(rsc.xml).parameters(rsc.xml)
    found = []
    for name, value in given.items():
        if value.startswith("/") and "log" in name.lower():
            found.append(f"its log {value}")
        elif value.startswith("/") and name.lower().startswith("conf"):
            found += [*(f"its log {log}" for log in _logs(value)), f"its settings {value}"]
        elif value.startswith(("http://", "https://")):
            found.append(f"what its test gets: curl -v {value}")
    return ", ".join(dict.fromkeys(found))


def _logs(file: str) -> list[str]:
    """Return the logs that a configuration on this node names."""
    try:
        with Path(file).open(encoding="utf-8", errors="replace") as text:
            return _LOG.findall(text.read(_MAX_BYTES))[:2]
    except OSError:
        return []
