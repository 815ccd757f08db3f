"""PostgreSQL: a base backup with its WAL. The scratch server reads none of the site's settings."""

import signal
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import cached_property, partial
from pathlib import Path
from typing import Final

from agents.backup import trees
from agents.backup.kinds.database import Database, inside
from agents.common.linux import presence
from agents.databases.postgresql.data_folder import FIRST_NORMAL_OID, DataFolder
from agents.databases.postgresql.parameters import Parameters
from agents.keeper.account import Account
from agents.runner.host import StepError
from agents.storage.mirror.scope import is_within

_AUTOMATIC: Final = "postgresql.auto.conf"
_QUIET: Final = """\
listen_addresses = ''
archive_mode = off
max_wal_senders = 0
max_replication_slots = 0
max_logical_replication_workers = 0
max_prepared_transactions = 1000
autovacuum = off
fsync = off
shared_buffers = 32MB
"""
_OPTIONS: Final = {"PGOPTIONS": "-c statement_timeout=0 -c default_transaction_read_only=on -c search_path="}
_DATABASES: Final = "select encode(convert_to(datname, 'UTF8'), 'hex') from pg_database where datallowconn"
_READ_ALL: Final = """do $$ declare name regclass; begin
for name in select c.oid from pg_class c join pg_am a on a.oid = c.relam
    where a.amname = 'heap' and c.relispopulated and c.relpersistence = 'p' and c.relkind in ('r', 'm')
loop execute 'select count(*) from only ' || name; end loop; end $$"""


class PostgreSQL(Database):
    @cached_property
    def _given(self) -> Parameters:
        self.give_parameters()
        return Parameters()

    @property
    def user(self) -> str:
        return self._given.user

    @property
    def _data(self) -> Path:
        return self._given.pgdata.resolve()

    @property
    def _folder(self) -> DataFolder:
        return DataFolder(self._given, Account(self.user))

    def _program(self, name: str) -> Path:
        return self._given.programs_dir / name

    def list_folders(self) -> list[str]:
        found = list(dict.fromkeys(map(str, self._folder.places())))
        return [each for each in found if not any(is_within(each, top) for top in found if top != each)]

    def list_programs(self) -> list[str]:
        return [str(self._program(each)) for each in ("postgres", "pg_basebackup")]

    def list_settings(self) -> list[str]:
        config = self._given.config_path
        return [] if config.is_relative_to(self._given.pgdata) else [str(config.parent)]

    def list_user_files(self, tree: Path) -> Iterable[Path]:
        tops = (inside(tree, each) for each in self._folder.linked("pg_tblspc/*"))
        files = [*presence.glob(inside(tree, self._data), "base/*/*")]
        files += (each for top in tops for each in presence.glob(top, "*/*/*"))
        return [each for each in files if (stem := each.name.partition(".")[0]).isdecimal() and _is_own(int(stem))]

    def dump(self, tree: Path) -> None:
        given, data = self._given, inside(tree, self._data)
        moved = {each: str(inside(tree, each)) for each in self._folder.linked("pg_tblspc/*")}
        options = [f"--tablespace-mapping={_escape(old)}={_escape(new)}" for old, new in moved.items()]
        if (wal := self._folder.outer_wal()) and not is_within(wal, str(self._data)):
            options.append(f"--waldir={inside(tree, wal)}")
        server = f"--host={given.socket_dir}", f"--port={given.port}", f"--username={self.user}", "--no-password"
        how = "--wal-method=stream", "--checkpoint=fast", "--no-sync"
        self.run(self._program("pg_basebackup"), *server, f"--pgdata={data}", *how, *options, into=tree)
        for link in filter(presence.is_symlink, (data / "pg_wal", *presence.glob(data, "pg_tblspc/*"))):
            trees.relink(str(link), str(link.readlink()).removeprefix(str(tree)))

    def check(self, tree: Path, changed: Collection[str]) -> str:
        with self._opened(tree) as folder:
            names = self._list_databases(folder)
            for each in names:
                self._ask(folder, _READ_ALL, each)
        return f"all tables of {len(names)} databases can be read"

    def export(self, tree: Path, database: str, file: Path) -> None:
        with self._opened(tree) as folder:
            if database not in (names := self._list_databases(folder)):
                raise StepError(f"the backup has no database {database}; it has {', '.join(names)}")
            with file.open("xb") as output:
                words = self._program("pg_dump"), *self._login(folder, database)
                self.run(*words, variables=_OPTIONS, stdout=output, into=file.parent)

    def make_ready(self, tree: Path) -> Sequence[str]:
        data = inside(tree, self._data)
        (data / "postmaster.pid").unlink(missing_ok=True)
        if presence.exists(data / "backup_label") and not presence.is_symlink(data / _AUTOMATIC):
            # A site's restore_command would replay its archive, with the mistake. The keeper removes this line.
            with (data / _AUTOMATIC).open("a", encoding="utf-8") as file:
                file.write("\nrecovery_target = 'immediate'\n")
        return ()

    @contextmanager
    def _opened(self, tree: Path) -> Iterator[Path]:
        data = inside(tree, self._data)
        self.confine(tree)
        if presence.exists(data / "backup_label"):
            with self.admitted(tree.parent):
                self.run(self._program("pg_verifybackup"), "--quiet", data)
        slots = presence.glob(data, "pg_replslot/*")
        for each in (data / _AUTOMATIC, data / "postmaster.pid", *presence.glob(data, "*.signal"), *slots):
            trees.delete(str(each))
        with self.private_folder() as folder:
            for name, text in (("config", _QUIET), ("hba", "local all all trust\n"), ("ident", "")):
                self.write_private(folder / name, text)
            files = (f"--{each}_file={folder / each}" for each in ("config", "hba", "ident"))
            words = self._program("postgres"), "-D", data, "-k", folder, *files
            with self.serving(tree, words, partial(self._ask, folder, "select 1"), signal.SIGQUIT):
                yield folder

    def _list_databases(self, folder: Path) -> list[str]:
        return [bytes.fromhex(each).decode() for each in self._ask(folder, _DATABASES).split()]

    def _ask(self, folder: Path, query: str, database: str = "postgres") -> str:
        words = "--no-psqlrc", "--no-align", "--tuples-only", f"--command={query}"
        return self.run(self._program("psql"), *self._login(folder, database), *words, variables=_OPTIONS)

    def _login(self, folder: Path, database: str) -> tuple[str, ...]:
        name = database.replace("\\", "\\\\").replace("'", "\\'")
        return f"--host={folder}", "--port=5432", f"--username={self.user}", f"--dbname=dbname='{name}'"


def _is_own(number: int) -> bool:
    return number >= FIRST_NORMAL_OID


def _escape(path: str) -> str:
    return path.replace("=", "\\=")
