"""Stores the arbiter's records: one small file per cluster, replaced as a whole and synced before any answer."""

import json
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

from agents.common.linux import presence
from agents.common.linux.durable import write_atomically
from messaging.arbiter.core import Kept, Record


class Records:
    """The arbiter's records in a folder. `notes` has a line for each damaged file."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self.notes: list[str] = []

    def load(self) -> dict[str, Record]:
        """Return the record of each cluster. Damaged files are left out, and `notes` names them."""
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        found = {}
        for path in sorted(presence.glob(self._folder, "*.json")):
            try:
                document = json.loads(path.read_text(encoding="utf-8"))
                grants = tuple(
                    Kept(int(each["grant"]), tuple(map(int, each["part"])), int(each["hold_ms"]))
                    for each in document["grants"]
                )
                found[str(document["cluster"])] = Record(int(document["last_grant"]), grants)
            except (OSError, ValueError, KeyError, TypeError) as error:
                self.notes.append(f"{path} is damaged ({type(error).__name__}): its cluster begins anew, after a pause")
        return found

    def save(self, cluster: str, record: Record) -> None:
        """Save a record, and return when it is on stable storage. Raise OSError if that fails."""
        text = json.dumps({"cluster": cluster, **asdict(record)}) + "\n"
        write_atomically(self._folder / f"{cluster}.json", text.encode(), recycle=True)

    def forget(self, cluster: str) -> None:
        with suppress(FileNotFoundError):
            (self._folder / f"{cluster}.json").unlink()
