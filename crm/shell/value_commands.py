"""Implement `set`, `show` and `delete` for values of resources and nodes, for `crm resource` and `crm node`."""

from collections.abc import Callable
from dataclasses import dataclass

from agents.common.secrecy import shown
from crm.admin.commands.command import ANYBODY, Command
from crm.admin.verbs.secrecy import Secrets
from crm.admin.verbs.target import Target
from crm.shell.changes import change
from crm.shell.reading import current
from crm.shell.session import ShellError
from crm.shell.shell import Shell


@dataclass(frozen=True, slots=True)
class Values:
    """Functions that read and change one kind of values, such as the meta-attributes, of a resource or node.

    `put` and `delete` return the command for a name. The result of `delete` is true if there was a value.

    `scope`: name of the section in answers in the format of `crm_attribute`, which scripts read; "" for resources.
    """

    owner: str
    every: Callable[[Target], list[tuple[str, str]]]
    put: Callable[[str, str], Command[object]]
    delete: Callable[[str], Command[object]]
    scope: str = ""


def as_queried(scope: str, name: str, value: str) -> str:
    """Return the answer to `show NAME` in the format of `crm_attribute`. For a resource it is only the value."""
    return f"scope={scope}  name={name} value={value}" if scope else value


def _declared(shell: Shell, held: Values) -> frozenset[str]:
    return frozenset() if held.scope else Secrets(current(shell).root).declared(held.owner)


def _change(shell: Shell, command: Command[object]) -> object:
    return change(shell, lambda configuration: command.run(configuration.target, ANYBODY), named=command.named)


def run_attribute(shell: Shell, held: Values, action: str, name: str | None, value: str | None) -> None:
    """Run `set NAME VALUE`, `show [NAME]` or `delete NAME` for a resource or a node."""
    if action == "set" and name and value is not None:
        _change(shell, held.put(name, value))
        shell.say(f"{held.owner}: {name}={shown(name, value, _declared(shell, held))}")
    elif action == "delete" and name and value is None:
        found = _change(shell, held.delete(name))
        shell.say(f"{held.owner}: {name} deleted" if found else f"{held.owner} has no {name!r} of its own")
    elif action == "show" and value is None:
        pairs = held.every(current(shell).target)
        if name and name not in dict(pairs):
            if held.scope:
                raise ShellError(f"{held.owner} has no {name!r} of its own")
            shell.warn(f"Attribute {name!r} not found for {held.owner!r}")
            return
        declared = () if name else _declared(shell, held)
        for key, text in dict(pairs).items():
            if name in (None, key):
                shell.say(as_queried(held.scope, key, text) if name else f"{key}={shown(key, text, declared)}")
    else:
        raise ShellError(
            f"{' '.join(filter(None, (action, name, value)))!r} is not known; expected set NAME VALUE, "
            f"show [NAME] or delete NAME"
        )
