"""Find the mistakes in an edit of addresses that reach beyond the edited address.

One wrong word keeps all addresses of ocf:vigil:Addresses down. And ocf:vigil:Notify knows the master by one address, so
without that address it tells the scripts on the master that they are on a backup.
"""

from collections.abc import Collection, Iterator

from lxml import etree

from agents.common import known_agents
from agents.common.formats import address_list
from crm.cib import addresses, claims, xml
from crm.cib.nvpairs import PARAMETERS
from crm.cib.report import ReportItem, Severity
from crm.cib.settings import Reader

_PRIMITIVES = "configuration/resources//primitive"


def wrong_words(cib: etree._Element, only: Collection[str] | None) -> Iterator[ReportItem]:
    """Yield an error for each list that its agent would refuse. `only`: the ids that need a look; None for all."""
    for primitive, text in _values(cib, known_agents.ADDRESSES, "addresses"):
        if (only is None or primitive.get("id") in only) and (mistake := address_list.mistake(text)):
            yield ReportItem(Severity.ERROR, "wrong-address", xml.describe(primitive), mistake, "addresses")


def lost_signs(cib: etree._Element) -> Iterator[ReportItem]:
    """Yield a warning for each ocf:vigil:Notify whose address no resource sets."""
    if not (signs := list(_values(cib, known_agents.NOTIFY, "address"))):
        return
    settings = Reader(cib)
    present = {ip for each in cib.iterfind(_PRIMITIVES) for ip in addresses.possible(settings, each)}
    for primitive, text in signs:
        if (ip := claims.spell_address(text.partition("%")[0])) not in present:
            message = (
                f"no resource sets its address {ip}, so its scripts take the master for a backup; "
                f"name another one:  crm resource param {primitive.get('id')} set address ADDRESS"
            )
            yield ReportItem(Severity.WARNING, "names-no-address", xml.describe(primitive), message, "address")


def _values(cib: etree._Element, row: known_agents.Row, parameter: str) -> Iterator[tuple[etree._Element, str]]:
    """Yield each value that the rules of an agent's resources may choose for a parameter."""
    settings = Reader(cib)
    for primitive in (each for each in cib.iterfind(_PRIMITIVES) if claims.uses(settings, each, row)):
        pairs = (pair for each in settings.inherited(primitive, PARAMETERS) for pair in each.pairs)
        texts = {value for name, value in pairs if name == parameter} - {"", "#default", "lrm://"}
        yield from ((primitive, each) for each in sorted(texts))
