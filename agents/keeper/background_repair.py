"""Runs the repair of a copy between the rounds of its keeper.

Theory of operation. A repair is a generator that yields while a program works. It notes each stage before it begins
it, so half-changed data never run. Former data are moved aside, not deleted. Only an unfinished copy is deleted at
once. Superseded data are deleted when their replacement is entitled, or earlier if it needs their room. Kept data are
never deleted: without room beside them, the copy waits, and the server runs on.
"""

import subprocess
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final

from agents.common.formats.replication_record import Condition
from agents.common.process.tool_errors import first_error_in
from agents.keeper import set_aside
from agents.keeper.account import Account
from agents.keeper.clock import Clock
from agents.keeper.facts import Stage
from agents.keeper.files import Notebook
from agents.sdk import AgentFailure

RETRY_S: Final = 2.0
MAX_RETRY_S: Final = 30.0
"""The pause after a failed repair doubles up to this time."""


class BackgroundRepair:
    """`doing`: the repair in progress. `problem`: why the last one has failed."""

    def __init__(
        self, notebook: Notebook, account: Account, output: Path, clock: Clock, log: Callable[[str], None]
    ) -> None:
        self.doing: Condition | None = None
        self.problem = ""
        self._notebook = notebook
        self._account = account
        self._output = output
        self._clock = clock
        self._log = log
        self._work: Iterator[None] = iter(())
        self._deleting: subprocess.Popen[bytes] | None = None
        self._pause_s = RETRY_S
        self._not_before_s = 0.0

    @property
    def may_begin(self) -> bool:
        return self.doing is None and self._clock.steady_s() >= self._not_before_s

    def advance(self) -> None:
        if self.doing is None:
            return
        try:
            next(self._work)
        except StopIteration:
            self._log(f"{self.doing} has ended")
            self.doing, self.problem, self._pause_s = None, "", RETRY_S
        except (AgentFailure, OSError) as error:
            self._log(f"{self.doing} has failed: {error}")
            self.doing, self.problem = None, str(error)
            self._not_before_s = self._clock.steady_s() + self._pause_s
            self._pause_s = min(2 * self._pause_s, MAX_RETRY_S)

    def tidy(self) -> None:
        """Forget the attempts, and delete the data that an entitled copy has replaced."""
        self.problem, notes = "", self._notebook.notes
        if notes.superseded and self._deleting is None:
            self._log(f"deleting {', '.join(notes.superseded)}")
            self._deleting = self._account.spawn(("rm", "-rf", "--", *notes.superseded), subprocess.DEVNULL)
        elif self._deleting is not None and self._deleting.poll() is not None:
            self._deleting = None
            self._notebook.note(notes._replace(superseded=()))

    def enter(self, stage: Stage) -> None:
        self._notebook.note(self._notebook.notes._replace(stage=stage))

    def _check_room(self, sizes: Mapping[Path, int], content: Iterable[Path], *, disposable: bool) -> None:
        """Raise AgentFailure unless the present data can be set aside, and new ones of these sizes then fit."""
        content = list(content)
        if mounted := next(filter(set_aside.is_mount_point, content), None):
            raise AgentFailure(f"{mounted} is a mount point inside the data, so they cannot be set aside; unmount it")
        former = [*map(Path, self._notebook.notes.superseded), *(content if disposable else ())]
        if lack := set_aside.lack_of_room(sizes, former):
            kept = "" if disposable or not content else ". The present data are kept, because the primary may lack some"
            raise AgentFailure(f"it waits for room: {lack}{kept}")

    def _make_room(self, sizes: Mapping[Path, int]) -> Iterator[None]:
        """Delete the superseded data now, if the new ones do not fit beside them."""
        if (former := self._notebook.notes.superseded) and (lack := set_aside.lack_of_room(sizes)):
            self._log(f"deleting {', '.join(former)}, because {lack}")
            yield from self._run("rm", "-rf", "--", *former)
            self._notebook.note(self._notebook.notes._replace(superseded=()))

    def _set_aside(
        self, place: Path, content: list[Path], *, superseded: bool, precious: bool, prefix: str = ""
    ) -> Generator[None, None, Path]:
        """Move files to a new folder on the file system of a place, and return it."""
        folder = self._notebook
        target = set_aside.new_folder(place, f"aside-{self._clock.local_text('%Y%m%dT%H%M%S')}", prefix)
        self._account.make_folder(target.parent)
        self._account.make_folder(target)
        set_aside.label(target)
        if superseded:
            folder.note(folder.notes._replace(superseded=(*folder.notes.superseded, str(target))))
        elif precious:
            folder.note(folder.notes._replace(kept=(*folder.notes.kept, str(target))))
        self._log(f"moving the contents of {place} to {target}")
        yield from self._run("mv", "-t", target, "--", *content)
        yield from self._run("sync", "--file-system", target)
        return target

    def _run(self, *words: object) -> Iterator[None]:
        with self._output.open("wb") as output:
            process = self._account.spawn(words, output)
        while process.poll() is None:
            yield
        if process.returncode:
            raise AgentFailure(first_error_in(self._output) or f"{words[0]} has ended with {process.returncode}")
