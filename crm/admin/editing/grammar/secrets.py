"""Put the old values back where a text has `******`, so that the output of `show` can be loaded again."""

from lxml import etree

from agents.common import secrecy
from agents.common.secrecy import HIDDEN
from crm.admin.editing.grammar.resources import RESOURCE_TAGS
from crm.admin.verbs.secrecy import name_of, texts

_Place = tuple[str, str, str, str]


def restore(new: etree._Element, old: etree._Element | None) -> list[str]:
    """Replace `******` in `new` with the old values. Return the names without an old value.

    Secrets of the same name are used in their order. A value with credentials inside gets those of the old value that
    looks the same, or of the only old value.
    """
    if not any(HIDDEN in value for _, _, value in texts(new)):
        return []
    before: dict[_Place, list[str]] = {}
    for element, key, value in () if old is None else texts(old):
        before.setdefault(_place(element, key), []).append(value)
    missing: list[str] = []
    for element, key, value in texts(new):
        name, known = name_of(element), before.get(_place(element, key), [])
        position = next((number for number, each in enumerate(known) if _looks_like(name, each, value)), None)
        if position is not None:
            element.set(key, known.pop(position))
        elif value == HIDDEN or HIDDEN in _credentials(name, value):
            if len(known) == 1 and (filled := _filled(name, value, known[0])):
                element.set(key, filled)
            else:
                missing.append(element.get("name") or str(element.tag))
        elif known and element.tag == "nvpair":
            known.pop(0)
    return missing


def _place(element: etree._Element, key: str) -> _Place:
    owner = next((each.get("id", "") for each in element.iterancestors(*RESOURCE_TAGS)), "")
    return owner, str(element.tag), element.get("name", ""), key


def _looks_like(name: str, old: str, value: str) -> bool:
    return value in (HIDDEN, old, secrecy.replaced(old, lambda _: HIDDEN, name=name))


def _credentials(name: str, value: str) -> list[str]:
    return [value[begin:end] for begin, end in secrecy.spans(value, name=name)]


def _filled(name: str, value: str, old: str) -> str:
    """Return an edited value with the credentials of the old one; "" if their numbers differ."""
    given, known = _credentials(name, value), _credentials(name, old)
    if len(given) != len(known):
        return ""
    wanted = (was if now == HIDDEN else now for now, was in zip(given, known, strict=True))
    return secrecy.replaced(value, lambda _: next(wanted), name=name)
