"""Find resources that systemd can start without the cluster, because their unit, or what triggers it, is enabled.

Such a resource can run on two nodes. `agents.runner.systemd.triggers` explains why the cluster cannot prevent this
alone.
"""

from collections.abc import Collection, Iterator

from lxml import etree

from agents.common.foreign_text import command_line
from agents.runner.systemd.triggers import self_starting
from agents.runner.systemd.units import unit_name
from agents.types import Standard
from crm.admin.verbs.this_node import is_node, node_paths
from crm.cib import claims, xml
from crm.cib.protected_units import unit_of
from crm.cib.report import ReportItem, Severity
from crm.cib.settings import Reader


def own_unit(settings: Reader, primitive: etree._Element) -> str:
    """Return the full name of the unit that a primitive is; "" if it has an agent."""
    source = settings.definition(primitive)
    return unit_of(source.get("class", ""), source.get("type", ""))


def units_of(root: etree._Element, only: Collection[str] | None = None) -> dict[str, etree._Element]:
    """Return the primitives outside clones, by the units that run the same program."""
    settings = Reader(root)
    units: dict[str, etree._Element] = {}
    for element in root.iterfind("configuration/resources//primitive"):
        source = settings.definition(element)
        cloned = next(element.iterancestors("clone", "master", "bundle"), None) is not None
        if cloned or (only is not None and element.get("id") not in only):
            continue
        if unit := own_unit(settings, element):
            units[unit] = element
        elif source.get("class") == Standard.OCF:
            units |= dict.fromkeys(map(unit_name, claims.row_of(settings, element).units), element)
    return units


def find(root: etree._Element, only: Collection[str] | None = None) -> Iterator[ReportItem]:
    """Yield a warning for each resource that this node's systemd can start without the cluster.

    `only`: check only these ids. Clones are left out, because they may run on all nodes. A machine that is no node has
    nothing to say: with `crm --host`, its units are not those of the cluster.
    """
    if not is_node():
        return
    units = units_of(root, only)
    told = set()
    for unit, sources in self_starting(node_paths(), units).items():
        disabling = command_line(("systemctl", "disable", *sources))
        if (units[unit], disabling) in told:  # The unit has several names.
            continue
        told.add((units[unit], disabling))
        message = (
            f"systemd can start {unit} without the cluster, so it may run on two nodes; run on each node: "
            f"{disabling} (with --now where the cluster does not run it)"
        )
        yield ReportItem(Severity.WARNING, "starts-by-itself", xml.describe(units[unit]), message, "type")
