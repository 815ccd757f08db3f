"""Ends the record of a replicated resource with that resource.

Theory of operation. A record says which copies may serve. That is true only while an agent watches them. It cannot be
changed at the removal, because the last demotion still stores it. And to delete it would not help: each node has it in
its notes, and a saved file may bring it back. So the change that creates the resource again makes the record void.
Each client does that by a request to a daemon, which adds the step. So members of every version apply the same change.

- The record of a database gets a mark. Its agent then examines all copies (`agents.keeper.stale_record`).
- Folders get a record that names nobody, and outranks all notes. A person chooses the source, as at the set-up.

A resource that is renamed in one change has no gap, and takes its record along.
"""

from collections.abc import Iterator
from copy import deepcopy
from typing import Final

from lxml import etree
from lxml.etree import _Element

from agents.common import known_agents
from agents.common.foreign_text import command_line
from agents.common.formats.replication_record import DOUBTFUL, PROPERTY, PROPERTY_SET, VOID, ReplicationRecord, parse
from crm.cib import difference, operations, xml
from crm.cib.operations import Kind, Operation
from crm.cib.settings import Reader
from crm.cib.settling import followed_by
from crm.policy.replicas.records import FOLDERS

_DATA: Final = {
    row.name: claim.parameters[0]
    for row in known_agents.ROWS.values()
    if row.replication in (known_agents.Replication.KEEPER, known_agents.Replication.FOLDERS)
    for claim in row.claims
    if claim.kind in (known_agents.Kind.DATA_FOLDER, known_agents.Kind.MIRRORED_FOLDER)
}
"""The agents with a record, and the parameter that says where their data are."""
_TYPES: Final = tuple(agent.rpartition(":")[2] for agent in _DATA)


def doubt(cib: _Element, name: str) -> str:
    """Return a sentence, with a blank behind it, if the record of a primitive is no fact; otherwise ""."""
    text = _text(cib, name)
    if (record := parse(text)) is None:
        return ""
    if VOID in text.split():
        return f"{name} was newly configured, so the cluster does not know which copy was used last. "
    if DOUBTFUL in text.split():
        return f"{record.primary} was the primary at the time of the restored backup; another node may have followed. "
    return ""


def with_void_records(document: _Element, operation: Operation, now_s: int) -> Operation:
    """Return the operation with the steps for the records of the resources that it creates."""
    after = operations.trial(document, operation) if _may_create(document, operation) else None
    if after is None:
        return operation
    wanted = deepcopy(after)
    for name, (agent, former) in _created(document, after).items():
        if former:
            text = _text(document, former)
        elif agent == FOLDERS:
            eras = (each.era + 1 for cib in (document, after) if (each := parse(_text(cib, name))))
            text = f"{ReplicationRecord('', max([now_s, *eras]), 1, '', (), synchronous=False).text()} {VOID}"
        else:
            # An earlier version does not know VOID. With DOUBTFUL, it at least hears all copies.
            record = parse(_text(document, name)) or parse(_text(after, name))
            text = f"{record.text()} {DOUBTFUL} {VOID}" if record else ""
        if text:
            write(wanted, name, PROPERTY.format(name), text)
    return followed_by(operation, difference.operations(after, wanted))


def costs(base: _Element, root: _Element) -> Iterator[str]:
    """Yield a sentence for each replication that an edit ends, or that it brings back without a source."""
    before, after, created = _recorded(base), _recorded(root), _created(base, root)
    renamed = {former for _, former in created.values()}
    for name, (agent, data) in before.items():
        record = parse(_text(base, name))
        if record and record.primary and name not in renamed and after.get(name, ("",))[0] != agent:
            what = f"The mirror of {data}" if agent == FOLDERS else "The replication of the database"
            yield (
                f"{what} ends with {name}. The copies on the other nodes get old, and the cluster forgets which one is "
                "the newest."
            )
    for name, (agent, former) in created.items():
        chosen = any(f"master-{name}" in Reader(root).transient(each) for each in root.iterfind("status/node_state"))
        if agent == FOLDERS and not former and not chosen and (_text(base, name) or _text(root, name)):
            service = Reader(root).parameter(_primitives(root)[name], "service").text or "SERVICE"
            yield (
                f"Nobody has watched the copies of {after[name][1]} without {name}. None serves until you choose the "
                f"newest:  {command_line(('crm', 'protect', service, '--source', 'NODE'))}"
            )


def _created(base: _Element, root: _Element) -> dict[str, tuple[str, str]]:
    """Return the agent of each new primitive, and its former id if it was renamed."""
    before, after = _recorded(base), _recorded(root)
    gone = {kind: name for name, kind in before.items() if name not in after}
    new = ((name, kind) for name, kind in after.items() if before.get(name, ("",))[0] != kind[0])
    return {name: (kind[0], gone.get(kind, "")) for name, kind in new}


def _recorded(cib: _Element) -> dict[str, tuple[str, str]]:
    """Return the agent and the place of the data of each primitive with a record."""
    reader, found = Reader(cib), {}
    for name, primitive in _primitives(cib).items():
        agent = _agent(reader.definition(primitive))
        if agent in _DATA:
            found[name] = agent, reader.parameter(primitive, _DATA[agent]).text
    return found


def _primitives(cib: _Element) -> dict[str, _Element]:
    found = cib.iterfind("configuration/resources//primitive")
    return {each.get("id", ""): each for each in found if each.get("type") in (None, *_TYPES)}


def _agent(definition: _Element) -> str:
    return ":".join(definition.get(name, "") for name in ("class", "provider", "type"))


def _may_create(document: _Element, operation: Operation) -> bool:
    """Return whether an operation may bring such a primitive. This spares most changes a trial on a copy."""
    texts = [each.xml for each in (operation, *operation.steps) if each.kind is not Kind.DELETE]
    if any(name in text for text in texts for name in _TYPES):
        return True
    templates = document.iterfind("configuration/resources/template")
    return any("template" in text for text in texts) and any(each.get("type") in _TYPES for each in templates)


def _text(cib: _Element, name: str) -> str:
    return Reader(cib).option(PROPERTY.format(name)).given or ""


def write(cib: _Element, name: str, option: str, text: str) -> None:
    """Store a property of a primitive under the ids that its agent uses."""
    identity, options = PROPERTY_SET.format(name), xml.ensure_section(cib, "crm_config")
    holder = next((each for each in options if each.get("id") == identity), None)
    if holder is None:
        holder = etree.SubElement(options, "cluster_property_set", id=identity)
    if (pair := Reader(cib).option(option).pair) is None or pair.getparent() is not holder:
        pair = etree.SubElement(holder, "nvpair", name=option)
    pair.attrib.update({"id": f"{identity}-{option}", "value": text})
