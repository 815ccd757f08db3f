"""Tells from the settings whether the cluster leaves a resource alone, without a run of the policy engine."""

lazy from lxml.etree import _Element

from crm.cib.settings import Reader


def is_left_alone(settings: Reader, resource: str, node: str) -> bool:
    """Return whether the cluster, the node or the primitive is in maintenance, or the primitive is not managed."""
    primitives = settings.document.iterfind("configuration/resources//primitive")
    return (
        settings.option("maintenance-mode").is_true
        or settings.attribute(node, "maintenance").is_true
        or any(is_unmanaged(settings, each) for each in primitives if each.get("id") == resource)
    )


def is_unmanaged(settings: Reader, primitive: _Element) -> bool:
    """Return whether the cluster leaves a primitive alone on all nodes."""
    return (
        settings.option("maintenance-mode").is_true
        or settings.meta(primitive, "maintenance").is_true
        or not settings.meta(primitive, "is-managed").is_true
    )
