"""Reads records from event logs that were copied from nodes, and answers like the nodes themselves.

Theory of operation. A node keeps 100 MiB, and an incident concerns several nodes. So files are read line by line, a
line is parsed only if it may match, and only the records to show are kept. Following a cause takes several passes.
"""

import heapq
import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from crm.core.events import follow
from crm.core.events.select import Selection, from_params

NEEDED: Final = {"event": str, "node": str, "time_ms": int, "order": int}
"""Fields that every record has, and their types."""
MAX_LINE_BYTES: Final = 16 * 1024 * 1024
"""A longer line is no record. It is read in pieces, and skipped like other damaged lines."""


def query(paths: Iterable[str], params: Mapping[str, Any]) -> list[follow.Record]:
    """Return the last `limit` records that `params` select, in order. Raise OSError if a file cannot be read.

    `params` are those of the API's `events.query`.
    """
    files, nodes = list(paths), frozenset(params.get("nodes") or ())
    selection = from_params(params, 0)
    cause, limit = params.get("cause"), int(params["limit"])
    if not cause:
        return _last(_records(files, selection, nodes), limit)
    search = follow.Search(str(cause))
    while search.wanted:
        search.on_found(_records(files, Selection(causes=search.wanted), nodes))
    return _last((record for record in search.result() if selection.takes(record)), limit)


def _last(records: Iterable[follow.Record], limit: int) -> list[follow.Record]:
    return heapq.nlargest(limit, records, key=follow.place)[::-1]


def _records(files: Iterable[str], selection: Selection, nodes: frozenset[str]) -> Iterator[follow.Record]:
    hint = selection.hint()
    for path in files:
        with open(path, "rb") as file:  # noqa: PTH123
            while line := file.readline(MAX_LINE_BYTES):
                if len(line) == MAX_LINE_BYTES or not hint.may_be(line):
                    continue
                try:
                    record = json.loads(line.decode(errors="replace"))
                except ValueError:  # a line that a power cut has truncated
                    continue
                if not _is_record(record):
                    continue
                if (not nodes or record["node"] in nodes) and selection.takes(record):
                    yield record


def _is_record(value: object) -> bool:
    return isinstance(value, dict) and all(isinstance(value.get(name), kind) for name, kind in NEEDED.items())
