"""MariaDB: a prepared copy by mariadb-backup. The scratch server gets only the settings that its files depend on."""

import re
import signal
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import cached_property, partial
from pathlib import Path
from typing import Final

from agents.backup.kinds.database import Database, inside
from agents.common.linux import presence
from agents.databases.mariadb import foreign_files
from agents.databases.mariadb.data_folder import DataFolder
from agents.databases.mariadb.options import Options
from agents.databases.mariadb.parameters import Parameters
from agents.databases.mariadb.session import KEEPER
from agents.keeper import set_aside
from agents.runner.host import StepError

_READER: Final = "vigil_reader"
_LOGIN: Final = f"CREATE OR REPLACE USER {_READER}@localhost;\nGRANT ALL ON *.* TO {_READER}@localhost;\n"
_OF_FILES: Final = re.compile(
    r"\w+_key_management.*|plugin_(dir|load|load_add|maturity)|lower_case_table_names|aria_block_size|provider_\w+"
    r"|innodb_(page_size|data_file_path|undo_tablespaces|encrypt_\w+)"
)
_QUIET: Final = (
    *("--skip-networking", "--skip-slave-start", "--skip-log-bin", "--event-scheduler=OFF", "--skip-name-resolve"),
    *("--innodb-buffer-pool-size=64M", "--innodb-log-file-size=16M", "--innodb-buffer-pool-load-at-startup=0"),
)
_OF_THE_SYSTEM: Final = ("mysql", "performance_schema", "sys", set_aside.INSIDE)


class MariaDB(Database):
    @cached_property
    def _given(self) -> Parameters:
        self.give_parameters()
        return Parameters()

    @cached_property
    def _options(self) -> Options:
        return Options(self._given.config, self._given.bindir)

    @property
    def user(self) -> str:
        return self._given.user

    @property
    def _data(self) -> Path:
        return self._given.datadir.resolve()

    def list_folders(self) -> list[str]:
        return [str(self._data)]

    def list_programs(self) -> list[str]:
        return [self._options.program(each) for each in ("mariadbd", "mariadb-install-db", "mariadb-backup")]

    def list_settings(self) -> list[str]:
        keys = self._options.values.get("file_key_management_filename", "")
        named = ("/etc/mysql", "/etc/my.cnf", "/etc/my.cnf.d", self._given.config, keys)
        return [each for each in named if each.startswith("/") and presence.exists(each)]

    def list_user_files(self, tree: Path) -> Iterable[Path]:
        return [
            each for each in presence.glob(inside(tree, self._data), "*/*") if each.parent.name not in _OF_THE_SYSTEM
        ]

    def dump(self, tree: Path) -> None:
        life, data, tool = (
            DataFolder(self._given).life,
            inside(tree, self._data),
            self._options.program("mariadb-backup"),
        )
        with self.private_folder() as folder:
            login = f"[client]\nuser={KEEPER}\npassword={life.password}\nsocket={life.socket}\n"
            self.write_private(folder / "login", login)
            places = f"--datadir={self._data}", f"--target-dir={data}", f"--databases-exclude={set_aside.INSIDE}"
            self.run(tool, f"--defaults-file={folder / 'login'}", "--backup", *places, into=tree)
        self.run(tool, f"--defaults-file={data / 'backup-my.cnf'}", "--prepare", f"--target-dir={data}", into=tree)

    def check(self, tree: Path, changed: Collection[str]) -> str:
        with self._opened(tree) as login:
            said = self.run(self._options.program("mariadb-check"), *login, "--all-databases", "--quick").splitlines()
        if damaged := [each for each in said if re.match(r"(?i)error\s*:.*(corrupt|in engine|tablespace)", each)]:
            raise StepError(f"a restored table is damaged: {damaged[0]}")
        return f"{sum(each.endswith(' OK') for each in said)} tables have passed their check"

    def export(self, tree: Path, database: str, file: Path) -> None:
        with self._opened(tree) as login:
            if database not in (names := self._ask(login, "SHOW DATABASES").splitlines()):
                raise StepError(f"the backup has no database {database}; it has {', '.join(names)}")
            with file.open("xb") as output:
                words = self._options.program("mariadb-dump"), *login, "--routines", "--events", "--", database
                self.run(*words, stdout=output, into=file.parent)

    def make_ready(self, tree: Path) -> Sequence[str]:
        """Let the keeper see that these are other data. Certificates and exports in the data folder stay."""
        for name in ("vigil-stamp", self._given.pid_file.name):
            (inside(tree, self._data) / name).unlink(missing_ok=True)
        own = foreign_files.of_database(self._data, self._options.values.get("innodb_data_file_path", ""))
        foreign = (each for each in set_aside.content(self._data) if each not in own)
        return [str(each) for each in foreign if not presence.exists(inside(tree, each))]

    @contextmanager
    def _opened(self, tree: Path) -> Iterator[tuple[str, ...]]:
        data, values = inside(tree, self._data), self._options.values
        self.confine(tree)
        for each in presence.glob(data, "*/*.isl"):  # It names a file of the real database.
            each.unlink()
        with self.private_folder() as folder:
            lines = (
                f"loose_{name}{value and f'={value}'}\n" for name, value in values.items() if _OF_FILES.fullmatch(name)
            )
            self.write_private(folder / "options", "[mysqld]\n" + "".join(lines))
            self.write_private(folder / "login", _LOGIN)
            socket = f"--socket={folder / 'socket'}"
            places = f"--datadir={data}", f"--tmpdir={folder}", f"--pid-file={folder / 'pid'}", socket
            files = f"--defaults-file={folder / 'options'}", f"--init-file={folder / 'login'}"
            words = self._options.program("mariadbd"), *files, *places, *_QUIET
            login = "--no-defaults", socket, f"--user={_READER}"
            with self.serving(tree, words, partial(self._ask, login, "SELECT 1"), signal.SIGKILL):
                yield login

    def _ask(self, login: Sequence[str], query: str) -> str:
        return self.run(self._options.program("mariadb"), *login, "--batch", "--raw", "-N", f"--execute={query}")
