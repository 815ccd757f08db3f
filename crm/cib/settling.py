"""Makes a value that a change writes replace its other forms, whichever program has made the change.

Theory of operation. An option with two names is one value: writing one name removes the other. Maintenance is one
value, too: writing it ends the maintenance window of the same object. A window holds nothing else, so a value that a
program puts there moves to a set without a rule. Values that one change writes together stay together, so a backup is
restored as it is. Sets, scores and rules are the user's own work. They stay, and `crm.policy.settings` reports them.

The node that gets a request adds these steps to it. So members of every version apply the same operations.
"""

from collections.abc import Collection, Iterator, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace

from lxml import etree

from crm.cib import difference, nvpairs, operations, windows, xml
from crm.cib.editor import IdIndex
from crm.cib.operations import Kind, Operation
from crm.cib.options import spellings


@dataclass(frozen=True, slots=True)
class Settled:
    """An operation with the steps that let its values take effect. `written`: the ids of the pairs that it writes."""

    operation: Operation
    written: tuple[str, ...]


def settled(document: etree._Element, ids: IdIndex, operation: Operation) -> Settled:
    """Return an operation that also removes the other forms of its values. The document is not changed."""
    written = dict(_written(operation, ids))
    after = operations.trial(document, operation) if _may_collide(document, operation, {*written.values()}) else None
    if after is not None:
        wanted = deepcopy(after)
        settle(wanted, [pair for pair in _pairs(wanted) if pair.get("id") in written])
        operation = followed_by(operation, difference.operations(after, wanted))
    return Settled(operation, tuple(written))


def followed_by(operation: Operation, steps: Sequence[Operation]) -> Operation:
    """Return one change that consists of an operation and further steps."""
    if not steps:
        return operation
    alone = replace(operation, if_version=None, if_configuration="", stamp=())
    first = operation.steps if operation.kind is Kind.TRANSACTION else (alone,)
    return replace(operation, kind=Kind.TRANSACTION, xml="", xpath="", scope="", steps=(*first, *steps))


def settle_edit(before: etree._Element, after: etree._Element, stated: Collection[str] = ()) -> None:
    """Settle what an edit has written into `after`. `stated`: the cluster options that it names, changed or not."""
    alone = {name for name in stated if sum(each in stated for each in spellings(name)) == 1 < len(spellings(name))}
    again = [pair for pair in after.iterfind("configuration/crm_config/*/nvpair") if pair.get("name") in alone]
    settle(after, [*changed_pairs(before, after), *again])


def changed_pairs(before: etree._Element, after: etree._Element) -> list[etree._Element]:
    """Return the pairs of a configuration that are new, or have a new value."""
    known = {_content(pair) for pair in _pairs(before)}
    return [pair for pair in _pairs(after) if _content(pair) not in known]


def settle(document: etree._Element, written: Collection[etree._Element]) -> None:
    """Remove the other forms of pairs that were just written into a document."""
    together = set(written)
    for pair in written:
        holder = pair.getparent()
        owner = None if holder is None else holder.getparent()
        if holder is None or owner is None:
            continue
        tag, name = str(holder.tag), pair.get("name", "")
        if windows.is_window(holder) and not windows.is_switch(pair):
            holder = nvpairs.plain_set(document, owner, tag)
            holder.append(pair)
            nvpairs.take([each for each in pair.itersiblings("nvpair", preceding=True) if each.get("name") == name])
            # The next window needs the ids of this one.
            pair.set("id", nvpairs.pair_id(document, holder, name))
        plain = holder.find("rule") is None
        if plain and name == windows.SWITCHES.get(tag):
            for window in [each for each in owner.iterchildren(tag) if windows.is_window(each)]:
                if together.isdisjoint(window):
                    owner.remove(window)
        for other in (each for each in spellings(name, tag) if each != name):
            twins = (each for each in nvpairs.pairs(owner, tag, other) if each not in together)
            nvpairs.take([each for each in twins if each.getparent() is holder or (plain and nvpairs.is_plain(each))])


def _written(operation: Operation, ids: IdIndex) -> Iterator[tuple[str, str]]:
    """Yield id and name of the pairs that an operation writes. A replacement writes only those that it changes."""
    for step in operation.steps:
        yield from _written(step, ids)
    if operation.kind is Kind.DELETE or "<nvpair" not in operation.xml:
        return
    try:
        given = xml.parse_fragment(operation.xml)
    except xml.CibSyntaxError:
        return  # The operation is refused later for this reason.
    for pair in given.iter("nvpair"):
        known = ids.get(pair.get("id", ""))
        if known is None:
            yield pair.get("id", ""), pair.get("name", "")
        elif operation.kind is Kind.MODIFY or _content(known) != _content(pair):
            yield pair.get("id", ""), pair.get("name", known.get("name", ""))


def _may_collide(document: etree._Element, operation: Operation, names: Collection[str]) -> bool:
    """Return whether values with these names may have other forms. This spares most changes a trial on a copy."""
    others = {each for name in names for each in spellings(name) if each != name}
    if others and any(pair.get("name") in others for pair in _pairs(document)):
        return True
    if any(windows.ID in each.xml or windows.ID in each.xpath for each in (operation, *operation.steps)):
        return bool(names)
    return any(name in names for name in windows.SWITCHES.values()) and any(True for _ in windows.holders(document))


def _pairs(document: etree._Element) -> Iterator[etree._Element]:
    return document.iterfind("configuration//nvpair")


def _content(pair: etree._Element) -> tuple[str | None, ...]:
    return pair.get("id"), pair.get("name"), pair.get("value")
