"""Copy the timers, links and addresses from another node's vigil.toml, and keep everything else as it is written.

The tables `[timers]`, `[[links]]` and `[[nodes]]` are the same on all nodes. They are copied as text, with their
comments. Then the result is checked: it must have the other file's timers, links and nodes, and nothing else may have
changed.
"""

from __future__ import annotations

from dataclasses import replace

from crm.config.loading import loads
from crm.config.model import Config
from crm.config.places import table_lines
from crm.config.problems import ConfigError, Problem

TABLES = ("timers", "links", "nodes")


def adopt(text: str, given: str, where: str = "vigil.toml") -> str:
    """Return the file's text with the timers, links and nodes of another file.

    Raise ConfigError if that is impossible.
    """
    before, wanted = loads(text, where), loads(given, f"the file of the node where the command was given, for {where}")
    if [(node.id, node.name, node.votes) for node in before.nodes] != [
        (node.id, node.name, node.votes) for node in wanted.nodes
    ]:
        text = "other nodes are listed; add, remove or rename nodes with crm cluster add, remove, rename"
        raise ConfigError(where, [Problem(0, "nodes", text)])
    if before.timers == wanted.timers and before.links == wanted.links and before.nodes == wanted.nodes:
        return text
    own, lines = blocks(text), text.splitlines()
    first = min((start for start, _ in own), default=len(lines))
    others = given.splitlines()
    copied = "\n\n".join("\n".join(others[start:end]).rstrip() for start, end in blocks(given)).splitlines()
    kept = [line for number, line in enumerate(lines) if number >= first and not _inside(number, own)]
    while kept and not kept[0].strip():
        kept.pop(0)
    changed = "\n".join([*lines[:first], *copied, "", *kept]).rstrip("\n") + "\n"
    try:
        after = loads(changed, where)
    except ConfigError:
        after = before  # the edit broke the file, for example by repeating nodes that were written in one line
    _compare(before, wanted, after, where)
    return changed


def blocks(text: str, tables: tuple[str, ...] = TABLES) -> list[tuple[int, int]]:
    """Return the first line of each of the tables, and the line after its last one. Lines count from 0.

    Empty lines after a table belong to it. Comments above the next table belong to that one.
    """
    lines = text.splitlines()
    starts = table_lines(text)
    found = []
    for place, (name, start) in enumerate(starts):
        if name not in tables:
            continue
        end = starts[place + 1][1] if place + 1 < len(starts) else len(lines)
        while place + 1 < len(starts) and lines[end - 1].lstrip().startswith("#"):
            end -= 1
        found.append((start, end))
    return found


def _inside(number: int, spans: list[tuple[int, int]]) -> bool:
    return any(start <= number < end for start, end in spans)


def _compare(before: Config, wanted: Config, after: Config, where: str) -> None:
    """Raise ConfigError unless the timers, links and nodes are the wanted ones and nothing else has changed."""
    # Some times of the quorum and of the watchdog follow from the timers.
    watchdog = replace(before.watchdog, timeout_ms=after.watchdog.timeout_ms)
    same = replace(
        before, timers=after.timers, links=after.links, nodes=after.nodes, quorum=after.quorum, watchdog=watchdog
    )
    if (after.timers, after.links, after.nodes) != (wanted.timers, wanted.links, wanted.nodes) or same != after:
        text = (
            "the timers, links or nodes are written in a way that cannot be changed table by table; "
            "change the file by hand"
        )
        raise ConfigError(where, [Problem(0, "", text)])
