"""Waits for a package that is being installed, instead of starting its unit.

Theory of operation. Many packages stop their unit before they are unpacked. A start at that time runs the old program,
or a mix of both, and the package's own start then does nothing. So the monitor succeeds for a limited time, and the
node tells the cluster that the service is down. Packages start no disabled unit, and the cluster's units are disabled.
So this node starts the unit when the package is ready.

A held lock proves no installation, because apt also holds it while it downloads or asks a question. Nor does a package
that is half done, because dpkg leaves it so when it gives up. A wait begins for such a package only while dpkg runs. An
unpacked package waits for the next call of dpkg, so it also counts for a while after the last one.

A package concerns a unit if its source has the unit's file, its program or a service that it requires, also through
others. It also does if its scripts name the unit in an order to systemd. A script may keep the name in a variable, so
after a clean stop the name counts anywhere. rpm does not tell the state of a package, so there each clean stop during
its work counts.
"""

import asyncio
import fcntl
import os
import re
import struct
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Final

from agents.checks.problem import HostProblem, Unmet
from agents.common.linux import presence
from agents.common.process.daemon_thread import in_loose_thread
from agents.runner.process import run_process
from agents.runner.repair.repair_context import RepairContext
from agents.runner.systemd import parts
from agents.types import OcfCode, Operation, OperationResult

LIMIT_S: Final = 600
PAUSE_S: Final = 60
"""dpkg counts as working for this time after its last change, if apt holds the lock. apt calls it several times."""
JUST_NOW_S: Final = 10
"""A small package may be ready before the monitor has seen the stop. And a script may call dpkg twice."""
LOOK_S: Final = 1
ANSWER_S: Final = 20
RPM: Final = "rpm"
_UNPACKED: Final = "unpacked"
_HALF_DONE: Final = ("half-installed", "half-configured")
_RPM_LOCKS: Final = ("var/lib/rpm/.rpm.lock", "usr/lib/sysimage/rpm/.rpm.lock")
_FLOCK: Final = struct.Struct("hhqqi4x")
_SHOWN: Final = "FragmentPath,SourcePath,ExecStart,Requires,BindsTo,PartOf"
_PROSE: Final = re.compile(rb"(?m)(^|\s)#.*|\b(echo|printf) [^;&|\n]*")
"""Comments and messages of a script stop no unit."""
_ORDER: Final = r"\b(systemctl|deb-systemd-invoke|invoke-rc\.d|service) (?:[^;&|\n]|\\\n)*"
_KEY: Final = "package"


@dataclass(frozen=True, slots=True)
class _Wait:
    packages: frozenset[str]
    since_s: float


@dataclass(frozen=True, slots=True)
class _Work:
    """What a package manager does now.

    `is_running`: dpkg itself runs, and not only apt. `touched`: the packages whose state it has changed in this run.
    """

    manager: str = ""
    is_locked: bool = False
    is_running: bool = False
    touched: frozenset[str] = frozenset()

    def begins_wait(self, package: str, state: str, *, is_clean: bool) -> bool:
        """Return whether a package is being installed. A stop needs less proof, since dpkg may empty its journal."""
        is_its_turn = self.is_running and (is_clean or package.partition(":")[0] in self.touched)
        return state == _UNPACKED or (state in _HALF_DONE and is_its_turn)

    def keeps_waiting(self, state: str) -> bool:
        """Return whether an installation goes on. Between two calls of dpkg, apt may leave a package deconfigured."""
        return state == _UNPACKED or (state in _HALF_DONE and self.is_locked)


