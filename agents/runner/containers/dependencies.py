"""Finds the services that `compose up SERVICE` starts with those that it names.

Only newer versions of Docker's Compose note them in a label, so this reads the files. It knows their usual form, and is
no parser of YAML. In doubt all services count, because a container that is left out can run on two nodes.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

_NEEDS: Final = ("depends_on", "links", "volumes_from", "network_mode", "ipc", "pid")
_FROM_ELSEWHERE: Final = re.compile(r"(?m)^\s*(<<|extends|include)\s*:|[:\-\[,]\s*\*\w")


def with_dependencies(named: Sequence[str], files: Iterable[str]) -> tuple[str, ...]:
    """Return these services and all that they need; () for all. `files`: the texts of the project."""
    text = re.sub(r"(?m)(^|[ \t])#.*", "", "\n".join(files))
    needs: dict[str, str] = {}
    for section in (value for key, value in _pairs(text) if key == "services"):
        for name, body in _pairs(section):
            own = [body] if "{" in body.lstrip()[:1] else [value for key, value in _pairs(body) if key in _NEEDS]
            needs[name] = " ".join((needs.get(name, ""), *own))
    found = list(named)
    for name in found:
        if name not in needs or "$" in needs[name] or _FROM_ELSEWHERE.search(text):
            return ()
        found += sorted(needs.keys() & set(re.findall(r"[\w.-]+", needs[name])) - set(found))
    return tuple(found)


def _pairs(text: str) -> Iterator[tuple[str, str]]:
    """Yield the keys of the outermost mapping, each with the text of its value."""
    key = r"""["']?([\w.-]+)["']?[ \t]*:"""
    if first := re.search(rf"(?m)^( *){key}", text):
        pieces = re.split(rf"(?m)^{first[1]}{key}", text)
        yield from zip(pieces[1::2], pieces[2::2], strict=True)
