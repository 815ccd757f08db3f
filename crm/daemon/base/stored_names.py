"""Keeps names of nodes on the disk for the controller, such as those of the remote machines in use."""

import asyncio
import logging
import re
from functools import partial
from pathlib import Path
from typing import Final

from agents.common.linux.durable import write_atomically
from crm.daemon.base.tasks import Tasks

RETRY_S: Final = 5.0
_NAME: Final = re.compile(r"\w[\w.-]*")
"""The name of a node. Other text in a damaged file must not get into the CIB."""

_log = logging.getLogger("vigil")


class StoredNames:
    """A file with one name in each line. A thread writes it, because the disk may hang."""

    def __init__(self, path: Path, tasks: Tasks) -> None:
        self._path = path
        self._tasks = tasks
        self._writing = asyncio.Lock()
        self.names = self._written = self._load()

    def _load(self) -> frozenset[str]:
        try:
            return frozenset(filter(_NAME.fullmatch, self._path.read_text(encoding="utf-8").splitlines()))
        except FileNotFoundError:
            return frozenset()
        except (OSError, ValueError) as error:
            _log.warning("%s cannot be read, so its nodes are forgotten: %s", self._path, error)
            return frozenset()

    def save(self, names: frozenset[str]) -> None:
        """Begin to replace the names."""
        self.names = names
        self._tasks.start(self._keep_trying(names))

    async def _keep_trying(self, names: frozenset[str]) -> None:
        while self.names is names and not await self.flush():  # noqa: ASYNC110 (a disk announces no repair)
            await asyncio.sleep(RETRY_S)

    async def flush(self) -> bool:
        """Write the latest names, unless the disk has them. Return whether that has succeeded."""
        async with self._writing:
            if (names := self.names) == self._written:
                return True
            data = "".join(f"{name}\n" for name in sorted(names)).encode()
            write = partial(write_atomically, self._path, data, recycle=True)
            try:
                await asyncio.get_running_loop().run_in_executor(None, write)
            except OSError as error:
                _log.warning("%s cannot be written: %s", self._path, error)
                return False
            self._written = names
            return True
