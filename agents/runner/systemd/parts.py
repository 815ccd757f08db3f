"""Finds the units that do the work of a wrapper. The functions are pure, and take the output of `systemctl show`.

Theory of operation. A target has no process. Neither has a service that only stays active by `RemainAfterExit=`, such
as Debian's postgresql.service. Both are wrappers: they are active whatever happens to the daemons.

A part is a unit that the wrapper pulls in, so that a restart of the wrapper brings it back. It must also belong to the
wrapper: by `PartOf=` or `BindsTo=`, or because nothing else pulls it in. So docker.service is no part of a unit for
Compose. A part can be a wrapper itself.
"""

import os
import re
from collections.abc import Callable, Mapping
from typing import Final

Properties = Mapping[str, str]
Shown = Mapping[str, Properties]
"""The properties of several units, by name."""

_PULLS: Final = ("Wants", "Requires", "BindsTo", "Upholds")
_PULLED_BY: Final = ("WantedBy", "RequiredBy", "BoundBy", "UpheldBy")
_STOPS_WITH: Final = ("PartOf", "BindsTo", "Requires", "StopPropagatedFrom")
_TRIED: Final = "ConditionTimestampMonotonic"
_RELATIONS: Final = ("TriggeredBy", *_PULLS, *_PULLED_BY, *_STOPS_WITH)
PROPERTIES: Final = ("Id", "Type", "RemainAfterExit", "MainPID", _TRIED, *_RELATIONS)
_COMMAND: Final = re.compile(r"\{ path=(.*?) ; argv\[\]=(.*?) ; ignore_errors=(yes|no)", re.DOTALL)
_INTERPRETER: Final = re.compile(r"(python|node|nodejs|java|ruby|perl|php|dotnet|sh|bash|env)[\d.]*")


def all_properties(shown: str) -> dict[str, str]:
    """Read what is shown of one unit. A repeated property, such as `ExecStartPre`, has a line for each value."""
    found: dict[str, str] = {}
    for line in shown.splitlines():
        key, _, value = line.partition("=")
        found[key] = f"{found[key]}\n{value}" if key in found else value
    return found


def commands(unit: Properties, *names: str) -> list[tuple[str, str, str]]:
    """Return the program and the line of each command, and whether it may fail."""
    return [found for name in names for found in _COMMAND.findall(unit.get(name, ""))]


def is_interpreter(program: str) -> bool:
    return _INTERPRETER.fullmatch(os.path.basename(program)) is not None


def named(unit: Properties, *keys: str) -> set[str]:
    """Return the units that these properties list."""
    # systemctl quotes a name with a backslash, as a shell would.
    return {name.strip('"').replace("\\\\", "\\") for key in keys for name in unit.get(key, "").split()}


def is_wrapper(unit: Properties) -> bool:
    remains = unit.get("RemainAfterExit") == "yes" and (unit.get("MainPID") == "0" or unit.get("Type") == "oneshot")
    return remains or unit.get("Id", "").endswith(".target")


def is_down(unit: Properties) -> bool:
    """Return whether a unit has ended, and no job is about to start it."""
    return unit.get("ActiveState") in ("inactive", "failed") and not unit.get("Job")


def sockets(unit: Properties) -> set[str]:
    return {name for name in named(unit, "TriggeredBy") if name.endswith(".socket")}


def pulled_in(unit: Properties) -> set[str]:
    """Return the units that may be parts of this one."""
    names = named(unit, *_PULLS) if is_wrapper(unit) else ()
    return {name for name in names if name.endswith((".service", ".target", ".socket"))}


def family(name: str, shown: Shown) -> list[str]:
    """Return a unit, and then its parts among the shown units."""
    found = [name]
    while True:
        ids = {shown[each].get("Id", each) for each in found}
        pulled = {other for each in found for other in pulled_in(shown[each]) if other in shown and other not in found}
        if not (more := sorted(each for each in pulled if _belongs(shown[each], ids))):
            return found
        found += more


def _belongs(unit: Properties, owners: set[str]) -> bool:
    return bool(named(unit, "PartOf", "BindsTo") & owners) or named(unit, *_PULLED_BY) <= owners


def needed(name: str, shown: Shown) -> set[str]:
    """Return the units that must be shown to judge this one. More can follow when they are."""
    own = sockets(shown[name]) if is_down(shown[name]) else set()
    return own.union(*(pulled_in(shown[each]) for each in family(name, shown)))


def gathered(name: str, unit: Properties, show: Callable[[str], Properties]) -> Shown:
    """Return a unit with all that are `needed`. A plain service needs no call of `show`."""
    shown = {name: unit}
    while missing := needed(name, shown) - shown.keys():
        shown |= {each: show(each) for each in missing}
    return shown


def serving(name: str, shown: Shown) -> list[str]:
    """Return the parts that are meant to keep running."""
    loaded = (each for each in family(name, shown)[1:] if shown[each].get("LoadState") == "loaded")
    return [each for each in loaded if not is_wrapper(shown[each]) and shown[each].get("Type") != "oneshot"]


def stopped_with(name: str, shown: Shown) -> set[str]:
    """Return the parts that end with the cluster's stop of a wrapper (`agents.runner.systemd.triggers` for targets)."""
    own, parts = shown[name].get("Id", name), family(name, shown)[1:]
    found = {each for each in parts if name.endswith(".target") and named(shown[each], *_PULLED_BY) == {own}}
    while more := {each for each in parts if named(shown[each], *_STOPS_WITH) & {own, *found}} - found:
        found |= more
    return found


def has_exited_well(unit: Properties) -> bool:
    """Return whether a service's program has run, and has ended by itself with success."""
    by_itself = unit.get("ExecMainCode") == "1"  # CLD_EXITED of waitid(2)
    return unit.get("ActiveState") == "inactive" and by_itself and unit.get("ConditionResult") != "no"


def dead(name: str, shown: Shown) -> list[str]:
    """Return the parts that should run, but do not."""
    parts = {each: shown[each] for each in serving(name, shown)}
    any_runs = not all(map(is_down, parts.values()))
    return [each for each, unit in parts.items() if is_down(unit) and not _may_rest(unit, others_run=any_runs)]


def _may_rest(unit: Properties, *, others_run: bool) -> bool:
    if unit.get("ActiveState") == "failed":
        return False
    # The result is also "no" for a unit that nothing has tried to start.
    tried = unit.get(_TRIED, "0") != "0"
    skipped = (tried and unit.get("ConditionResult") == "no") or unit.get("Result") == "exec-condition"
    # People often leave out Type=oneshot for a job that runs once beside the daemons.
    is_job = others_run and unit.get("Type") in ("simple", "exec", "idle") and unit.get("Restart") == "no"
    return skipped or (has_exited_well(unit) and (is_job or bool(unit.get("TriggeredBy"))))
