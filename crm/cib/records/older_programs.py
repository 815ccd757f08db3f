"""The record of the nodes whose program is older than the one that has opened the data of a unit.

    <cluster_property_set id="older-programs_replication">
      <nvpair name="older-program-1f0c..." value="shop.service n2 shop 2.1-1" .../>
    </cluster_property_set>

The node that runs the unit writes it, and the older node removes it after its upgrade, also if the other one is dead by
then (`crm.daemon.observers.older_programs`). Nodes with equal versions never have one.
"""

import hashlib
import shlex
from typing import Final, NamedTuple

from lxml.etree import _Element

from agents.common.formats.replication_record import PROPERTY_SET
from crm.cib import claims, nvpairs
from crm.cib.operations import Operation
from crm.cib.records import acceptances, local_data

CODE: Final = "versions-differ"
OLDER: Final = "older"
"""The condition of the finding about a record."""
_SET: Final = PROPERTY_SET.format("older-programs")


class OlderProgram(NamedTuple):
    """`node` needs at least this `version` of a package."""

    unit: str
    node: str
    package: str
    version: str

    @property
    def item(self) -> str:
        """An acceptance holds for one version."""
        return f"{self.package} {self.version}"

    def finding(self, service: str) -> str:
        return acceptances.id_of(CODE, service, self.node, OLDER, self.item)


def read(document: _Element) -> list[OlderProgram]:
    pairs = document.iterfind(f"configuration/crm_config/{nvpairs.OPTIONS}[@id='{_SET}']/nvpair")
    values = (claims.words(each.get("value", "")) for each in pairs)
    return [OlderProgram(*each) for each in values if len(each) == len(OlderProgram._fields)]


def change(record: OlderProgram, *, stays: bool) -> Operation:
    """Return the operation that stores or removes the record for one unit, node and package."""
    identity = "older-program-" + hashlib.sha256(shlex.join(record[:3]).encode()).hexdigest()[:12]
    return local_data.change_pair(_SET, identity, identity, shlex.join(record) if stays else None)
