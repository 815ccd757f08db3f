"""Implement `crm export`: write this cluster's configuration as a corosync.conf and a CIB for Pacemaker."""

from pathlib import Path
from typing import Annotated

import typer

from crm.shell.session import ShellError
from crm.shell.shell import shell_of
lazy from crm import config as configuration
lazy from crm.cib import xml
lazy from crm.workflows.migration.exporting import corosync_conf, pacemaker_cib

app = typer.Typer(add_completion=False)


@app.command("export")
def export(
    context: typer.Context,
    config: Annotated[Path, typer.Option("--config", envvar="VIGIL_CONFIG", help="The vigil.toml of a node.")] = Path(
        "/etc/vigil/vigil.toml"
    ),
    to: Annotated[Path | None, typer.Option("--to", help="Write corosync.conf and cib.xml into this folder.")] = None,
) -> None:
    """Write this cluster's configuration for corosync and Pacemaker, and say which settings they do not have.

    Changes nothing here.
    """
    shell = shell_of(context)
    try:
        text, lost = corosync_conf.render(configuration.load(config))
    except configuration.ConfigError as error:
        first, *others = str(error).splitlines()
        raise ShellError(first, tuple(others)) from None
    cib, more = pacemaker_cib.convert(shell.session.query_cib())
    files = {"corosync.conf": text, "cib.xml": xml.to_text(cib)}
    if to is None:
        for name, content in files.items():
            shell.say(f"# --- {name} ---\n{content}")
    else:
        write(to, files, force=shell.force)
        shell.say(f"wrote {' and '.join(str(to / name) for name in files)}")
    if lost or more:
        shell.warn("To look at:")
        for line in (*lost, *more):
            shell.warn(f"  {line}")


def write(folder: Path, files: dict[str, str], *, force: bool) -> None:
    """Write the files into a folder. Raise ShellError if one exists already, or cannot be written."""
    there = [name for name in files if (folder / name).exists()]
    if there and not force:
        raise ShellError(f"{folder} has {' and '.join(there)} already (--force replaces)")
    try:
        folder.mkdir(parents=True, exist_ok=True)
        for name, content in files.items():
            # The CIB contains passwords of fence devices.
            (folder / name).touch(mode=0o600)
            (folder / name).write_text(content, encoding="utf-8")
    except OSError as error:
        raise ShellError(f"cannot write {error.filename}: {error.strerror}") from None
