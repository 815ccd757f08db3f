"""Finds the settings of a unit and their test, from the unit, its package and the table of programs."""

import glob
import os
import re
import shlex
import shutil
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property
from itertools import groupby, zip_longest
from typing import Final, NamedTuple

from agents.checks.check import SCRIPTS, SETTINGS
from agents.checks.config_test import SEARCHED, Test
from agents.checks.notes import Notes
from agents.checks.own_names import Identity
from agents.checks.settings import Settings, content_of
from agents.common.foreign_text import command_line
from agents.common.linux import selinux
from agents.common.secrecy import without_values
from agents.runner.systemd import variables
from agents.runner.systemd.parts import commands, is_interpreter
from agents.services.units import known_programs, packages
from agents.services.units.facts import Unit
from agents.services.units.inspection import Properties
from agents.services.units.node_files import is_of_the_node
from agents.services.units.trust import chosen_by_root
from agents.services.units.writes.places import OF_MANY

MAX_SCRIPTS: Final = 50
_PACKAGED: Final = re.compile(r"/(usr/(?!local/)|s?bin/|lib)")
_IN_ETC: Final = re.compile(rb"(?<![\w/.])/etc/[\w./@+-]*\w")
_OF_A_PACKAGE: Final = re.compile(
    r"/(usr/share|var/lib)/(?!(ca-certificates|dict|dns|doc|fonts|man|misc|zoneinfo)\b)[^/]+"
)
_LOCAL_UNITS: Final = "/etc/systemd/system"
_BY_NAME: Final = ("/etc/{}", "/etc/{}.conf", "/etc/default/{}", "/etc/sysconfig/{}")
"""A package may write these in its scripts, and then does not list them."""
_TESTS: Final = re.compile(
    r"-tt?|-{0,2}(test|validate|(check|test|validate|verify)-?conf(ig)?|conf(ig)?-?(test|check))"
)
_OTHER_VIEW: Final = ("RootDirectory", "RootImage", "TemporaryFileSystem")
_VARIABLE: Final = re.compile(r"\$\{(\w+)\}|\$(\w+)")
_MADE: Final = {"StateDirectory": "/var/lib", "CacheDirectory": "/var/cache", "LogsDirectory": "/var/log"}


class _Word(NamedTuple):
    """A word of a command. `written`: the word of the unit from which it comes, with the names of its variables."""

    value: str
    written: str


