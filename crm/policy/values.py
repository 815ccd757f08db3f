"""Reads simple values of the CIB: scores, booleans, intervals, roles and versions. Also sorts names.

All parsers are lenient, as specified (spec: Primitive values), because existing configurations rely on it. They read
numbers at the beginning of a text, ignore case, and reduce values to the allowed range.
"""

import re

from crm.cib.integers import parse_integer as parse_integer
from crm.cib.integers import to_integer as to_integer
from crm.cib.lenient import compare_versions as compare_versions
from crm.cib.lenient import parse_boolean as parse_boolean
from crm.cib.lenient import parse_count as parse_count
from crm.cib.lenient import parse_score as parse_score
from crm.cib.lenient import truthy as truthy
from crm.policy.model import INFINITY, Role

_CHUNKS = re.compile(r"[0-9]+|[^0-9]", re.DOTALL)
_ROLES = {
    "stopped": Role.STOPPED,
    "started": Role.STARTED,
    "unpromoted": Role.UNPROMOTED,
    "slave": Role.UNPROMOTED,
    "promoted": Role.PROMOTED,
    "master": Role.PROMOTED,
}
ROLE_NAMES = {
    Role.UNKNOWN: "Unknown",
    Role.STOPPED: "Stopped",
    Role.STARTED: "Started",
    Role.UNPROMOTED: "Unpromoted",
    Role.PROMOTED: "Promoted",
}


def add_scores(a: int, b: int) -> int:
    """Return the sum of two scores (spec: Scores).

    Minus infinity has precedence over infinity, and both over finite scores. Other sums stay within the limits.
    """
    if a <= -INFINITY or b <= -INFINITY:
        return -INFINITY
    if a >= INFINITY or b >= INFINITY:
        return INFINITY
    total = a + b
    return -INFINITY if total < -INFINITY else INFINITY if total > INFINITY else total


def show_score(score: int) -> str:
    if score >= INFINITY:
        return "INFINITY"
    return "-INFINITY" if score <= -INFINITY else str(score)


def parse_role(text: str | None) -> Role:
    """Return the role of this name. UNKNOWN if the text is absent or not a role."""
    return _ROLES.get(text.lower(), Role.UNKNOWN) if text else Role.UNKNOWN


def name_key(name: str) -> tuple[tuple[int, int, int, str], ...]:
    """Return the sort key of a node name (spec: Versions, names, roles, ranges).

    Numbers in it are compared by value, then by length. Other characters are compared in lower case.
    """
    return tuple(
        (ord("0"), to_integer(chunk), len(chunk), "") if "0" <= chunk[0] <= "9" else (ord(chunk.lower()[0]), 0, 0, "")
        for chunk in _CHUNKS.findall(name)
    )


def base_name(resource_id: str) -> str:
    """Return an instance id without its `:NUMBER`."""
    head, colon, tail = resource_id.rpartition(":")
    return head if colon and tail.isascii() and tail.isdigit() else resource_id
