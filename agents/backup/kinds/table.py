"""Finds the class for a kind of data."""

from typing import Final

from agents.backup.kinds.base import Data
from agents.backup.kinds.mariadb import MariaDB
from agents.backup.kinds.postgresql import PostgreSQL
from agents.backup.kinds.redis import Redis
from agents.backup.layout import Kind, Subject

_CLASSES: Final[dict[Kind, type[Data]]] = {Kind.POSTGRESQL: PostgreSQL, Kind.MARIADB: MariaDB, Kind.REDIS: Redis}


def data_of(subject: Subject) -> Data:
    return _CLASSES.get(subject.kind, Data)(subject)
