"""Keeps the certificate of this node's web console on its disk.

A browser's exception is for one certificate. With a new one at each start, open pages would lose their console.
"""

import json
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from agents.common.linux.durable import write_atomically

RENEW_S: Final = 180 * 86400
"""Age at which the console gets a new certificate. The old one is valid for 800 days."""
_FILE: Final = "console/certificate.json"


@dataclass(frozen=True, slots=True)
class Kept:
    """A key with its certificate. `signer` identifies the cluster's key."""

    hosts: list[str]
    signer: str
    issued_s: int
    credentials: str

    def serves(self, hosts: list[str], signer: str, now_s: int) -> bool:
        return (self.hosts, self.signer) == (hosts, signer) and 0 <= now_s - self.issued_s < RENEW_S


def load(state_dir: Path) -> Kept | None:
    """Return the certificate; None if it is missing or damaged."""
    try:
        return Kept(**json.loads((state_dir / _FILE).read_bytes()))
    except OSError, TypeError, ValueError:
        return None


def save(state_dir: Path, kept: Kept) -> None:
    """Write the certificate where only the daemon's user can read it, or raise OSError."""
    path = state_dir / _FILE
    path.parent.mkdir(mode=0o700, exist_ok=True)
    write_atomically(path, json.dumps(asdict(kept)).encode())
