"""Define `crm cluster install`."""

from typing import Annotated

import typer

from crm.shell.cluster.level import app
from crm.shell.session import ShellError
from crm.shell.shell import shell_of
lazy from crm.shell.installation import layout, machine
lazy from crm.shell.installation.placing import InstallationError


@app.command()
def install(
    context: typer.Context,
    remove: Annotated[bool, typer.Option("--remove", help="Take them away. Configuration and state stay.")] = False,
) -> None:
    """Add the units and links that the packages have. Type it after pip or pipx, also after an upgrade."""
    shell, installation = shell_of(context), machine.this_installation()
    if not remove and installation.bin.parent == layout.HOME and machine.is_packaged():
        shell.say("nothing to do: the package has the units and links")
        return
    try:
        warnings = machine.remove() if remove else machine.install(installation)
    except InstallationError as error:
        raise ShellError(str(error)) from None
    for warning in warnings:
        shell.warn(warning)
    if remove:
        shell.say(f"this machine has no units and links of Vigil; the programs stay in {installation.bin.parent}")
    else:
        shell.say(f"this machine has the units and links for the Vigil in {installation.bin.parent}")
