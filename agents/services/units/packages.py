"""Asks dpkg or rpm what the package of a unit has. Packages from the same source count, such as samba-common."""

import os
import re
import shutil
from collections.abc import Collection, Iterable, Sequence
from typing import Final, NamedTuple

from agents.checks.notes import Notes
from agents.checks.settings import digest_of
from agents.common.process import programs

DATABASES: Final = (
    "/var/lib/dpkg/status",
    "/var/lib/rpm/rpmdb.sqlite",
    "/var/lib/rpm/Packages",
    "/var/lib/rpm/Packages.db",
)
_HOOKS: Final = re.compile(
    r"alternatives|apparmor.*|apt|avahi|bash_completion\.d|cron.*|dbus-1|dhcp|firewalld|init|init\.d|insserv.*|ld\.so.*"
    r"|logcheck|logrotate\.d|mod(probe|ules-load)\.d|monit|munin|network|NetworkManager|pam\.d|pki|ppp|profile\.d|rc.*\.d"
    r"|resolvconf|rsyslog\.d|runit|security|selinux|ssl|sudoers\.d|sv|sysctl\.d|systemd|tmpfiles\.d|udev|ufw|X11|xdg"
)
"""In these folders of /etc, a package leaves files for other programs."""
_SETTING: Final = re.compile(r"/etc/(?:(?:default|sysconfig)/[^/]+|(?!(?:default|sysconfig)$)([^/]+))")
_DROP_IN: Final = re.compile(r"/etc/([^/]+)/(conf\.d|\w+-available|snippets)(/|$)")
"""A package that has nothing else in that folder of /etc only adds to the settings of another program."""
_OWN_FILE: Final = re.compile(r"/etc/([^/]+)/.+")
_STATE: Final = re.compile(r"/var/(lib|spool)/(?!(misc|systemd|dpkg|ucf|cron|selinux|apparmor)(/|$))[^/]+|/srv/[^/]+")
_UNIT: Final = re.compile(r"(/usr)?/lib/systemd/system/[^/@]+\.(service|timer|socket|path)")


class Package(NamedTuple):
    """`shipped`: its paths in the folders for `state`."""

    name: str = ""
    settings: Sequence[str] = ()
    state: Sequence[str] = ()
    shipped: Sequence[str] = ()
    units: Sequence[str] = ()
    cron_jobs: Sequence[str] = ()
    version: str = ""


def of_unit(file: str, notes: Notes) -> Package:
    """Return the package of a unit file or an init script. A copy in /etc/systemd counts as the original."""
    name = os.path.basename(file)
    paths = [file, f"/lib/systemd/system/{name}", f"/usr/lib/systemd/system/{name}"]
    found = notes.cached("package", _key(file), lambda: _find([each for each in paths if os.path.isfile(each)]))
    return Package(*found)


def of_paths(paths: Collection[str], notes: Notes, topic: str) -> list[Package]:
    """Return the packages that have some real paths for themselves. `topic` names the answer in the notes."""

    def find() -> list[Package]:
        owned = _sole_owners(sorted(paths)) if paths else {}
        found = (_find([path]) for path in {owner: path for path, owner in owned.items()}.values())
        return list({each.name: each for each in found if each.name}.values())

    return [Package(*each) for each in notes.cached(topic, _key(sorted(paths)), find)]


def _key(asked: object) -> str:
    versions = [os.stat(each).st_mtime_ns for each in DATABASES if os.path.exists(each)]
    return digest_of(ascii((asked, versions)).encode())


def _sole_owners(paths: Sequence[str]) -> dict[str, str]:
    rows = (re.fullmatch(r"([\w.+:-]+): (/.*)", line) for line in _lines("dpkg-query", "--search", "--", *paths))
    if (found := {each[2]: each[1] for each in rows if each}) or not any(map(os.path.exists, DATABASES[1:])):
        return found
    owners = {path: _lines("rpm", "--query", "--queryformat", "%{NAME}\n", "--file", path) for path in paths}
    return {path: names[0] for path, names in owners.items() if len(names) == 1 and " " not in names[0]}


def sorted_out(name: str, files: Iterable[str]) -> Package:
    """Return what the list of a package's files and folders says."""
    paths = sorted(set(files))
    settings = (found for each in paths if (found := _SETTING.match(each)))
    foreign = {found[1] for each in paths if (found := _DROP_IN.match(each))}
    foreign -= {found[1] for each in paths if (found := _OWN_FILE.fullmatch(each)) and not _DROP_IN.match(each)}

    def is_own(folder: str) -> bool:
        return folder in name or not (_HOOKS.fullmatch(folder) or (folder in foreign and name not in folder))

    shipped = {each: found[0] for each in paths if (found := _STATE.match(each))}
    return Package(
        name,
        sorted({each[0] for each in settings if is_own(each[1] or "")}),
        sorted(set(shipped.values())),
        list(shipped),
        [os.path.basename(each) for each in paths if _UNIT.fullmatch(each)],
        [each for each in paths if re.fullmatch(r"/etc/cron\.\w+/[^/]+", each)],
    )


def _find(paths: Sequence[str]) -> Package:
    for ask in (_by_dpkg, _by_rpm) if paths else ():
        name, version, files = ask(paths)
        if name and name != "systemd":  # Its source has half of the system.
            return sorted_out(name, files)._replace(version=version)
    return Package()


def _by_dpkg(paths: Sequence[str]) -> tuple[str, str, list[str]]:
    owners = (re.match(r"([\w.+-]+)[\w:]*[:,] ", line) for line in _lines("dpkg-query", "--search", "--", *paths))
    if not (owner := next((each[1] for each in owners if each), "")):
        return "", "", []
    shown = _lines("dpkg-query", "--show", "-f", "${Package} ${source:Package} ${binary:Package} ${Version}\n")
    rows = [line.split() for line in shown]
    source, version = next(((row[1], "".join(row[3:])) for row in rows if row[0] == owner), (owner, ""))
    return source, version, _lines("dpkg-query", "--listfiles", "--", *(row[2] for row in rows if row[1] == source))


def _by_rpm(paths: Sequence[str]) -> tuple[str, str, list[str]]:
    if not any(map(os.path.exists, DATABASES[1:])):  # A query would create the database.
        return "", "", []
    sources = _lines("rpm", "--query", "--queryformat", "%{SOURCERPM}\n", "--file", *paths)
    if not (source := next((each for each in sources if each.endswith(".rpm") and " " not in each), "")):
        return "", "", []
    rows = (
        line.partition(" ") for line in _lines("rpm", "--query", "--all", "--queryformat", "%{NAME} %{SOURCERPM}\n")
    )
    name, *version = source.removesuffix(".rpm").rpartition(".")[0].rsplit("-", 2)
    files = _lines("rpm", "--query", "--list", *(each for each, _, own in rows if own == source))
    return name, "-".join(version), files


def _lines(*words: str) -> list[str]:
    """Return the output of a query. Its exit code is 1 if one of several paths has no package."""
    if shutil.which(words[0]) is None:
        return []
    return programs.run(words, variables={"LC_ALL": "C"}).stdout.splitlines()
