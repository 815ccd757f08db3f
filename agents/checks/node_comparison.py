"""The conditions that concern several nodes. Each function takes the facts by node."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from fnmatch import fnmatchcase
from typing import Final

ABSENT: Final = "-"
"""The digest of a missing setting."""
LISTED: Final = "*"
"""The mark of a pattern, such as /etc/nginx/*. A node lists all its files that match."""
SET_UP_S: Final = 3600
"""Nodes whose first checks are further apart were not set up together. All their differences count as new."""

Digests = Mapping[str, Mapping[str, str]]


def differing(values: Mapping[str, str]) -> str:
    """Return who has which value, or "" if all known values are equal."""
    known = {node: value for node, value in values.items() if value}
    return ", ".join(f"{node} has {value}" for node, value in known.items()) if len({*known.values()}) > 1 else ""


def absent_files(files: Digests, node: str) -> list[str]:
    """Return the files that a node lacks. Nobody needs one that all nodes lack."""
    lacking = (path for path, digest in files[node].items() if not digest)
    return [path for path in lacking if any(other.get(path) for other in files.values())]


def differences(facts: Digests) -> Iterator[tuple[str, str]]:
    """Yield the name of each fact that differs, and who has which value."""
    for name in dict.fromkeys(name for each in facts.values() for name in each):
        if found := differing({node: each.get(name, "") for node, each in facts.items()}):
            yield name, found


def setting_differences(marks: Digests, since_s: Collection[int] = ()) -> Iterator[tuple[str, list[str], bool]]:
    """Yield each setting that differs, the nodes that lack it, and whether that has appeared since the set-up.

    A mark is a digest. After a change, the first digest and the drift follow it (`agents.checks.settings`). A node
    that neither lists a file nor a pattern for it has not looked at it.
    """
    together = all(since_s) and max(since_s, default=0) - min(since_s, default=0) <= SET_UP_S
    patterns = {node: [path for path, mark in own.items() if mark == LISTED] for node, own in marks.items()}
    for path in sorted({path for own in marks.values() for path, mark in own.items() if mark != LISTED}):
        seen = {
            node: own.get(path, ABSENT).split()
            for node, own in marks.items()
            if path in own or is_listed(path, patterns[node])
        }
        if len({words[0] for words in seen.values()}) > 1:
            firsts = {words[len(words) > 1] for words in seen.values()}
            drifts = {"".join(words[2:]) or "0" for words in seen.values()}
            is_old = together and len(firsts) > 1 and len(drifts) == 1
            yield path, [node for node, words in seen.items() if words[0] == ABSENT], not is_old


def generated_everywhere(generated: Iterable[Collection[str]]) -> set[str]:
    """Return the files that a package has made on each node. They differ by design."""
    each_node = [set(each) for each in generated]
    return set.intersection(*each_node) if each_node else set()


def equal_but_for_order(unordered: Iterable[Mapping[str, str]]) -> set[str]:
    """Return the files that have the same assignments on each node."""
    each_node = [set(each.items()) for each in unordered]
    return {path for path, _ in set.intersection(*each_node)} if each_node else set()


def is_listed(path: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(path, each) for each in patterns)


def have_other_files(contents: Collection[str]) -> bool:
    """Return whether nodes differ in a place. Each names its recent files too, since they check at other times."""
    return len(contents) > 1 and not set.intersection(*(set(each.split()) for each in contents))
