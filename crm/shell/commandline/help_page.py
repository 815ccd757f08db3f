"""Write the help of `crm` and of its levels: examples first, then the commands in groups, then the options.

The first screen of `crm` itself, 80 columns by 24 lines, has the five commands of the tutorial and the daily ones. A
command that no group names appears in the last one, so a new command is never missing.
"""

from typing import Any, Final

from typer.core import TyperGroup

from crm.shell.commandline.statement_help import StatementCommand

EXAMPLES: Final[dict[str, dict[str, dict[str, str]]]] = {
    "": {
        "Start here (crm help two-servers explains each step)": {
            "crm cluster init": "1. Make a cluster, on the first server.",
            "crm cluster invite NODE": "2. Get a token for the second server.",
            "crm cluster join --token TOKEN": "3. Join, on the second server.",
            "crm fencing setup": "4. Let them switch a lost server off.",
            "crm protect UNIT --ip ADDRESS": "5. Keep a service running at a virtual IP.",
        },
        "Look": {
            "crm status": "What runs where, and what has failed.",
            "crm why web": "Why a service runs there, or is down.",
            "crm cluster health": "Whether anything needs attention.",
            "crm help WORDS": "Search the manual: crm help add a node",
        },
        "Operate": {
            "crm resource stop web": "Stop a service. Also: start, restart.",
            "crm resource move web n2 1h": "Move it to n2 for an hour.",
            "crm resource cleanup web": "Try it again after a failure.",
            "crm node standby n1": "Empty a node. To end that: online.",
            "crm configure edit": "Edit the configuration. Also: show.",
        },
    },
}
GROUPS: Final[dict[str, dict[str, str]]] = {
    "": {
        "Set up": "cluster fencing protect drill unprotect backup alert script lab",
        "Every day": "status why events resource node maintenance database data files configure rehearse console help",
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
SUMMARIES: Final = {
    "cluster": "Create or join a cluster, start and stop nodes, check their state.",
    "fencing": "Set up, check and test fencing, and show its history.",
    "protect": "Keep systemd units, a virtual machine or a container running.",
    "drill": "Prove the failover of a service by doing it.",
    "unprotect": "Give a service back to systemd, libvirt or podman, still running.",
    "alert": "Get a message when a service is down, and when it runs again.",
    "script": "Wizards: set up common services from a few parameters.",
    "lab": "Clusters on this machine: real nodes, faults on demand.",
    "status": "Show nodes, resources, failures and fencing.",
    "why": "Explain why a resource runs where it does, or why it does not run.",
    "events": "Show what happened on all nodes, in order.",
    "resource": "Start, stop, move and watch resources.",
    "node": "Nodes: standby, maintenance, fencing, attributes.",
    "maintenance": "Stop managing the cluster, a resource or a node for a time.",
    "database": "Look after the copies of a PostgreSQL or MariaDB database.",
    "data": "Grow, compare and repair the volumes of crm protect --data.",
    "backup": "Back up the whole site, and restore a service or all of it.",
    "files": "List, restore and discard the files that mirrored folders keep.",
    "configure": "Show and change the configuration.",
    "rehearse": "Show what each single fault would do to the services.",
    "console": "Print a link that logs you in to the web console.",
    "help": "Search the manual, or explain a command or a finding.",
}
"""The lines of `crm --help`. Loading all levels for their own texts would take five times as long."""
RARE: Final[dict[str, dict[str, str]]] = {
    "": {
        "Reports": "availability history report",
        "Migration": "import takeover export",
        "Configuration": "verify options ra cib cibstatus template assist site",
    },
}
"""Commands that the help only names."""


class GroupedHelp(TyperGroup):
    """A level whose help has its commands before its options."""

    def format_help(self, ctx: Any, formatter: Any) -> None:
        level = self.name or ""
        self.format_usage(ctx, formatter)
        self.format_help_text(ctx, formatter)
        sections = {heading: list(rows.items()) for heading, rows in EXAMPLES.get(level, {}).items()}
        left = self._summaries(ctx)
        for heading, names in GROUPS.get(level, {}).items():
            sections[heading] = [(name, left.pop(name)) for name in names.split() if name in left]
        rare = RARE.get(level, {})
        sections["Less often (crm help COMMAND)"] = [(kind, ", ".join(names.split())) for kind, names in rare.items()]
        for name in " ".join(rare.values()).split():
            del left[name]
        sections["More commands" if level in GROUPS else "Commands"] = list(left.items())
        sections["Options"] = [row for each in self.get_params(ctx) if (row := each.get_help_record(ctx))]
        for heading, rows in sections.items():
            if rows:
                with formatter.section(heading):
                    formatter.write_dl(rows)

    def _summaries(self, ctx: Any) -> dict[str, str]:
        """Return the line of each command that is not hidden."""
        known = {} if self.name else dict.fromkeys(" ".join(RARE[""].values()).split(), "") | SUMMARIES
        others = {name: self.get_command(ctx, name) for name in self.list_commands(ctx) if name not in known}
        return known | {name: _summary(each) for name, each in others.items() if each and not each.hidden}


def _summary(command: Any) -> str:
    return command.summary if isinstance(command, StatementCommand) else (command.help or "").partition("\n\n")[0]


def make_plain(command: Any) -> None:
    """Give a command and those below it help without frames. The framed form shows a type `<bool>` for switches."""
    command.rich_markup_mode = None
    for each in getattr(command, "commands", {}).values():
        make_plain(each)
