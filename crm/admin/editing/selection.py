"""Select objects of a configuration by words, as in `show type:primitive and tag:db`.

Other examples are `show web`, `show type:order`, `show related:web` and `show "vip-*"`. Words are joined by `or`,
unless `and` is between them. `obscure:GLOB` selects nothing: the values of matching attributes are printed as `******`.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Final, Protocol

from lxml import etree

from crm.admin.editing.grammar.show import Shown

CHANGED: Final = "changed"
_GLOB: Final = "*?["
_TYPES: Final = {"master": "ms", "user": "acl_target", "template": "rsc_template"}
_REFERRING: Final = ("rsc", "with-rsc", "first", "then")


class Searched(Protocol):
    """Parts of an edited configuration that a selection needs."""

    root: etree._Element

    def objects(self) -> list[Shown]: ...

    def changed_ids(self) -> frozenset[str]: ...


@dataclass(frozen=True, slots=True)
class Selection:
    """Selected objects.

    `obscured`: globs of attribute names whose values are hidden. `missing`: names that select nothing.
    """

    objects: list[Shown]
    obscured: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()


def select(configuration: Searched, words: Sequence[str]) -> Selection:
    """Return the selected objects in the order in which they are shown. Without words: all objects."""
    everything = configuration.objects()
    obscured = tuple(word.partition(":")[2] for word in words if word.startswith("obscure:"))
    wanted = [word for word in words if not word.startswith("obscure:")]
    if not wanted:
        return Selection(everything, obscured)
    chosen: set[int] = set()
    missing: list[str] = []
    join = "or"
    for word in wanted:
        if word in ("and", "or"):
            join = word
            continue
        takes = _test(configuration, word)
        found = {place for place, item in enumerate(everything) if takes(item)}
        if not found and ":" not in word and word != CHANGED:
            missing.append(word)
        chosen = chosen & found if join == "and" else chosen | found
        join = "or"
    return Selection([everything[place] for place in sorted(chosen)], obscured, tuple(missing))


def _test(configuration: Searched, word: str) -> Callable[[Shown], bool]:
    """Return a function that tells whether a word selects an object."""
    if word == CHANGED:
        changed = configuration.changed_ids()
        return lambda item: item.identity in changed
    kind, colon, value = word.partition(":")
    match kind if colon else "":
        case "type":
            return lambda item: item.keyword == _TYPES.get(value, value)
        case "tag":
            tagged = _tagged(configuration, value)
            return lambda item: item.identity in tagged
        case "related":
            return lambda item: _related(item, value)
    if any(character in word for character in _GLOB):
        return lambda item: any(fnmatchcase(name, word) for name in _names(item))
    return lambda item: word in _names(item)


def _names(item: Shown) -> set[str]:
    """Return the names of an object. A node also has its host name, and the cluster's options have their keyword."""
    also = item.keyword if item.keyword == "property" else item.identity
    return {item.identity, item.element.get("uname", item.identity), also}


def _tagged(configuration: Searched, tag: str) -> set[str]:
    path = "configuration/tags/tag"
    found = (each for each in configuration.root.iterfind(path) if each.get("id") == tag)
    return {reference.get("id", "") for each in found for reference in each.iter("obj_ref")}


def _related(item: Shown, value: str) -> bool:
    """Return whether an object is the named one, refers to it or contains it.

    For the name of an agent: whether it uses that agent.
    """
    element = item.element
    if item.identity == value or any(element.get(key) == value for key in _REFERRING):
        return True
    if any(child.get("id") == value for child in element.iter("resource_ref", "obj_ref", "primitive", "group")):
        return True
    agent = [element.get(key, "") for key in ("class", "provider", "type")]
    parts = value.split(":")
    return element.tag in ("primitive", "template") and parts == [part for part in agent if part][-len(parts) :]
