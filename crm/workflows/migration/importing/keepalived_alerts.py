"""Translates keepalived's notify scripts to clones of ocf:vigil:Notify, and its mails to an alert."""

import re
from collections.abc import Mapping, Sequence
from typing import Final

from agents.network.vrrp.settings import OWNER
from crm.workflows.migration.importing.blocks import Block
from crm.workflows.migration.importing.keepalived_conf import DEFAULT_PRIORITY, Conf, Unit, split_parameters
from crm.workflows.migration.importing.keepalived_scripts import user_of
from crm.workflows.migration.importing.keepalived_tracking import Track, Tracks
from crm.workflows.migration.importing.result import pairs, primitive

STATES: Final = ("master", "backup", "fault", "stop")
NOTICES: Final = {**{f"notify_{state}": state for state in STATES}, "notify": "notify"}
"""The agent's parameter for each keyword."""


def add_notices(
    conf: Conf,
    unit: Unit,
    tracks: Tracks,
    whole: str,
    sign: Mapping[str, str],
    addresses: Mapping[str, str] | None = None,
) -> None:
    """Add a clone for each instance and sync group that has scripts.

    `sign`: the parameter that shows the MASTER. `addresses`: its value by node, if the nodes write it differently.
    """
    for blocks in (*(each.blocks for each in unit.instances), unit.groups):
        scripts = {node: _scripts(conf, node, block) for node, block in blocks.items()}
        if not any(scripts.values()):
            continue
        first = next(iter(blocks.values()))
        by_node: dict[str, dict[str, str]] = {file.node: dict(sign) for file in conf.files}
        for node, address in (addresses or {}).items():
            by_node[node]["address"] = address
        for node, block in blocks.items():
            by_node[node] |= _state(block, tracks.get(node, ())) | scripts[node]
        shared, rules = split_parameters(by_node)
        name, clone, order = (conf.names.new(f"{first.text}-{end}") for end in ("notice", "notices", "notices-first"))
        statement = primitive(name, "ocf:vigil:Notify", shared, operations=("monitor interval=1s timeout=20s",))
        conf.say(name, first.place, statement + rules)
        conf.say(clone, first.place, f"clone {clone} {name}")
        conf.say(order, first.place, f"order {order} Optional: {clone} {whole}")
        tells_faults = any(each.keys() & {"fault", "notify"} for each in scripts.values())
        if len(unit.instances) > 1 and blocks is not unit.groups and tells_faults:
            conf.note(
                first.place,
                f"scripts of {first.text}: they run for FAULT also when a node boots with a fault of another instance "
                f"in {unit.title}; keepalived leaves that call out. To ignore such faults, take them out of `checks` "
                f"and `links` of {name}",
            )


def _state(block: Block, tracks: Sequence[Track]) -> dict[str, str]:
    """Return the parameters from which a node derives its state, and the arguments of `notify`."""
    tells_all, is_group = block.one("notify") is not None, block.name == "vrrp_sync_group"
    links = [each for each in tracks if each.link and not each.weight and not each.when]
    checks = [each for each in tracks if each not in links and (not each.weight or (tells_all and not is_group))]
    priority = int(block.first("priority") or DEFAULT_PRIORITY) if not is_group else 0
    values = {
        "links": " ".join(each.link for each in links),
        "checks": " ".join(f"{each.check.primitive}:{each.effect}" for each in checks),
        "first_state": "MASTER" if priority == OWNER and block.first("state") != "BACKUP" else "",
    }
    if tells_all:
        values |= {"name": block.text} | ({"kind": "GROUP"} if is_group else {"priority": str(priority)})
    return values


def _scripts(conf: Conf, node: str, block: Block) -> dict[str, str]:
    """Return the commands of a block with their users.

    The words after a command are the user and group. Unquoted arguments are recognised and kept.
    """
    values = {}
    for keyword, parameter in NOTICES.items():
        line = block.one(keyword)
        if line is not None and line.words:
            command, *others = line.words
            arguments = [word for word in others if word.lower() in STATES or re.match(r"[-/\d]", word)]
            values[parameter] = " ".join((command, *arguments))
            values[f"{parameter}_user"] = user_of(conf, node, [word for word in others if word not in arguments])
    return values


def add_mail(conf: Conf) -> None:
    """Add the alert that sends mails, if any file asks for them."""
    general = conf.files[0].root.one("global_defs")
    mail = general.one("notification_email") if general else None
    if general is None or mail is None or not mail.inside:
        asking = [instance.block for instance in conf.instances]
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
        *(block.is_on("smtp_alert") for each in conf.instances for block in each.blocks.values()),
        *(bool(list(file.root.all("virtual_server"))) for file in conf.files),
        *(block.is_on("smtp_alert") for file in conf.files for block in file.root.all("vrrp_sync_group")),
        *(general.is_on(name) for name in ("smtp_alert", "smtp_alert_vrrp", "smtp_alert_checker")),
    ]
    # An address may have a display name: "My admin <admin@example.com>".
    words = (word for line in mail.inside for word in (line.name, *line.words))
    recipients = ",".join(re.sub(r".*<(.+)>$", r"\1", word) for word in words)
    if not any(wanted):
        conf.note(
            mail.place,
            f"notification_email {recipients}: no smtp_alert asks for mails; "
            f"for mails from Vigil configure the alert `mail`",
        )
        return
    name = conf.names.new("mail")
    conf.say(name, mail.place, f"alert {name} mail \\\n    attributes {pairs(values)} \\\n    to {recipients}")
