"""`crm_report`: creates one archive with everything that is needed to analyse a problem.

It has the events, logs and decisions of all members. The files of `--logfile` are collected from this node only.
"""

import re
import shutil
import sys
import tarfile
import tempfile
import time
from pathlib import Path
from typing import Final

from crm.admin.verbs import report
from crm.admin.verbs.times import past
from crm.cib.dates import parse_date
from crm.shell.tools import exits, versions
from crm.shell.tools.cluster import connect
from crm.shell.tools.command import Failure, Given, Table, run, usage

NAME: Final = "crm_report"
PURPOSE: Final = "create archive of everything needed when reporting cluster problems"
TABLE: Final[Table] = (
    "Required option:",
    ("f", "from", "TIME", 'time prior to problems beginning (as "YYYY-M-D H:M:S" including the quotes)'),
    "Options:",
    ("t", "to", "TIME", 'time at which all problems were resolved (default "now")'),
    ("l", "logfile", "FILE", "log file to collect beside the cluster's own (may be specified multiple times)"),
    ("p", "mask", "PATT", 'additional regular expression for names of parameters to be masked (default "passw.*")'),
    ("d", "as-directory", "", "leave result as a directory tree instead of archiving"),
    ("", "dest", "DEST", "custom destination directory or file name"),
    ("", "features", "", "display software features"),
    ("v", "version", "", ""),
    ("S", "single-node", "", "do not collect the files of the other nodes"),
    ("n", "nodes", "NODES", "Accepted"),
    ("u", "user", "USER", "Accepted"),
    ("e", "rsh", "COMMAND", "Accepted"),
    ("c", "cluster", "TYPE", "Accepted"),
    ("C", "corosync", "", ""),
    ("M", "no-search", "", ""),
    ("L", "analysis", "PATT", ""),
    ("D", "max-depth", "DEPTH", ""),
    ("T", "cts", "TEST", ""),
    ("", "cts-log", "FILE", ""),
    ("", "sos-mode", "", ""),
)
_RECENT_S: Final = 12 * 3600
"""Number of seconds before now at which the report begins if `--from` is missing."""


def work(given: Given) -> int:
    if given.has("features"):
        print(f"{versions.LIKE}-vigil: {' '.join(versions.FEATURES)}")
        return exits.OK
    now = time.time()
    begin = _moment(given.get("from"), now) if given.has("from") else now - _RECENT_S
    end = _moment(given.get("to"), now) if given.has("to") else now
    if begin >= end:
        usage("--from is not before --to")
    default = f"pcmk-{time.strftime('%a-%d-%b-%Y', time.localtime(now))}"
    name = given.get("dest") or (given.rest[0] if given.rest else default)
    destination = Path(re.sub(r"\.tar\.(bz2|gz)\Z", "", name))
    secrets = (report.SECRET, *given.values.get("mask", []))
    try:
        for pattern in secrets:
            re.compile(pattern)
    except re.error as error:
        usage(f"-p: {pattern!r} is no regular expression: {error}")
    logs, others = tuple(given.values.get("logfile", [])), not given.has("single-node")
    wanted = report.Wanted(begin, end, logs, secrets, others)
    with tempfile.TemporaryDirectory(prefix="crm-report-") as place:
        folder = Path(place) / destination.name
        problems = report.gather(connect(), folder, wanted)
        result = _kept(folder, destination, as_directory=given.has("as-directory"))
    for problem in problems:
        print(f"{NAME}: not in the report: {problem}", file=sys.stderr)
    print(f"Collected results are available in {result}")
    return exits.OK


def _moment(text: str | None, now: float) -> float:
    """Return the Unix time that a text describes. It is read as local time unless it names a time zone."""
    words = (text or "").strip()
    said = past(words, now)
    if said is not None:
        return said
    found = parse_date(words, int(now))
    if found is None:
        usage(f"{words!r} is no date and time, expected YYYY-M-D H:M:S")
    return found


def _kept(folder: Path, destination: Path, *, as_directory: bool) -> Path:
    result = destination if as_directory else destination.with_name(f"{destination.name}.tar.bz2")
    if result.exists():
        raise Failure(f"{result} exists already", exits.CANTCREAT)
    try:
        if as_directory:
            shutil.copytree(folder, result)
        else:
            with tarfile.open(result, "x:bz2") as archive:
                archive.add(folder, folder.name)
            result.chmod(0o600)
    except OSError as error:
        raise Failure(f"cannot write {result}: {error.strerror}", exits.CANTCREAT) from None
    return result.absolute()


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
