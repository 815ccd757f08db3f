"""Installs packages with apt, dnf or zypper. Nothing is ever removed, and no question is asked."""

import glob
import os
import re
import shutil
from abc import ABC, abstractmethod
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final
from urllib.parse import unquote

from agents.common.process import programs
from agents.runner.host import StepError
from agents.services.provisioning.catalog import DPKG, RPM

SOURCES_S: Final = 600
"""Time for the lists of the sources."""
LOCK_S: Final = 600
"""Time for another package manager to end, as the first updates of a new server."""
ARCHIVES: Final = "/var/cache/apt/archives"
_PLAIN: Final = {"LC_ALL": "C", "DEBIAN_FRONTEND": "noninteractive", "UCF_FORCE_CONFFOLD": "1"}
_SAID_LINES: Final = 3

type Choice = Mapping[str, str]
"""The version of each package; "" for any. A path stands for the file of a package."""


class Installer(ABC):
    """`variables` are given to each program that can run the scripts of packages."""

    def __init__(self, variables: Mapping[str, str] = frozendict()) -> None:
        self._variables = {**_PLAIN, **variables}

    @abstractmethod
    def offers(self, names: Collection[str]) -> dict[str, list[str]]:
        """Return the versions that the sources have."""

    @abstractmethod
    def refresh(self) -> str:
        """Fetch the lists of the sources. Return the error, or "". The other sources may be enough."""

    @abstractmethod
    def install(self, choice: Choice, answers: Sequence[str] = ()) -> None:
        """Raise StepError."""

    def obstacle(self, choice: Choice) -> str:
        """Return why these packages do not fit together, or "" if that is not known before the installation."""
        return ""

    def finish(self) -> None:
        """End an installation that was interrupted."""
        return

    def mark_as_dependencies(self, names: Collection[str]) -> None:
        return

    def sources_of(self, names: Collection[str]) -> list[str]:
        """Return the files that tell of the further sources with these packages, and their keys."""
        return []

    def archive_of(self, name: str, version: str) -> str:
        return ""

    def _try(self, *words: str, limit_s: float = programs.WORK_S, text: str = "") -> str:
        ended = programs.try_run(words, variables=self._variables, limit_s=limit_s, text=text, umask=0o022)
        lines = [each.strip() for each in (ended.stdout + ended.stderr).splitlines() if each.strip()]
        causes = [each for each in lines if re.search(r"^E:|Depends:|Conflicts:|Breaks:|[Ee]rror|Problem", each)]
        return f"{words[0]} failed: {' '.join((causes or lines)[-_SAID_LINES:])}" if ended.returncode else ""

    def _run(self, *words: str, text: str = "") -> None:
        if problem := self._try(*words, text=text):
            raise StepError(problem)

    def _ask(self, *words: str) -> str:
        return programs.try_output(words, variables=_PLAIN, limit_s=SOURCES_S)


class Apt(Installer):
    _INSTALL: Final = (
        *("apt-get", "install", "--yes", "--quiet", "--no-install-recommends", "--no-remove"),
        *("-o", f"DPkg::Lock::Timeout={LOCK_S}", "-o", "Dpkg::Options::=--force-confold", "-o", "Dpkg::Use-Pty=0"),
    )

    def offers(self, names: Collection[str]) -> dict[str, list[str]]:
        found: dict[str, list[str]] = {}
        for name, version, _ in self._rows(names):
            found.setdefault(name.partition(":")[0], []).append(version)
        return {name: found.get(name.partition(":")[0], []) for name in names}

    def refresh(self) -> str:
        return self._try("apt-get", "update", "--quiet", "--error-on=any", limit_s=SOURCES_S)

    def obstacle(self, choice: Choice) -> str:
        return self._try(*self._INSTALL, "--simulate", *self._words(choice))

    def finish(self) -> None:
        self._try("dpkg", "--force-confold", "--configure", "--pending")  # apt repairs what is only half unpacked.

    def install(self, choice: Choice, answers: Sequence[str] = ()) -> None:
        if answers and shutil.which("debconf-set-selections"):
            self._run("debconf-set-selections", text="".join(f"{each}\n" for each in answers))
        self._run(*self._INSTALL, "--fix-broken", *self._words(choice))

    def mark_as_dependencies(self, names: Collection[str]) -> None:
        if names:
            self._try("apt-mark", "auto", "--", *names)

    def sources_of(self, names: Collection[str]) -> list[str]:
        """Leave the distribution's own sources out. Each machine has a mirror near to it."""
        rows = self._ask("apt-get", "indextargets", "--format", "$(ORIGIN)|$(SITE)|$(SOURCESENTRY)").splitlines()
        sites, found = {site for _, _, site in self._rows(names)}, set[str]()
        for origin, site, entry in (each.split("|")[:3] for each in rows if each.count("|") > 1):
            file = entry.rpartition(":")[0]
            if site.rstrip("/") in sites and "/sources.list.d/" in file and not origin.startswith(("Debian", "Ubuntu")):
                keys = re.findall(r"(?i)signed-by[=:]\s*(/[^\s\],]+)", Path(file).read_text("utf-8", "replace"))
                found |= {file, *(keys or glob.glob("/etc/apt/trusted.gpg.d/*"))}
        return sorted(found)

    def archive_of(self, name: str, version: str) -> str:
        """apt writes the epoch into the name of the file, and dpkg-repack does not."""
        found = sorted(glob.glob(f"{ARCHIVES}/{glob.escape(name.partition(':')[0])}_*.deb"))
        forms = (version, version.partition(":")[2])
        return next((each for each in found if unquote(os.path.basename(each).split("_")[1]) in forms), "")

    def _rows(self, names: Collection[str]) -> Iterator[tuple[str, str, str]]:
        for line in self._ask("apt-cache", "madison", "--", *names).splitlines() if names else ():
            if found := re.fullmatch(r"\s*(\S+) \|\s+(\S+) \| (\S+) .*Packages", line):
                yield found[1], found[2], found[3].rstrip("/")

    @staticmethod
    def _words(choice: Choice) -> list[str]:
        return ["--", *(f"{name}={version}" if version else name for name, version in choice.items())]


