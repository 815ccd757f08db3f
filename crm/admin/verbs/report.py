"""Collect everything that support needs in one folder.

A report has the cluster's state, configuration, decisions, events and logs of a period.

Theory of operation. First the daemon is asked for its data. Its events are those of all members. Then the files of this
node follow: logs, inputs of decisions, the configuration. The daemon fetches the same files from the other members
(`crm.daemon.methods.report`), where this module runs as a program. They are in `nodes/NAME`.

Everything that cannot be read is left out and named in `problems.txt`, because a report is most important when
something is broken. Secrets are hidden before they leave their node (`crm.admin.verbs.secrecy`). The decisions are read
before the logs, because a log may quote a password that only an earlier configuration has. Keys are never read.
"""

import base64
import bz2
import contextlib
import html
import io
import json
import os
import platform
import re
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Final
lazy from importlib.metadata import version

from lxml import etree

from agents.common import known_agents, secrecy
from agents.common.foreign_text import printable
from agents.common.ipc.errors import ApiError
from agents.common.process import programs
from agents.runner.paths import AgentPaths
from agents.runner.systemd import variables
from agents.runner.systemd.units import unit_name
from crm.admin.verbs import overview
from crm.admin.verbs.report_secrets import ReportSecrets
from crm.admin.verbs.secrets import referred_to, value_of
from crm.admin.verbs.target import Target, query, read
from crm.api.client import DEFAULT_RUN_DIR
from crm.api.status_answer import StatusAnswer
from crm.cib import claims, xml
from crm.cib.settings import Reader

SECRET: Final = r"passw\w*"
"""Default pattern for further names of secrets. Members of earlier versions hide nothing else."""
LOG_BYTES: Final = 64 << 20
"""Maximum number of bytes from the end of each log."""
DATABASE_LOG_BYTES: Final = 2 << 20
"""The same for the log of a database. A member has less than a minute to hide the secrets in all its files."""
UNIT_LINES: Final = 500
"""Maximum number of lines from the journal of each unit that the cluster runs. The newest come first."""
_DATABASE_LOGS: Final = (
    (known_agents.POSTGRESQL, "/var/log/postgresql/vigil-{}.log"),
    (known_agents.MARIADB, "/var/log/mysql/vigil-{}.log"),
)
"""The agents' defaults for `logfile`."""
_WORD: Final = re.compile(r'(?<![\w.-])([\w.-]+)(?=[ \t]*=|")')
"""Word that may be the name of a setting."""


@dataclass(slots=True)
class Wanted:
    """Period and options of a report.

    Times are epoch seconds. `logs`: additional files. `secrets`: regular expressions for names of secret parameters.
    """

    begin_s: float
    end_s: float
    logs: tuple[str, ...] = ()
    secrets: tuple[str, ...] = (SECRET,)
    others: bool = True
    """True if the files of the other members are wanted, too."""


@dataclass(slots=True)
class _Report:
    folder: Path
    wanted: Wanted
    problems: list[str] = field(default_factory=list)
    secrets: ReportSecrets = field(init=False)

    def __post_init__(self) -> None:
        self.secrets = ReportSecrets(also=self._is_named)

    def _is_named(self, name: str) -> bool:
        return any(re.fullmatch(pattern, name, re.IGNORECASE) for pattern in self.wanted.secrets)

    def masked(self, text: str) -> str:
        """Return the text of a file without secrets. A CIB and JSON stay valid, whatever the secrets look like."""
        with contextlib.suppress(ValueError, xml.CibSyntaxError):
            if text.startswith("{"):
                return json.dumps(self._masked_json(json.loads(text)), indent=1, ensure_ascii=False)
            if text.lstrip().startswith("<"):
                cib = xml.parse(text)
                self.secrets.learn(cib)
                hidden = self.secrets.hidden(cib)
                for comment in hidden.iter(etree.Comment):
                    comment.text = self.secrets.text(comment.text or "")
                return xml.to_text(hidden)
        further = () if self.wanted.secrets == (SECRET,) else filter(self._is_named, set(_WORD.findall(text)))
        values = self.secrets.values
        quoted = {form for value in values for form in (json.dumps(value)[1:-1], html.escape(value))}
        return secrecy.covered(text, values | quoted, self.secrets.names.union(further))

    def _masked_json(self, value: object) -> object:
        if isinstance(value, dict):
            return {key: self._masked_json(each) for key, each in value.items()}
        if isinstance(value, list):
            return [self._masked_json(each) for each in value]
        return self.secrets.text(value) if isinstance(value, str) else value

    def copy(self, source: Path, kept: Path) -> None:
        """Write a file without its secrets, or note why it is missing. Decisions are compressed."""
        packed = source.suffix == ".bz2"
        try:
            data = bz2.decompress(source.read_bytes()) if packed else source.read_bytes()
        except (OSError, ValueError, EOFError) as error:
            self.problems.append(f"{source}: {error}")
            return
        data = self.masked(data.decode("utf-8", "replace")).encode("utf-8", "replace")
        kept.parent.mkdir(parents=True, exist_ok=True)
        kept.write_bytes(bz2.compress(data) if packed else data)

    def put(self, name: str, make: Callable[[], str]) -> None:
        """Write a file, or note why it is missing."""
        try:
            text = make()
        except (ApiError, OSError, ValueError, subprocess.SubprocessError) as error:
            self.problems.append(f"{name}: {error}")
            return
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(self.masked(text), encoding="utf-8", errors="replace")


