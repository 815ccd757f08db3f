"""Says from a clone's own meta-attributes whether its instances differ. Rules and defaults are not considered."""

from __future__ import annotations

from lxml import etree

from crm.cib.values import TRUE


def is_unique(clone: etree._Element) -> bool:
    """Return whether each instance is a resource of its own, with a history named `ID:NUMBER`."""
    meta = {pair.get("name"): pair.get("value", "") for pair in clone.iterfind("meta_attributes/nvpair")}
    if "globally-unique" in meta:
        return meta["globally-unique"].lower() in TRUE
    per_node = meta.get("clone-node-max", "")
    return per_node.isdecimal() and per_node.lstrip("0") not in ("", "1")
