"""Implement `crm template` (also within `configure`): fill in wizards with an editor, and keep the result.

Each configuration is kept in a file `~/.config/vigil/templates/NAME`. It has the wizard's name, and a line `%%
PARAMETER VALUE` for each parameter.
"""

from pathlib import Path
from typing import Annotated, Final

import typer

from crm.admin.editing.configuration import Mode
from crm.shell import text_editor, wizard
from crm.shell.commandline.level import make_level
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
from crm.workflows.wizards import recipes

app = make_level("template", "Fill in wizards with an editor, keep them, apply them.")

FOLDER: Final = "~/.config/vigil/templates"
Kept = Annotated[str | None, typer.Argument(metavar="[NAME]", help="The one in use, unless named.")]


def _path(name: str) -> Path:
    if not name or "/" in name or name.startswith("."):
        raise ShellError(f"{name!r} cannot be a name; expected a plain word")
    return Path(FOLDER).expanduser() / name


def _names() -> list[str]:
    folder = Path(FOLDER).expanduser()
    return sorted(path.name for path in folder.iterdir()) if folder.is_dir() else []


def _chosen(shell: Shell, name: str | None) -> str:
    chosen = name or shell.template
    if not chosen:
        raise ShellError("which one? crm template list prints them")
    if not _path(chosen).is_file():
        raise ShellError(f"there is no configuration {chosen!r}; there are {', '.join(_names()) or 'none'}")
    return chosen


def _processed(shell: Shell, name: str) -> str:
    """Return the statements of a kept configuration. Raise ApiError with the parameters that still need a value."""
    return wizard.statements(shell, *_kept(shell, name))


def _kept(shell: Shell, name: str) -> tuple[recipes.Recipe, dict[str, str]]:
    lines = _path(name).read_text(encoding="utf-8").splitlines()
    given = [line.removeprefix("%%").strip().partition(" ") for line in lines if line.startswith("%%")]
    kind = next((line.removeprefix("wizard ") for line in lines if line.startswith("wizard ")), "")
    return recipes.named(kind, shell.script_folders), {key: value.strip() for key, _, value in given if value}


@app.command()
def new(
    context: typer.Context,
    words: Annotated[list[str], typer.Argument(metavar="[NAME] WIZARD [params NAME=VALUE...]")],
) -> None:
    """Start a configuration from a wizard."""
    shell = shell_of(context)
    place = words.index("params") if "params" in words else len(words)
    names, values = words[:place], dict(word.partition("=")[::2] for word in words[place + 1 :])
    if len(names) not in (1, 2):
        raise ShellError("expected new [NAME] WIZARD [params NAME=VALUE...]")
    recipe = recipes.named(names[-1], shell.script_folders)
    name = names[0]
    path = _path(name)
    if path.exists() and not shell.force:
        raise ShellError(f"there is a configuration {name!r} already (--force overwrites it)")
    if len(names) == 2 and any(each.name == "id" for each in recipe.parameters):
        values.setdefault("id", name)
    lines = [
        f"# {recipe.title}. Write values behind the names, then: crm template apply {name}",
        f"wizard {recipe.name}",
    ]
    for each in recipe.parameters:
        kind = "required" if each.required else "optional"
        lines += [f"# {each.about} ({kind}{', such as ' + each.example if each.example else ''})"]
        lines += [f"%% {each.name} {values.get(each.name, each.default)}".rstrip()]
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch(mode=0o600)
    path.write_text("\n".join(lines) + "\n", encoding="utf-8")
    shell.template = name
    shell.say(f"{name} is begun; crm template edit {name}, show {name}, apply {name}")


@app.command("list")
def list_templates(
    context: typer.Context, what: Annotated[str, typer.Argument(metavar="[templates|configs]")] = ""
) -> None:
    """List the wizards, and the configurations that were started."""
    shell = shell_of(context)
    if what in ("", "templates"):
        shell.say(f"Templates:\n{'  '.join(recipes.every(shell.script_folders))}")
    if what in ("", "configs"):
        shell.say(f"Configurations:\n{'  '.join(_names())}")


@app.command()
def load(context: typer.Context, name: Annotated[str, typer.Argument()]) -> None:
    """Use this configuration from now on (interactive)."""
    shell = shell_of(context)
    shell.template = _chosen(shell, name)


@app.command()
def edit(context: typer.Context, name: Kept = None) -> None:
    """Fill in the parameters of a configuration with $EDITOR."""
    shell = shell_of(context)
    path = _path(_chosen(shell, name))
    path.write_text(text_editor.run_editor(path.read_text(encoding="utf-8")), encoding="utf-8")


@app.command()
def show(context: typer.Context, name: Kept = None) -> None:
    """Print the statements that a configuration results in."""
    shell = shell_of(context)
    shell.say(_processed(shell, _chosen(shell, name)).rstrip("\n"))


@app.command()
def apply(
    context: typer.Context,
    words: Annotated[list[str] | None, typer.Argument(metavar="[replace|update] [NAME]")] = None,
) -> None:
    """Add the statements to the cluster's configuration. Existing objects stay, unless you add: replace."""
    shell = shell_of(context)
    given = list(words or ())
    mode = Mode(given.pop(0)) if given and given[0] in ("replace", "update") else Mode.UPDATE
    name = _chosen(shell, given[0] if given else None)
    wizard.run(shell, *_kept(shell, name), f"the template {name}", mode)


@app.command()
def delete(
    context: typer.Context,
    name: Annotated[str, typer.Argument()],
    force: Annotated[str, typer.Argument(hidden=True)] = "",
) -> None:
    """Remove a configuration that was started."""
    shell = shell_of(context)
    _path(_chosen(shell, name)).unlink()
    shell.template = "" if shell.template == name else shell.template
    shell.say(f"removed {name}")