class Dnf(Installer):
    def offers(self, names: Collection[str]) -> dict[str, list[str]]:
        listed = self._ask("dnf", "--quiet", "repoquery", "--queryformat", "%{name} %{evr}\n", *names) if names else ""
        rows = [each.split() for each in listed.splitlines()]
        return {name: [each[1].removeprefix("0:") for each in rows if each[:1] == [name]] for name in names}

    def refresh(self) -> str:
        return self._try("dnf", "--quiet", "--refresh", "makecache", limit_s=SOURCES_S)

    def install(self, choice: Choice, answers: Sequence[str] = ()) -> None:
        words = (f"{name}-{version}" if version else name for name, version in choice.items())
        self._run("dnf", "--assumeyes", "--quiet", "--setopt=obsoletes=0", "install", *words)

    def sources_of(self, names: Collection[str]) -> list[str]:
        asked = ("dnf", "--quiet", "repoquery", "--installed", "--queryformat", "%{from_repo}\n", *names)
        return _defining("/etc/yum.repos.d", self._ask(*asked).split() if names else ())


class Zypper(Installer):
    _ZYPPER: Final = ("zypper", "--non-interactive", "--quiet")

    def offers(self, names: Collection[str]) -> dict[str, list[str]]:
        rows = self._rows(names)
        return {name: [each["edition"] for each in rows if each["name"] == name] for name in names}

    def refresh(self) -> str:
        return self._try(*self._ZYPPER, "refresh", limit_s=SOURCES_S)

    def install(self, choice: Choice, answers: Sequence[str] = ()) -> None:
        words = (f"{name}={version}" if version else name for name, version in choice.items())
        self._run(*self._ZYPPER, "install", "--no-force-resolution", "--", *words)

    def sources_of(self, names: Collection[str]) -> list[str]:
        return _defining("/etc/zypp/repos.d", [each["repository"] for each in self._rows(names)])

    def _rows(self, names: Collection[str]) -> list[dict[str, str]]:
        search = ("--no-refresh", "--xmlout", "search", "--details", "--match-exact", "--type", "package", "--")
        found = re.findall(r"<solvable (.*?)/>", self._ask(*self._ZYPPER, *search, *names) if names else "")
        rows = (dict(re.findall(r'([\w-]+)="([^"]*)"', each)) for each in found)
        return [each for each in rows if each.get("repository") != "(System Packages)"]


def _defining(folder: str, sources: Collection[str]) -> list[str]:
    """Return the files that define some sources of rpm packages, by their id or their name, and their local keys."""
    found: list[str] = []
    for file in sorted(glob.glob(f"{folder}/*.repo")):
        with suppress(OSError):
            text = Path(file).read_text("utf-8", "replace")
            names = {first or second for first, second in re.findall(r"(?m)^\[(.*)\]|^name\s*=\s*(.*)", text)}
            # A subscription's certificate belongs to its machine.
            if not names.isdisjoint(sources) and "sslclientcert" not in text:
                found += (file, *re.findall(r"gpgkey\s*=\s*file://(/[^\s$]+)", text))
    return found


def find(manager: str, variables: Mapping[str, str] = frozendict()) -> Installer | None:
    """Return the installer of this machine for the packages of dpkg or rpm."""
    kinds: tuple[tuple[str, str, type[Installer]], ...] = (
        (DPKG, "apt-get", Apt),
        (RPM, "zypper", Zypper),
        (RPM, "dnf", Dnf),
    )
    return next((kind(variables) for own, program, kind in kinds if own == manager and shutil.which(program)), None)