class UnitSettings:
    """A loaded unit on this machine. `family`: its properties, and then those of its parts."""

    def __init__(self, unit: Unit, family: Sequence[Properties], notes: Notes, follows: Callable[[str], bool]) -> None:
        self.unit, self.family, self.notes, self.follows = unit, family, notes, follows
        self.stem = re.split(r"@|\.\w+$", unit.name)[0]
        self._start_words = next(self._commands("ExecStart"), [_Word("", "")])
        self._start = [each.value for each in self._start_words]
        self._program = os.path.basename(self._start[0])
        self._hosted: list[str] = []
        self._guests: list[packages.Package] = []
        self.row = known_programs.row_of((self._program, self.stem))

    @cached_property
    def package(self) -> packages.Package:
        own = self.family[0]
        return packages.of_unit(own.get("SourcePath") or own.get("FragmentPath", ""), self.notes)

    def listed(self, key: str) -> list[str]:
        """Return the words of a property, in the whole family."""
        return [word for each in self.family for word in variables.split_words(each.get(key, ""))]

    def declared(self, *keys: str) -> list[str]:
        """Return the folders that systemd makes for the unit, as the unit names them."""
        return [f"{_MADE[key]}/{each.partition(':')[0]}" for key in keys or _MADE for each in self.listed(key)]

    def made(self, *keys: str) -> list[str]:
        """Return the real names of these folders. Those of a dynamic user are behind links."""
        return list(map(os.path.realpath, self.declared(*keys)))

    @cached_property
    def settings(self) -> Settings:
        found = Settings(self.follows, identity=Identity.read(f"{self.unit.name} {self.package.name}"))
        named = (path for path in self.unit.files if path.startswith("/etc/") or path in self._environment_files)
        by_name = (form.format(name) for name in self._names for form in _BY_NAME)
        usual = (
            *self.row.settings.split(),
            *by_name,
            *(f"/etc/{each}" for each in self.listed("ConfigurationDirectory")),
        )
        found.add((*self.package.settings, *usual))
        found.add(path for path in named if not path.startswith("/etc/init.d/"))
        for each in self.family:
            found.add(_definition(each, is_packaged=bool(self.package.name)))
            found.mention(each.get("Environment", ""))
        for command in self._commands("ExecStart", everywhere=True):
            words = [each.value for each in command]
            found.add(_given_settings(words, self.folder))
            found.mention(shlex.join(words[1:]))
        for script, path in self._named_by_scripts():
            found.origins.setdefault(script, set()).add("")
            found.add([path], script)
        self._hosted, guests = _guests(found, self.package, self.notes)
        by_name = (f"/etc/{os.path.basename(each)}" for each in self._hosted if each.startswith("/usr/share/"))
        self._guests = packages.of_paths(self._hosted, self.notes, "hosted")
        return found.add((*by_name, *(path for each in (*self._guests, *guests) for path in each.settings)))

    @property
    def hosted(self) -> list[packages.Package]:
        """The packaged applications that a server runs, such as WordPress."""
        return [each for each in self._guests if each.name != self.package.name] if self.settings else []

    @property
    def hosted_folders(self) -> list[str]:
        """The folders with their code."""
        return [each for each in self._hosted if each.startswith("/usr/share/")] if self.settings else []

    @cached_property
    def versions(self) -> dict[str, str]:
        """The version of each package that has the application itself."""
        is_own = not (self.package.name or self.unit.wrapper or is_interpreter(self._program))
        program = os.path.realpath(self._start[0]) if is_own and self._start[0].startswith("/usr/") else ""
        own = packages.of_paths([program] if program else [], self.notes, "program")
        return {each.name: each.version for each in (self.package, *own, *self.hosted) if each.version}

    def _named_by_scripts(self) -> Iterator[tuple[str, str]]:
        """Yield each script of the application's own folder with the paths in /etc that it names."""
        own = (each for each in self.unit.files if each.endswith(SCRIPTS) and not _PACKAGED.match(each))
        for first in map(os.path.realpath, own):
            folder, ending = os.path.dirname(first), os.path.splitext(first)[1]
            is_shared = OF_MANY.fullmatch(folder) or folder.endswith("bin")
            beside = [] if is_shared else sorted(glob.glob(f"{glob.escape(folder)}/*{ending}"))[:MAX_SCRIPTS]
            for script in dict.fromkeys((first, *beside)):
                named = map(os.path.normpath, map(os.fsdecode, _IN_ETC.findall(content_of(script) or b"")))
                yield from ((script, each) for each in named if os.path.exists(each) and not is_of_the_node(each))

    @property
    def folder(self) -> str:
        folder = self.family[0].get("WorkingDirectory", "").lstrip("!-")
        return folder if folder.startswith("/") else "/"

    def hand_over_pid_file(self) -> None:
        """Let the service open the PID file that a test of its settings has left."""
        if (path := self.family[0].get("PIDFile")) and (program := shutil.which(self._start[0], path=SEARCHED)):
            selinux.hand_over_empty_file(path, program)

    @cached_property
    def test(self) -> Test | None:
        """The program's own test. It gets the user, folder and variables of the unit, but not its sandbox."""
        own = self.family[0]
        bound = (each.lstrip("-") for key in ("BindPaths", "BindReadOnlyPaths") for each in own.get(key, "").split())
        if any(not each.startswith(("/dev/", "/run/")) for each in bound):
            return None
        if any(map(own.get, _OTHER_VIEW)) or own.get("DynamicUser") == "yes":
            return None
        words = self._test_of_unit() or self._test_of_table()
        if not words:
            return None
        # All words of one variable share its name.
        written = (word for word, _ in groupby(each.written for each in words))
        secrets = variables.find_secrets(own)
        shown = command_line(without_values(each, secrets) for each in written)
        return Test([each.value for each in words], own.get("User", ""), self._variables, self.folder, shown)

    @property
    def _names(self) -> list[str]:
        is_own = self._program and not (self.unit.wrapper or is_interpreter(self._program))
        return sorted({self.stem, self.stem.removesuffix("-server"), *([self._program] if is_own else [])})

    @cached_property
    def _environment_files(self) -> list[str]:
        return [path for each in self.family for path in variables.find_files(each)]

    @cached_property
    def _variables(self) -> dict[str, str]:
        return variables.read(self.family)

    def _commands(self, key: str, *, everywhere: bool = False) -> Iterator[list[_Word]]:
        """Yield the words of some commands, with the values of their variables."""
        for unit in self.family if everywhere else self.family[:1]:
            for program, line, _ in commands(unit, key):
                words = (_Word(value, each) for each in line.split()[1:] for value in self._expand(each).split())
                yield [_Word(program, program), *words]

    def _expand(self, word: str) -> str:
        return _VARIABLE.sub(lambda found: self._variables.get(found[1] or found[2], ""), word)

    def _test_of_unit(self) -> list[_Word]:
        """Return a command that the unit runs before its start, if that can only be a test."""
        if re.search("privileged|no-setuid", self.family[0].get("ExecStartPreEx", "")):
            return []
        for words in self._commands("ExecStartPre"):
            program, *rest = (each.value for each in words)
            others = [each for each in rest if not _TESTS.fullmatch(each)]
            is_own = program == self._start[0] and not is_interpreter(self._program) and others != rest
            if (is_own or "checkconf" in os.path.basename(program)) and all(each[0] in "-/" for each in others):
                return words
        return []

    def _test_of_table(self) -> list[_Word]:
        if not self.row.test:
            return []
        name, *options = self.row.test.split()
        # A unit may only have the name of a known program, and run something else.
        if self._program not in self.row.names.split() and not self.package.name:
            return []
        if not (program := shutil.which(name, path=f"{os.path.dirname(self._start[0]) or '/bin'}:{SEARCHED}")):
            return []
        words = [_Word(each, each) for each in (program, *options)]
        passes = {each.rstrip("="): each.endswith("=") for each in self.row.passes.split()}
        for word, following in zip_longest(self._start_words[1:], self._start_words[2:], fillvalue=_Word("", "")):
            option, joined, value = word.value.partition("=")
            if option in passes:
                alone = _Word(value, word.written.removeprefix(f"{option}=")) if value else following
                words += [alone] if passes[option] else [word] if joined else [word, following]
        return words


