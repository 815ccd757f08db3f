"""List the top levels with their modules. The prompt needs this list first, so this module imports nothing slow."""

from typing import Final

LEVELS: Final[dict[str, str]] = {
    "status": "crm.shell.commands.status",
    "configure": "crm.shell.commands.configure",
    "resource": "crm.shell.commands.resource",
    "node": "crm.shell.commands.node",
    "database": "crm.shell.commands.database",
    "data": "crm.shell.commands.data",
    "files": "crm.shell.commands.files",
    "backup": "crm.shell.commands.backup",
    "fencing": "crm.shell.commands.fencing",
    "maintenance": "crm.shell.commands.maintenance",
    "alert": "crm.shell.commands.alert",
    "cluster": "crm.shell.commands.cluster",
    "protect": "crm.shell.commands.protect",
    "unprotect": "crm.shell.commands.unprotect",
    "drill": "crm.shell.commands.drill",
    "why": "crm.shell.commands.why",
    "events": "crm.shell.commands.events",
    "history": "crm.shell.commands.history",
    "availability": "crm.shell.commands.availability",
    "ra": "crm.shell.commands.ra",
    "cib": "crm.shell.commands.cib",
    "cibstatus": "crm.shell.commands.cibstatus",
    "site": "crm.shell.commands.site",
    "template": "crm.shell.commands.template",
    "script": "crm.shell.commands.script",
    "assist": "crm.shell.commands.assist",
    "verify": "crm.shell.commands.verify",
    "report": "crm.shell.commands.report",
    "options": "crm.shell.commands.options",
    "import": "crm.shell.commands.importing",
    "export": "crm.shell.commands.exporting",
    "rehearse": "crm.shell.commands.rehearse",
    "takeover": "crm.shell.commands.takeover",
    "console": "crm.shell.commands.console",
    "lab": "crm.shell.commands.lab",
    "help": "crm.shell.commands.help",
}
"""Modules of the levels and single commands. Each module has a typer application named `app`."""
ABBREVIATIONS: Final = {"st": "status", "cfg": "configure", "cf": "configure", "conf": "configure", "rsc": "resource"}
"""Fixed short forms of levels. Other short forms are found by their letters (`shorthand`)."""

COMMANDS: Final = frozenset(
    {
        *("status", "why", "events", "availability", "verify", "report", "options", "help", "rehearse"),
        *("import", "export", "console", "protect", "unprotect", "drill"),
    }
)
"""Names that are commands, not levels. They cannot be entered."""
