"""Writes the agent's part of the server's configuration: postgresql.auto.conf, pg_hba.conf and the password file.

PostgreSQL reads postgresql.auto.conf last, so no other file overrides these settings. All other lines stay as they are.
"""

import ipaddress
import re
import shutil
import zlib
from collections.abc import Collection, Iterable, Mapping
from functools import lru_cache
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.databases.postgresql.parameters import Parameters
from agents.databases.postgresql.promotion_origin import TARGETS
from agents.keeper.files import read, write
from agents.keeper.rules import WaitFor

LIST: Final = "synchronous_standby_names"
AWAITED_SLOTS: Final = "synchronized_standby_slots"
SLOT_PREFIX: Final = "vigil_"
REWIND_WAL_MB: Final = 128
"""WAL that each node keeps. pg_rewind reads it back to the last checkpoint before the fork."""
SETTLED_S: Final = 1.0
"""Age from which pg_hba.conf is taken as complete. Another program may still write a younger one."""
_OURS: Final = "  # written by ocf:vigil:PostgreSQL"


def is_ours(line: str) -> bool:
    """Return whether the agent has written a line of pg_hba.conf."""
    return line.endswith(_OURS)


class Settings:
    def __init__(self, given: Parameters) -> None:
        self._given = given
        self._file = given.pgdata / "postgresql.auto.conf"
        self._passwords = given.notes_dir / "pgpass"
        self._admitted: tuple[str, list[str]] | None = None
        """A text of pg_hba.conf that is right for these addresses."""

    def prepare(self, listen: str) -> None:
        """Write the settings that a server needs in both roles."""
        given = self._given
        slot_mb = given.max_slot_mb or shutil.disk_usage(given.pgdata / "pg_wal").free // 4 >> 20
        self.change(
            {
                "listen_addresses": listen,
                "port": str(given.port),
                "unix_socket_directories": str(given.socket_dir),
                "hot_standby": "on",
                "wal_log_hints": "on",
                "full_page_writes": "on",
                "synchronous_commit": "remote_apply" if self.value("synchronous_commit") == "remote_apply" else "on",
                "max_slot_wal_keep_size": f"{slot_mb}MB",
                "wal_keep_size": self.value("wal_keep_size") or f"{min(REWIND_WAL_MB, slot_mb)}MB",
                "wal_retrieve_retry_interval": "1s",
                "primary_slot_name": slot_of(given.node),
                "primary_conninfo": "",
            },
            (AWAITED_SLOTS,),
        )

    def wait_for(self, names: tuple[str, ...], slack: int = 0) -> None:
        self.change({LIST: list_text(names, slack), "primary_conninfo": ""})

    def forget_targets(self) -> None:
        """Remove what a restore has left, so that no copy and no backup inherits it."""
        self.change({}, (*TARGETS, *(f"recovery_target_{name}" for name in ("action", "inclusive", "timeline"))))

    def has_target(self) -> bool:
        """Return whether a person has set a recovery target since the last start."""
        return bool(re.search(rf"(?mi)^[ \t]*({'|'.join(TARGETS)})[ \t=]+'?[^'\s=]", read(self._file)))

    def value(self, name: str) -> str:
        found = re.findall(rf"(?m)^{name} = '(.*)'$", read(self._file))
        return str(found[-1]) if found else ""

    def written(self, values: Mapping[str, str]) -> set[str]:
        """Return the names of the settings that the file already has with these values."""
        lines = read(self._file).splitlines()
        return {name for name, value in values.items() if _line(name, value) in lines}

    def waited(self) -> WaitFor:
        """Return the standbys for which each commit waits. A list that somebody else has written guarantees none."""
        text = self.value(LIST)
        names = tuple(re.findall('"([^"]*)"', text))
        ours = (WaitFor(names, slack) for slack in range(len(names) or 1) if text == list_text(names, slack))
        return next(ours, WaitFor((text.join("()"),)))

    def change(self, values: Mapping[str, str], removed: Collection[str] = ()) -> bool:
        """Write settings. Return whether the file has changed."""
        wanted = _changed(read(self._file), tuple(values.items()), frozenset(removed))
        return wanted is not None and _write_lines(self._file, wanted)

    def admit(self, hba: Path, addresses: Iterable[str], *, has_tls: bool = True) -> bool:
        """Let the nodes and the clients log in. Return whether the file has changed. `has_tls`: of the server.

        The first line that matches decides. So those for clients come last, and the administrator's own outrank them.
        """
        found = read(hba), sorted(addresses)
        if found == self._admitted:
            return False
        role = f'"{self._given.replication_user}"'
        kind = "hostssl" if self._given.tls and has_tls else "host"
        nodes = [_rule(kind, "replication,postgres", role, each) for each in found[1]]
        clients = [_rule("host", "all", "all", each) for each in self._given.clients.split()]
        lines = found[0].splitlines()
        keeper = [line for line in lines if line == self._keeper_rule]
        own = [line for line in lines if not is_ours(line)]
        wanted = [*keeper, *nodes, *own, *clients]
        self._admitted = "".join(f"{line}\n" for line in wanted), found[1]
        return _write_lines(hba, wanted)

    def admit_keeper(self, hba: Path) -> bool:
        """Let the owner of the data log in on the socket. Return whether the file has changed."""
        others = (line for line in read(hba).splitlines() if line != self._keeper_rule)
        return _write_lines(hba, [self._keeper_rule, *others])

    @property
    def _keeper_rule(self) -> str:
        return f'local postgres "{self._given.user}" peer{_OURS}'

    def write_password(self) -> None:
        escaped = re.sub(r"[\\:]", r"\\\g<0>", self._given.password)
        _write_lines(self._passwords, [f"*:*:*:{self._given.replication_user}:{escaped}"])
        self._passwords.chmod(0o600)

    def connection(self, address: str, **more: str) -> str:
        """Return the connection string for a primary. It names the password file, and does not have the password."""
        given = self._given
        fields = {"host": address, "port": given.port, "user": given.replication_user, "passfile": self._passwords}
        # Without these, a connection to a machine that has lost its power lasts for hours.
        limits = {"connect_timeout": 5, "keepalives_idle": 4, "keepalives_interval": 2, "keepalives_count": 4}
        pairs = {**fields, "dbname": "postgres", **limits, **more}.items()
        return " ".join(name + "=" + re.sub(r"[\\' ]", r"\\\g<0>", str(value)) for name, value in pairs)