def gather(target: Target, folder: Path, wanted: Wanted) -> list[str]:
    """Write the report into a folder. Return a sentence for each part that is missing."""
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    report = _Report(folder, wanted)
    report.put("description.txt", lambda: _description(wanted))
    report.put("cib.xml", lambda: query(target) or "")
    _learn_stashed(target, report)
    _files_of_this_node(report)
    report.put("crm_mon.txt", lambda: "\n".join(overview.lines(target, overview.view(in_detail=True, operations=True))))
    for name, method, parameters in (
        ("status.json", "status", {}),
        ("history.json", "cib.history", {}),
        ("quorum.json", "messaging.query", {"name": "quorum"}),
        ("links.json", "messaging.query", {"name": "links"}),
        ("metrics.txt", "metrics", {}),
        (
            "events.json",
            "events.query",
            {"since_ms": int(wanted.begin_s * 1000), "until_ms": int(wanted.end_s * 1000), "limit": 100_000},
        ),
    ):
        report.put(name, lambda method=method, parameters=parameters: _asked(target, method, parameters))  # type: ignore[misc]
    for name in _others(target) if wanted.others else ():
        _files_of(target, name, report)
    if report.problems:
        (folder / "problems.txt").write_text("\n".join([*report.problems, ""]), encoding="utf-8")
    return report.problems


def _learn_stashed(target: Target, report: _Report) -> None:
    """Learn the values that are kept outside the CIB. The logs of earlier versions and of services may have them."""
    with contextlib.suppress(ApiError):
        for resource, name in referred_to(read(target)):
            with contextlib.suppress(ApiError):
                report.secrets.values.add(value_of(target, resource, name))


def _others(target: Target) -> list[str]:
    """Return the names of the other members. Empty for a file, and if the daemon does not answer."""
    try:
        status = StatusAnswer.ask(target)
    except ApiError:
        return []
    nodes = status.nodes
    return [each.name for each in nodes if each.member and each.name != status.node]


def _files_of(target: Target, node: str, report: _Report) -> None:
    """Add the files of another member to the report."""
    wanted = report.wanted
    try:
        answer = target.call(
            "report.files",
            node=node,
            since_ms=int(wanted.begin_s * 1000),
            until_ms=int(wanted.end_s * 1000),
            secrets=list(wanted.secrets),
        )
        with tempfile.TemporaryDirectory(prefix="crm-report-") as place:
            with tarfile.open(fileobj=io.BytesIO(base64.b64decode(answer["archive"]))) as archive:
                unpack(archive, Path(place))
            # A member of an earlier version leaves secrets in its files.
            for path in sorted(filter(Path.is_file, Path(place).rglob("*"))):
                report.copy(path, report.folder / "nodes" / node / path.relative_to(place))
    except (ApiError, OSError, ValueError, KeyError, tarfile.TarError) as error:
        report.problems.append(f"the files of {node}: {error}")


def unpack(archive: tarfile.TarFile, folder: Path) -> None:
    """Write the regular files of an archive below a folder. Raise TarError if a name leads out of it."""
    archive.extractall(folder, filter(tarfile.TarInfo.isreg, archive), filter="data")


def _asked(target: Target, method: str, parameters: dict[str, Any]) -> str:
    answer = target.call(method, **parameters)
    if isinstance(answer, dict) and set(answer) == {"text"}:
        return str(answer["text"])
    return json.dumps(answer, indent=1, ensure_ascii=False)


def _description(wanted: Wanted) -> str:
    begin, end = (
        time.strftime("%Y-%m-%d %H:%M:%S %z", time.localtime(each)) for each in (wanted.begin_s, wanted.end_s)
    )
    system = f"{platform.platform()}\npython {platform.python_version()}\nload {os.getloadavg()}"
    return f"vigil {version('vigil')} on {platform.node()}\nfrom {begin}\nto   {end}\n{system}\n"


