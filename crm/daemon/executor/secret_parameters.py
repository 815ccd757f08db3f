"""Reads secret parameters from files of this node. The CIB has `lrm://` in place of their values.

The layout is that of Pacemaker's `cibsecret`. Each resource has a folder with a file for each parameter. `NAME.sign`
next to it has the MD5 sum of the value, which reveals an old or damaged copy.

A remote node receives values from its member, and keeps them in the same layout. Its own files take precedence.

A stop continues without a secret that cannot be read, as in Pacemaker: most agents need no password to stop, and a
failed stop gets the node fenced.
"""

import contextlib
import hashlib
import logging
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.common.linux.durable import flush, make_folder, write_atomically
from agents.common.secrecy import STASHED
from agents.types import Operation

FOLDER: Final = Path("/var/lib/pacemaker/lrm/secrets")
MARK: Final = STASHED
SIGN: Final = ".sign"

_log = logging.getLogger("vigil.executor")


class SecretError(Exception):
    """A secret cannot be read. The message names the parameter and the file."""


def revealed(operation: Operation, folder: Path | None = None, received: Path | None = None) -> Operation:
    """Return the operation with its secret values. `received`: the folder with the values from a member.

    Raise SecretError if a value cannot be read on this node, unless the operation is a stop.
    """
    hidden = [name for name, value in operation.parameters.items() if value == MARK]
    if not hidden:
        return operation
    found = {}
    for name in hidden:
        try:
            file = file_of(operation.resource, name, folder)
            if (
                received is not None
                and not presence.exists(file)
                and presence.exists(file_of(operation.resource, name, received))
            ):
                file = file_of(operation.resource, name, received)
            found[name] = read_value(file, name)
        except SecretError as error:
            if operation.action != "stop":
                raise
            _log.warning("%s is stopped without a secret: %s", operation.resource, error)
    return replace(operation, parameters={**operation.parameters, **found}, secret=frozenset(found))


def file_of(resource: str, name: str, folder: Path | None = None) -> Path:
    """Return the file of a secret value. Raise SecretError for a name that could lead to another folder.

    Instances of a clone share the secrets of the cloned resource.
    """
    parts = resource.partition(":")[0], name
    for part in parts:
        if not part or "/" in part or part.startswith(".") or "\0" in part or part.endswith(SIGN):
            raise SecretError(f"{part!r} cannot be the name of a resource or parameter")
    return (folder or FOLDER).joinpath(*parts)


def sum_of(value: str) -> str:
    return hashlib.md5(value.encode(), usedforsecurity=False).hexdigest()


def write_value(file: Path, value: str | None) -> None:
    """Write a value and its sum, readable only for the owner. With None, delete both. Raise OSError if that fails.

    Return when the disk has the change. A power cut before that leaves the old or the new value, with a sum that fits.
    """
    sign = file.with_name(file.name + SIGN)
    if value is None:
        file.unlink(missing_ok=True)
        sign.unlink(missing_ok=True)
        with contextlib.suppress(FileNotFoundError):
            flush(file.parent)
        return
    make_folder(file.parent)
    new_sum, old_sums = f"{sum_of(value)}\n".encode(), sign.read_bytes() if presence.exists(sign) else b""
    write_atomically(sign, new_sum + old_sums)
    write_atomically(file, f"{value}\n".encode())
    if old_sums:
        write_atomically(sign, new_sum)


def read_value(file: Path, name: str) -> str:
    try:
        content = file.read_bytes()
        value = content.decode().rstrip("\n")
        sign = file.with_name(file.name + SIGN).read_text(encoding="ascii").split()
    except (OSError, ValueError) as error:
        raise SecretError(f"the secret value of {name} cannot be read from {file}: {error}") from None
    # Some tools make the sum from the value, others from the file with its line feed.
    sums = {hashlib.md5(part, usedforsecurity=False).hexdigest() for part in (value.encode(), content)}
    if sums.isdisjoint(sign):
        raise SecretError(f"the secret value of {name} in {file} does not fit its sum in {file.name}.sign")
    return value
