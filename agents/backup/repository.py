"""The place of the backups, and what restic needs to reach it (sans-I/O)."""

import re
import shlex
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

EXAMPLES: Final = "/mnt/backup, sftp:user@host:/srv/backup or s3:https://storage.example.org/bucket"
CREDENTIALS: Final = {
    "AWS_ACCESS_KEY_ID": "access_key",
    "AWS_SECRET_ACCESS_KEY": "secret_key",
    "AWS_DEFAULT_REGION": "region",
}
"""restic's variables for S3, each with its field."""
SECRETS: Final = ("password", "access_key", "secret_key")
_HOST: Final = r"(?:(?P<user>\w[\w.-]*)@)?(?P<host>\w[\w.-]*|\[[0-9a-fA-F:]+\])"
_SFTP: Final = (re.compile(rf"sftp://{_HOST}(?::(?P<port>\d{{1,5}}))?/.+"), re.compile(rf"sftp:{_HOST}:.+"))
_S3: Final = re.compile(r"s3:(https?://)?(\w[\w.-]*|\[[0-9a-fA-F:]+\])(:\d{1,5})?/[^/?#@][^?#@]*")
_WITH_PASSWORD: Final = re.compile(r"\w+:(\w+:)?(//)?[^/@]*:[^@]*@")
_SSH: Final = ("BatchMode=yes", "ConnectTimeout=20", "ServerAliveInterval=15", "ServerAliveCountMax=8")
"""Nobody answers a question, and a dead server has to end the connection."""


@dataclass(frozen=True, slots=True)
class Repository:
    """Raise ValueError for a place that Vigil cannot use."""

    place: str
    password: str = field(repr=False)
    access_key: str = field(default="", repr=False)
    secret_key: str = field(default="", repr=False)
    region: str = ""

    def __post_init__(self) -> None:
        check_place(self.place)
        # Without keys, restic would ask the metadata service of a cloud, for minutes.
        if self.is_s3 and not (self.access_key and self.secret_key):
            raise ValueError(
                "S3 needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; expected them in the environment, "
                "or in --credentials-file"
            )

    @property
    def is_s3(self) -> bool:
        return self.place.startswith("s3:")

    @property
    def is_local(self) -> bool:
        return self.place.startswith("/")

    @property
    def secrets(self) -> dict[str, str]:
        return {name: value for name in SECRETS if (value := getattr(self, name))}

    @property
    def variables(self) -> dict[str, str]:
        """restic's environment. A command line would show the secrets to each user."""
        keys = {variable: value for variable, name in CREDENTIALS.items() if (value := getattr(self, name))}
        return {"RESTIC_REPOSITORY": self.place, "RESTIC_PASSWORD": self.password, **keys}

    @property
    def options(self) -> tuple[str, ...]:
        """restic before 0.16.1 takes options for ssh only with the whole command."""
        if (found := _match_sftp(self.place)) is None:
            return ()
        given = (("-l", found["user"]), ("-p", found.groupdict().get("port")))
        words = (*(f"-o{each}" for each in _SSH), *(word for flag, value in given if value for word in (flag, value)))
        return "--option", f"sftp.command={shlex.join(('ssh', *words, found['host'].strip('[]'), '-s', 'sftp'))}"


def check_place(place: str) -> None:
    """Raise ValueError unless the text names a repository."""
    is_folder = place.startswith("/") and bool(place.strip("/"))
    if place.isprintable() and (is_folder or _match_sftp(place) or _S3.fullmatch(place)):
        return
    if _WITH_PASSWORD.match(place):
        raise ValueError("the repository's address has a password; expected --credentials-file, or a key of ssh")
    raise ValueError(f"the repository is {place!r}; expected one such as {EXAMPLES}")


def _match_sftp(place: str) -> re.Match[str] | None:
    found = next(filter(None, (each.fullmatch(place) for each in _SFTP)), None)
    return found if found and (found["user"] or not _WITH_PASSWORD.match(place)) else None


def read_credentials(lines: Iterable[str]) -> dict[str, str]:
    """Return the fields in lines such as `AWS_ACCESS_KEY_ID=...`. Raise ValueError, which quotes no value."""
    found = {}
    for number, line in enumerate(map(str.strip, lines), 1):
        if not line or line.startswith("#"):
            continue
        name, _, value = (each.strip() for each in line.removeprefix("export ").partition("="))
        if name not in CREDENTIALS or not value or not value.isprintable():
            raise ValueError(f"line {number}: expected NAME=VALUE, with one of {', '.join(CREDENTIALS)}")
        is_quoted = len(value) > 1 and value[0] == value[-1] and value[0] in "'\""
        found[CREDENTIALS[name]] = value[1:-1] if is_quoted else value
    return found
