"""Examines a copy whose instance is stopped, as on a node in standby. Its files count when a primary is chosen.

The keeper of another node asks for this through the API. Order and result are JSON on the standard streams.
"""

import shutil
import tempfile
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from agents.checks.step_program import serve
from agents.storage.mirror import local_edits, mounts, rules, scan, tree
from agents.storage.mirror.ledger import Ledger
from agents.storage.mirror.rules import Evidence, Health, Report
from agents.storage.mirror.scope import Scope


def examine(scope: Scope, home: Path, units: Sequence[str] = ()) -> Report:
    """Return what a keeper on this node would report. Nothing is changed. Raise OSError."""
    # A keeper may start meanwhile, and needs the ledger for itself.
    with tempfile.TemporaryDirectory() as place:
        for name in ("ledger", "ledger-wal"):
            with suppress(FileNotFoundError):
                shutil.copyfile(home / name, Path(place, name))
        with closing(Ledger(Path(place, "ledger"))) as ledger:
            notes = ledger.notes()
            return rules.report(notes, _evidence(scope, ledger, units))._replace(
                resting=True, front=ledger.front(notes)
            )


def _evidence(scope: Scope, ledger: Ledger, units: Sequence[str]) -> Evidence:
    notes, found = ledger.notes(), {}
    if mounts.needed(scope, notes.mounts, ledger):
        return Evidence(Health.UNMOUNTED)
    for name in filter(scope.has, scan.suspects(scope, ledger)) if notes.scope else ():
        entry, row = tree.look(name), ledger.row(name)
        if (entry and entry.stamp) != (row and row.stamp):
            found[name] = local_edits.edit_of(name, entry, row, notes)
    return local_edits.weigh(scope, ledger, notes, found, units)


def _perform(_: str, order: dict[str, Any]) -> dict[str, Any]:
    wanted = Scope.of(order["paths"], order["exclude"])
    if mistakes := wanted.mistakes():
        raise ValueError(mistakes[0])
    return examine(wanted, Path(order["home"]), order["units"])._asdict()


if __name__ == "__main__":
    serve(_perform)
