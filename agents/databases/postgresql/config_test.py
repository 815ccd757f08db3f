"""Tries settings with a real postmaster, before they reach the server.

Theory of operation. `postgres -C` only parses. A start also compares the limits, loads libraries and certificates, and
takes its memory. So a second postmaster starts on a scratch folder that has the control file and the configuration, but
no data and no port. It writes postmaster.opts when all that has worked, and then ends for lack of WAL.
"""

import os
import re
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.common.process.tool_errors import first_error
from agents.databases.postgresql.parameters import Parameters
from agents.databases.postgresql.settings import without
from agents.keeper.account import Account
from agents.keeper.files import entries, read

LIMIT_S: Final = 10.0
"""A trial that takes longer proves nothing."""
_AUTOMATIC: Final = "postgresql.auto.conf"
_PLUGINS: Final = "$libdir/plugins/"

Trial = Callable[[Mapping[str, str]], str]
"""Returns why a server does not start with these settings; empty if it does."""


def sift(wanted: Mapping[str, str], objection: Trial, syntax: Trial) -> dict[str, str]:
    """Return the settings that have to be left out, each with the reason.

    If even no setting lets a trial succeed, the cause is elsewhere. Then only their `syntax` counts.
    """
    if not wanted or not objection(wanted):
        return {}
    judge = syntax if objection({}) else objection
    accepted: dict[str, str] = {}

    def admit(names: list[str]) -> dict[str, str]:
        """Accept what works, and return the rest. Halving saves trials, and each holds up the keeper."""
        values = {name: wanted[name] for name in names}
        if not (reason := judge(accepted | values)):
            accepted.update(values)
            return {}
        half = len(names) // 2
        return admit(names[:half]) | admit(names[half:]) if half else {names[0]: reason}

    names = list(wanted)
    # One setting may need another that comes later.
    while (rejected := admit(names)) and len(rejected) < len(names):
        names = list(rejected)
    return rejected


def objection(given: Parameters, account: Account, values: Mapping[str, str], removed: Collection[str] = ()) -> str:
    """Return why a server would not start with its files and these values; empty if it would.

    `removed`: the settings to leave out of postgresql.auto.conf.
    """
    if libraries := per_session(values):
        loaded = {"shared_preload_libraries": libraries}
        if reason := objection(given, account, loaded, removed):
            return reason
    with tempfile.TemporaryDirectory(prefix="vigil-trial-") as name:
        scratch = Path(name)
        _furnish(scratch, given.pgdata, removed)
        own = {"config_file": given.config_path, "data_directory": scratch, "external_pid_file": scratch / "pid"}
        quiet = {"listen_addresses": "", "unix_socket_directories": scratch, "logging_collector": "off"}
        settings = {**values, **own, **quiet, "log_destination": "stderr", "lc_messages": "C", "log_line_prefix": ""}
        options = (word for each, value in settings.items() for word in ("-c", f"{each}={value}"))
        with (scratch / "output").open("wb") as output:
            process = account.spawn((given.programs_dir / "postgres", "-D", scratch, *options), output, detached=True)
        try:
            process.wait(LIMIT_S)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            return ""
        if presence.exists(scratch / "postmaster.opts"):
            return ""
        reason = first_error(read(scratch / "output").splitlines())
        return re.sub(r"^(FATAL|postgres): +", "", reason) or f"postgres has ended with {process.returncode}"


def per_session(values: Mapping[str, str]) -> str:
    """Return the libraries that each login loads. A start does not, and a missing one would refuse every client."""
    # PostgreSQL takes those of local_preload_libraries only from this folder.
    names = (each.strip(' "') for each in values.get("local_preload_libraries", "").split(","))
    local = (f'"{_PLUGINS}{each.removeprefix(_PLUGINS)}"' for each in names if each)
    return ",".join(filter(None, (values.get("session_preload_libraries"), *local)))


def _furnish(scratch: Path, data: Path, removed: Collection[str]) -> None:
    """Give a folder what a postmaster reads of the data. Settings can name certificates there."""
    (scratch / "global").mkdir()
    shutil.copyfile(data / "global/pg_control", scratch / "global/pg_control")
    lines = without(read(data / _AUTOMATIC).splitlines(), removed)
    (scratch / _AUTOMATIC).write_text("\n".join(lines) + "\n", encoding="utf-8", errors="surrogateescape")
    for each in entries(data):
        if each.name == "PG_VERSION" or each.suffix in (".crt", ".key", ".pem", ".crl"):
            (scratch / each.name).symlink_to(each)
        elif each.name.startswith("pg_") and each.name != "pg_wal" and presence.is_dir(each):
            (scratch / each.name).mkdir()
