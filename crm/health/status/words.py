"""Formats an agent's messages for people, without repetitions."""

import re
from collections.abc import Mapping, Sequence
from typing import Final

from crm.policy.reasons.words import listed

MAX_LENGTH: Final = 2000
"""Maximum length for removing repetitions. Longer texts stay as they are, because the search would take long."""
MAX_SHORT: Final = 120
"""Length of an agent's message in a headline. `crm why` shows all of it."""
_REPEATED: Final = re.compile(r"(\S.{14,}?)(?:\s+\1(?!\w))+")
CUT: Final = "…"


def short(text: str) -> str:
    """Return the beginning of a long text, cut at a word."""
    if len(text) <= MAX_SHORT:
        return text
    return text[: text.rindex(" ", 0, MAX_SHORT) if " " in text[:MAX_SHORT] else MAX_SHORT].rstrip(" ,;:.") + CUT


def ended(text: str) -> str:
    """Return the text with a period, unless it was cut."""
    return text if text.endswith(CUT) else f"{text.rstrip('.')}."


def for_several(texts: Sequence[str], nodes: Sequence[str]) -> list[str]:
    """Return the sentences. Those that differ only in the node are combined: `n1 and n2 cannot ping 10.0.0.1`."""
    names = re.compile(rf"(?<![\w.-])({'|'.join(map(re.escape, nodes))})(?![\w.-])") if nodes else None
    alike: dict[str, list[tuple[str, str]]] = {}
    for text in texts:
        first = names.match(text) if names is not None else None
        node = first[1] if first is not None else ""
        key = re.sub(rf"(?<![\w.-]){re.escape(node)}(?![\w.-])", "\0", text) if node else text
        alike.setdefault(key, []).append((node, text))
    found = []
    for key, same in alike.items():
        if len(same) == 1:
            found.append(same[0][1])
            continue
        together = listed([node for node, _ in same])
        plural = key.replace("\0 is ", "\0 are ", 1).replace("\0 has ", "\0 have ", 1)
        found.append(plural.replace("\0", together))
    return found


def where_mounted(nodes: Sequence[str], disks: Mapping[str, str]) -> str:
    """Return the nodes on which a repair is necessary, as text.

    If the service's disk is mounted on one of several nodes, this node is enough. The others do not have the files.
    `disks`: resources with file systems of the service, by the node on which they are mounted.
    """
    here = [node for node in nodes if node in disks]
    if len(nodes) > 1 and here:
        return f"{here[0]}, where {disks[here[0]]} is mounted"
    return listed(nodes)


def once(text: str) -> str:
    """Return the text without repetitions. The last one may be incomplete."""
    found = _REPEATED.search(text) if len(text) <= MAX_LENGTH else None
    if found is None:
        return text
    rest = text[found.end() :]
    if rest.endswith(CUT) and found[1].startswith(rest.removesuffix(CUT).strip()):
        rest = ""
    return text[: found.start()] + found[1] + rest
