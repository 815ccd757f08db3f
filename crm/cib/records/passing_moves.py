"""Defines the constraints of a move that the cluster ends by itself (`crm.policy.constraints.move_ends`).

They have the ids of all moves and bans. The id of their rule has a mark, with the time at which the move began. So the
mark survives an edit as text, and a node of 0.6.0 reads an ordinary constraint.
"""

import re
from typing import Final, NamedTuple

lazy from lxml.etree import _Element

MARK: Final = "-until-done-"
_BEGIN: Final = re.compile(rf"{MARK}([0-9]{{1,10}})$")


class PassingMove(NamedTuple):
    """One such constraint. `prefers`: it leads to its node, and not away from it. `promoted`: only that role moves."""

    constraint: str
    rule: str
    resource: str
    node: str
    prefers: bool
    promoted: bool
    begin_s: int

    @property
    def path(self) -> str:
        """An XPath that no later move of the resource matches."""
        rule = f'rule[@id="{self.rule}"]/expression[@value="{self.node}"]'
        return f'/cib/configuration/constraints/rsc_location[@id="{self.constraint}"][{rule}]'


def mark(now_s: int) -> str:
    """Return the end of the rule's id for a move that begins now."""
    return f"{MARK}{now_s}"


def read(cib: _Element) -> list[PassingMove]:
    """Return these constraints in document order."""
    found = []
    for rule in cib.iterfind("configuration/constraints/rsc_location/rule"):
        begin, constraint = _BEGIN.search(rule.get("id", "")), rule.getparent()
        place = rule.find("expression[@attribute='#uname']") if begin else None
        if begin and constraint is not None and place is not None:
            names = (constraint.get("id", ""), rule.get("id", ""), constraint.get("rsc", ""), place.get("value", ""))
            prefers, promoted = not rule.get("score", "").startswith("-"), rule.get("role") == "Promoted"
            found.append(PassingMove(*names, prefers, promoted, int(begin[1])))
    return found
