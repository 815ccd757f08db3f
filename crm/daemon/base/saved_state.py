"""Keeps what the controller must know after a crash of the crm: attributes, and the places of active resources.

The files are in RUN_DIR, so they survive this process but not a reboot.
"""

import contextlib
import json
import logging
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from crm.core.executor.statefiles import replace_file

_log = logging.getLogger("vigil")


class SavedValues:
    """One file with named values."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def load(self) -> dict[str, Any]:
        """Return the values. A missing or damaged file has none."""
        try:
            loaded = json.loads(self.path.read_text(encoding="utf-8"))
        except OSError, ValueError:
            return {}
        return loaded if isinstance(loaded, dict) else {}

    def save(self, values: Mapping[str, Any]) -> None:
        """Replace the values. A full or read-only RUN_DIR must not end the crm, because the node would be fenced."""
        try:
            replace_file(str(self.path), f"{self.path}.new", json.dumps(dict(values)))
        except OSError as error:
            _log.warning("%s cannot be written, a restarted crm will lack it: %s", self.path, error)
            # Outdated values could say that a running node is off. The file stays, as a sign of this boot.
            with contextlib.suppress(OSError):
                os.truncate(self.path, 0)


class SavedState:
    """All files of the controller."""

    def __init__(self, run_dir: Path) -> None:
        self.attributes = SavedValues(run_dir / "attributes.json")
        """This node's transient attributes in the CIB. ocf:vigil:Check reads the file, to save needless writes."""
        self.table = SavedValues(run_dir / "attribute-table.json")
        """This node's attributes that are private, or wait for a delay."""
        self.places = SavedValues(run_dir / "places.json")
        """The resources that the interlock counts as active on this node."""
        self.off = SavedValues(run_dir / "nodes-off.json")
        """The absent nodes that are off, while this node is the only member."""

    def leave(self) -> None:
        """Delete everything after a clean shutdown, except the places of resources that run on in maintenance.

        The other members may forget these places before this node returns.
        """
        running = {what: True for what, active in self.places.load().items() if active}
        for each in (self.attributes, self.table, self.places, self.off):
            each.path.unlink(missing_ok=True)
        if running:
            self.places.save(running)
