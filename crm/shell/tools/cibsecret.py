"""`cibsecret`: keeps passwords of resources out of the CIB."""

import sys
from typing import Final

from crm.admin.verbs import secrets
from crm.shell.tools import exits
from crm.shell.tools.cluster import connect
from crm.shell.tools.command import Failure, Given, Table, run, usage
lazy from agents.common import secret_input

NAME: Final = "cibsecret"
PURPOSE: Final = """manage sensitive information in Pacemaker CIB

Commands and their parameters:
  set RESOURCE PARAMETER VALUE     Set the value of a sensitive resource parameter; - reads it from standard input
  get RESOURCE PARAMETER           Display the locally stored value
  check RESOURCE PARAMETER         Verify that the locally stored value is what was written
  stash RESOURCE PARAMETER         Make a parameter that is in the CIB sensitive
  unstash RESOURCE PARAMETER       Make a sensitive parameter non-sensitive
  delete RESOURCE PARAMETER        Remove a sensitive parameter
  sync                             Copy all locally stored secrets to all other nodes"""
TABLE: Final[Table] = (
    "Options:",
    ("C", "no-cib", "", "Don't read or write the CIB"),
)
_WORDS: Final = {"set": 3, "get": 2, "check": 2, "stash": 2, "unstash": 2, "delete": 2, "sync": 0}
"""Number of parameters of each command."""


def work(given: Given) -> int:
    command, *words = given.rest or [""]
    if command not in _WORDS:
        usage(f"unknown command '{command}': expected one of {', '.join(_WORDS)}")
    if len(words) != _WORDS[command]:
        usage(f"{command} takes {_WORDS[command]} parameters, not {len(words)}; --help shows them")
    cib = not given.has("no-cib")
    if not cib and command in ("stash", "unstash"):
        usage(f"-C cannot be used with {command}")
    cluster = connect()
    missing: list[str] = []
    match command, words:
        case "set", [resource, name, value]:
            missing = secrets.hide(cluster, resource, name, _from_input(name) if value == "-" else value, cib=cib)
        case "get", [resource, name]:
            print(secrets.value_of(cluster, resource, name))
        case "check", [resource, name]:
            if not secrets.is_intact(cluster, resource, name):
                raise Failure(f"the value of {name} of {resource} on this node is not what was written", exits.ERROR)
        case "stash", [resource, name]:
            missing = secrets.stash(cluster, resource, name)
        case "unstash", [resource, name]:
            secrets.unstash(cluster, resource, name)
        case "delete", [resource, name]:
            secrets.delete(cluster, resource, name, cib=cib)
        case _:
            missing = secrets.share(cluster)
    if missing:
        # A sync on the node that comes back would spread its old values.
        later = f"After the return, type on this node:  {NAME} sync"
        print(f"{NAME}: not here, and so without the new value: {', '.join(missing)}. {later}", file=sys.stderr)
    return exits.OK


def _from_input(name: str) -> str:
    try:
        return secret_input.ask(name)
    except ValueError as error:
        usage(str(error))


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv, quoted=True)


if __name__ == "__main__":
    sys.exit(main())