class Packages:
    """`root`: that of the package managers' databases."""

    def __init__(self, systemctl: str, environment: Mapping[str, str], root: Path = Path("/")) -> None:
        self._systemctl, self._environment, self._root = systemctl, {**environment, "LC_ALL": "C"}, root
        self._dpkg = root / "var/lib/dpkg"
        self._waits: dict[str, _Wait] = {}

    def is_awaited(self, unit: str, now_s: float) -> bool:
        return unit in self._waits and now_s - self._waits[unit].since_s < LIMIT_S

    def forget(self, unit: str) -> None:
        self._waits.pop(unit, None)

    async def before_start(self, unit: str, operation: Operation) -> Operation:
        """Wait for the unit's package, for half of the timeout at most. Return the start with the rest of it."""
        began = time.monotonic()
        if not (packages := await self._concerning(unit, is_clean=False)):
            return operation
        end = began + operation.timeout_ms / 2000
        while time.monotonic() < end and await self._is_unfinished(packages):  # noqa: ASYNC110 - dpkg tells nobody
            await asyncio.sleep(LOOK_S)
        spent_ms = round((time.monotonic() - began) * 1000)
        return replace(operation, timeout_ms=operation.timeout_ms - min(spent_ms, operation.timeout_ms // 2))

    async def after_monitor(
        self, duty: RepairContext, unit: str, monitor: Operation, result: OperationResult
    ) -> OperationResult:
        wait = self._waits.pop(unit, None)
        if not result.ok and duty.holds():
            # Only a unit that has failed gives a reason.
            is_clean = result.rc == OcfCode.NOT_RUNNING and not result.exit_reason
            wait = wait or _Wait(await self._concerning(unit, is_clean=is_clean), duty.clock())
            if wait.packages and duty.clock() - wait.since_s < LIMIT_S:
                self._waits[unit] = wait
                duty.report(_KEY, _waiting(unit, wait.packages))
                if await self._is_unfinished(wait.packages):
                    duty.look_in(LOOK_S)
                    return OperationResult(OcfCode.OK, run_ms=result.run_ms)
                result = await duty.start_again(monitor) if duty.holds() else result
                self.forget(unit)
        duty.report(_KEY, None, f"{unit} runs again" if result.ok else f"{unit} no longer waits for its package")
        return result

    async def _concerning(self, unit: str, *, is_clean: bool) -> frozenset[str]:
        """Return the packages for which a unit has to wait. `is_clean`: somebody has just stopped it."""
        with suppress(OSError):  # A timeout is one, too.
            work = await self._working()
            if work.manager == RPM:
                return frozenset([RPM] * is_clean)
            if work.manager:
                states, owners = await self._states(), await self._owners(unit)
                sources = {states[each][0] for each in owners if each in states} - {"systemd"}
                own = {name for name, (source, _) in states.items() if source in sources}
                unfinished = {
                    name for name, (_, state) in states.items() if work.begins_wait(name, state, is_clean=is_clean)
                }
                read = partial(self._judged, unit, unfinished, own, is_clean=is_clean)
                return await asyncio.wait_for(in_loose_thread(read), ANSWER_S)
        return frozenset()

    def _judged(self, unit: str, unfinished: set[str], own: set[str], *, is_clean: bool) -> frozenset[str]:
        stem = re.escape(re.split(r"@|\.\w+$", unit)[0])
        word = re.compile(rf"{'' if is_clean else _ORDER}(?<![\w/.-]){stem}(?![\w/-])".encode())

        def names_it(package: str) -> bool:
            scripts = [self._dpkg / "info" / f"{package}.{each}" for each in ("preinst", "prerm", "postinst")]
            return any(word.search(_PROSE.sub(b"", each.read_bytes())) for each in scripts if presence.exists(each))

        fresh = (each for each in own if is_clean and _age_s(self._dpkg / "info" / f"{each}.list") < JUST_NOW_S)
        return frozenset((*(each for each in unfinished if each in own or names_it(each)), *fresh))

    async def _is_unfinished(self, packages: frozenset[str]) -> bool:
        with suppress(OSError):
            if (work := await self._working()).manager in ("", RPM):
                return work.manager in packages
            return any(
                work.keeps_waiting(state) for name, (_, state) in (await self._states()).items() if name in packages
            )
        return False

    async def _working(self) -> _Work:
        """Return what the package manager does. This starts no program."""

        def look() -> _Work:
            is_locked = any(_is_locked(self._dpkg / each) for each in ("lock", "lock-frontend"))
            # dpkg writes each change of a state into a file of this folder, and empties the folder when it ends.
            journal = list(self._dpkg.glob("updates/*")) if is_locked else []
            if journal or _age_s(self._dpkg / "status") < (PAUSE_S if is_locked else JUST_NOW_S):
                return _Work("dpkg", is_locked, bool(journal), frozenset(_named_in(journal)))
            return _Work(RPM if any(_is_locked(self._root / each) for each in _RPM_LOCKS) else "")

        return await asyncio.wait_for(in_loose_thread(look), LOOK_S)

    async def _states(self) -> dict[str, tuple[str, str]]:
        """Return the source and the state of each package."""
        listed = await self._query("--show", "-f", "${binary:Package} ${source:Package} ${db:Status-Status}\n")
        return {row[0]: (row[1], row[2]) for row in map(str.split, listed.splitlines()) if len(row) == 3}

    async def _owners(self, unit: str) -> set[str]:
        """Return the packages that may stop a unit. systemd passes a stop along a whole chain of requirements."""
        units, files = [unit], set[str]()
        for name in units:  # The list grows meanwhile.
            shown = parts.all_properties(await self._ask(self._systemctl, "show", f"--property={_SHOWN}", "--", name))
            needed = parts.named(shown, "Requires", "BindsTo", "PartOf")
            units += sorted(each for each in needed if each.endswith(".service") and each not in units)
            files.update(_files(name, shown))
        found = await self._query("--search", "--", *sorted(_spellings(files)))
        return {name for line in found.splitlines() for name in line.partition(": ")[0].split(", ")}

    async def _query(self, *words: str) -> str:
        return await self._ask("dpkg-query", f"--admindir={self._dpkg}", *words)

    async def _ask(self, *argv: str) -> str:
        return (await run_process(argv, self._environment, ANSWER_S * 1000)).stdout.decode(errors="replace")


def _files(unit: str, shown: parts.Properties) -> Iterator[str]:
    """Yield the files whose packages may stop a unit. An interpreter's does not."""
    yield from (shown.get(each, "") for each in ("FragmentPath", "SourcePath"))
    yield f"/lib/systemd/system/{re.sub('@.*[.]', '@.', unit)}"
    for program, line, _ in parts.commands(shown, "ExecStart"):
        yield from line.split()[1:] if parts.is_interpreter(program) else [program]


def _spellings(paths: Iterable[str]) -> set[str]:
    """Return the paths with and without /usr, because dpkg knows only the one that the package has used."""
    plain = {each.removeprefix("/usr") for each in paths if re.fullmatch(r"/[^*?\[\\]+", each)}
    return {prefix + each for each in plain for prefix in ("", "/usr") if each}


def _waiting(unit: str, packages: Iterable[str]) -> HostProblem:
    names = sorted(packages)
    what = "rpm is at work" if names == [RPM] else f"the package {names[0]} is being installed"
    cause = f"{unit} does not run while {what}. It starts afterwards, or in {LIMIT_S // 60} minutes"
    return HostProblem(Unmet.BEING_UPGRADED, cause, "let the package manager finish")


def _named_in(journal: Iterable[Path]) -> Iterator[str]:
    for file in journal:
        with suppress(OSError):  # dpkg has just renamed or deleted it.
            yield from re.findall(r"(?m)^Package: (\S+)", file.read_text(encoding="utf-8", errors="replace"))


def _is_locked(path: Path) -> bool:
    with suppress(OSError), path.open("rb") as file:
        asked = _FLOCK.pack(fcntl.F_RDLCK, os.SEEK_SET, 0, 0, 0)
        return bool(_FLOCK.unpack(fcntl.fcntl(file, fcntl.F_OFD_GETLK, asked))[0] != fcntl.F_UNLCK)
    return False


def _age_s(path: Path) -> float:
    with suppress(OSError):
        return abs(time.time() - path.stat().st_mtime)
    return float("inf")
