"""Says whether root has chosen a path in the settings of a unit.

Theory of operation. Root's choice begins at the unit, its package and its name. It passes on to the content of a
folder, and to what a file includes or names, if only root can change that file and the way to it. Anything else may be
the choice of the application, which gives it no right (`agents.services.units.rights`).
"""

import os
import stat
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from agents.checks.settings import Settings
from agents.storage.mirror.external_links import MAX_LINKS


def follow(path: str) -> tuple[list[str], str]:
    """Return the real names of the links on the way to a path, and its own real name."""
    place, parts, links = "/", path.split("/")[::-1], list[str]()
    while parts and len(links) <= MAX_LINKS:
        name = os.path.normpath(Path(place, parts.pop()))
        try:
            target = str(Path(name).readlink())
        except OSError, ValueError:
            place = name
            continue
        links.append(name)
        place = "/" if target.startswith("/") else place
        parts += target.split("/")[::-1]
    return links, place


def is_roots(path: str) -> bool:
    """Return whether only root can change a real path, or put something else in its place."""
    return not any(_others_may_change(str(each)) for each in (Path(path), *Path(path).parents))


def _others_may_change(path: str) -> bool:
    with suppress(OSError, ValueError):
        found = os.lstat(path)
        # With an ACL, the bits of the group are its mask. In a sticky folder, nobody can replace a file of root.
        is_open = found.st_mode & (stat.S_IWGRP | stat.S_IWOTH) and not found.st_mode & stat.S_ISVTX
        return found.st_uid not in (0, os.geteuid()) or bool(is_open and not stat.S_ISLNK(found.st_mode))
    return False


def chosen_by_root(settings: Settings) -> set[str]:
    """Return those paths of some settings that lead to where root wants them to lead."""
    named: dict[str, list[str]] = {}
    for path, origins in settings.origins.items():
        for origin in origins:
            named.setdefault(origin, []).append(path)
    found, waiting = set[str](), list(named.get("", ()))
    while waiting:
        if (path := waiting.pop()) not in found:
            links, real = follow(path)
            if all(map(is_roots, links)):
                found.add(path)
                waiting += _passed_on(named, path, real)
    return found


def _passed_on(named: dict[str, list[str]], path: str, real: str) -> Iterator[str]:
    yield from named.get(f"{path}/", ())
    if path in named and is_roots(real):
        yield from named[path]
