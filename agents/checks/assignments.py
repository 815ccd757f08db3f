"""Recognises settings whose order means nothing. `postconf` appends its lines in another order on each node.

Order matters in most files: for rules, sections, includes, and the variables of a shell. So a file only counts if all
its lines have the form `name = value`, each with another name. This module has no I/O.
"""

import re
from typing import Final

_ASSIGNMENT: Final = re.compile(r"([a-z]\w*) =(?: .*)?", re.DOTALL)
_WITH_ORDER: Final = re.compile("include|import|allow|deny")
_CODE: Final = (".py", ".rb", ".lua", ".js")
"""There, a line can use the value of an earlier one."""


def in_order(path: str, text: str) -> str:
    """Return the sorted lines of a file of assignments, without comments; "" for any other file.

    An indented line belongs to the one before it.
    """
    if " = " not in text or path.endswith(_CODE):
        return ""
    lines = (each.rstrip() for each in text.splitlines() if each.strip() and not each.lstrip().startswith("#"))
    found = re.split(r"\n(?=\S)", "\n".join(lines))
    names = {match[1] for each in found if (match := _ASSIGNMENT.fullmatch(each.replace("=\n", "= \n", 1)))}
    is_plain = len(names) == len(found) and not any(map(_WITH_ORDER.match, names))
    return "\n".join(sorted(found)) if is_plain else ""
