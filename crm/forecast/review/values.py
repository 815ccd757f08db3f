"""Short forms of `crm.cib.settings` for the checks of a review."""

from lxml import etree

from crm.cib.nvpairs import META
from crm.cib.settings import Reader


def value_of(cib: etree._Element, primitive: etree._Element, attribute: str) -> str:
    """Return `class` or `type` of a primitive, or of its template."""
    source = primitive if primitive.get("template") is None else Reader(cib).definition(primitive)
    return source.get(attribute) or ""


def values(cib: etree._Element, element: etree._Element, tag: str) -> dict[str, str]:
    """Return the meta-attributes or the parameters of a resource, with those that it inherits."""
    return Reader(cib).metas(element) if tag == META else Reader(cib).parameters(element)


def is_stopped(settings: Reader, resource: etree._Element) -> bool:
    """Return whether a person has stopped a resource."""
    return settings.meta(resource, "target-role").word == "stopped"
