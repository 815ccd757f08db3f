"""Keeps an engine from starting a unit's containers after a power cut during the unit's start.

Theory of operation. The start creates the containers with their restart policies, and the cluster can switch these off
only afterwards. Docker starts such containers before it answers any command. So a guard is on the disk during that
time: a unit that runs before Docker. After a boot it switches the policies off in Docker's files, and removes itself.

Docker does not document these files. `tests/storage/test_docker.py` tries the real ones.

podman has no daemon. Only `podman-restart.service` starts containers at boot, so the guard asks podman before that.
podman before 5.1 cannot switch a policy off. There a lasting drop-in lets that unit start only the other containers.
"""

import asyncio
import json
import os
import sys
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Final

from agents.common.code_root import CODE_ROOT
from agents.common.linux import durable, presence
from agents.runner.containers.container_names import DOCKER, PODMAN, Named
from agents.runner.containers.engine import Engines
from agents.runner.systemd.guard import Guards

UNITS: Final = Path("/etc/systemd/system")
BOOT_ID: Final = Path("/proc/sys/kernel/random/boot_id")
SETTINGS: Final = Path("/etc/docker/daemon.json")
SNAP: Final = Path("/var/snap/docker")
LIMIT_S: Final = 120
_DOCKER, _OF_SNAP, _OF_PODMAN = "docker.service", "snap.docker.dockerd.service", "podman-restart.service"
_STARTERS: Final = (_DOCKER, _OF_SNAP, _OF_PODMAN)
"""The units that start containers at boot."""
_FACTS: Final = "X-Vigil="
_PROGRAM: Final = f"import sys; sys.path.insert(0, sys.argv[1]); import {__name__} as boot; boot.{{}}(sys.argv[2])"
_UNIT: Final = """\
[Unit]
Description=Keep the containers of the cluster from starting at boot
Before={starters}
RequiresMountsFor="{root}"
{facts}
[Service]
Type=oneshot
{start}
"""
_DROP_IN: Final = """\
# Written by Vigil: this unit starts no container of a unit that the cluster runs.
[Unit]
{facts}
[Service]
ExecStart=
{start}
"""


def is_needed(engine: str) -> bool:
    """Return whether an engine starts containers at boot."""
    return engine == DOCKER or any(UNITS.glob(f"*.wants/{_OF_PODMAN}"))


def guard(unit: str, named: Sequence[Named], root: str) -> None:
    """Put the guard on the disk. `root`: Docker's folder; "" if Docker has not told it. Raise OSError."""
    root, file = root or _configured_root(), _file(unit)
    facts = json.dumps({"boot": BOOT_ID.read_text("ascii"), "root": root, "named": [asdict(each) for each in named]})
    durable.write(file, _format_unit(facts))
    for starter in {starter for each in named for starter in _list_starters(each.engine)}:
        (link := _link(file, starter)).parent.mkdir(exist_ok=True)
        with suppress(FileExistsError):
            link.symlink_to(file)
        durable.flush(link.parent)
    durable.flush(UNITS)


def is_guarded(unit: str) -> bool:
    """Return whether the containers that a unit has in Docker are guarded."""
    return presence.exists(_link(_file(unit), _DOCKER))


def release(unit: str) -> None:
    _remove(_file(unit))


def migrate() -> None:
    """Let each guard on the disk run this installation. Raise OSError.

    An upgrade can change the interpreter and the folder of the code, and 0.5.0 has written `agents.engines.boot`.
    """
    for file in UNITS.glob(_file("*").name):
        # A guard may just have been released, and a file without facts is not ours.
        with suppress(FileNotFoundError, ValueError):
            durable.write(file, _format_unit(_read_facts(file)))


def carry_out(name: str) -> None:
    """Do the work of the guard with this name, if it is from an earlier boot. No container has run since then."""
    if not presence.exists(file := UNITS / name):  # systemd remembers a removed unit until its next reload.
        return
    facts = json.loads(_read_facts(file))
    if facts["boot"] != BOOT_ID.read_text("ascii"):
        named = [Named(**each) for each in facts["named"]]
        for folder in Path(facts["root"]).glob("containers/*"):
            with suppress(FileNotFoundError, ValueError):  # Docker cannot load a torn container either.
                _disarm(folder, [each for each in named if each.engine == DOCKER])
        asyncio.run(_ask_to_disarm([each for each in named if each.engine == PODMAN]))
        _remove(file)


def format_for_podman(named: Iterable[Named]) -> dict[str, str]:
    """Return podman's unit with the text of the guard that keeps it from starting these containers."""
    facts = json.dumps([asdict(each) for each in sorted(named, key=repr)])
    return {_OF_PODMAN: _DROP_IN.format(facts=_FACTS + facts, start=_format_start(start_others))}


def start_others(name: str) -> None:
    """Do the work of podman's unit with this name, but leave out the containers that its guard names."""
    named = [Named(**each) for each in json.loads(_read_facts(Guards(UNITS).locate(name)))]
    if others := asyncio.run(Engines(os.environ, LIMIT_S).list_restarted(without=named)):
        os.execvp(PODMAN, (PODMAN, "start", *others))


async def _ask_to_disarm(named: Sequence[Named]) -> None:
    engines = Engines(os.environ, LIMIT_S)
    await engines.disarm(await engines.containers(named))


def _list_starters(engine: str) -> tuple[str, ...]:
    if engine == PODMAN:
        return (_OF_PODMAN,)
    return (_DOCKER, _OF_SNAP) if presence.exists(SNAP) else (_DOCKER,)


def _format_unit(facts: str) -> str:
    root, start = json.loads(facts)["root"].replace("%", "%%"), _format_start(carry_out)
    return _UNIT.format(facts=_FACTS + facts, start=start, starters=" ".join(_STARTERS), root=root)


def _format_start(function: Callable[[str], None]) -> str:
    python, code = (path.replace("%", "%%") for path in (sys.executable, str(CODE_ROOT)))
    return f'ExecStart="{python}" -I -S -c "{_PROGRAM.format(function.__name__)}" "{code}" %n'


def _read_facts(file: Path) -> str:
    return file.read_text("utf-8").partition(_FACTS)[2].partition("\n")[0]


def _disarm(folder: Path, named: Sequence[Named]) -> None:
    found, file = json.loads((folder / "config.v2.json").read_bytes()), folder / "hostconfig.json"
    name, labels = found["Name"].removeprefix("/"), found["Config"].get("Labels") or {}
    if any(each.name == name or each.is_project_of(labels) for each in named):
        host = json.loads(file.read_bytes()) | {"RestartPolicy": {"Name": "no", "MaximumRetryCount": 0}}
        durable.write(file, json.dumps(host), file.stat().st_mode & 0o777)


def _configured_root() -> str:
    settings, usual = SETTINGS, "/var/lib/docker"
    if presence.exists(of_snap := SNAP / "current/config/daemon.json"):
        settings, usual = of_snap, str(SNAP / "common/var-lib-docker")
    with suppress(OSError, ValueError, KeyError, TypeError):
        return str(json.loads(settings.read_bytes())["data-root"])
    return usual


def _file(unit: str) -> Path:
    return UNITS / f"vigil-disarm-{unit.replace('@', ':')}"


def _link(file: Path, starter: str) -> Path:
    return file.parent / f"{starter}.wants" / file.name


def _remove(file: Path) -> None:
    for starter in _STARTERS:
        durable.delete(_link(file, starter))
    durable.delete(file)
