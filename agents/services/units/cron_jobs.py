"""Gives the cron jobs of a service a cron of their own, which is a unit of that service.

Theory of operation. The files with the jobs move from the system's cron into a folder in /etc that has the name of the
unit. The unit runs the machine's cron program, with that folder mounted over cron's usual places. So the jobs keep
their text, their users and their mail. They run only where the cluster runs the unit, they end with its stop, and the
observer of writes sees them.

A note takes the place of each file. dpkg gets a diversion, so an upgrade changes the moved file. Jobs that appear in
the old place again are a condition of the unit. `take` and `give` can be repeated after an interruption.
"""

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.checks.problem import HostProblem, Unmet
from agents.common.foreign_text import command_line
from agents.common.linux import durable, presence
from agents.runner.host import StepError, run
from agents.services.units.facts import CRON_FILE, CRON_PREFIX, CronFiles, is_cron_unit

DAEMONS: Final = ("cron.service", "crond.service")
_PROGRAMS: Final = ("usr/sbin/cron", "usr/sbin/crond")
_TIMES: Final = {
    "cron.hourly": "17 * * * *",
    "cron.daily": "25 6 * * *",
    "cron.weekly": "47 6 * * 7",
    "cron.monthly": "52 6 1 * *",
    "cron.yearly": "57 6 1 1 *",
}
"""They hold if /etc/crontab has no time for a folder."""
_USERS: Final = "crontabs"
_ORIGINS: Final = "origins"
"""This file lists the former paths."""
_NOTE: Final = "# Vigil: "
_HEADER: Final = "#\n" * 3
"""Debian's crontab(1) takes the first three comments for its own, and drops them. The note has to outlast an edit."""
_UNIT: Final = """\
# Written by Vigil. The cluster starts this unit on the active node, and crm unprotect removes it.
[Unit]
Description=The cron jobs in /etc/{name}
# The first cron after a boot runs the jobs for @reboot.
After=cron.service crond.service

[Service]
ExecStart=/bin/sh /etc/{name}/start.sh
RuntimeDirectory={name}
PrivateMounts=yes
IgnoreSIGPIPE=false
"""
_START: Final = """\
# Written by Vigil. It runs a second cron, which sees only the jobs of this folder.
set -e
cd /etc
own=$PWD/{name} spool=/var/spool/cron program="/usr/sbin/crond -n"
[ ! -x /usr/sbin/cron ] || spool=$spool/crontabs program="/usr/sbin/cron -f"
[ ! -r default/cron ] || . default/cron
touch "$RUNTIME_DIRECTORY/pid"
[ -e /run/crond.pid ] || touch /run/crond.pid
mount --bind "$RUNTIME_DIRECTORY/pid" /run/crond.pid
mount --bind "$own/cron.d" cron.d
mount --bind "$own/crontabs" "$spool"
# The kernel drops the mount of a file that is replaced. cron reads its files when a minute begins.
cover() {{ [ ! -e crontab ] || [ crontab -ef "$own/crontab" ] || mount --bind "$own/crontab" crontab; }}
cover
while sleep $((60 - ($(date +%s) + 3) % 60)); do cover || kill $$; done &
exec $program $EXTRA_OPTS
"""


def is_installed(root: Path = Path("/")) -> bool:
    return any(presence.exists(root / each) for each in _PROGRAMS)


def moved_files(root: Path = Path("/")) -> Iterator[tuple[str, str, Path]]:
    """Yield the unit, the former path and the present place of each moved file."""
    for folder in sorted(root.glob(f"etc/{CRON_PREFIX}*/")):
        jobs = CronJobs(f"{folder.name}.service", root)
        yield from ((jobs.unit, each, jobs.moved(each)) for each in jobs.origins() if presence.exists(jobs.moved(each)))


