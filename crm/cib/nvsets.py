"""Evaluates sets of name-value pairs: which of them apply, and which value has precedence.

Theory of operation. `read_sets` reads the `instance_attributes` (or `meta_attributes`, `utilization`,
`cluster_property_set`) children of an element and returns `NvSet`s in order of precedence. `apply_sets` adds their
values to a table. A name that is already in the table keeps its value, so the most specific sets are applied first. An
element is read once. Its sets are applied once for each context (node, operation) in which their rules may have
different results.

An `id-ref` can refer to a set, a pair or a rule anywhere in the CIB, also in another resource. The caller passes the
function that finds the element.

Spec: References by id-ref; Sets of name-value pairs.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from lxml.etree import _Element

from crm.cib.lenient import parse_score
from crm.cib.rules import Context, passes

type Resolver = Callable[[str, str], _Element | None]
"""Function that returns the element with a tag and an id, or None unless there is exactly one."""


@dataclass(slots=True, frozen=True, eq=False)
class NvSet:
    """A set of name-value pairs. `rule` None: it always applies."""

    id: str
    rule: _Element | None
    pairs: tuple[tuple[str, str], ...]
    resolve: Resolver
    element: _Element

    def without_rule(self) -> NvSet:
        """Return the same set for a caller that knows that its rule holds."""
        return self if self.rule is None else NvSet(self.id, None, self.pairs, self.resolve, self.element)


def read_sets(parent: _Element, tag: str, resolve: Resolver, first: str | None = None) -> list[NvSet]:
    """Return the sets below `parent`, in the order of `ordered_sets`."""
    return ordered_sets(parent.iterchildren(tag), resolve, first)


def ordered_sets(holders: Iterable[_Element], resolve: Resolver, first: str | None = None) -> list[NvSet]:
    """Return the sets that these elements are or refer to, highest precedence first.

    The set with the id `first` comes first, then the others by score. Of sets with equal scores, the later one in the
    document comes first.
    """
    found: list[tuple[int, NvSet]] = []
    for child in holders:
        element: _Element | None = child
        reference = child.get("id-ref")
        if reference is not None:
            element = resolve(str(child.tag), reference)
        if element is None:
            continue
        name = element.get("id", "")
        score = parse_score(element.get("score")) or 0
        rule = next(element.iterchildren("rule"), None)
        pairs = tuple([(key, value) for key, value, _ in named_pairs(element, resolve)])
        found.append((score, NvSet(name, rule, pairs, resolve, element)))
    if len(found) > 1:
        found.reverse()
        found.sort(key=lambda item: (not (first is not None and item[1].id == first), -item[0]))
    return [item[1] for item in found]


def named_pairs(element: _Element, resolve: Resolver) -> Iterator[tuple[str, str, _Element]]:
    """Yield name, value and element of each pair of a set."""
    nested = next(element.iterchildren("attributes"), None)
    for pair in (element if nested is None else nested).iterchildren("nvpair"):
        name, value = pair.get("name"), pair.get("value")
        reference = pair.get("id-ref")
        if reference is not None:
            target = resolve("nvpair", reference)
            if target is None:
                continue
            name, value = name or target.get("name"), target.get("value")
        if name and value is not None:
            yield name, value, pair


def apply_sets(sets: Iterable[NvSet], context: Context, table: dict[str, str]) -> None:
    """Add the values of the sets that apply to `table`. The value `#default` removes a name that is already set."""
    for each in sets:
        if each.rule is not None:
            context.resolve = each.resolve
            if not passes(each.rule, context):
                continue
        for name, value in each.pairs:
            if value[:1] == "#" and value.lower() == "#default":
                table.pop(name, None)
            elif name not in table:
                table[name] = value


def conditional(sets: Iterable[NvSet]) -> bool:
    """Return whether these sets can have different values in different contexts."""
    return any(each.rule is not None for each in sets)
