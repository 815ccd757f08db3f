"""Stores a rolling update (`crm cluster update`) in the configuration: its progress, and the standby of its node.

Theory of operation. Both are ordinary name-value pairs, so members of every version keep them, and obey the standby.
The standby is permanent, because an update restarts daemons and machines. Its id and its value tell it from an
administrator's: `crm node standby` writes `on` into the same pair, and so takes it over.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Final
from urllib.parse import parse_qsl, urlencode

from lxml import etree

from crm.cib import nvpairs, xml
from crm.cib.values import TRUE

NAME: Final = "rolling-update"
"""The option with the progress, and its set. A private node attribute of this name has the command's heartbeat."""
_STANDBY: Final = f"{NAME}-standby-"
_HELD: Final = "yes"


class Step(StrEnum):
    """Steps of an update on one node, in their order."""

    LEAVE = "leave"
    RUN = "run"
    REBOOT = "reboot"
    RETURN = "return"


@dataclass(frozen=True, slots=True)
class Update:
    """An update that has begun and has not ended. `step`: the next one on the first node that is `left`."""

    nodes: tuple[str, ...]
    done: tuple[str, ...] = ()
    step: Step = Step.LEAVE
    reboot: bool = False
    before: int = 0
    """The incarnation of the node's daemons before its reboot."""
    sealed_command: str = ""
    driver: str = ""
    """The node on which `crm cluster update` runs, or ran last."""
    run_id: str = ""
    """Names that process. It stops if another one has taken the update over."""
    began_s: int = 0
    problem: str = ""
    """Why the update has stopped. Empty while it runs."""
    held: tuple[str, ...] = ()
    """The nodes that have the standby of an update."""

    @property
    def left(self) -> tuple[str, ...]:
        return tuple(node for node in self.nodes if node not in self.done)


def read(document: etree._Element) -> Update | None:
    """Return the update of a CIB. None if there is none, or if an edit has made it unreadable."""
    values = {key: value for pair in _pairs(document) for key, value in parse_qsl(pair.get("value", ""))}
    try:
        found = Update(
            nodes=tuple(values["nodes"].split()),
            done=tuple(values.get("done", "").split()),
            step=Step(values["step"]),
            reboot="reboot" in values,
            before=int(values.get("before", 0)),
            sealed_command=values.get("command", ""),
            driver=values["driver"],
            run_id=values.get("run", ""),
            began_s=int(values.get("began", 0)),
            problem=values.get("problem", ""),
            held=held(document),
        )
    except KeyError, ValueError:
        return None
    return found if found.left else None


def occasion(document: etree._Element) -> str:
    """Return a text that changes when an update has finished a node; "" before that, and without an update."""
    found = read(document)
    return f"{found.began_s}/{len(found.done)}" if found and found.done else ""


def write(document: etree._Element, update: Update) -> None:
    """Store the progress of an update. One without nodes left is removed."""
    if not update.left:
        remove(document)
        return
    values = {
        "nodes": " ".join(update.nodes),
        "done": " ".join(update.done),
        "step": update.step,
        "reboot": int(update.reboot),
        "before": update.before,
        "driver": update.driver,
        "run": update.run_id,
        "began": update.began_s,
        "problem": update.problem,
        "command": update.sealed_command,
    }
    if not _pairs(document):
        section = xml.ensure_section(document, "crm_config")
        holder = etree.SubElement(section, nvpairs.OPTIONS, id=nvpairs.free_id(document, NAME))
        etree.SubElement(holder, "nvpair", id=nvpairs.pair_id(document, holder, NAME), name=NAME)
    for pair in _pairs(document):
        pair.set("value", urlencode({key: value for key, value in values.items() if value}))


def remove(document: etree._Element) -> None:
    """Remove the progress. A standby stays."""
    nvpairs.take(_pairs(document))


def _pairs(document: etree._Element) -> list[etree._Element]:
    return document.findall(f"configuration/crm_config/{nvpairs.OPTIONS}/nvpair[@name='{NAME}']")


def is_standby(pair: etree._Element) -> bool:
    """Return whether a pair is the standby of an update."""
    return pair.get("id", "").startswith(_STANDBY) and pair.get("value") == _HELD


def held(document: etree._Element) -> tuple[str, ...]:
    """Return the nodes that have the standby of an update."""
    nodes = document.iterfind("configuration/nodes/node")
    return tuple(node.get("uname", "") for node in nodes if any(map(is_standby, node.iter("nvpair"))))


def hold(document: etree._Element, node: etree._Element) -> None:
    """Give a node the standby of an update. It replaces `standby=off`, but no permanent standby."""
    known = list(filter(nvpairs.is_plain, nvpairs.pairs(node, nvpairs.PARAMETERS, "standby")))
    if known and all(pair.get("value", "").lower() in TRUE for pair in known):
        return
    nvpairs.take(known)
    holder = nvpairs.plain_set(document, node, nvpairs.PARAMETERS)
    identity = nvpairs.free_id(document, f"{_STANDBY}{node.get('id')}")
    etree.SubElement(holder, "nvpair", id=identity, name="standby", value=_HELD)


def hold_again(document: etree._Element, node: etree._Element) -> None:
    """Return its standby to a node that a text has replaced. The text may repeat that standby, without its id."""
    nvpairs.take([pair for pair in nvpairs.pairs(node, nvpairs.PARAMETERS, "standby") if pair.get("value") == _HELD])
    hold(document, node)


def release(node: etree._Element) -> None:
    """End the standby of an update. An administrator's standby stays."""
    nvpairs.take([pair for pair in node.iter("nvpair") if is_standby(pair)])