class CronJobs:
    """The jobs of one unit on this machine. All files are named by their former paths."""

    def __init__(self, unit: str, root: Path = Path("/")) -> None:
        if not is_cron_unit(unit):
            raise StepError(f"the unit is {unit!r}; expected one such as {CRON_PREFIX}shop.service")
        self.unit, self._root = unit, root
        self._folder = root / "etc" / unit.removesuffix(".service")
        self._unit_file = root / "etc/systemd/system" / unit

    def moved(self, file: str) -> Path:
        if not CRON_FILE.fullmatch(file):
            raise StepError(f"{file!r} is no file of cron")
        path = Path(file)
        return self._folder / (path.parent.name if file.startswith("/etc/") else _USERS) / path.name

    def origins(self) -> list[str]:
        with suppress(OSError):
            return list(filter(CRON_FILE.fullmatch, _read(self._folder / _ORIGINS).splitlines()))
        return []

    def inspect(self, files: Sequence[str]) -> CronFiles:
        problems = [] if is_installed(self._root) else ["cron is not installed"]
        for unit, file, _ in moved_files(self._root):
            problems += [f"{file} belongs to {unit}"] if unit != self.unit and file in files else []
        for file in (each for each in files if self._has_jobs(each)):
            if re.search(r"(?m)^\s*@reboot", _read(self._old(file))):
                problems.append(f"{file} has a job for @reboot, which would never run; give that one its own file")
        is_due = not presence.exists(self._unit_file) or any(
            self._has_jobs(each) or each not in self.origins() for each in files
        )
        return CronFiles(
            problems, [each for each in files if self._has_jobs(each) or presence.exists(self.moved(each))], is_due
        )

    def take(self, files: Sequence[str]) -> None:
        if problems := self.inspect(files).problems:
            raise StepError("; ".join(problems))
        known = sorted({*self.origins(), *files})
        for each in (self._folder, self._folder / "cron.d", *(self.moved(each).parent for each in known)):
            each.mkdir(0o700 if each.name == _USERS else 0o755, exist_ok=True)
        (self._folder / _USERS).mkdir(0o700, exist_ok=True)
        _write(self._folder / _ORIGINS, "".join(f"{each}\n" for each in known))
        _write(self._folder / "crontab", "".join(self._periods(known)))
        _write(self._folder / "start.sh", _START.format(name=self._folder.name))
        _write(self._unit_file, _UNIT.format(name=self._folder.name))
        for file in files:
            self._divert("--add", file)
            if self._has_jobs(file):
                old = self._old(file)
                self._collect(file)
                note = f"{_HEADER}{_NOTE}the jobs of this file are in {self._path_of(self.moved(file))} now.\n"
                note += f"{_NOTE}those run on the active node. A job that you add here would run on each node.\n"
                _write(old, note, like=None if file.startswith("/etc/") else old)

    def give(self) -> None:
        """Put all files back. The unit must not run."""
        spool = "/var/spool/cron" + "/crontabs" * presence.is_dir(self._root / "var/spool/cron/crontabs")
        found = (each for each in self._folder.glob("*/*") if not presence.is_dir(each))
        paths = (f"{spool if each.parent.name == _USERS else f'/etc/{each.parent.name}'}/{each.name}" for each in found)
        for file in dict.fromkeys((*self.origins(), *filter(CRON_FILE.fullmatch, paths))):
            old, moved = self._old(file), self.moved(file)
            if self._has_jobs(file):
                self._collect(file)
            if os.path.lexists(moved):
                _copy(moved, old)
                moved.unlink()
            elif presence.exists(old) and not self._has_jobs(file):
                old.unlink()
            self._divert("--remove", file)
        self._unit_file.unlink(missing_ok=True)
        for each in (_ORIGINS, "crontab", "start.sh"):
            (self._folder / each).unlink(missing_ok=True)
        for folder in (*self._folder.glob("*/"), self._folder):
            with suppress(OSError):  # Earlier versions of its files stay.
                folder.rmdir()

    def obstacles(self) -> Iterator[HostProblem]:
        for file in filter(self._has_jobs, self.origins()):
            cause = f"{file} has jobs again, which cron also runs while this node is a spare"
            command = command_line(("crm", "protect", self.unit, "--cron", file))
            yield HostProblem(Unmet.STARTS_ITSELF, cause, "to move them", command, item=file)

    def _old(self, file: str) -> Path:
        return self._root / file.lstrip("/")

    def _path_of(self, place: Path) -> str:
        return f"/{place.relative_to(self._root)}"

    def _has_jobs(self, file: str) -> bool:
        """Return whether the system's cron has more than comments in the old place."""
        with suppress(OSError):
            return presence.is_file(self._old(file)) and bool(_statements(_read(self._old(file))))
        return False

    def _collect(self, file: str) -> None:
        """Bring the jobs of the old place into the moved file. Lines below the note are further jobs."""
        old, moved = self._old(file), self.moved(file)
        text, before = _read(old), _read(moved) if presence.exists(moved) else ""
        if before and _NOTE in text and not presence.is_symlink(moved):
            added = [each for each in _statements(text) if each not in before.splitlines()]
            _write(moved, "".join(f"{each}\n" for each in (before.removesuffix("\n"), *added)), like=moved)
            return
        if before and before != text:
            _copy(moved, moved.with_name(f".{moved.name}.before-vigil"))  # cron ignores hidden files.
        _copy(old, moved)

    def _periods(self, files: Sequence[str]) -> Iterator[str]:
        """Yield the lines of a crontab for the folders of scripts, with the times of the system's."""
        yield "SHELL=/bin/sh\nPATH=/usr/local/sbin:/usr/local/bin:/sbin:/bin:/usr/sbin:/usr/bin\n"
        system = _read(crontab) if presence.exists(crontab := self._root / "etc/crontab") else ""
        yield from re.findall(r"(?m)^MAILTO\s*=.*\n", system)
        for name in (each for each in _TIMES if any(file.startswith(f"/etc/{each}/") for file in files)):
            found = re.search(rf"(?m)^((?:[\d*]\S*[ \t]+){{4}}\S+)[ \t]+root\s.*run-parts.*/etc/{name}", system)
            yield f"{found[1] if found else _TIMES[name]} root cd / && run-parts {self._path_of(self._folder / name)}\n"

    def _divert(self, action: str, file: str) -> None:
        if file.startswith("/etc/") and presence.exists(self._root / "var/lib/dpkg/status"):
            target = self._path_of(self.moved(file))
            admin = f"--admindir={self._root / 'var/lib/dpkg'}"
            run("dpkg-divert", admin, "--local", "--no-rename", "--divert", target, action, file)


def _statements(text: str) -> list[str]:
    return [each for each in text.splitlines() if each.strip() and not each.lstrip().startswith("#")]


def _read(file: Path) -> str:
    return file.read_bytes().decode(errors="surrogateescape")


def _write(file: Path, text: str, like: Path | None = None) -> None:
    """Replace a file. cron refuses a crontab with another owner or mode, so these can be those of `like`."""
    found = like.stat() if like else None
    mode = found.st_mode & 0o7777 if found else 0o644
    durable.write_atomically(file, text.encode(errors="surrogateescape"), mode=mode)
    if found:
        os.chown(file, found.st_uid, found.st_gid)


def _copy(source: Path, target: Path) -> None:
    """Replace a file by another one. A symbolic link stays one, and keeps its target."""
    if not presence.is_symlink(source):
        _write(target, _read(source), like=source)
        return
    fresh = target.with_name(f".{target.name}.new")
    fresh.unlink(missing_ok=True)
    fresh.symlink_to(os.path.normpath(source.parent / source.readlink()))
    fresh.replace(target)
