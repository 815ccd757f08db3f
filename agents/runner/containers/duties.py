"""What a protected Compose project asks of each service. Its record has that, and the monitor gets a copy."""

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NamedTuple

from agents.common.linux import durable

FOLDER = Path("/run/vigil-compose")
LASTING: Final = ("always", "unless-stopped")
"""With these policies, Docker also restarts a container that has succeeded."""


class Duty(NamedTuple):
    policy: str = "no"
    """In Docker's words."""
    attempts: int = 0
    """The most restarts of `on-failure`; 0 for no limit."""
    is_needed: bool = False
    """It publishes a port, or a service with a port depends on it. Only such a one can fail the project."""
    has_neighbours: bool = False
    """The cluster's service has other projects, which a failure would stop."""

    @property
    def can_fail(self) -> bool:
        return self.is_needed and not self.has_neighbours


def locate(unit: str) -> Path:
    return FOLDER / f"{unit}.duties"


def write(unit: str, duties: Mapping[str, Sequence[Any]], *, has_neighbours: bool) -> None:
    whole = {service: Duty(*each)._replace(has_neighbours=has_neighbours) for service, each in duties.items()}
    FOLDER.mkdir(0o700, exist_ok=True)
    durable.write(locate(unit), json.dumps(whole))


def read(unit: str) -> dict[str, Duty]:
    """Return the duty of each service; nothing for another unit."""
    with suppress(FileNotFoundError):
        return {service: Duty(*each) for service, each in json.loads(locate(unit).read_bytes()).items()}
    return {}
