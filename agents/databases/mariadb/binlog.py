"""Gives the binary log another GTID state, and keeps its files.

Only RESET MASTER takes a GTID out of the state, and it deletes the files. A restore to a point in time needs them. So
each has a second name meanwhile. Afterwards they are retired: they are back in their place, but not in the server's
index. The server goes on with the next number, and the keeper lets them expire.
"""

from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.databases.mariadb import gtids
from agents.databases.mariadb.data_folder import DataFolder
from agents.databases.mariadb.gtids import Gtids
from agents.databases.mariadb.relay_log import number_of
from agents.databases.mariadb.session import Session

DAY_S: Final = 86400
_HELD: Final = "vigil-held-"


def names(session: Session) -> list[str]:
    """Return the files in the server's index, the oldest first."""
    return [row["Log_name"] for row in session.query("SHOW BINARY LOGS")]


def reset(session: Session, folder: DataFolder, base: Path, state: Gtids) -> None:
    """Begin the log anew. Nothing may write to it meanwhile. `base`: the variable log_bin_basename."""
    _put_back(base)
    session.query("FLUSH LOCAL BINARY LOGS")  # This closes the last file with transactions.
    *closed, empty = (base.with_name(each) for each in names(session))
    first = min((number_of(empty), *map(number_of, closed), *folder.life.retired))
    folder.note_life(folder.life._replace(retired=(first, number_of(empty))))
    try:
        for each in closed:
            with suppress(FileNotFoundError):  # It has just expired.
                each.with_name(_HELD + each.name).hardlink_to(each)
        session.query("RESET MASTER TO %s", number_of(empty))
    finally:
        if session.is_open:  # Otherwise the server may still be deleting.
            _put_back(base)
    # The last GTID of a domain in this list becomes its position.
    ordered = sorted({each[:2]: each for each in sorted(state)}.values(), key=lambda each: each.number)
    session.query("SET GLOBAL gtid_binlog_state = %s", gtids.text_of(ordered))


def expire(session: Session, folder: DataFolder, base: Path, now_s: float) -> None:
    """Delete the retired files that the server would have deleted for their age."""
    _put_back(base)
    numbers = range(*folder.life.retired)
    [row] = session.query("SELECT @@expire_logs_days days, @@log_bin_index file")
    # SHOW BINARY LOGS would hang while a commit waits for a standby.
    indexed = {Path(each).name for each in Path(row["file"]).read_text(errors="replace").splitlines()}
    files = [each for each in presence.glob(base.parent, f"{base.name}.*") if number_of(each) in numbers]
    retired = [each for each in files if each.name not in indexed]
    for each in retired:
        if 0 < float(row["days"]) * DAY_S < now_s - each.stat().st_mtime:
            each.unlink()
    if not retired:
        folder.note_life(folder.life._replace(retired=()))


def _put_back(base: Path) -> None:
    for held in presence.glob(base.parent, f"{_HELD}{base.name}.*"):
        file = held.with_name(held.name.removeprefix(_HELD))
        if not presence.exists(file):
            held.rename(file)
        elif file.samefile(held):
            held.unlink()
