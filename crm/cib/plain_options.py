"""Two short forms for the parts that have no clock. `crm.cib.settings` does the work."""

from lxml import etree

from crm.cib.lenient import INFINITY as INFINITY
from crm.cib.lenient import whole_number
from crm.cib.settings import Reader


def option(document: etree._Element, name: str) -> str | None:
    """Return the text of a cluster option, by any of its names; None when it is not set."""
    return Reader.agreed(document).option(name).given


def number(text: str | None, default: int) -> int:
    """Return a number, or a million for INFINITY; `default` for anything else."""
    found = whole_number(text)
    return default if found is None else found
