"""Finds the files with a program's settings, and describes them so that nodes can compare them.

Theory of operation. Settings are the files in some folders, those that they include, and the files in /etc that they
name, such as certificates. Links are followed. No content leaves this module, except for paths.

Some files differ on purpose, for example by a node's name. So each node notes its files at its first check, and tells
how far each has drifted since. The drift is a difference of sums over the lines. The same edit on all nodes gives the
same drift, whatever else is in the file. `node_comparison.setting_differences` judges these marks.
"""

from __future__ import annotations

import glob
import hashlib
import os
import re
import stat
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Final

from agents.checks.gateways import addresses_in
from agents.checks.node_comparison import ABSENT, LISTED, is_listed
from agents.checks.notes import Notes

MAX_FILES: Final = 500
MAX_NAMED: Final = 500
MAX_DEPTH: Final = 8
MAX_BYTES: Final = 1 << 20
"""Of a larger file, the size and so many bytes count."""
OWN_COPY: Final = r"\.(before|from)-vigil\b"
"""A part of the names of what a set-up keeps beside its original."""
_SUMS: Final = 1 << 48
_NO_SETTINGS: Final = ("/run/", "/proc/", "/sys/", "/dev/")
_UNUSED: Final = re.compile(
    r"(~|\.(bak|backup|old|orig|save|sw[a-p]|tmp|lock|pid|log|pyc|(dpkg|ucf)-\w+|rpm(new|save|orig)))$|\.bak[.-]"
    r"|^(\.?#|\.git$|__pycache__$|README)|[-_]available$"
    rf"|{OWN_COPY}"
)
"""Copies of editors, package managers and Vigil. What is only available counts through the link that enables it."""
_OF_THE_NODE: Final = re.compile(
    r"/etc(/(hosts|hostname|mailname|machine-id|resolv\.conf|passwd|group|g?shadow|mtab|fstab|localtime|vigil(/.*)?"
    r"|ssl|ssl/certs|ssl/private|pki|default|sysconfig|init\.d|systemd|ssl/certs/ca-certificates\.crt))?"
)
_PATH: Final = re.compile(r"""(?<=["'])/[^"'\n:;,$%]+(?=["'])|(?<![\w/.}~*)$%-])/[\w./@+*-]+""")
_INCLUDE: Final = re.compile(
    r"\W*(include|conf-(dir|file)|import)[\w-]*[\s=:]+(?:file[\s(]+)?[\"']?([^\s\"';,)]+)", re.I
)
_ABOUT_LOGS: Final = re.compile(r"((?<![a-z])log|Log|LOG|errorlog|accesslog)(?![io]|IN)[\w-]*\W*$")


