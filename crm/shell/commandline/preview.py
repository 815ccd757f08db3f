"""Keep every command from writing under `--preview`.

Theory of operation. A command only runs under `--preview` if `ALLOWED` or a form of `crm.admin.commands` lists it.
Any other command refuses. A listed command may write only through the shell's sessions, which are read-only meanwhile.
Every command also accepts `--preview` at its end, since some of them would ignore it as an unknown option.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from crm.shell.session import ShellError, only_reading
from crm.shell.shell import shell_of

ALLOWED: Final[Mapping[str, str]] = {
    "": "status why events availability verify rehearse protect unprotect drill",
    "configure": (
        "show load apply save edit delete rm rename modgroup erase verify simulate ptest commit refresh set "
        "get-property filter default-timeouts schema graph impact node rsc_template primitive monitor bundle group "
        "clone ms master tag location colocation collocation order rsc_ticket fencing_topology property "
        "rsc_defaults op_defaults alert role acl_target user acl_group xml"
    ),
    "resource": (
        "migrate unmove unmigrate unban locate status show list scores operations constraints reprobe failcount trace "
        "untrace secret"
    ),
    "node": "list show server delete",
    "database": "status set reset copy restore restart",
    "data": "status grow compare repair keep replace",
    "files": "list",
    "fencing": "check history setup",
    "alert": "add",
    "maintenance": "check",
    "cluster": "check wait wait_for_startup status health metrics links quorum secure serve-alone",
    "history": "latest transitions transition resource node log info events peinputs show diff wdiff",
    "ra": "classes providers list info meta",
    "cib": "use list diff history rollback commit version",
    "cibstatus": "load origin node op quorum ticket run simulate show",
    "template": "list load show apply",
    "script": "list show verify run",
    "assist": "template weak-bond",
}
"""Names of the other commands that only read or that can preview, by their level."""
_WRITES_A_FILE: Final[Mapping[str, Callable[[Mapping[str, Any]], object]]] = {
    "status": lambda given: any(word.startswith("-") for word in given["words"] or ()),  # options of crm_mon
    "availability": lambda given: given["page"],
    "rehearse": lambda given: given["page"],
    "configure save": lambda given: given["words"][-1] != "-",
    "configure graph": lambda given: (
        set((given["words"] or ())[1:]) - {"-"} or set(given["words"] or ()) - {"text", "dot", "svg", "-"}
    ),
    "resource secret": lambda given: given["action"] not in ("show", "check"),
}
"""Listed commands that write past the sessions if they get certain arguments."""


def is_listed(level: str, name: str) -> bool:
    from crm.admin.commands.catalogue import FORMS  # Only a preview needs all commands.

    declared = (form.words.split()[:2] for _, form in FORMS if form.previews)
    return name in ALLOWED.get(level, "").split() or [level, name] in declared


def guard(command: Any) -> None:
    """Make a command refuse a preview that it cannot give."""
    invoke = command.invoke

    def guarded(context: Any) -> Any:
        shell = shell_of(context)
        # At the prompt, the option holds for one line.
        take(context, None, bool(context.find_root().params.get("preview")))
        if shell.preview and command.name != "help":
            level = context.parent.command.name if context.parent and context.parent.parent else ""
            writes = _WRITES_A_FILE.get(f"{level} {command.name}".strip())
            if not is_listed(level, command.name) or (writes is not None and writes(context.params)):
                raise only_reading()
        return invoke(context)

    command.invoke = guarded


def take(context: Any, _: Any, given: bool) -> None:
    """Switch the preview on until the command has ended."""
    if not given or (shell := shell_of(context)).preview:
        return
    if shell.collecting:
        raise ShellError("this level collects edits until commit, and simulate previews them; nothing was done")
    context.with_resource(shell.previewing())
