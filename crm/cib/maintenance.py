"""Tells from the settings whether the cluster leaves a resource alone, without a run of the policy engine."""

from crm.cib.settings import Reader


def is_left_alone(settings: Reader, resource: str, node: str) -> bool:
    """Return whether the cluster, the node or the primitive is in maintenance, or the primitive is not managed."""
    primitives = settings.document.iterfind("configuration/resources//primitive")
    return (
        settings.option("maintenance-mode").is_true
        or settings.attribute(node, "maintenance").is_true
        or any(
            settings.meta(each, "maintenance").is_true or not settings.meta(each, "is-managed").is_true
            for each in primitives
            if each.get("id") == resource
        )
    )
