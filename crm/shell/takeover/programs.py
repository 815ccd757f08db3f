"""Names the programs of this machine that use Pacemaker, and says which of them will not follow to Vigil."""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from lxml import etree

from agents.runner.paths import PACEMAKERS_COMMANDS
from crm.admin.verbs import calling_programs
from crm.admin.verbs.this_node import node_paths
from crm.health.self_check import drbd_handlers
from crm.shell.takeover.commands import FOLDER, KEPT

SEARCHED: Final = (FOLDER, Path("/usr/local/sbin"), Path("/usr/local/bin"))
_LIBRARY: Final = re.compile(rb"\0lib(?:cib|stonithd|lrmd|pacemaker|crmcommon)\.so")
_REPLACED: Final = frozenset((*PACEMAKERS_COMMANDS, "pacemaker-remoted", "pacemaker_remoted", "sbd", "dlm_stonith"))


def notes(cib: etree._Element) -> Iterator[str]:
    now = (calling_programs.commands_folder(),)
    before, after = _calls(cib, now), _calls(cib, (*now, FOLDER))
    if helped := sorted({call.caller for call in before} - {call.caller for call in after}):
        yield f"crm takeover switch  will put Vigil's commands into {FOLDER}. These need that: {', '.join(helped)}"
    for call in after:
        yield f"{call}, also after the takeover: let it use the commands in {FOLDER}"
    for program in _linked():
        yield f"{program} uses Pacemaker's libraries and cannot reach Vigil: replace it"
    for pid in _monitors():
        yield f"process {pid} is Pacemaker's crm_mon and cannot reach Vigil: restart it after the takeover"


def _calls(cib: etree._Element, ours: tuple[Path, ...]) -> list[calling_programs.Call]:
    configured = (call for _, call in calling_programs.of_cluster(cib, node_paths(), ours))
    return list(dict.fromkeys((*configured, *calling_programs.of_machine(ours), *drbd_handlers.calls(ours))))


def _linked() -> Iterator[Path]:
    for program in sorted({Path(os.path.realpath(each)) for folder in SEARCHED for each in folder.glob("*")}):
        replaced = program.parent == FOLDER.resolve() and program.name.removesuffix(KEPT) in _REPLACED
        if not replaced and _LIBRARY.search(calling_programs.beginning(program)):
            yield program


def _monitors() -> Iterator[str]:
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # It has ended, or belongs to the kernel.
            if (process / "exe").readlink() == FOLDER / "crm_mon":
                yield process.name
