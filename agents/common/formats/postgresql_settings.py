"""Reads and writes the parameter `settings`, which has PostgreSQL's settings for all copies."""

import re
import shlex
from collections.abc import Iterable, Mapping
from typing import Final

OWN: Final = re.compile(
    "listen_addresses|port|unix_socket_directories|hot_standby|wal_log_hints|full_page_writes|max_slot_wal_keep_size"
    "|wal_retrieve_retry_interval|primary_conninfo|primary_slot_name|synchronous_standby_names|recovery_target.*"
    "|recovery_min_apply_delay|data_directory|config_file|hba_file|ident_file|external_pid_file"
    "|sync_replication_slots|synchronized_standby_slots"
)
"""The settings that the agent makes, or that belong to one node."""
FOR_A_COPY: Final = 2
"""Number of senders and of slots that pg_basebackup needs."""
_NAME: Final = re.compile(r"[a-z_][a-z0-9_]*(\.[a-z_][a-z0-9_]*)?")


def parse(text: str) -> dict[str, str]:
    """Return the settings in a text such as `work_mem=8MB log_line_prefix='%m '`. Raise ValueError with the reason."""
    return of_words(shlex.split(text))


def of_words(words: Iterable[str]) -> dict[str, str]:
    found = {}
    for word in words:
        name, equals, value = word.partition("=")
        name = name.lower()
        if not equals or not _NAME.fullmatch(name) or name.startswith("include") or not value.isprintable():
            raise ValueError(f"{word!r} is no setting; expected NAME=VALUE, such as work_mem=8MB")
        if OWN.fullmatch(name):
            raise ValueError(f"{name} belongs to the agent; see its parameters in crm help agents/postgresql")
        found[name] = value
    return found


def hindrance(values: Mapping[str, str]) -> str:
    """Return why no standby could be copied with these settings, although a server starts; empty if one could."""
    if values.get("wal_level", "").lower() == "minimal":
        return "wal_level is minimal; expected replica or logical"
    for name in ("max_wal_senders", "max_replication_slots"):
        if values.get(name, "").isdecimal() and int(values[name]) < FOR_A_COPY:
            return f"{name} is {values[name]}; expected at least {FOR_A_COPY}"
    return ""


def text_of(values: Mapping[str, str]) -> str:
    return " ".join(f"{name}={shlex.quote(value)}" for name, value in sorted(values.items()))