def without(lines: Iterable[str], names: Collection[str]) -> list[str]:
    """Return the lines of a configuration that set none of these."""
    return [line for line in lines if re.split(r"[\s=]", line.strip().lower())[0] not in names]


@lru_cache(maxsize=4)
def _changed(text: str, values: tuple[tuple[str, str], ...], removed: frozenset[str]) -> tuple[str, ...] | None:
    """Return the lines of a configuration with these settings; None if it has them. Each round asks the same."""
    lines = text.splitlines()
    wanted = (*without(lines, removed.union(name for name, _ in values)), *(_line(*each) for each in values))
    return None if sorted(wanted) == sorted(lines) else wanted


def is_settled(path: Path, now_s: float) -> bool:
    return presence.exists(path) and abs(now_s - path.stat().st_mtime) >= SETTLED_S


def list_text(names: tuple[str, ...], slack: int = 0) -> str:
    quoted = ", ".join(f'"{name}"' for name in names)
    return f"{'ANY' if slack else 'FIRST'} {len(names) - slack} ({quoted})" if names else ""


def slot_of(node: str) -> str:
    """Return the name of a node's replication slot. It may have 63 lower-case letters, digits and underscores."""
    plain = re.sub("[^a-z0-9]", "_", node)[:40]
    return SLOT_PREFIX + (plain if plain == node else f"{plain}_{zlib.crc32(node.encode()):08x}")


def _line(name: str, value: str) -> str:
    escaped = value.replace("\\", "\\\\").replace("'", "''").replace("\n", "\\n")
    return f"{name} = '{escaped}'"


def _rule(kind: str, databases: str, role: str, address: str) -> str:
    network = ipaddress.ip_interface(address.partition("%")[0]).network
    return f"{kind} {databases} {role} {network} scram-sha-256{_OURS}"


def _write_lines(path: Path, lines: Iterable[str]) -> bool:
    text = "".join(f"{line}\n" for line in lines)
    if changed := text != read(path):
        write(path, text)
    return changed
