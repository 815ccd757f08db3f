"""Finds the folder that stands for a written file. An application will write further files beside it."""

import os
import re
from collections.abc import Callable, Iterable, Iterator
from typing import Final

from agents.services.units.dispensable import NAMED_VOLUME
from agents.storage.mirror.scope import is_within, parent_of

OF_MANY: Final = re.compile(
    r"/(srv|opt|mnt|media|root|home(/[^/]+(/\.config|/\.local(/share|/state)?)?)?|usr(/local|/share)?"
    r"|var(/(lib|log|spool|local|opt|www|lib/(misc|private)))?)?"
)
"""These folders are not those of one application."""
_OF_ONE: Final = re.compile(
    NAMED_VOLUME.pattern + r"|/var/(lib/private|lib|spool)/(?!misc/)[^/]+(?=/)|/var/log/[^/]+(/[^/]+)?(?=/)"
)
_IN_A_HOME: Final = re.compile(r"/home/[^/]+/[^./][^/]*")
_GENERATED: Final = re.compile(r"[\d._:-]+|[0-9a-f]{1,2}|[0-9a-f-]{8,}")
"""Such folders are made as needed, for a date, a client or the beginning of a hash."""


def place_of(file: str) -> str:
    """Return the folder to which a file of data belongs. A store has further files beside it."""
    if found := _OF_ONE.match(file):
        return found[0]
    return file if OF_MANY.fullmatch(parent_of(file)) or file.startswith("/etc/") else parent_of(file)


def widest_first(file: str, settings: Iterable[str], is_own: Callable[[str], bool]) -> Iterator[str]:
    """Yield the folders that could stand for a written file.

    `settings`: the application's own places in /etc. `is_own`: whether a folder above the file's is the writer's, too.
    """
    if file.startswith("/etc/"):
        yield from (each for each in settings if each != file and is_within(file, each))
    elif _IN_A_HOME.fullmatch(file):  # Hidden files there are those of the account.
        yield parent_of(file)
    elif (place := place_of(file)) != file:
        above = list(_above(parent_of(file), is_own))[::-1]
        if _OF_ONE.match(file):  # A package's folder may be root's, and have the user's folders in it.
            above = [place, *(each for each in above if is_within(each, place))]
        yield from dict.fromkeys((*above, parent_of(file)))


def _above(folder: str, is_own: Callable[[str], bool]) -> Iterator[str]:
    while not OF_MANY.fullmatch(above := parent_of(folder)):
        if not (_GENERATED.fullmatch(os.path.basename(folder)) or is_own(above)):
            return
        yield (folder := above)
