"""Keeps timers, sockets, paths and automounts from starting a unit where the cluster does not run it.

Theory of operation. `systemctl stop docker` succeeds, and warns that `docker.socket` can still activate the unit. The
next connection would start it here while it runs on another node. So the stop of a unit includes its active triggers
(`DISARM`; `TriggeredBy` in `systemctl show`). A drop-in in `/run` lists them as `Wants=` of the unit. So they return
with the next start of the unit, also with a start by hand, for example in maintenance mode. systemd orders triggers
before their unit. A trigger that is a resource itself is left to the cluster.

The other way round, a timer, socket, path or automount that is a resource may have started a unit, and systemd would
leave that running. Then another node could run the same a second time. So the stop of such a resource ends that unit,
too (`Triggers`).

The same holds for a target. Its stop leaves the units running that it has pulled in, unless they have `PartOf=`
(systemd.target(5), systemd.unit(5)). So those that nothing else pulls in are stopped as well (`STOP_MEMBERS`).

A monitor changes nothing, so a trigger that systemd starts at boot can still start the unit before the cluster has ever
stopped it on this node. `self_starting` finds such units, and those that are enabled themselves. Each node gives them a
guard (`agents.runner.systemd.guard`).
"""

import asyncio
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.runner.environment import base_environment
from agents.runner.paths import AgentPaths
from agents.runner.process import run_process
from agents.runner.systemd.shutdown_order import OUT_OF_TURN

WANTS: Final = "60-vigil-triggers.conf"
"""Name of the drop-in with the triggers of a stopped unit."""
DISARM: Final = f"""\
unit=$1 file=/run/systemd/system/$1.d/$2 active=
shift 2
for each; do
    if "$0" --quiet is-active -- "$each" || [ "$("$0" show --property=Job --value -- "$each")" ]; then
        active="$active $each"
    fi
done
[ "$active" ] || exit 0
mkdir -p "${{file%/*}}" && printf '# Written by Vigil: they start with this unit.\\n[Unit]\\nWants=%s\\n' "$active" >"$file"
"$0" daemon-reload
exec "$0" --no-ask-password --quiet {OUT_OF_TURN} stop -- $active "$unit"
"""  # noqa: E501
"""Shell script that stops the active triggers of a unit, and then the unit. Arguments: the unit, `WANTS`, the triggers.

A trigger whose start job waits counts as active.
systemctl begins a job for each unit in turn. A trigger that is still active would cancel the stop of the unit.
"""
STOP_MEMBERS: Final = f"""\
target=$1 members= turn=
shift
for each; do
    by=$("$0" show --property=WantedBy,RequiredBy,RequisiteOf,BoundBy,UpheldBy --value -- "$each" | tr -s ' \\n' '\\n\\n' | grep -vxF -e "$target" -e '')
    [ "$by" ] || members="$members $each"
done
[ "$members" ] || exit 0
case "$members " in *".socket "* | *".path "*) turn={OUT_OF_TURN} ;; esac
exec "$0" --no-ask-password --quiet $turn stop -- $members"""  # noqa: E501
"""Shell script that stops the units that only one target pulls in.

Arguments: the target, all units that it pulls in.
"""
LINK_FOLDERS: Final = (Path("/etc/systemd/system"), Path("/run/systemd/system"))
"""`systemctl enable` makes its links there."""
RUNLEVELS: Final = tuple(Path(f"/etc/rc{level}.d") for level in "2345")
"""It makes those of init scripts there."""
_TIMEOUT_MS: Final = 10_000
_PROPERTIES: Final = "Id,Names,ActiveState,UnitFileState,TriggeredBy,WantedBy,RequiredBy,SourcePath"


def aliases(unit: Mapping[str, str]) -> list[str]:
    return [each for each in unit.get("Names", "").split() if each != unit.get("Id", each)]


def is_enabled(unit: Mapping[str, str]) -> bool:
    """Return whether links of `systemctl enable` start a unit.

    systemd also calls a unit enabled that has only its aliases. They start nothing, unless a target wants one of them,
    or the message bus knows it.
    """
    state, others = unit.get("UnitFileState", ""), aliases(unit)
    if not (state.startswith("enabled") and others):
        return state.startswith("enabled") or state == "alias"
    users = f"{unit.get('WantedBy', '')} {unit.get('RequiredBy', '')}".split()
    if any(each.endswith(".target") for each in users) or any(each.startswith("dbus-") for each in others):
        return True
    return any(presence.is_symlink(each / name) for each in _find_link_folders() for name in unit["Names"].split())


def _is_enabled_script(unit: Mapping[str, str]) -> bool:
    """Return whether an init script starts at boot. Its unit is always `generated` (systemd-sysv-generator(8))."""
    is_script = "/init.d/" in unit.get("SourcePath", "")
    return is_script and any(each.endswith(".target") for each in unit.get("WantedBy", "").split())


def list_links() -> frozenset[Path]:
    """Return the links of `systemctl enable`. That is much cheaper than a question to systemd."""
    return frozenset(link for each in (*_find_link_folders(), *RUNLEVELS) for link in each.glob("*"))


def _find_link_folders() -> Iterator[Path]:
    return (each for top in LINK_FOLDERS for kind in ("wants", "requires", "upholds") for each in top.glob(f"*.{kind}"))


def self_starting(paths: AgentPaths, units: Collection[str]) -> dict[str, list[str]]:
    """Return how systemd can start each of these units without the cluster: the unit if it is enabled, and its
    triggers.

    Triggers count if they are enabled, or active although the unit is not. Units without any are left out. The result
    is empty if systemd does not answer.
    """
    shown = _show(paths, units)
    triggers = _show(paths, {each for unit in shown.values() for each in unit.get("TriggeredBy", "").split()})
    found = {}
    for name, unit in shown.items():
        stopped = unit.get("ActiveState") not in ("active", "activating", "reloading")
        sources = [unit.get("Id", name)] if is_enabled(unit) or _is_enabled_script(unit) else []
        for each in unit.get("TriggeredBy", "").split():
            trigger = triggers.get(each, {})
            if is_enabled(trigger) or (stopped and trigger.get("ActiveState") == "active"):
                sources.append(each)
        if sources:
            found[name] = sources
    return found


def _show(paths: AgentPaths, units: Collection[str]) -> dict[str, Mapping[str, str]]:
    """Return the properties of units by the names that were asked for."""
    if not units:
        return {}
    argv = (paths.systemctl, "show", f"--property={_PROPERTIES}", "--", *sorted(units))
    try:
        ended = asyncio.run(run_process(argv, base_environment(paths), _TIMEOUT_MS))
    except OSError:
        return {}
    blocks = list(_blocks(ended.stdout.decode("utf-8", "replace"))) if ended.code == 0 else []
    return {name: block for block in blocks for name in block.get("Names", "").split() if name in units}


def _blocks(text: str) -> Iterator[Mapping[str, str]]:
    """Yield the properties of each unit. An empty line separates two units."""
    for block in text.split("\n\n"):
        yield dict(line.partition("=")[::2] for line in block.splitlines() if "=" in line)
