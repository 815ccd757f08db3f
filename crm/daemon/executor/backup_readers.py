"""Ends the backups that read a resource's data, before that resource stops or is demoted (`agents.backup.readers`)."""

from pathlib import Path

from agents.backup import readers
from agents.types import Operation


class BackupReaders:
    """A guard of the executor. It never refuses, and never waits."""

    def __init__(self, run_dir: Path) -> None:
        self._run_dir = run_dir

    async def before(self, operation: Operation) -> str:
        if operation.action in ("stop", "demote"):
            readers.interrupt(self._run_dir, operation.resource.partition(":")[0])
        return ""

    async def after(self, operation: Operation, ok: bool) -> None:
        """End a reader that has begun before the cluster has heard of the operation."""
        await self.before(operation)
