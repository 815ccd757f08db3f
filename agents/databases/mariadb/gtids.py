"""Compares MariaDB's global transaction ids (sans-I/O).

A position has the last GTID of each domain. A state has the last one of each domain and server. No `server_id` writes
in two histories, so a state says exactly which transactions a history has.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple


class Gtid(NamedTuple):
    domain: int
    server: int
    number: int


Gtids = tuple[Gtid, ...]


def parse(text: str) -> Gtids:
    return tuple(Gtid(*map(int, each)) for each in re.findall(r"([0-9]{1,10})-([0-9]{1,10})-([0-9]{1,20})", text))


def text_of(gtids: Iterable[Gtid]) -> str:
    return ",".join("-".join(map(str, each)) for each in gtids)


def newest(gtids: Iterable[Gtid]) -> Gtids:
    """Return the position that has the highest number of each domain. Of two equal ones, the later counts."""
    return tuple(sorted({each.domain: each for each in sorted(gtids, key=lambda each: each.number)}.values()))


def count(gtids: Iterable[Gtid]) -> int:
    """Return a number that grows with each transaction of one history."""
    return sum(each.number for each in newest(gtids))


def lacking(position: Gtids, gtids: Iterable[Gtid]) -> Gtids:
    """Return the GTIDs that a position has neither reached nor passed."""
    ends = {each.domain: each for each in newest(position)}
    return tuple(
        each
        for each in gtids
        if each not in position and not (each.domain in ends and ends[each.domain].number > each.number)
    )


def beyond(position: Gtids, state: Gtids, history: Gtids, writer: int) -> Gtids:
    """Return the transactions of a copy that a primary lacks. `history`: its state. `writer`: its present id.

    A primary that was made from a backup has forgotten the earlier servers. So only the position has to be known to it.
    """
    ends = {each[:2]: each.number for each in sorted(history)}
    doubted = {*position, *(each for each in state if each[:2] in ends)}
    return tuple(sorted(each for each in doubted if each.server != writer and each.number > ends.get(each[:2], 0)))
