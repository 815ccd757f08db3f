"""Keeps the role with which the standbys log in at their primary. It belongs to the agent, so a change is set back."""

import base64
import hashlib
import hmac
import os
from typing import Final

from agents.databases.postgresql.server import Server
from agents.databases.postgresql.wire import SqlError

_SCRAM_ITERATIONS: Final = 4096
_FOR_REWIND: Final = (
    "pg_ls_dir(text, boolean, boolean)",
    "pg_stat_file(text, boolean)",
    "pg_read_binary_file(text)",
    "pg_read_binary_file(text, bigint, bigint, boolean)",
)
"""The functions that pg_rewind needs without a superuser, according to its manual."""
_MAY_REWIND: Final = ", ".join(f"has_function_privilege(oid, '{each}', 'EXECUTE')" for each in _FOR_REWIND)
_LOOK: Final = f"""SELECT rolpassword, rolcanlogin, rolreplication, rolconnlimit, rolvaliduntil, {_MAY_REWIND},
    has_database_privilege(oid, 'postgres', 'CONNECT'), pg_has_role(oid, 'pg_read_all_stats', 'USAGE')
    FROM pg_authid WHERE rolname = '{{}}'"""
_LOCK_WAIT_MS: Final = 200
"""A repair waits only so long for a person's open transaction, because the round has to go on."""


class ReplicationRole:
    """One term as the primary. `_expected`: the role as the keeper has last left it."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._name = server.given.replication_user
        self._expected: list[list[str]] | None = None
        self.is_sound = True

    def create(self) -> None:
        self._write(self._look(), "")

    def repair(self) -> None:
        """Write the role again if somebody has changed it. After a refusal, `is_sound` is False."""
        found = self._look()
        if found == self._expected:
            self.is_sound = True
            return
        try:
            self._write(found, f"SET LOCAL lock_timeout = {_LOCK_WAIT_MS};")
        except SqlError as error:
            if self.is_sound:
                self._server.log(f"the role {self._name} was changed, and cannot be set back yet: {error}")
            self.is_sound = False
        else:
            self._server.log(f"the role {self._name} was changed, and is set back")
            self.is_sound = True

    def _look(self) -> list[list[str]]:
        return self._server.query(_LOOK.format(self._name), prepared=True)

    def _write(self, found: list[list[str]], prelude: str) -> None:
        """Write the role, and read it in the same transaction. So no change in between is taken for the own one."""
        role, password = f'"{self._name}"', _verifier(self._server.given.password)
        self._expected = self._server.query(
            f"""{prelude} {"ALTER" if found else "CREATE"} ROLE {role}
                LOGIN REPLICATION INHERIT CONNECTION LIMIT -1 VALID UNTIL 'infinity' PASSWORD '{password}';
            GRANT CONNECT ON DATABASE postgres TO {role}; GRANT EXECUTE ON FUNCTION {", ".join(_FOR_REWIND)} TO {role};
            GRANT pg_read_all_stats TO {role}; {_LOOK.format(self._name)}"""
        )


def _verifier(password: str) -> str:
    """Return what the server stores of a password (RFC 5803). So no statement and no log has the password itself."""
    salt = os.urandom(16)
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, _SCRAM_ITERATIONS)
    client, server = (hmac.digest(salted, name, "sha256") for name in (b"Client Key", b"Server Key"))
    parts = (base64.b64encode(each).decode() for each in (salt, hashlib.sha256(client).digest(), server))
    return "SCRAM-SHA-256${}:{}${}:{}".format(_SCRAM_ITERATIONS, *parts)
