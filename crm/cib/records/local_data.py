"""The record of the data that a unit has written on one node, and that do not follow it.

    <cluster_property_set id="local-data_replication">
      <nvpair name="local-data-notes.service" value="n1 /srv/notes" .../>
    </cluster_property_set>

The node that runs the unit writes it (`crm.daemon.observers.local_data`), and the policy engine acts on it. It is
part of the configuration, because it has to outlast its node and a stop of the whole cluster. No file and no rollback
changes a set with such an id (`crm.cib.ownership`). The unit is the key, so the record also outlasts a rename.
A container of `ocf:vigil:Container` counts as the unit NAME.container, and a virtual machine as NAME.machine.
"""

import hashlib
import shlex
from collections.abc import Collection
from typing import Final, NamedTuple

from lxml import etree
from lxml.etree import _Element

from agents.common import known_agents
from agents.common.formats.replication_record import PROPERTY_SET
from crm.cib import claims, nvpairs, xml
from crm.cib.operations import Kind, Operation
from crm.cib.settings import Reader
lazy from agents.runner.systemd.units import unit_name

PREFIX: Final = "local-data-"
GUESTS: Final = {"container": known_agents.CONTAINER, "machine": known_agents.MACHINE}
"""The agents whose data are recorded, by the topic of their check."""
_SET: Final = PROPERTY_SET.format("local-data")
_PLACE: Final = f"configuration/crm_config/{nvpairs.OPTIONS}[@id='{_SET}']"


class LocalData(NamedTuple):
    """`node` has run the unit last. `places` have the form of `agents.checks.check.Result.written`."""

    node: str
    places: tuple[str, ...]


def key_of(settings: Reader, primitive: _Element) -> str:
    """Return the unit under which a primitive's data are recorded; "" if they are not."""
    if (agent := settings.definition(primitive)).get("class") == "systemd":
        return unit_name(agent.get("type", ""))
    kind = next((kind for kind, row in GUESTS.items() if claims.uses(settings, primitive, row)), "")
    return key_of_guest(kind, settings.parameter(primitive, "name").text) if kind else ""


def key_of_guest(kind: str, name: str) -> str:
    return f"{name}.{kind}"


def read(document: _Element) -> dict[str, LocalData]:
    """Return the records by unit."""
    pairs = document.iterfind(f"{_PLACE}/nvpair")
    found = {each.get("name", "").removeprefix(PREFIX): claims.words(each.get("value", "")) for each in pairs}
    return {unit: LocalData(words[0], tuple(words[1:])) for unit, words in found.items() if words[1:]}


def forget(document: _Element, units: Collection[str]) -> None:
    """Remove some records from a copy of the CIB."""
    pairs = document.findall(f"{_PLACE}/nvpair")
    nvpairs.take(each for each in pairs if each.get("name", "").removeprefix(PREFIX) in units)


def change(unit: str, record: LocalData | None) -> Operation:
    """Return the operation that stores or removes the record of one unit. Other nodes may change theirs meanwhile."""
    identity = PREFIX + hashlib.sha256(unit.encode()).hexdigest()[:12]  # An id cannot have all characters of a unit.
    return change_pair(_SET, identity, PREFIX + unit, shlex.join((record.node, *record.places)) if record else None)


def change_pair(holder_id: str, identity: str, name: str, value: str | None) -> Operation:
    """Return the operation that stores or removes one property. Its set goes with the last one."""
    if value is None:
        pair = f"/cib/configuration/crm_config/{nvpairs.OPTIONS}[@id='{holder_id}']/nvpair[@id='{identity}']"
        return Operation(Kind.DELETE, xpath=f"{pair}[../nvpair[2]] | {pair}/parent::*[not(nvpair[2])]")
    section = etree.Element("crm_config")
    holder = etree.SubElement(section, nvpairs.OPTIONS, id=holder_id)
    etree.SubElement(holder, "nvpair", id=identity, name=name, value=value)
    return Operation(Kind.MODIFY, xml=xml.to_text(section), scope="crm_config", allow_create=True)