def _files_of_this_node(report: _Report) -> None:
    run_dir = Path(os.environ.get("VIGIL_RUN_DIR") or DEFAULT_RUN_DIR)
    try:
        resolved = json.loads((run_dir / "resolved.json").read_text(encoding="utf-8"))
        paths, source = resolved["paths"], resolved.get("source")
    except (OSError, ValueError, KeyError) as error:
        report.problems.append(f"the configuration of this node: {error}")
        paths, source = {}, None
    databases: dict[str, Path] = {}
    units: list[str] = []
    if state_dir := paths.get("state_dir"):
        with contextlib.suppress(OSError, xml.CibSyntaxError):  # The daemon may be down, and nobody else has asked it.
            cib = xml.parse(Path(state_dir, "cib", "cib.xml").read_bytes())
            report.secrets.learn(cib)
            databases, units = database_logs(cib), _units(cib)
        for path in _inputs(Path(state_dir), report.wanted):
            report.copy(path, report.folder / "decisions" / path.name)
    if source:
        report.put("vigil.toml", lambda: Path(str(source)).read_text(encoding="utf-8"))
    logs = [log for log in (paths.get("log_file"), *report.wanted.logs) if log]
    for log in logs:
        report.put(f"logs/{Path(log).name}", lambda log=log: _end_of(Path(log)))  # type: ignore[misc]
    if not paths.get("log_file"):
        report.put("logs/journal.txt", lambda: _journal(report.wanted))
    for unit in units:
        report.put(f"logs/units/{Path(unit).name}.txt", partial(_unit_journal, report.wanted, unit))
    for name, path in databases.items():
        if os.path.lexists(path):  # A node that never had a copy has no log.
            report.put(f"logs/{name}/{path.name}", partial(_database_log, path))
    for path in sorted(AgentPaths.from_environment().rsctmp.glob("*.errors")):  # What the agents' keepers print.
        report.put(f"logs/keepers/{path.name}", partial(_database_log, path))


def database_logs(cib: etree._Element) -> dict[str, Path]:
    """Return the log of each database of Vigil's agents, by the id of its primitive."""
    settings = Reader(cib)
    return {
        each.get("id", ""): Path(settings.parameter(each, "logfile").text or default.format(each.get("id")))
        for each in cib.iterfind("configuration/resources//primitive")
        for agent, default in _DATABASE_LOGS
        if claims.uses(settings, each, agent)
    }


def _units(cib: etree._Element) -> list[str]:
    """Return the units of the resources. The status refers to their journals when they fail."""
    found = map(Reader(cib).definition, cib.iterfind("configuration/resources//primitive"))
    return sorted({unit_name(each.get("type", "")) for each in found if each.get("class") == "systemd"})


def _database_log(path: Path) -> str:
    # The database's user owns the folder, and a link could lead to a file that only root may read.
    if path.is_symlink() or not path.is_file():
        raise ValueError(f"{path} is no regular file")
    return _end_of(path, DATABASE_LOG_BYTES)


def _inputs(state_dir: Path, wanted: Wanted) -> Iterator[Path]:
    """Yield the input files of the decisions in that period."""
    for path in sorted(state_dir.glob("**/pe-*.bz2")):
        if wanted.begin_s <= path.stat().st_mtime <= wanted.end_s + 60:
            yield path


def _end_of(path: Path, size: int = LOG_BYTES) -> str:
    with path.open("rb") as file:
        file.seek(max(0, path.stat().st_size - size))
        return _as_text(file.read())


def _journal(wanted: Wanted, unit: str = "vigild", *options: str) -> str:
    span = [f"--since=@{int(wanted.begin_s)}", f"--until=@{int(wanted.end_s) + 1}"]
    command = ["journalctl", "--no-pager", "-o", "short-iso-precise", "-u", unit, *span, *options]
    return _as_text(programs.run_raw(command, capture_output=True, check=True, limit_s=60).stdout)


def _unit_journal(wanted: Wanted, unit: str) -> str:
    shown = programs.run_raw(["systemctl", *variables.SHOW, unit], capture_output=True, check=True, limit_s=60).stdout
    values = map(printable, variables.find_secrets_in(shown.decode(errors="replace")))
    return secrecy.without_values(_journal(wanted, unit, "--reverse", f"--lines={UNIT_LINES}"), values)


def _as_text(log: bytes) -> str:
    """Return a log that a person can print in a terminal."""
    lines = log.decode("utf-8", "backslashreplace").split("\n")
    return "\n".join("\t".join(map(printable, line.split("\t"))) for line in lines)


def main() -> int:
    """Write the files of this node into an archive, for a report of another member.

    The arguments are the archive, the beginning and the end of the period in epoch seconds, and the patterns of
    secrets.
    """
    result, begin_s, end_s, *secrets = sys.argv[1:]
    with tempfile.TemporaryDirectory(prefix="crm-report-") as place:
        folder = Path(place)
        wanted = Wanted(float(begin_s), float(end_s), secrets=tuple(secrets))
        report = _Report(folder, wanted)
        report.put("description.txt", lambda: _description(wanted))
        _files_of_this_node(report)
        if report.problems:
            (folder / "problems.txt").write_text("\n".join([*report.problems, ""]), encoding="utf-8")
        with tarfile.open(result, "w:bz2") as archive:
            archive.add(folder, ".")
    return 0


if __name__ == "__main__":
    sys.exit(main())
