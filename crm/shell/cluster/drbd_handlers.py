"""Finds handlers of DRBD that cannot reach this cluster.

The kernel starts them with a PATH of its own, in which Pacemaker's commands come before Vigil's. If the fence-peer
handler fails under `fencing resource-and-stonith`, all writes on the healthy primary stay frozen.
"""

from __future__ import annotations

import glob
import re
from collections.abc import Collection, Iterator
from itertools import pairwise
from pathlib import Path
from typing import Final

from crm.verbs.callers import Call, instead_of

CONFIGURATION: Final = Path("/etc/drbd.conf")
KERNEL_PATH: Final = "/sbin:/usr/sbin:/bin:/usr/bin"
_CALLS: Final = {
    "crm-fence-peer": "cibadmin",
    "crm-unfence-peer": "cibadmin",
    "stonith_admin-fence-peer": "stonith_admin",
}
"""The scripts of drbd-utils that need the cluster, each with a command that it calls."""
_TOKEN: Final = re.compile(r'#.*|"((?:[^"\\]|\\.)*)"|([^\s;{}"#]+)')


def problems(commands: Path, configuration: Path = CONFIGURATION, kernel_path: str = KERNEL_PATH) -> list[str]:
    """Return a text with the cure for each file whose handlers would not find the commands in the folder `commands`."""
    found: dict[Path, dict[str, str]] = {}
    for file, handler, wrong in _wrong((commands,), configuration, kernel_path):
        found.setdefault(file, {})[handler] = wrong
    return [
        f"{file}: DRBD's handlers ({', '.join(handlers)}) find {next(iter(handlers.values()))} and cannot reach Vigil, "
        f"so a broken replication link can freeze all writes. Begin their commands with  PATH={commands}:$PATH  "
        "on every node, or run there:  vigil takeover commands"
        for file, handlers in found.items()
    ]


def calls(ours: Collection[Path]) -> Iterator[Call]:
    """Yield the handlers that miss Vigil, if its commands are in the folders `ours`."""
    for file, handler, wrong in _wrong(ours, CONFIGURATION, KERNEL_PATH):
        yield Call(f"DRBD's handler {handler} in {file}", wrong)


def _wrong(ours: Collection[Path], configuration: Path, kernel_path: str) -> Iterator[tuple[Path, str, str]]:
    for file, handler, line in _settings(configuration, set()):
        command = next((command for script, command in _CALLS.items() if script in line), None)
        if command is not None and (wrong := instead_of(command, line, kernel_path, ours)):
            yield file, handler, wrong


def _settings(file: Path, seen: set[Path]) -> Iterator[tuple[Path, str, str]]:
    """Yield each word of a file and of those that it includes, with its file and the word after it (drbd.conf(5))."""
    try:
        text = "" if file.resolve() in seen else file.read_text(encoding="utf-8", errors="replace")
    except OSError:
        return
    seen.add(file.resolve())
    for word, value in pairwise(quoted or bare for quoted, bare in _TOKEN.findall(text) if quoted or bare):
        yield file, word, value
        if word == "include":
            for name in sorted(glob.glob(value, root_dir=file.parent)):  # noqa: PTH207 - the pattern may be absolute
                yield from _settings(file.parent / name, seen)
