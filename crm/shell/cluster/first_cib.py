"""Writes the first configuration of a new cluster, which has the defaults that people expect.

`resource-stickiness=1` keeps a service where it is as long as nothing says otherwise. Without it, a service moves
because an unrelated one was started. crmsh and pcs set the same. Clusters that exist, imports and takeovers keep their
own values.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from lxml import etree

from crm.cib import schema, xml
from crm.cib.lineage import Lineage
from crm.cib.replica import durable_bytes
from crm.cib.store import CibStore
from crm.cib.xml import Version

if TYPE_CHECKING:
    from crm.config import Config

DEFAULTS: Final = {"resource-stickiness": "1"}


def written(config: Config, then: Callable[[], None] | None) -> Callable[[], None] | None:
    """Return a function that writes the first configuration, and then calls `then`.

    If `then` raises an error, the configuration is removed. A node that has a configuration keeps it.
    """
    folder = config.state_dir / "cib"
    if folder.exists():
        return then

    def write() -> None:
        try:
            _save(CibStore(folder), config.cluster_name)
            if then is not None:
                then()
        except BaseException:
            shutil.rmtree(folder, ignore_errors=True)
            raise

    return write


def _save(store: CibStore, cluster: str) -> None:
    document = xml.empty(cluster, schema=schema.for_clients())
    configuration = document.find(xml.CONFIGURATION)
    assert configuration is not None
    holder = etree.SubElement(etree.SubElement(configuration, "rsc_defaults"), "meta_attributes", {"id": "rsc-options"})
    for name, value in DEFAULTS.items():
        etree.SubElement(holder, "nvpair", {"id": f"rsc-options-{name}", "name": name, "value": value})
    xml.set_version(document, Version(0, 1, 0))
    data = durable_bytes(document)
    store.load()
    # Record one change outside of any view. It ranks above the empty configuration of a node that joins.
    store.save(data, xml.version(document), xml.digest(data), str(Lineage().recorded((0, 0), False)))
