"""Reads this node's name, disks and watchdog from SBD's own configuration, so that existing sites need no new one.

`SBD_DEVICE` (paths, separated by semicolons), `SBD_WATCHDOG_DEV`, `SBD_WATCHDOG_TIMEOUT` (seconds) and `SBD_STARTMODE`
(`always` or `clean`) come from the environment, or else from `/etc/default/sbd` (Debian) or `/etc/sysconfig/sbd`. The
node's name is the one in its `vigil.toml`, or else the host's.
"""

import os
import re
import shlex
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import Final
lazy import tomllib

WATCHER: Final = "vigil-sbd.service"
FILES: Final = ("/etc/default/sbd", "/etc/sysconfig/sbd")
CONFIGURATION: Final = "/etc/vigil/vigil.toml"
NAMES: Final = ("SBD_DEVICE", "SBD_WATCHDOG_DEV", "SBD_WATCHDOG_TIMEOUT", "SBD_STARTMODE")


def read(environment: Mapping[str, str] | None = None, files: tuple[str, ...] = FILES) -> dict[str, str]:
    """Return SBD's settings by name, from the files and the environment. The environment takes precedence."""
    found: dict[str, str] = {}
    for path in reversed(files):  # the first file counts most, but one that sets nothing hides nothing
        try:
            with open(path, encoding="utf-8-sig", errors="replace") as file:  # noqa: PTH123 - starts with every fence action
                found |= {name: value for name, value in parse(file.read()).items() if value or name not in found}
        except OSError:
            continue
    source = os.environ if environment is None else environment
    return found | {name: source[name] for name in NAMES if source.get(name)}


def node_name(path: str = CONFIGURATION) -> str:
    """Return this node's name in the cluster; the host's name when vigil.toml cannot be read."""
    host = socket.gethostname()
    short = host.partition(".")[0]
    try:
        document = tomllib.loads(Path(path).read_text(encoding="utf-8-sig"))
        own = document.get("node", {}).get("name")
        nodes = {str(node["name"]) for node in document["nodes"]}
    except OSError, ValueError, KeyError, TypeError, AttributeError:
        return short
    return str(own) if own else host if host in nodes else short


def parse(text: str) -> dict[str, str]:
    """Return the assignments of a shell file. Other lines are ignored."""
    found = {}
    for line in text.splitlines():
        name, equals, value = line.strip().removeprefix("export ").partition("=")
        if equals and name in NAMES:
            try:
                words = shlex.split(value, comments=True)
            except ValueError:  # an unmatched quotation mark
                words = [value.strip("\"'")]
            found[name] = words[0] if words else ""
    return found


def disks(text: str) -> tuple[str, ...]:
    """Return the paths in a text, each once. Semicolons, commas or blanks separate them."""
    return tuple(dict.fromkeys(part for part in re.split(r"[;,\s]+", text) if part))
