"""Reads the last lines that the containers of a project have logged, without the secrets of their variables."""

import struct
from collections.abc import Iterator
from typing import Final

from agents.common.foreign_text import printable
from agents.common.secrecy import covered, values_in
from agents.runner.host import StepError
from agents.runner.systemd.journal import MAX_WIDTH
from agents.services.compose import docker
from agents.services.compose.facts import LOG_MARK
from agents.services.compose.project import Json

MAX_BYTES: Final = 1 << 18
"""So much is read of one container."""
LEAST_LINES: Final = 3
_HEAD: Final = struct.Struct("!4xI")
"""Without a terminal, Docker puts this before each piece of the output."""


def read(project: str, count: int) -> list[str]:
    """Return about so many lines, an equal share for each container. A failure is a line, too."""
    try:
        containers = sorted(docker.describe(docker.list_containers(project)), key=lambda each: str(each["Name"]))
    except (StepError, OSError) as error:
        return [f"The logs of the containers cannot be read: {error}"]
    share = max(count // max(len(containers), 1), LEAST_LINES)
    return [
        printable(f"{each['Name'].removeprefix('/')}{LOG_MARK}{line}".expandtabs())[:MAX_WIDTH]
        for each in containers
        for line in _read_one(each, share)
    ]


def _read_one(container: Json, count: int) -> list[str]:
    path, query = f"/containers/{container['Id']}/logs", {"stdout": "1", "stderr": "1", "tail": str(count)}
    try:
        with docker.request("GET", path, None, docker.ANSWER_S, **query) as answer:
            content = answer.read(MAX_BYTES)
    except (StepError, OSError) as error:  # Some drivers of logs cannot read.
        return [str(error)]
    text = (content if container["Config"].get("Tty") else b"".join(_split(content))).decode(errors="backslashreplace")
    secrets = values_in(dict(each.partition("=")[::2] for each in container["Config"].get("Env") or ()))
    lines = covered(text, secrets).splitlines()
    return lines[:-1] if len(content) == MAX_BYTES else lines  # The cut may have split a secret.


def _split(content: bytes) -> Iterator[bytes]:
    place = 0
    while place + _HEAD.size <= len(content):
        begin = place + _HEAD.size
        place = begin + _HEAD.unpack_from(content, place)[0]
        yield content[begin:place]
