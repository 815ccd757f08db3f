"""Changes the tables of a vigil.toml with tomlkit, so that all other text stays as it was written.

tomlkit counts the comments above a table's header as the end of the table before it. People mean them for the table
below. So these functions keep that end, the *tail*, in its place when a table is replaced, added or removed.
"""

from collections.abc import Mapping, MutableMapping
from itertools import pairwise
from typing import Any

import tomlkit
from tomlkit.items import AoT, Comment, InlineTable, Table, Whitespace

from crm.config.places import table_lines

Tables = MutableMapping[str, Any]
"""The document, or a table in it."""


def parse(text: str) -> tomlkit.TOMLDocument:
    return tomlkit.parse(_gathered(text.replace("\r\n", "\n")))  # New lines would end otherwise than the old ones.


def dump(document: tomlkit.TOMLDocument) -> str:
    return document.as_string().rstrip() + "\n"


def put(parent: Tables, key: str, value: Any) -> None:
    """Replace or add a table, or a list of tables. `value` may come from another document, with its comments."""
    plain = value.unwrap() if hasattr(value, "unwrap") else value
    if not isinstance(parent, tomlkit.TOMLDocument) and not _allows_header(parent):
        parent[key] = _inline(plain)
        return
    if key in parent and not _has_header(parent[key]):
        del parent[key]  # A header in its place would capture the keys after it.
    item = value if _has_header(value) else tomlkit.item(plain)
    _cut_tail(item)
    tail = _cut_tail(parent[key]) if key in parent else _cut_tail(parent)
    parent[key] = item
    _cut_tail(parent[key])  # tomlkit adds an empty line.
    _add_tail(parent[key], tail or "\n")


def update(table: Tables, values: Mapping[str, Any]) -> None:
    """Set some keys of a table."""
    tail = _cut_tail(table)
    table.update(values)
    _add_tail(table, tail)


def remove(parent: Tables, key: str) -> None:
    """Remove a key or a table. Only the comments above the next table stay."""
    tail = _cut_tail(parent[key]).lstrip("\n")
    if tail and isinstance(parent, tomlkit.TOMLDocument):
        place = next(at for at, (name, _) in reversed(list(enumerate(parent.body))) if name and name.key == key)
        del parent[key]
        parent.body[place] = (None, Whitespace(tail, fixed=True))
    else:
        del parent[key]


def append_row(rows: Any, values: dict[str, Any]) -> None:
    """Add a table to a list of tables: `[[name]]`, or `name = [{...}]`."""
    if isinstance(rows, AoT):
        tail = _cut_tail(rows)
        table = tomlkit.table()
        table.update(values)
        table.trivia.indent = "\n"
        rows.append(table)
        _add_tail(rows, tail)
    else:
        rows.append(_inline(values))


def remove_row(rows: Any, place: int) -> None:
    """Remove a table from a list of tables."""
    tail = _cut_tail(rows[place])
    del rows[place]
    if not isinstance(rows, AoT) or not rows:
        return
    if place:
        before = _cut_tail(rows[place - 1])
        _add_tail(rows[place - 1], before + tail.lstrip("\n") if before.strip() else tail)
    else:
        rows[0].trivia.indent = tail.lstrip("\n") + rows[0].trivia.indent


def _gathered(text: str) -> str:
    """Return a text in which the tables of a list stand together. tomlkit would move them without their comments."""
    lines, names, starts = text.removesuffix("\n").split("\n"), [""], [0]
    for name, start in table_lines(text):
        while start > starts[-1] and lines[start - 1].lstrip().startswith("#"):
            start -= 1
        names.append(name)
        starts.append(start)
    blocks = [lines[start:end] for start, end in pairwise([*starts, len(lines)])]
    order = sorted(range(len(blocks)), key=lambda place: names.index(names[place]))
    return "".join(f"{line}\n" for place in order for line in blocks[place])


def _inline(values: dict[str, Any]) -> InlineTable:
    table = tomlkit.inline_table()
    table.update(values)
    return table


def _has_header(value: object) -> bool:
    """Return whether a value is written below `[name]` or `[[name]]`, and not inline or with dotted keys."""
    return isinstance(value, AoT) or (isinstance(value, Table) and not value.is_super_table())


def _allows_header(table: object) -> bool:
    """Return whether a table below this one can have a header."""
    if isinstance(table, Table) and table.is_super_table():
        return all(_has_header(each) for each in table.values())
    return _has_header(table)


def _last_table(value: object) -> Table | None:
    """Return the table whose lines come last in a value. None: the value has no header."""
    if isinstance(value, AoT):
        return _last_table(value[-1]) if value else None
    if not isinstance(value, Table):
        return None
    inner = [item for key, item in value.value.body if key is not None and not key.is_dotted()]
    return (_last_table(inner[-1]) if inner else None) or value


def _cut_tail(value: object) -> str:
    """Remove the comments and empty lines at the end of a value, and return them."""
    table, tail = _last_table(value), ""
    body = [] if table is None else table.value.body
    while body and isinstance(body[-1][1], Comment | Whitespace):
        tail = body.pop()[1].as_string() + tail
    return tail


def _add_tail(value: object, tail: str) -> None:
    if tail and (table := _last_table(value)) is not None:
        table.value.body.append((None, Whitespace(tail, fixed=True)))
