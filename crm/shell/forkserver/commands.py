"""Lists Vigil's commands, and decides which calls may run in the warm process."""

import gc
import os
import sys
lazy from collections.abc import Sequence
lazy from importlib import import_module
lazy from typing import Final, NoReturn

lazy from agents.common.process.dataclass_cache import kept
lazy from agents.common.process.output import accept_every_character, open_missing, written

COMMANDS: Final = {
    "crm": "crm.shell.main",
    "vigil": "crm.shell.main",
    "attrd_updater": "crm.shell.tools.attrd_updater",
    "cibadmin": "crm.shell.tools.cibadmin",
    "cibsecret": "crm.shell.tools.cibsecret",
    "corosync-cmapctl": "crm.shell.tools.corosync_cmapctl",
    "corosync-quorumtool": "crm.shell.tools.corosync_quorumtool",
    "crm_attribute": "crm.shell.tools.crm_attribute",
    "crm_diff": "crm.shell.tools.crm_diff",
    "crm_error": "crm.shell.tools.crm_error",
    "crm_failcount": "crm.shell.tools.crm_failcount",
    "crm_master": "crm.shell.tools.crm_master",
    "crm_mon": "crm.shell.tools.crm_mon",
    "crm_node": "crm.shell.tools.crm_node",
    "crm_report": "crm.shell.tools.crm_report",
    "crm_resource": "crm.shell.tools.crm_resource",
    "crm_rule": "crm.shell.tools.crm_rule",
    "crm_simulate": "crm.shell.tools.crm_simulate",
    "crm_standby": "crm.shell.tools.crm_standby",
    "crm_shadow": "crm.shell.tools.crm_shadow",
    "crm_ticket": "crm.shell.tools.crm_ticket",
    "crm_verify": "crm.shell.tools.crm_verify",
    "crmadmin": "crm.shell.tools.crmadmin",
    "iso8601": "crm.shell.tools.iso8601",
    "pacemakerd": "crm.shell.tools.pacemakerd",
    "stonith_admin": "crm.shell.tools.stonith_admin",
}
"""Names of the commands, with the module that has the function `main` of each."""
WITH_DATACLASSES: Final = ("crm", "vigil", "crm_mon", "crm_simulate", "crm_verify")
"""Commands that always define many dataclasses.

The others would only lose time with `agents.common.process.dataclass_cache`.
"""
METHODS: Final = "commands"
"""Name of that cache. The warm process shares it."""
COLLECT_AFTER: Final = 50_000
"""Number of new objects after which Python searches for garbage. A command keeps most of its objects until it ends."""
FAILED: Final = 1
IO_ERROR: Final = 74
"""Pacemaker's exit code of a command that cannot write."""


def run(name: str) -> int:
    """Run the command with this name and the arguments in `sys.argv`. Return its exit code."""
    module = COMMANDS.get(name)
    if module is None:
        sys.stderr.write(f"{name}: no command of Vigil is called so\n")
        return 1
    gc.set_threshold(COLLECT_AFTER, 20, 20)
    open_missing()
    accept_every_character()
    code = written(name, import_module(module).main, FAILED if module == COMMANDS["crm"] else IO_ERROR)
    return code if isinstance(code, int) else 0


def main() -> NoReturn:
    """Run the command that `sys.argv[0]` names, and end the process with its exit code."""
    name = os.path.basename(sys.argv[0])  # noqa: PTH119 - pathlib costs 10 ms
    if _is_status(name, sys.argv[1:]):
        # The status has code for each kind of service and fault, and one cluster needs little of it.
        sys.set_lazy_imports("all")
    try:
        if name in WITH_DATACLASSES:
            with kept(METHODS, add=True):
                sys.exit(run(name))
        sys.exit(run(name))
    finally:
        gc.freeze()  # Python would otherwise take all modules apart before it ends.


def suits(name: str, words: Sequence[str], *, terminal: bool) -> bool:
    """Return whether this call may run in the warm process.

    Interactive commands (a prompt, an editor, a pager, a live display) may not. They need the terminal of their
    session, which only a process of that session has.
    """
    if name == "crm_mon":
        return any(word == "--one-shot" or (word[:1] == "-" != word[1:2] and "1" in word) for word in words)
    if name in ("crm", "vigil"):
        return _is_status(name, words) or (not terminal and bool(words) and words[0] != "lab")
    if name == "crm_shadow":  # it opens a shell
        return not terminal
    return name in COMMANDS


def _is_status(name: str, words: Sequence[str]) -> bool:
    return name in ("crm", "vigil") and words[:1] in (["status"], ["st"])
