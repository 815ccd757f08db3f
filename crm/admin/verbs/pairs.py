"""Finds the name-value pairs that a command reads or changes.

Theory of operation. A value whose rule has ended no longer counts. Of several values, the one in effect comes first. A
new value never goes into a maintenance window. Agents call this in monitors, so lxml is loaded only if there is a rule,
or a setting has several values.

People rely on the `SWITCHES` before they touch a service. Such a value under a rule that holds later is planned work. A
command for now neither reads nor changes it, and its own value does not end with a rule.
"""

lazy from typing import Final

from crm.admin.verbs.problems import SEVERAL, VerbError
from crm.admin.verbs.target import Target, query
from crm.admin.verbs.xmltext import elements, quoted
lazy from crm.admin.verbs.target import read
lazy from crm.cib.options import spellings  # Node attributes and utilization do not need the tables of options.
lazy from crm.cib.windows import is_window
lazy from crm.policy.settings import Settings, is_planned

SWITCHES: Final = frozenset(("maintenance-mode", "maintenance", "is-managed", "standby"))


def names_of(name: str, set_tag: str) -> tuple[str, ...]:
    """Return all names of a setting, the current one first."""
    if set_tag not in ("cluster_property_set", "meta_attributes"):
        return (name,)
    return spellings(name, set_tag)


class Pairs:
    """The pairs in some sets of one object. `owner` is its XPath. Without a `name`, all of their pairs are meant."""

    def __init__(self, owner: str, set_tag: str, name: str = "", set_id: str = "", pair_id: str = "") -> None:
        self._name, self._tag = name, set_tag
        self._chosen = bool(set_id or pair_id)
        self._is_switch = name in SWITCHES and not self._chosen
        self._sets = f"{owner}/{set_tag}" + (f"[@id={quoted(set_id)}]" if set_id else "")
        names = " or ".join(f"@name={quoted(each)}" for each in names_of(name, set_tag))
        self._pairs = "nvpair" + (f"[{names}]" if name else "") + (f"[@id={quoted(pair_id)}]" if pair_id else "")
        self.path = f"{self._sets}/{self._pairs}"

    def stored(self, target: Target) -> list[dict[str, str]]:
        """Return the attributes of all pairs, whether they count or not."""
        return elements(query(target, xpath=self.path), "nvpair")

    def planned(self, target: Target) -> list[dict[str, str]]:
        """Return the pairs of a switch whose rule holds later."""
        ruled = {pair.get("id"): pair for pair in self._ruled(target)} if self._is_switch else {}
        if not ruled:
            return []
        pairs = (pair for pair in read(target).iter("nvpair") if pair.get("id") in ruled)
        return [ruled[pair.get("id")] for pair in pairs if is_planned(pair)]

    def _ruled(self, target: Target) -> list[dict[str, str]]:
        return elements(query(target, xpath=f"{self._sets}[rule]/{self._pairs}"), "nvpair")

    def lasting(self, target: Target, found: list[dict[str, str]]) -> list[dict[str, str]]:
        """Return those of the pairs that can hold a command's value for good."""
        ruled = self._ruled(target) if found and self._is_switch else []
        return [pair for pair in found if pair not in ruled]

    def current(self, target: Target, *, windows: bool = True) -> list[dict[str, str]]:
        """Return the pairs that count, the one in effect first. A pair that was chosen by an id always counts."""
        found = self.stored(target)
        if not found or self._chosen:
            return found
        settings = {names_of(pair.get("name", ""), self._tag) for pair in found}
        if len(settings) == len(found) and not self._ruled(target):
            return found
        planned = self.planned(target)
        cib, by_id = read(target), {pair.get("id"): pair for pair in found if pair not in planned}
        pairs = (pair for pair in cib.iter("nvpair") if pair.get("id") in by_id)
        wanted = (pair for pair in pairs if windows or not any(map(is_window, pair.iterancestors())))
        return [by_id[pair.get("id")] for pair in Settings(cib).ranked(wanted)]

    def values(self, target: Target) -> list[tuple[str, str]]:
        """Return (name, value) for each setting. A name that was asked for is answered in the same spelling."""
        found: dict[tuple[str, ...], tuple[str, str]] = {}
        for pair in self.current(target):
            name = self._name or pair.get("name", "")
            found.setdefault(names_of(name, self._tag), (name, pair.get("value", "")))
        return list(found.values())

    def to_change(self, target: Target, what: str, *, everywhere: bool = False) -> list[dict[str, str]]:
        """Return the pairs that get a new value; a pair must be created unless one is `lasting`.

        Raise VerbError (several) if there are several, unless `everywhere`. `what`: the setting, for that message.
        """
        found = self.current(target, windows=False)
        found = [pair for pair in found if pair.get("name") == self._name] or found
        if len(found) > 1 and not everywhere and len(self.lasting(target, found)) > 1:
            ids = ", ".join(sorted(pair.get("id", "") for pair in found))
            text = f"{what} is set {len(found)} times ({ids}): choose one by its id or its set's"
            raise VerbError(SEVERAL, text, subject="attribute")
        return found


def plain_set(target: Target, owner: str, set_tag: str, default: str) -> str:
    """Return the id of an object's first set without a rule. If there is none, return an id for a new set."""
    if own := elements(query(target, xpath=f"{owner}/{set_tag}[not(rule) and not(@id-ref)]"), set_tag):
        return own[0].get("id", default)
    taken = {each.get("id") for each in elements(query(target, xpath=f"{owner}/{set_tag}"), set_tag)}
    return next(each for each in (default, *(f"{default}-{n + 1}" for n in range(len(taken)))) if each not in taken)
