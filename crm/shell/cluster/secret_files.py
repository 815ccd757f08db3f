"""Read and write the files of secret parameters (`crm resource secret`) on this machine, for a backup and for nodes
that join.

The layout is that of Pacemaker's `cibsecret`: FOLDER/RESOURCE/PARAMETER, and beside it PARAMETER.sign with the MD5 sum
of the value.
"""

import hashlib
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from lxml import etree

from agents.common.ipc.errors import ApiError
from crm.admin.verbs.secrets import referred_to
from crm.health.self_check.file_rights import SECRETS
from crm.shell.cluster.setup import File
from crm.shell.session import LiveSession, ShellError

FOLDER: Final = SECRETS
Secrets = dict[str, dict[str, str]]
"""Values by resource and parameter."""


def read(cib: etree._Element, value_of: Callable[[str, str], str]) -> tuple[Secrets, list[str]]:
    """Return the secrets that the configuration refers to, and a list of those that are missing on this node (`RESOURCE
    PARAMETER`).

    `value_of`: `by_daemon` or `from_disk`.
    """
    found: Secrets = {}
    missing = []
    for resource, name in referred_to(cib):
        try:
            found.setdefault(resource, {})[name] = value_of(resource, name)
        except ApiError, OSError:
            missing.append(f"{resource} {name}")
    return found, missing


def by_daemon(session: LiveSession) -> Callable[[str, str], str]:
    """Return a function that asks the daemon of this node for a secret value."""
    return lambda resource, name: str(session.call("secret.get", resource=resource, name=name)["value"])


def from_disk(folder: Path = FOLDER) -> Callable[[str, str], str]:
    """Return a function that reads a secret value from its file, for a node whose daemons do not run."""
    return lambda resource, name: (folder / resource / name).read_text(encoding="utf-8").rstrip("\n")


def files(secrets: Mapping[str, Mapping[str, str]], folder: Path = FOLDER) -> list[File]:
    """Return the files that hold these secrets. Raise ShellError if a name would lead out of the folder."""
    made = []
    for resource, values in secrets.items():
        for name, value in values.items():
            if any(part in ("", ".", "..") or "/" in part or "\0" in part for part in (resource, name)):
                raise ShellError(f"{resource} {name} cannot be the names of a resource and a parameter")
            place = folder / resource / name
            checksum = hashlib.md5(value.encode(), usedforsecurity=False).hexdigest()
            made.append(File(place, f"{value}\n", 0o600, folder))
            made.append(File(place.with_name(f"{name}.sign"), f"{checksum}\n", 0o600, folder))
    return made