def _guests(settings: Settings, own: packages.Package, notes: Notes) -> tuple[list[str], list[packages.Package]]:
    """Return the folders of applications that root lets a server serve, and the packages whose files it includes."""
    trusted = chosen_by_root(settings)
    tops = (_OF_A_PACKAGE.match(each) for each in settings.named if each in trusted)
    folders = sorted({each[0] for each in tops if each and os.path.isdir(each[0])} - {*own.state})
    included = (each for each in settings.files if each in trusted and each not in settings.named)
    real = {os.path.realpath(each) for each in included if os.path.islink(each) or ".d/" in each}
    others = packages.of_paths([each for each in real if each.startswith("/etc/") and own.name], notes, "included")
    return folders, [each for each in others if each.name != own.name]


def _definition(unit: Properties, *, is_packaged: bool) -> Iterator[str]:
    """Yield the files and folders in which people change a unit."""
    file = unit.get("SourcePath") or unit.get("FragmentPath", "")
    if file and not is_packaged:
        yield file
    for name in dict.fromkeys((unit.get("Id", ""), re.sub(r"@.*\.", "@.", unit.get("Id", "")))):
        yield from (f"{_LOCAL_UNITS}/{name}", f"{_LOCAL_UNITS}/{name}.d", f"{_LOCAL_UNITS}.control/{name}.d")


def _given_settings(words: Sequence[str], folder: str) -> Iterator[str]:
    """Yield the files of settings that a command line names, or that lie in its folder by convention."""
    values = (os.path.join(folder, each.rpartition("=")[2]) for each in words[1:])
    named = (
        each for each in values if each.endswith(SETTINGS) or re.search(r"/(config|settings)[^/]*\.(json|xml)$", each)
    )
    yield from named
    if folder != "/":
        yield os.path.join(folder, ".env")
