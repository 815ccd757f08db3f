"""Asks the nodes what they have in some folders, and says how that differs."""

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from agents.common.foreign_text import command_line
from agents.common.formats.step_values import known
from agents.storage.mirror.inventory import Content, Stock
from agents.storage.mirror.scope import Scope
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.target import Target
from crm.workflows.protect import nodes
from crm.workflows.steps import orders

MAX_NAMES: Final = 5


def ask(target: Target, names: Iterable[str], scope: Scope, first: str) -> dict[str, Stock]:
    """Return the answers. Each node checks that it has the users of the files on `first`."""
    found: dict[str, Stock] = {}
    for node in sorted(names, key=lambda each: each != first):
        order = orders.Folders(scope.roots, scope.excluded, found[first].owners if first in found else ())
        answer = nodes.call(target, "folders.inspect", node, "inspect", order)
        contents = {root: known(Content, each) for root, each in answer["contents"].items()}
        found[node] = known(Stock, {**answer, "contents": contents})
    return found


def conflicts(stocks: Mapping[str, Stock], source: str, roots: Sequence[str]) -> Iterator[str]:
    """Yield lines about each root of which another node has something that the source lacks."""
    for root in roots:
        contents = {node: each.contents[root] for node, each in stocks.items()}
        mine, lines = contents[source], []
        for node, theirs in contents.items():
            other = [name for name, mark in theirs.listed.items() if mine.listed.get(name) != mark]
            if other or theirs.rest not in ("", mine.rest):
                lines += _named(f"different on {source} and {node}", [name for name in other if name in mine.listed])
                for one, has, lacks in ((node, theirs, mine), (source, mine, theirs)):
                    alone = [] if lacks.rest else [name for name in has.listed if name not in lacks.listed]
                    lines += _named(f"on {one}, but not on {source if one == node else node}", alone)
                if mine.rest or theirs.rest:
                    lines.append(
                        f"{node} may differ in more files; see:  {command_line(('crm', 'cluster', 'diff', root))}"
                    )
        if lines:
            yield from (f"{root} on {node}: {summary(each)}" for node, each in contents.items())
            yield from lines


def stores(stocks: Mapping[str, Stock]) -> tuple[str, ...]:
    return tuple(sorted({name for each in stocks.values() for name in each.stores}))


def summary(content: Content) -> str:
    if not content.files:
        return "empty" if content.exists else "missing"
    newest = time.strftime("%Y-%m-%d %H:%M", time.localtime(content.newest_s))
    return f"{content.files} file{'s' * (content.files != 1)}, {size_text(content.size)}, the newest of {newest}"


def _named(heading: str, names: Sequence[str]) -> list[str]:
    more = f" and {len(names) - MAX_NAMES} more" if len(names) > MAX_NAMES else ""
    return [f"{heading}: {', '.join(names[:MAX_NAMES])}{more}"] if names else []
