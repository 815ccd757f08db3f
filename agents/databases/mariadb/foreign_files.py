"""Tells the files of a database from the others in its folder, such as audit logs, certificates and exports.

No other copy has those, so a new copy must not take them away.
"""

import re
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.keeper import set_aside
from agents.keeper.files import entries

_OF_THE_SERVER: Final = re.compile(
    r"(ibdata|ib_|ibtmp|undo\d|aria_log|vigil-|xtrabackup_|mariadb_backup_|ddl[._]|#).*|tc\.log|backup-my\.cnf"
    r"|m(ysql|ariadb)_upgrade_info|\.rocksdb|g(rastate|vwstate)\.dat|.*\.(\d{6,}\.idx|index|state|info|pid)"
)
_LOG_MAGIC: Final = b"\xfebin"
"""The beginning of each binary log and relay log. It is not encrypted."""
_OF_TABLES: Final = re.compile(r"#sql.*|.*\.(frm|ib[dz]|isl|opt|par|cfg|exp|M[AY][DI]|MRG|CS[MV]|AR[MNZ]|TR[GN])")


def of_database(datadir: Path, data_files: str = "") -> list[Path]:
    """Return the entries that a new copy replaces. `data_files`: the option innodb_data_file_path."""
    named = {each.partition(":")[0] for each in data_files.split(";")}
    return [
        each
        for each in set_aside.content(datadir)
        if each.name in named or _OF_THE_SERVER.fullmatch(each.name) or _is_database(each) or _is_log(each)
    ]


def among_tables(datadir: Path) -> list[Path]:
    """Return what is no table in the folders of the databases. SELECT INTO OUTFILE writes there."""
    databases = (each for each in set_aside.content(datadir) if _is_database(each) and not each.name.startswith("#"))
    return [each for folder in databases for each in entries(folder) if not _OF_TABLES.fullmatch(each.name)]


def _is_log(entry: Path) -> bool:
    """Look at the content, because a dump.20270101 has the name of a log. A crash can leave a log empty."""
    if not re.fullmatch(r"\.\d{6,}", entry.suffix):
        return False
    try:
        with entry.open("rb") as file:
            return _LOG_MAGIC.startswith(file.read(len(_LOG_MAGIC)))
    except OSError:  # The server could not use it either.
        return False


def _is_database(entry: Path) -> bool:
    return presence.is_dir(entry) and not entry.name.startswith(".")
