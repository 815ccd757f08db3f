"""Define the level `cluster`, and the options and colours that its commands share."""

import sys
from pathlib import Path
from typing import Annotated, Final

import typer

from crm.shell.commandline.level import make_level

ON_A_NODE: Final = frozenset(
    {
        *(
            "keygen",
            "mkqdisk",
            "init",
            "join",
            "check",
            "invite",
            "run",
            "copy",
            "diff",
            "upgrade-check",
            "backup",
            "restore",
            "update",
        ),
        *("start", "restart", "enable", "disable", "install", "renew-keepers"),
    }
)
app = make_level("cluster", "Create or join a cluster, start and stop nodes, check their state.", ON_A_NODE)

CONFIG: Final = "/etc/vigil/vigil.toml"
MARKS: Final = {
    "good|quorate|up|yes": "green",
    "BAD|NOT quorate|AT RISK|dead|not here|down": "bold red",
    "late|never heard|by unicast": "yellow",
    "NODE|STATE|HEARD|LOST HERE|LOST THERE|ROUND TRIP": "bold",
}
"""Words that are coloured on a terminal."""


def program() -> str:
    """Return the name of this program, to print commands that the user can type.

    It may be `vigil`, because `crm` may be crmsh.
    """
    name = Path(sys.argv[0]).name
    return name if name in ("crm", "vigil") else "crm"


ConfigPath = Annotated[str, typer.Option("--config", envvar="VIGIL_CONFIG", help="This node's configuration file.")]
KeyPath = Annotated[
    str | None, typer.Option("--key-file", help="The key file. Default: keys, beside the configuration.")
]
Force = Annotated[bool, typer.Option("--force", "-F", help="Replace existing files.")]
