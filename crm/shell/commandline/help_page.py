"""Write the help of `crm` and of its levels: examples first, then the commands in groups, then the options.

The examples of `crm` itself fit the first screen of a terminal with 80 columns and 24 lines. A command that no group
names appears in the last one, so a new command is never missing.
"""

from __future__ import annotations

from typing import Any, Final

from typer.core import TyperGroup

EXAMPLES: Final[dict[str, dict[str, dict[str, str]]]] = {
    "": {
        "Look": {
            "crm status": "What runs where, and what has failed.",
            "crm why web": "Why a service runs there, or is down.",
            "crm cluster health": "Whether anything needs attention.",
            "crm events": "What happened, on all nodes.",
        },
        "Operate": {
            "crm resource stop web": "Stop a service. Also: start, restart.",
            "crm resource move web n2 1h": "Move it to n2 for an hour.",
            "crm resource cleanup web": "Try it again after a failure.",
            "crm node standby n1": "Empty a node. To end that: online.",
            "crm maintenance on --for 2h": "Work on services by hand.",
        },
        "Change": {
            "crm configure edit": "Edit the configuration. Also: show.",
            "crm --preview node standby n1": "See what a command would do.",
            "crm lab up": "Practise on a cluster on this machine.",
            "crm help resource move": "Read about a command.",
        },
    },
}
GROUPS: Final[dict[str, dict[str, str]]] = {
    "": {
        "Every day": "status why resource node database files maintenance configure cluster console",
        "Checks": "verify rehearse fencing alert cib cibstatus",
        "The past": "events history availability report",
        "New services": "protect unprotect script template ra options assist",
        "Other cluster managers": "import takeover export",
    },
    "cluster": {
        "Look": "health status quorum links doctor check metrics wait",
        "Start and stop": "start stop restart update enable disable wait_for_startup",
        "Create a cluster and change its nodes": "init invite join add remove rename reload expected-votes mkqdisk",
        "Backup, keys and access": "backup restore certificate rotate-key keygen",
        "On all nodes, by ssh": "run copy diff",
    },
    "resource": {
        "Every day": "status start stop restart move switchover ban clear cleanup",
        "Take control": "maintenance unmanage manage promote demote",
        "Settings": "param meta secret utilization",
    },
    "configure": {
        "Every day": "show edit apply verify commit delete property",
        "Resources": "primitive group clone ms bundle monitor rsc_template rsc_defaults op_defaults tag",
        "Constraints": "location colocation order rsc_ticket",
        "Nodes, alerts and access": "node fencing_topology alert role acl_target acl_group",
    },
}
"""For each large level, the commands below each heading."""


class GroupedHelp(TyperGroup):
    """A level whose help has its commands before its options."""

    def format_help(self, ctx: Any, formatter: Any) -> None:
        level = self.name or ""
        self.format_usage(ctx, formatter)
        self.format_help_text(ctx, formatter)
        sections = {heading: list(rows.items()) for heading, rows in EXAMPLES.get(level, {}).items()}
        commands = {name: self.get_command(ctx, name) for name in self.list_commands(ctx)}
        left = {
            name: (each.help or "").partition("\n\n")[0] for name, each in commands.items() if each and not each.hidden
        }
        for heading, names in GROUPS.get(level, {}).items():
            sections[heading] = [(name, left.pop(name)) for name in names.split() if name in left]
        sections["More commands" if level in GROUPS else "Commands"] = list(left.items())
        sections["Options"] = [row for each in self.get_params(ctx) if (row := each.get_help_record(ctx))]
        for heading, rows in sections.items():
            if rows:
                with formatter.section(heading):
                    formatter.write_dl(rows)


def make_plain(command: Any) -> None:
    """Give a command and those below it help without frames. The framed form shows a type `<bool>` for switches."""
    command.rich_markup_mode = None
    for each in getattr(command, "commands", {}).values():
        make_plain(each)
