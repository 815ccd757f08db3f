"""Redis and Valkey: the snapshot that the server sends to a new replica."""

import signal
from collections.abc import Collection, Iterable, Sequence
from functools import cached_property, partial
from pathlib import Path
from typing import Final

from agents.backup.kinds.database import Database, inside
from agents.common.linux import presence
from agents.databases.setup import redis
from agents.runner.host import StepError

_AGENT: Final = "/usr/lib/ocf/resource.d/heartbeat/redis"
_CONFIG: Final = "/etc/redis/redis.conf"
_RUN: Final = "/var/run/redis"
"""Both are defaults of ocf:heartbeat:redis."""


class Redis(Database):
    @property
    def _config(self) -> Path:
        return Path(self.subject.parameters.get("config") or _CONFIG)

    @cached_property
    def _settings(self) -> dict[str, str]:
        return redis.settings(self._config)

    @property
    def user(self) -> str:
        return self.subject.parameters.get("user") or "redis"

    @property
    def _data(self) -> Path:
        if not (folder := Path(self._settings.get("dir", "."))).is_absolute() or len(folder.resolve().parts) < 3:
            raise StepError(
                f"{self._config} has no folder of its own for the data; expected one such as /var/lib/redis"
            )
        return folder.resolve()

    @property
    def _snapshot(self) -> str:
        return self._settings.get("dbfilename", "dump.rdb")

    @property
    def _log(self) -> str:
        return self._settings.get("appendfilename", "appendonly.aof")

    @property
    def _logs(self) -> str:
        return self._settings.get("appenddirname", "appendonlydir")

    def list_folders(self) -> list[str]:
        return [str(self._data)]

    def list_programs(self) -> list[str]:
        given = self.subject.parameters
        return [given.get("bin") or "redis-server", given.get("client_bin") or "redis-cli", _AGENT]

    def list_settings(self) -> list[str]:
        return [str(self._config.parent if len(self._config.parts) > 3 else self._config)]

    def list_user_files(self, tree: Path) -> Iterable[Path]:
        data = inside(tree, self._data)
        logs = presence.glob(data / self._logs, "*.base.*")
        return list(logs) or list(filter(presence.exists, [data / self._snapshot]))

    def dump(self, tree: Path) -> None:
        given, password = self.subject.parameters, self._settings.get("requirepass")
        socket = Path(given.get("rundir") or _RUN, given.get("socket_name") or "redis.sock")
        server = ("-s", socket) if presence.exists(socket) else ("-p", self._settings.get("port", "6379"))
        words = self.list_programs()[1], *server, "--rdb", inside(tree, self._data) / self._snapshot
        self.run(*words, variables={"REDISCLI_AUTH": password} if password else {}, into=tree)

    def check(self, tree: Path, changed: Collection[str]) -> str:
        server, client, _ = self.list_programs()
        self.make_ready(tree)
        self.confine(tree)
        names = "--dbfilename", self._snapshot, "--appendfilename", self._log, "--databases", self._databases
        logs = ("--appenddirname", self._logs) if "appenddirname" in self._settings else ()
        with self.private_folder() as folder:
            quiet = "--port", "0", "--unixsocket", folder / "socket", "--save", ""
            data = "--dir", inside(tree, self._data), "--appendonly", self._settings.get("appendonly", "no")
            ask = partial(self.run, client, "-s", folder / "socket", "info")
            words = server, *quiet, *data, *names, *logs
            with self.serving(tree, words, lambda: "loading:0" in ask("persistence").split(), signal.SIGKILL):
                counts = [each.partition("keys=")[2].partition(",")[0] for each in ask("keyspace").split()]
        return f"{sum(int(each) for each in counts if each)} keys were loaded"

    @property
    def _databases(self) -> str:
        return self._settings.get("databases", "16")

    def make_ready(self, tree: Path) -> Sequence[str]:
        """With `appendonly`, a server ignores its snapshot. But a snapshot is a valid beginning of its log."""
        data = inside(tree, self._data)
        has_log = presence.exists(data / self._log) or presence.exists(data / self._logs)
        if self._settings.get("appendonly") == "yes" and not has_log and presence.exists(data / self._snapshot):
            (data / self._snapshot).rename(data / self._log)
        return ()