@dataclass(slots=True)
class Settings:
    """The settings on this node. `skips` says which paths are no concern of the comparison."""

    skips: Callable[[str], bool] = lambda _: False
    files: dict[str, tuple[str, int]] = field(default_factory=dict)
    """Digest and sum of each file."""
    folders: list[str] = field(default_factory=list)
    """Those whose files are all listed."""
    patterns: list[str] = field(default_factory=list)
    """Those of includes. The files that match them are all listed, too."""
    named: dict[str, None] = field(default_factory=dict)
    """The other paths in the settings, in their order."""
    logs: set[str] = field(default_factory=set)
    """The paths that they give for logs."""
    watched: set[str] = field(default_factory=set)
    """A change of the settings changes one of these paths."""
    gateways: set[str] = field(default_factory=set)
    """The local sockets and ports at which a web server has its scripts run."""
    _read: set[str] = field(default_factory=set)

    def add(self, paths: Iterable[str]) -> Settings:
        """Add files and folders. A missing one counts, because another node may have it."""
        for path in map(os.path.normpath, paths):
            if not _OF_THE_NODE.fullmatch(path):
                self._add(path, 0)
                if not os.path.lexists(path) and not path.startswith(tuple(f"{each}/" for each in self.folders)):
                    self.folders.append(path)
        return self

    def mention(self, line: str) -> None:
        """Note the paths in a line of settings, or in a command line."""
        for found in _PATH.finditer(line):
            path = os.path.normpath(found[0])
            if _ABOUT_LOGS.search(line, max(0, found.start() - 40), found.start()):
                self.logs.add(path)
            elif len(self.named) < MAX_NAMED and "*" not in path and not _OF_THE_NODE.fullmatch(path):
                self.named[path] = None
                if path.startswith("/etc/") and not os.path.isdir(path) and path not in self.files:
                    self._file(path)

    @property
    def digest(self) -> str:
        return digest_of(ascii(sorted(self.files.items())).encode())

    @property
    def listed(self) -> list[str]:
        """Patterns for the paths that are missing here, unless they are in `files`."""
        folders = tuple(f"{each}/" for each in self.folders)
        more = (each for each in self.patterns if not each.startswith(folders) and len(self.files) < MAX_FILES)
        return [each for each in dict.fromkeys((*(f"{each}*" for each in folders), *more)) if not self.skips(each)]

    def marks(self, notes: Notes, now_s: float) -> tuple[dict[str, str], int]:
        """Return the mark of each compared path, and the time of the first check. 0: that is not known."""
        files = {path: each for path, each in self.files.items() if not self.skips(path)}
        since_s, first = notes.get("first settings") or (int(now_s), files)
        if not notes.put("first settings", (since_s, first)):
            since_s = 0
        marks = dict.fromkeys(self.listed, LISTED)
        gone = [path for path in first if path not in self.files and is_listed(path, marks) and not self.skips(path)]
        for path in (*files, *gone):
            (digest, total), (old, old_total) = (each.get(path, (ABSENT, 0)) for each in (files, first))
            marks[path] = digest if digest == old else f"{digest} {old} {(total - old_total) % _SUMS:x}"
        return marks, since_s

    def _add(self, path: str, depth: int) -> None:
        if path in self._read or depth > MAX_DEPTH:
            return
        self._read.add(path)
        if not os.path.isdir(path):
            self.gateways |= addresses_in(text := self._file(path))
            for line in text.splitlines():
                self._follow(path, line.strip(), depth)
        elif (real := f"{os.path.realpath(path)}/") not in self._read:  # A link may lead to a folder above it.
            self._read.add(real)
            self.watched.add(path)
            for name in _names(path):
                self._add(f"{path}/{name}", depth + 1)
            if len(self.files) < MAX_FILES:
                self.folders = [*(each for each in self.folders if not each.startswith(f"{path}/")), path]

    def _follow(self, path: str, line: str, depth: int) -> None:
        if line.startswith(("#", ";", "//")):
            return
        line = re.split(r"\s#", line, maxsplit=1)[0]
        if included := _INCLUDE.match(line):
            pattern = os.path.normpath(os.path.join(os.path.dirname(path), included[3]))
            if "*" in pattern and "*" not in (folder := os.path.dirname(pattern)):
                self.watched.add(folder)
                self.patterns.append(pattern)
            for each in sorted(glob.glob(pattern))[:MAX_FILES]:
                if not (_OF_THE_NODE.fullmatch(each) or each.startswith(_NO_SETTINGS) or _UNUSED.search(each)):
                    self._add(each, depth + 1)
        if "/" in line:
            self.mention(line)

    def _file(self, path: str) -> str:
        """Describe a file, and return its text if it has settings."""
        if len(self.files) >= MAX_FILES or os.path.realpath(path).startswith(_NO_SETTINGS):
            return ""
        self.watched.add(path)
        if (content := _content(path)) is None:
            self.files[path] = ABSENT, 0
            return ""
        if b"\0" in content and path.endswith((".db", ".lmdb", ".cdb")) and os.path.exists(path.rpartition(".")[0]):
            content = b"\0"  # Each node compiles its own table from the source, and gets other bytes.
        # Keys that have differed from the start belong to their nodes. Their renewal is no drift.
        is_text = b"\0" not in content and not content.lstrip().startswith(b"-----BEGIN")
        lines = content.splitlines() if is_text else ()
        self.files[path] = (
            digest_of(content),
            sum(int(digest_of(each.strip()), 16) for each in lines if each.strip()) + 1,
        )
        return content.decode(errors="surrogateescape").removeprefix("\ufeff") if is_text else ""


def _names(folder: str) -> Iterator[str]:
    try:
        yield from sorted(each for each in os.listdir(folder) if not _UNUSED.search(each))
    except OSError:
        return


def _content(path: str) -> bytes | None:
    """Return None for what is no readable file. Opening a pipe or a device could block, or have effects."""
    try:
        if not stat.S_ISREG((found := os.stat(path)).st_mode):
            return None
        with open(path, "rb") as file:
            return file.read(MAX_BYTES) + (b"\n%d" % found.st_size if found.st_size > MAX_BYTES else b"")
    except (OSError, ValueError):
        return None


def digest_of(content: bytes) -> str:
    return hashlib.blake2s(content, digest_size=6).hexdigest()
