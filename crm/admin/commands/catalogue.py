"""List all commands with their forms, for the console's buttons and the shell's previews."""

from collections.abc import Iterator
from typing import Final

from crm.admin.commands import cluster, findings, nodes, resources, switchover, values
from crm.admin.commands.command import Command
from crm.admin.commands.forms import Form


def _declared() -> Iterator[tuple[type[Command[object]], Form]]:
    for module in (resources, switchover, nodes, cluster, values, findings):
        for each in vars(module).values():
            if isinstance(each, type) and issubclass(each, Command) and each.__module__ == module.__name__:
                yield from ((each, form) for form in each.forms)


FORMS: Final = tuple(_declared())
"""Each form with the class of its command."""
