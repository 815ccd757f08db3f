"""Finds PostgreSQL where the packages of each distribution put it."""

import re
import shutil
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.linux import presence

ROOT = Path("/")
_PROGRAMS: Final = ("usr/pgsql-{}/bin", "usr/lib/postgresql{}/bin", "usr/lib/postgresql/{}/bin")
"""PostgreSQL's own RPMs, SUSE, and Debian. RHEL has its programs in PATH."""
_DATA: Final = ("var/lib/pgsql/data", "var/lib/pgsql/[1-9][0-9]/data")
"""RHEL and SUSE, and PostgreSQL's own RPMs. Debian has a tool that lists its databases."""


def programs_for(pgdata: Path) -> Path:
    """Return the folder with the programs of these data's version."""
    version = pgdata.parent.name
    with suppress(OSError, ValueError):
        version = (pgdata / "PG_VERSION").read_text(encoding="ascii").strip()
    servers = (each for place in _PROGRAMS for each in ROOT.glob(f"{place.format('[1-9][0-9]')}/postgres"))
    installed = {re.sub(r"\D", "", each.parts[-3]): each for each in servers}
    newest = installed[max(installed)] if installed else ROOT / "usr/bin/postgres"
    return Path(installed.get(version) or shutil.which("postgres") or newest).resolve().parent


def data_folders() -> list[Path]:
    """Return the folders of the RPMs that have a database. Without any, return those that are meant for one."""
    found = sorted(each for pattern in _DATA for each in ROOT.glob(pattern))
    return [each for each in found if presence.exists(each / "PG_VERSION")] or found or [ROOT / _DATA[0]]
