"""Reads tags. A tag is a name for several objects, and constraints can refer to it.

Spec: Tags, templates and sets in constraints.
"""

lazy from crm.policy.configuration import Configuration


def read_tags(config: Configuration) -> dict[str, list[str]]:
    """Return the ids of the objects of each tag, in document order and without repetition."""
    section = config.section("tags")
    if section is None:
        return {}
    tags: dict[str, list[str]] = {}
    for element in section.iterchildren("tag"):
        name = element.get("id")
        if not name:
            continue
        members = tags.setdefault(name, [])
        for reference in element.iterchildren("obj_ref"):
            member = reference.get("id")
            if member and member not in members:
                members.append(member)
    return tags
