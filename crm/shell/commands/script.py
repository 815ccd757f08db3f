"""Implement `crm script`: wizards that set up common services with a few parameters."""

import json as json_module
from typing import Annotated, Any, Final

import typer

from crm.admin.editing.configuration import Mode
from crm.shell import wizard
from crm.shell.commandline.level import make_level
from crm.shell.session import LiveSession, ShellError
from crm.shell.shell import Shell, shell_of
from crm.workflows.wizards import plans, recipes

app = make_level("script", "Wizards: set up common services from a few parameters.")

Name = Annotated[str, typer.Argument(metavar="WIZARD", help="crm script list has them.")]
Values = Annotated[list[str] | None, typer.Argument(metavar="[NAME=VALUE]...", help="Parameters.")]
_OF_THE_RUN: Final = ("nodes", "dry_run", "install")
"""Parameters of crmsh that control the run of a wizard. They are accepted, but are not parameters of the wizard."""


@app.command("list")
def list_scripts(
    context: typer.Context, words: Annotated[list[str] | None, typer.Argument(hidden=True)] = None
) -> None:
    """List the wizards by category. With names: only their names."""
    shell = shell_of(context)
    found = recipes.every(shell.script_folders)
    if "names" in (words or ()):
        shell.say("\n".join(sorted(found)))
        return
    category = ""
    for recipe in found.values():
        if recipe.category != category:
            category = recipe.category
            shell.say(f"{category}:")
        shell.say(f"  {recipe.name:16} {recipe.title}")


@app.command()
def show(
    context: typer.Context, name: Name, everything: Annotated[str | None, typer.Argument(hidden=True)] = None
) -> None:
    """Explain a wizard and its parameters."""
    shell = shell_of(context)
    recipe = recipes.named(name, shell.script_folders)
    shell.say(f"{recipe.name}: {recipe.title}\n")
    for each in recipe.parameters:
        kind = "required" if each.required else f"default {each.default}" if each.default else "optional"
        example = f", such as {each.example}" if each.example else ""
        shell.say(f"  {each.name:16} {each.about} ({kind}{example})")


def _values(words: list[str] | None) -> dict[str, str]:
    wrong = [word for word in words or () if "=" not in word]
    if wrong:
        raise ShellError(f"{wrong[0]!r} is not NAME=VALUE")
    return dict(word.split("=", 1) for word in words or ())


@app.command()
def verify(context: typer.Context, name: Name, values: Values = None) -> None:
    """Print what a wizard would configure. Changes nothing."""
    shell = shell_of(context)
    shell.say(_text(shell, name, _values(values)).rstrip("\n"))


def _text(shell: Shell, name: str, given: dict[str, str]) -> str:
    return wizard.statements(shell, recipes.named(name, shell.script_folders), _wanted(given))


def _run(shell: Shell, name: str, given: dict[str, str]) -> str:
    recipe = recipes.named(name, shell.script_folders)
    return wizard.run(shell, recipe, _wanted(given), f"the wizard {name}", Mode.CREATE)


def _wanted(given: dict[str, str]) -> dict[str, str]:
    return {key.rpartition(":")[2]: value for key, value in given.items() if key not in _OF_THE_RUN}


@app.command()
def run(context: typer.Context, name: Name, values: Values = None) -> None:
    """Configure a service with a wizard."""
    shell = shell_of(context)
    given = _values(values)
    if given.get("dry_run", "no").lower() in ("yes", "true", "1"):
        shell.say(_text(shell, name, given).rstrip("\n"))
        return
    if type(shell.session) is LiveSession and not shell.force:
        check_interface(given.get("nic", ""))
    _run(shell, name, given)


def check_interface(nic: str) -> None:
    """Raise ShellError if this node does not have the interface."""
    if doubt := plans.missing_interface(nic):
        raise ShellError(f"{doubt}. If the other nodes have it, add --force")


@app.command("json")
def as_json(context: typer.Context, request: Annotated[str, typer.Argument(metavar="ARRAY")]) -> None:
    """Answer requests of programs: ["list"], ["show", NAME], ["verify", NAME, VALUES], ["run", NAME, VALUES].

    Prints one JSON value a line, "end" last.
    """
    shell = shell_of(context)
    try:
        asked = json_module.loads(request)
    except ValueError as error:
        raise ShellError(f"this is not JSON: {error}") from None
    if not isinstance(asked, list) or not asked:
        raise ShellError('expected an array such as ["show", "virtual-ip"]')
    for answer in _answers(shell, str(asked[0]), asked[1:]):
        shell.say(json_module.dumps(answer, ensure_ascii=False))
    shell.say(json_module.dumps("end"))


def _answers(shell: Shell, what: str, rest: list[Any]) -> list[dict[str, Any]]:
    if what == "list":
        found = recipes.every(shell.script_folders).values()
        return [{"name": each.name, "shortdesc": each.title, "category": each.category.lower()} for each in found]
    if what not in ("show", "verify", "run") or not rest:
        raise ShellError(f"{what!r} is not known; expected list, show, verify or run, and the name of a wizard")
    name = str(rest[0])
    if what == "show":
        recipe = recipes.named(name, shell.script_folders)
        parameters = [
            {"name": each.name, "shortdesc": each.about, "required": each.required, "value": each.default or None}
            for each in recipe.parameters
        ]
        return [{"name": name, "shortdesc": recipe.title, "category": recipe.category.lower(), "steps": parameters}]
    values: dict[str, str] = {}
    for key, value in (rest[1] if len(rest) > 1 else {}).items():
        values |= value if isinstance(value, dict) else {key: str(value)}
    if what == "run":
        return [{"shortdesc": f"Configure {name}", "rc": 0, "output": _run(shell, name, values)}]
    return [{"shortdesc": f"Configure {name}", "longdesc": "", "text": _text(shell, name, values), "nodes": ""}]
