"""The first configuration of a new cluster or lab, which has the defaults that people expect.

`resource-stickiness=1` keeps a service where it is as long as nothing says otherwise. Without it, a service moves
because an unrelated one was started. crmsh and pcs set the same. Clusters that exist, imports and takeovers keep their
own values.

`spare-check-default=recover` lets the cluster end a second copy that somebody has started. An older cluster lacks this
record, so its upgrade interrupts nothing. A file that replaces the configuration does not remove it.
"""

from typing import Final

from lxml import etree

from crm.cib import schema, xml
from crm.cib.nvpairs import FIRST_OPTIONS
from crm.cib.replication.lineage import Lineage
from crm.cib.replication.replica import durable_bytes
from crm.cib.replication.store import CibStore
from crm.cib.xml import Version

DEFAULTS: Final = {"resource-stickiness": "1"}
PROPERTIES: Final = {"spare-check-default": "recover"}


def save(store: CibStore, cluster: str) -> None:
    """Write the first configuration into an empty store."""
    document = xml.empty(cluster, schema=schema.for_clients())
    configuration = document.find(xml.CONFIGURATION)
    assert configuration is not None
    holder = etree.SubElement(etree.SubElement(configuration, "rsc_defaults"), "meta_attributes", {"id": "rsc-options"})
    for name, value in DEFAULTS.items():
        etree.SubElement(holder, "nvpair", {"id": f"rsc-options-{name}", "name": name, "value": value})
    (properties,) = xml.ensure_section(document, "crm_config")  # the set with the cluster's name
    for name, value in PROPERTIES.items():
        etree.SubElement(properties, "nvpair", {"id": f"{FIRST_OPTIONS}-{name}", "name": name, "value": value})
    save_document(store, document)


def save_document(store: CibStore, document: etree._Element) -> None:
    """Write a document into an empty store, as its first version."""
    xml.set_version(document, Version(0, 1, 0))
    data = durable_bytes(document)
    store.load()
    # Record one change outside of any view. It ranks above the empty configuration of a node that joins.
    store.save(data, xml.version(document), xml.digest(data), str(Lineage().recorded((0, 0), False)))
