"""`crm_shadow`: manages copies of the CIB for trying out changes.

`crm cib` uses the same files and names, and is easier for people.
"""

import os
import shlex
import sys
from typing import Final

lazy from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.process import programs
from crm.admin.verbs import shadows
from crm.admin.verbs.documents import FileTarget
from crm.admin.verbs.problems import VerbError
from crm.admin.verbs.target import ENV_FILE, Target, read
from crm.admin.verbs.xmltext import element
from crm.api.client import Client, acting_user
from crm.api.shadows import ENV_SHADOW, chosen
from crm.cib import difference, patchset, xml
from crm.shell.tools import exits
from crm.shell.tools.cluster import schema_named
from crm.shell.tools.command import Failure, Given, Table, only_command, run

NAME: Final = "crm_shadow"
PURPOSE: Final = "perform configuration changes in a sandbox"
COMMANDS: Final = (
    *("which", "display", "edit", "diff", "file"),
    *("create", "create-empty", "commit", "delete", "reset", "switch"),
)
TABLE: Final[Table] = (
    "Queries:",
    ("w", "which", "", "Indicate the active shadow copy"),
    ("p", "display", "", "Display the contents of the active shadow copy"),
    ("E", "edit", "", "Edit the contents of the active shadow copy with your favorite $EDITOR"),
    ("d", "diff", "", "Display the changes in the active shadow copy"),
    ("F", "file", "", "Display the location of the active shadow copy file"),
    "Commands:",
    ("c", "create", "NAME", "Create the named shadow copy of the active cluster configuration"),
    ("e", "create-empty", "NAME", "Create the named shadow copy with an empty cluster configuration"),
    ("C", "commit", "NAME", "Upload the contents of the named shadow copy to the cluster. Requires -f"),
    ("D", "delete", "NAME", "Delete the contents of the named shadow copy. Requires -f"),
    ("r", "reset", "NAME", "Recreate named shadow copy from the active cluster configuration"),
    ("s", "switch", "NAME", "(Advanced) Switch to the named shadow copy"),
    "Additional Options:",
    ("f", "force", "", "(Advanced) Force the action to be performed"),
    ("b", "batch", "", "(Advanced) Don't spawn a new shell"),
    ("a", "all", "", ""),
    ("v", "validate-with", "SCHEMA", "(Advanced) The schema of an empty shadow copy"),
)
_DANGEROUS: Final = ("commit", "delete")


def work(given: Given) -> int:
    if path := os.environ.get(ENV_FILE):  # the file replaces the cluster
        return _work(given, FileTarget(path, user=acting_user()))
    with Client() as live:  # the cluster itself, even if a shadow is in use
        return _work(given, live)


def _work(given: Given, live: Target) -> int:
    command = only_command(given, COMMANDS)
    if command in ("which", "display", "edit", "diff", "file"):
        return _query(command, given, live)
    name = given.text(command)
    if command in ("create", "create-empty"):
        declared = schema_named(given.text("validate-with"))
        try:
            shadows.create(
                name, None if command == "create-empty" else live, force=given.has("force"), declared=declared
            )
        except VerbError as error:
            if error.code != errors.EXISTS:
                raise
            raise Failure(error.message, exits.CANTCREAT) from None
        return _enter(name, given)
    if command == "delete" and given.has("force") and not shadows.path_of(name).exists():
        return exits.OK
    shadows.opened(name)
    if command in _DANGEROUS and not given.has("force"):
        text = "The supplied command is considered dangerous.  To prevent accidental destruction of the cluster, "
        raise Failure(f"{text}the --force flag is required in order to proceed.", exits.UNSAFE)
    match command:
        case "switch":
            return _enter(name, given)
        case "delete":
            shadows.delete(name)
        case "reset":
            shadows.reset(name, live)
        case _:
            shadows.commit(name, live, merge=True)
    return exits.OK


def _query(command: str, given: Given, live: Target) -> int:
    name = chosen()
    if name is None:
        raise Failure("No active shadow configuration defined (set CIB_shadow)", exits.NOSUCH)
    path = shadows.path_of(name)
    if command != "diff":
        given.answer(element("shadow", {"instance": name, "file": str(path)}))
    match command:
        case "which":
            print(name)
        case "file":
            print(path)
        case "display":
            print(xml.to_text(shadows.document(name)), end="")
        case "edit":
            words = shlex.split(os.environ.get("EDITOR") or "vi")
            if programs.run_attended([*words, path]):
                raise Failure(f"{words[0]} failed", exits.ERROR)
            shadows.document(name)
        case _:
            return _difference(name, given, read(live))
    return exits.OK


def _difference(name: str, given: Given, live: _Element) -> int:
    shadow = shadows.document(name)
    if not difference.steps(live, shadow):
        return exits.OK
    for part in (live.find(xml.STATUS), shadow.find(xml.STATUS)):
        if part is not None:
            part.clear()  # the status in a shadow is as old as the shadow
    text = xml.to_text(patchset.diff(live, shadow))
    print(text, end="")
    given.answer(text)
    return exits.ERROR


def _enter(name: str, given: Given) -> int:
    """Start a shell that uses the shadow. In a script, print the command that does this in the caller's shell."""
    if given.has("batch") or not sys.stdin.isatty():
        print(
            f"A new shadow instance was created.  To begin using it, "
            f"enter the following into your shell:\n  export CIB_shadow={name}"
        )
        return exits.OK
    shell = os.environ.get("SHELL") or "/bin/sh"
    print(f"Working on the shadow {name}; type Ctrl-D to leave it")
    return programs.run_attended([shell], env={**os.environ, ENV_SHADOW: name})


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
