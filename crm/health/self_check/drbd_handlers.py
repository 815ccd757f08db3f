"""Finds handlers of DRBD that cannot reach this cluster, do not fit the kernel's DRBD, or give up too early.

The kernel starts them with a PATH of its own, in which Pacemaker's commands come before Vigil's. If the fence-peer
handler fails under `fencing resource-and-stonith`, all writes on the healthy primary stay frozen.

The script for DRBD 8 reads the state from /proc/drbd, which has none with DRBD 9. The script for DRBD 9 needs variables
that DRBD 8 does not set. After their `--timeout`, both let a primary write on although its peer is not fenced.
"""

import glob
import re
from collections.abc import Callable, Collection, Iterator
from itertools import pairwise
from pathlib import Path
from typing import Final

from agents.checks.problem import Cause
from agents.common.process import programs
from crm.admin.verbs.calling_programs import Call, instead_of

CONFIGURATION: Final = Path("/etc/drbd.conf")
KERNEL_PATH: Final = "/sbin:/usr/sbin:/bin:/usr/bin"
_CALLS: Final = {
    "crm-fence-peer": "cibadmin",
    "crm-unfence-peer": "cibadmin",
    "stonith_admin-fence-peer": "stonith_admin",
}
"""The scripts of drbd-utils that need the cluster, each with a command that it calls."""
LOADED: Final = Path("/proc/drbd")
MODINFO_LIMIT_S: Final = 5
DEFAULT_TIMEOUT_S: Final = 90
LEAST_TIMEOUT_S: Final = 86_400
"""A handler must wait until a person has repaired a fencing that fails."""
_SCRIPT: Final = re.compile(r"\bcrm-(fence|unfence)-peer(\.9)?\.sh\b")
_TIMEOUT: Final = re.compile(r"\s(?:-t\s+|--timeout[=\s]\s*)(\d+)")
_TOKEN: Final = re.compile(r'#.*|"((?:[^"\\]|\\.)*)"|([^\s;{}"#]+)')


def problems(commands: Path, configuration: Path = CONFIGURATION, kernel_path: str = KERNEL_PATH) -> list[str]:
    """Return a text with the cure for each file whose handlers would not find the commands in the folder `commands`."""
    found: dict[Path, dict[str, str]] = {}
    for file, handler, wrong in _wrong((commands,), configuration, kernel_path):
        found.setdefault(file, {})[handler] = wrong
    return [
        Cause(
            f"{file}: DRBD's handlers ({', '.join(handlers)}) find {next(iter(handlers.values()))} "
            "and cannot reach Vigil, so a broken replication link can freeze all writes. "
            f"Begin their commands with  PATH={commands}:$PATH  "
            "on every node, or run there:  vigil takeover commands",
            file,
        )
        for file, handlers in found.items()
    ]


def misfits(configuration: Path = CONFIGURATION, version: Callable[[], int | None] | None = None) -> list[str]:
    """Return a text with the cure for each handler that does not fit the kernel's DRBD, or has a short timeout.

    `version` returns the major version of DRBD. It is asked only if there are handlers.
    """
    settings = list(_settings(configuration, set()))
    handlers = [(file, name, line, script) for file, name, line in settings if (script := _SCRIPT.search(line))]
    major = (version or kernel_version)() if handlers else None
    freezing = {file for file, name, value in settings if (name, value) == ("fencing", "resource-and-stonith")}
    others = {file for file, name, _ in settings if name == "fencing"} - freezing
    found = []
    for file, name, line, script in handlers:
        if major is not None and (major >= 9) != bool(script[2]):
            right = f"crm-{script[1]}-peer{'.9' if major >= 9 else ''}.sh"
            handler = "fence-peer" if script[1] == "fence" else "unfence-peer" if major >= 9 else "after-resync-target"
            harm = "freeze all writes" if script[1] == "fence" else "leave the other node banned"
            found.append(
                Cause(
                    f"{file}: {script[0]} does not work with DRBD {major}, so a broken replication link can {harm}. "
                    f"Use {right} as {handler}",
                    f"{file}:{name}",
                )
            )
        # With another policy DRBD does not hold writes back, so a longer wait protects nothing.
        waits_s = int([DEFAULT_TIMEOUT_S, *_TIMEOUT.findall(line)][-1])
        if script[1] == "fence" and freezing and file not in others and waits_s < LEAST_TIMEOUT_S:
            found.append(
                Cause(
                    f"{file}: DRBD's handler {name} lets a cut-off primary write on after {waits_s} s, and these "
                    "writes are lost if it is then fenced. End its command with  --timeout 9999999",
                    f"{file}:timeout",
                )
            )
    return list(dict.fromkeys(found))


def kernel_version(loaded: Path = LOADED) -> int | None:
    """Return the major version of the DRBD that is loaded, or else would be. None if there is none."""
    try:
        text = loaded.read_text(encoding="utf-8", errors="replace").removeprefix("version:")
    except OSError:
        text = programs.try_output(["modinfo", "-F", "version", "drbd"], limit_s=MODINFO_LIMIT_S)
    found = re.match(r"\s*(\d+)\.", text)
    return int(found[1]) if found else None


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
