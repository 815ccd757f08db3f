"""Reduces a CIB to the parts that a status display needs, for pages that refresh it often.

A cluster that has probed 1,000 resources on 32 nodes has 31,000 results that only say where a resource does not run: 16
MB of text. These are left out. After an operation, only its resource has changed, so a status can also be requested for
some resources alone. The result is not suitable for decisions, because the policy engine would probe again.
"""

from collections.abc import Collection, Iterable
from copy import deepcopy
from typing import Final, cast

from lxml import etree

from crm.cib import xml
from crm.cib.history import MORE_THAN_PROBED

_MAKES_NODES: Final = etree.XPath(
    "self::template or self::bundle or descendant-or-self::primitive[(@class = 'ocf' and @provider = 'pacemaker' "
    "and @type = 'remote')"
    " or meta_attributes/nvpair[@name = 'remote-node']]"
)
"""Selects resources that create remote nodes, guests or bundle nodes, and templates, which other resources need."""
_REMOTE_TEMPLATES: Final = etree.XPath("template[@class = 'ocf' and @provider = 'pacemaker' and @type = 'remote']/@id")


def brief(document: etree._Element, names: Collection[str] = ()) -> etree._Element:
    """Return a copy of the CIB with fewer resources.

    `names`: keep only the top-level resources that contain these, and those that create nodes. Constraints are then
    left out.
    """
    root = _bare(document)
    wanted = set(names)  # A deleted resource has only its history.
    for section in document.iterchildren("*"):
        if section.tag == xml.STATUS:
            status = _bare(section)
            root.append(status)
            status.extend([_of_node(node, wanted) for node in section.iterchildren("*")])
        elif names and section.tag == xml.CONFIGURATION:
            configuration = _bare(section)
            root.append(configuration)
            for part in section.iterchildren("*"):
                if part.tag == "resources":
                    remote = cast("list[str]", _REMOTE_TEMPLATES(part))
                    found = [top for top in part.iterchildren("*") if _holds(top, names) or _makes_nodes(top, remote)]
                    wanted |= {each.get("id", "") for top in found for each in top.iter("primitive")}
                    configuration.append(_with(part, found))
                else:
                    configuration.append(_bare(part) if part.tag == "constraints" else deepcopy(part))
        else:
            root.append(deepcopy(section))
    return root


def _holds(top: etree._Element, names: Collection[str]) -> bool:
    return top.get("id") in names or any(each.get("id") in names for each in top.iterdescendants())


def _makes_nodes(top: etree._Element, templates: Collection[str]) -> bool:
    """Return whether a resource connects to a remote node, or contains a guest node.

    `templates`: ids of the templates for connections to remote nodes.
    """
    return bool(_MAKES_NODES(top)) or any(each.get("template") in templates for each in top.iter("primitive"))


def _of_node(node: etree._Element, names: Collection[str]) -> etree._Element:
    kept = _bare(node)
    for part in node.iterchildren("*"):
        if part.tag != "lrm":
            kept.append(deepcopy(part))
            continue
        lrm = _bare(part)
        kept.append(lrm)
        for resources in part.iterchildren("lrm_resources"):
            if names:
                found = [each for each in resources.iterchildren("*") if each.get("id", "").partition(":")[0] in names]
            else:
                found = cast("list[etree._Element]", MORE_THAN_PROBED(resources))
            lrm.append(_with(resources, found))
    return kept


def _with(element: etree._Element, children: Iterable[etree._Element]) -> etree._Element:
    copy = _bare(element)
    copy.extend([deepcopy(child) for child in children])
    return copy


def _bare(element: etree._Element) -> etree._Element:
    """Return a copy of the element without its children."""
    return etree.Element(element.tag, {str(name): str(value) for name, value in element.attrib.items()})
