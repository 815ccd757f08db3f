"""Translates keepalived's notify scripts and mails to alerts."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from typing import Final

from crm.shell.importing.blocks import Block
from crm.shell.importing.found import (
    pairs,
)
from crm.shell.importing.keepalived_conf import Conf, per_node

NOTICES: Final = (
    ("started", "notify_master", "MASTER"),
    ("stopped", "notify_backup", "BACKUP"),
    ("failed", "notify_fault", "FAULT"),
)
"""Name of a change in the alert agent `script`, with keepalived's keyword and state for it."""
STATES: Final = frozenset(("master", "backup", "fault", "stop"))


def add_notices(
    conf: Conf, title: str, kind: str, blocks: Mapping[str, Block], priorities: Mapping[str, int], first: str
) -> None:
    """Add an alert that runs the scripts.

    Alerts report primitives and not groups, so the first address represents all.
    """
    commands = {}
    for change, keyword, state in NOTICES:
        by_node = {}
        for node, block in blocks.items():
            always = (
                f"{_script(block, 'notify')} {kind} {shlex.quote(title)} {state} {priorities.get(node, 0)}"
                if block.one("notify")
                else ""
            )
            by_node[node] = "; ".join(filter(None, (_script(block, keyword), always)))
        commands[change] = per_node(by_node, '"$CRM_alert_node"')
    stops = [block for block in blocks.values() if block.one("notify_stop")]
    if stops:
        conf.note(
            stops[0].place_of("notify_stop"),
            f"notify_stop {_script(stops[0], 'notify_stop')} of {title}: runs when keepalived ends; "
            f"here `stopped` of the alert runs then, too. "
            "For another command add ExecStopPost= to vigild.service",
        )
    if any(commands.values()):
        name = conf.names.new(f"{title}-notices")
        values = {"resource": first, **{key: value for key, value in commands.items() if value}}
        place = next(iter(blocks.values())).place
        conf.say(
            name,
            place,
            f"alert {name} script \\\n    meta probes=true \\\n    attributes {pairs(values)} \\\n    select "
            f"resources \\\n    to {name}",
        )


def add_mail(conf: Conf) -> None:
    """Add the alert that sends mails, if any file asks for them."""
    general = conf.files[0].root.one("global_defs")
    mail = general.one("notification_email") if general else None
    if general is None or mail is None or not mail.inside:
        asking = [instance.block for instance in conf.instances.values()]
        asking += [block for file in conf.files for block in file.root.all("vrrp_sync_group")]
        for block in asking:
            if alert := block.one("smtp_alert"):
                conf.note(
                    alert.place,
                    f"smtp_alert of {block.whole}: there is no notification_email, so nobody gets a mail",
                )
        return
    mail.take()
    server = general.value("smtp_server", default="localhost").split()
    values = {"smtp": ":".join(server[:2]), "from": general.value("notification_email_from")}
    wanted = [
        *(block.is_on("smtp_alert") for each in conf.instances.values() for block in each.blocks.values()),
        *(bool(list(file.root.all("virtual_server"))) for file in conf.files),
        *(block.is_on("smtp_alert") for file in conf.files for block in file.root.all("vrrp_sync_group")),
        *(general.is_on(name) for name in ("smtp_alert", "smtp_alert_vrrp", "smtp_alert_checker")),
    ]
    recipients = ",".join(word for line in mail.inside for word in (line.name, *line.words))
    if not any(wanted):
        conf.note(
            mail.place,
            f"notification_email {recipients}: no smtp_alert asks for mails; "
            f"for mails from Vigil configure the alert `mail`",
        )
        return
    name = conf.names.new("mail")
    conf.say(name, mail.place, f"alert {name} mail \\\n    attributes {pairs(values)} \\\n    to {recipients}")


def _script(block: Block, keyword: str) -> str:
    """Return the command of a `notify_...`.

    The words after it are the user and group. Unquoted arguments are recognised and kept.
    """
    line = block.one(keyword)
    if line is None or not line.words:
        return ""
    command, *others = line.words
    arguments = [word for word in others if word.lower() in STATES or re.match(r"[-/\d]", word)]
    return " ".join((command, *arguments))
