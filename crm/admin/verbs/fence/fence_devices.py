"""Find mistakes in the fence devices of a configuration, before it is committed or when it is verified."""

import time
from collections.abc import Collection, Iterator
from typing import Final

from lxml import etree

from agents.types import AgentId
from crm.cib import xml
from crm.cib.connections import remote_nodes
from crm.cib.report import ReportItem, Severity
from crm.core.fencing.configuration import read_configuration
from fencing.checks import check_device
from fencing.plan import strangers

TOPOLOGY: Final = "fencing_topology"
"""Id for the whole fencing topology, as in the shell. An edit of one level always contains all levels."""


def mistakes(root: etree._Element, only: Collection[str] | None = None) -> Iterator[ReportItem]:
    """Yield the mistakes in all fence devices and topology levels of the CIB. `only`: only those with these ids."""
    yield from _levels(root, only)
    resources = xml.section(root, "resources")
    if resources is None:
        return
    names = {node.get("uname", "") for node in xml.elements(xml.section(root, "nodes"), "node")}
    # Remote nodes have no entry until they were seen.
    names |= set(remote_nodes(root))
    templates = {template.get("id", ""): template for template in resources.iterchildren("template")}
    for element in resources.iter("primitive", "template"):
        source = templates.get(element.get("template", ""), element)
        if source.get("class") != "stonith" or (only is not None and element.get("id") not in only):
            continue
        agent = AgentId("stonith", "", source.get("type", ""))
        for found in check_device(element, None, names - {""}, agent):
            text = f"{found.attribute}: {found.message}"
            yield ReportItem(Severity(found.severity), "fence-device", xml.describe(element), text, found.attribute)


def _levels(root: etree._Element, only: Collection[str] | None) -> Iterator[ReportItem]:
    """Yield a warning for each topology level with a device that cannot fence the level's target."""
    levels = list(xml.elements(xml.section(root, "fencing-topology"), "fencing-level"))
    if not levels:
        return
    configuration = read_configuration(root, {}, int(time.time()))
    devices = {device.id: device for device in configuration.devices}
    for element in levels:
        target, names = element.get("target", ""), element.get("devices", "").replace(",", " ").split()
        if only is not None and not {TOPOLOGY, *names} & set(only):
            continue
        for name in strangers(names, devices, target):
            text = f"devices: {name} is not for {target}, as its pcmk_host_list says: this level is left out"
            yield ReportItem(Severity.WARNING, "fence-device", xml.describe(element), text, "devices")
