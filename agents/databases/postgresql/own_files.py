"""Takes a node's own files in the data folder through a rewind or a new copy.

Theory of operation. Both repairs make the whole folder equal to the primary's. But the node's settings, certificates
and logs exist nowhere else, and neither does a dump that somebody has left there. So they are copied to the agent's
folder first, and put back afterwards. An unknown name that the primary has, too, may hold the data of an extension.
Those must fit the database, so the primary's version stays.
"""

import os
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.databases.postgresql.data_folder import DataFolder
from agents.keeper import set_aside
from agents.keeper.facts import Stage
from agents.keeper.files import entries
from agents.sdk import AgentFailure

_OF_DATABASE: Final = re.compile(
    r"PG_VERSION|base|global|pg_(?!log$)[a-z_]+|postgresql\.auto\.conf|postmaster\.(pid|opts)|\w+\.signal|promote"
    r"|(backup_label|tablespace_map)(\.old)?|backup_manifest|current_logfiles|recovery\.conf|core(\.\d+)?"
    r"|(pgsql_tmp|\.vigil-|\.s\.PGSQL).*"
)
"""What the server, its tools and the agent write (PostgreSQL's manual: Database File Layout)."""
_OF_NODE: Final = re.compile(r".*\.(conf|crt|crl|key|pem|keytab|log)|conf\.d|log|pg_log|certs|ssl")


class OwnFiles:
    """`run` runs a program in the background."""

    def __init__(self, folder: DataFolder, saved: Path, run: Callable[..., Iterator[None]]) -> None:
        self._folder = folder
        self._saved = saved
        self._partial = saved.with_suffix(".partial")
        self._run = run

    def save(self, *, wanted: bool = True) -> Iterator[None]:
        """Copy the files, unless an interrupted repair has done so. Those of another database are not `wanted`."""
        stage, new = self._folder.notes.stage, self._partial
        if not (stage.can_run or (stage is Stage.REWINDING and not presence.exists(self._saved))):
            return
        yield from self.discard()
        if wanted and (files := self._find()):
            needed = set_aside.used_bytes(files)
            if set_aside.free_bytes(new) < 2 * needed:  # The primary's versions of them arrive, too.
                names = ", ".join(each.name for each in files)
                raise AgentFailure(f"it waits for room: {new.parent} needs {2 * needed / 1e6:,.1f} MB to keep {names}")
            new.mkdir(0o700)
            yield from self._run("cp", "--archive", "--reflink=auto", "-t", new, "--", *files)
            yield from self._run("sync", "--file-system", new)
            new.rename(self._saved)

    def put_back(self) -> Iterator[None]:
        data = self._folder.path
        saved = entries(self._saved)
        if files := [each for each in saved if _OF_NODE.fullmatch(each.name) or not os.path.lexists(data / each.name)]:
            yield from self._run("rm", "-rf", "--", *(data / each.name for each in files))
            yield from self._run("cp", "--archive", "--reflink=auto", "-t", data, "--", *files)
            yield from self._run("sync", "--file-system", data)

    def discard(self) -> Iterator[None]:
        """Delete the copies. The data folder must have the files."""
        for each in (self._partial, self._saved):
            if presence.exists(each):
                yield from self._run("rm", "-rf", "--", each.rename(self._partial))

    def _find(self) -> list[Path]:
        _, *others = self._folder.places()  # A tablespace or the WAL may be inside the data folder.
        return [
            each
            for each in set_aside.content(self._folder.path.resolve())
            if not (_OF_DATABASE.fullmatch(each.name) or set_aside.is_mount_point(each))
            and not any(place.is_relative_to(each) for place in others)
        ]
