"""Implement `crm options`: explain every option of the cluster, of resources, clones, groups, operations and alerts."""

import textwrap
from collections.abc import Mapping
from typing import Annotated, Final

import typer

from crm.cib import options as known
from crm.shell.commandline import replaced_commands
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
lazy from crm.shell.pages import options_page

app = typer.Typer(add_completion=False)

TABLES: Final = {
    "property": known.CLUSTER_PROPERTIES,
    "resource": known.RESOURCE_META,
    "clone": known.CLONE_META,
    "group": known.GROUP_META,
    "op": known.OPERATION_META,
    "alert": known.ALERT_META,
}
EXPECTED: Final = f"crm options [{'|'.join(TABLES)}] [NAME]"
NO_EFFECT: Final = "Accepted; has no effect in Vigil."


@app.command()
def options(
    context: typer.Context,
    words: Annotated[
        list[str] | None,
        typer.Argument(metavar="[property|resource|clone|group|op|alert] [NAME]", help="Which to explain."),
    ] = None,
    markdown: Annotated[bool, typer.Option("--markdown", help="The page of the reference documentation.")] = False,
) -> None:
    """Explain options of the cluster (property), resources, clones, groups, operations and alerts."""
    shell = shell_of(context)
    if markdown:
        print(options_page.render(), end="")
        return
    given = list(words or ())
    if given and (hint := replaced_commands.of("options", given[0])):
        raise ShellError(hint)
    tables = {given.pop(0): TABLES[words[0]]} if words and words[0] in TABLES else TABLES
    if len(given) > 1:
        raise ShellError(_of_operation(given) or f"this explains one option, not {' '.join(given)!r}: {EXPECTED}")
    if not explain(shell, tables, *given):
        raise ShellError(f"there is no option {given[0]!r}; crm options prints all")


def _of_operation(words: list[str]) -> str:
    """Return the command that sets options of an operation, for words such as `start timeout=40s`; "" for other words.

    People type these words after `crm options op`, as they would in a primitive.
    """
    name, *pairs = words
    if any("=" not in pair for pair in pairs):
        return ""
    commands = [
        f"crm configure set RESOURCE.{name}.{key} {value}" for key, _, value in (p.partition("=") for p in pairs)
    ]
    return f"'op {' '.join(words)}' is no command, but a part of a resource. To set it: {', '.join(commands)}"


def explain(shell: Shell, tables: Mapping[str, Mapping[str, known.Option]], *given: str) -> int:
    """Print all options of these tables, or the one with this name. Return how many were printed."""
    found = 0
    for title, table in tables.items():
        chosen = [option for option in table.values() if not given or given[0] in (option.name, *option.aliases)]
        if chosen and not given:
            shell.say(f"{title}:")
        for option in chosen:
            found += 1
            default = f", default {option.default}" if option.default else ""
            shell.say(f"  {option.name}: {option.type.expected}{default}")
            also = f" Also: {', '.join(option.aliases)}." if option.aliases else ""
            none = f" {NO_EFFECT}" if option.name in known.WITHOUT_EFFECT and table is known.CLUSTER_PROPERTIES else ""
            text = option.effect.replace("`", "") + also + none
            shell.say(
                textwrap.fill(text, 96, initial_indent="      ", subsequent_indent="      ", break_on_hyphens=False)
            )
    return found
