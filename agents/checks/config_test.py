"""Lets a program test its own settings, as `nginx -t` does.

Theory of operation. A test that has passed runs again when its settings or its program have changed, and after
`REPEAT_S` for what nobody can watch. One that has failed runs with each check, so that any repair shows. Its output can
quote a password. So an obstacle only names the files in that output, and gives the command.
"""

import os
import pwd
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from agents.checks import generated_files
from agents.checks.check import Check, Result, is_in, stamps
from agents.checks.notes import Notes
from agents.checks.problem import HostProblem, Unmet
from agents.checks.settings import Settings, digest_of
from agents.common.foreign_text import command_line
from agents.common.linux.syscalls import memory_file
from agents.common.secrecy import covered

LIMIT_S: Final = 30
REPEAT_S: Final = 3600
MAX_OUTPUT: Final = 1 << 16
SEARCHED: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
"""The PATH of a unit (systemd.exec(5))."""
_PLACE: Final = re.compile(r"(?<![\w/])(/[\w./@+-]*\w)(?::(\d+))?")
_HARMLESS: Final = re.compile(r"warn", re.IGNORECASE)
_NO_ADDRESS: Final = "Cannot assign requested address"
"""nginx binds its sockets in its test, and a spare lacks the service's address."""


@dataclass(frozen=True, slots=True)
class Test:
    """`shown`: the line for a person, if it is not that of `words`. `passed`: an output that counts as success."""

    words: Sequence[str]
    user: str = ""
    variables: Mapping[str, str] = frozendict()
    folder: str = "/"
    shown: str = ""
    passed: str = ""
    item: str = "test"

    @property
    def line(self) -> str:
        return covered(self.shown or command_line(self.words))

    def failure(self) -> str | None:
        """Run the test. Return its output if it fails. Raise TimeoutExpired, because a hang proves nothing."""
        account = pwd.getpwuid(int(self.user)) if self.user.isdecimal() else pwd.getpwnam(self.user or "root")
        changes = os.geteuid() == 0 and account.pw_uid != 0
        with (
            os.fdopen(memory_file("test"), "w+b") as output,  # The disks may be full.
            subprocess.Popen(
                self.words,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL if self.item == "test" else output,  # Some print all their settings.
                stderr=output,
                cwd=self.folder if os.path.isdir(self.folder) else "/",
                env={"PATH": SEARCHED, "HOME": account.pw_dir, **self.variables, "LC_MESSAGES": "C"},
                user=account.pw_uid if changes else None,
                group=account.pw_gid if changes else None,
                extra_groups=os.getgrouplist(account.pw_name, account.pw_gid) if changes else None,
                start_new_session=True,
            ) as process,
        ):
            try:
                code = process.wait(LIMIT_S)
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
            output.seek(0)
            said = output.read(MAX_OUTPUT).decode(errors="replace")
        return None if code == 0 or (self.passed and self.passed in said) else said


def judged(
    check: Check, notes: Notes, settings: Settings, own: Test | None, comes_later: Callable[[str], bool] | None = None
) -> Result:
    """Return what the settings of a resource add to its result.

    `comes_later` is for a spare. It says whether a missing path appears with the start of the service.
    """
    tests = [own] if own else []
    if line := check.given.get("test"):
        tests.append(Test(("/bin/sh", "-c", line), shown=line, item="settings-test"))
    mounted = set(check.given.get("provided", ())) - {"/", *check.given.get("mirrored", ())}
    if comes_later and any(is_in(each, mounted) for each in settings.watched):
        tests = []  # Some settings are on a disk that only the active node has. That node tests them.
    marks, since_s = settings.marks(notes, time.time())
    programs = [shutil.which(each.words[0], path=SEARCHED) or "" for each in tests]
    named = [path for path in settings.named if tests and not path.startswith(("/run/", "/var/run/", "/tmp/"))]
    watched = stamps(*settings.watched, *programs, *filter(os.path.isfile, named))
    versions = [os.stat(each).st_ctime_ns for each in programs if each]
    basis = ascii((settings.digest, sorted(watched.items()), versions, int(time.time()) // REPEAT_S, bool(comes_later)))
    obstacles = [each for test in tests for each in _tried(test, notes, basis, settings, comes_later)]
    missing = (path for path in named if obstacles and not os.path.exists(path))
    generated = generated_files.among(settings, notes)
    unordered = {path: digest for path, digest in settings.unordered.items() if path in marks}
    return Result(
        obstacles,
        stamps=watched | stamps(*missing),
        settings=marks,
        settings_since_s=since_s,
        generated=generated,
        unordered=unordered,
    )


def _tried(
    test: Test, notes: Notes, basis: str, settings: Settings, comes_later: Callable[[str], bool] | None
) -> Iterator[HostProblem]:
    key = digest_of((basis + ascii(test.words)).encode())
    if notes.get(test.item) == key:
        return
    try:
        said = test.failure()
    except KeyError, FileNotFoundError, PermissionError:  # The inspection names a missing user or program.
        return
    if said is None or (comes_later and _is_excused(said, comes_later)):
        notes.put(test.item, key)
        return
    known = (each for each in _PLACE.finditer(_errors(said)) if each[1] in settings.files or each[1] in settings.named)
    where = next((f" at {each[0]}" for each in known), "")
    cause = f"its settings fail the test `{test.line}`{where}"
    as_user = command_line(("runuser", "-u", test.user, "--"))
    command = test.line if test.user in ("", "root", "0") else f"{as_user} {test.line}"
    remedy = "to see why, with the values of the unit's variables" if test.variables else "to see why"
    yield HostProblem(Unmet.TEST_FAILED, cause, remedy, command, item=test.item)


def _errors(said: str) -> str:
    return "\n".join(line for line in said.splitlines() if not _HARMLESS.search(line) and "syntax is ok" not in line)


def _is_excused(said: str, comes_later: Callable[[str], bool]) -> bool:
    paths = (each[1] for each in _PLACE.finditer(_errors(said)))
    return _NO_ADDRESS in said or any(comes_later(path) and not os.path.exists(path) for path in paths)
