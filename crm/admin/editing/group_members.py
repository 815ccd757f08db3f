"""Add members to a group, or remove them."""

from collections.abc import Sequence

from crm.admin.editing.configuration import Configuration, ConfigurationError, Mode
from crm.admin.editing.grammar import show
from crm.admin.editing.grammar.statements import Parsed, parse


def change_group(configuration: Configuration, group: str, words: Sequence[str]) -> None:
    """Change a group. `words` are `add R [before|after S]` or `remove R`."""
    item = configuration.find(group)
    if item is None or item.keyword != "group":
        raise ConfigurationError([f"there is no group {group!r}"])
    members = [str(child.get("id")) for child in item.element.iterchildren("primitive")]
    match list(words):
        case ["add", new]:
            members.append(new)
        case ["add", new, ("before" | "after") as where, other] if other in members:
            members.insert(members.index(other) + (where == "after"), new)
        case ["remove", gone] if gone in members and len(members) > 1:
            members.remove(gone)
        case ["remove", gone] if gone in members:
            raise ConfigurationError([f"{gone} is all that is in group {group}; delete the group"])
        case [("add" | "remove"), *names] if names:
            raise ConfigurationError([f"group {group} has the members {', '.join(members)}; {names[-1]!r} is not one"])
        case _:
            raise ConfigurationError(["expected add MEMBER [before|after OTHER] or remove MEMBER"])
    statement = parse(show.show_object(item, show.naming_of(configuration.root)))[0]
    changed = Parsed(statement.keyword, statement.element, tuple(members), statement.section, 1)
    configuration.apply([changed], Mode.UPDATE, take_along=False)
