"""The descent of a configuration: the views in which it was changed. It shows whether replacing a copy would lose
changes.

Theory of operation. A version alone cannot compare two copies that were changed separately. A `Lineage` counts the
changes by people. For each one it has the view in which the change was made, and whether that view had quorum:

    1.1q:3 4.2m:5     changes 1 to 3 in view 1.1 with quorum, 4 and 5 in view 4.2 without (a minority)

All members of a view apply the same changes. So two copies that name the same change of the same view are equal up to
that change, like logs with equal terms in Raft. `contains` uses this to find out whether one copy has all changes of
another. `standing` is the rank of a copy: the cluster uses the copy with the latest quorate view, and then the one with
the most changes. Any two quorate views have a member in common, so changes of a quorate view are in every later one.
Changes of a minority never replace them. They are accepted if there is no conflict, and `confirmed` then marks them as
changes of the cluster. A later view has a higher number only if the common member has saved the earlier one. So a view
counts as quorate here only if enough disks have its number (`crm.core.controller.membership.speaks_for_all`).

Changes by the cluster itself, such as the entry of a new node, do not count. Otherwise an outdated member that starts
alone could get a higher rank than the others.
"""

import re
from dataclasses import dataclass
from typing import Final

MAX_SEGMENTS: Final = 64
"""Maximum number of views in a lineage. If a copy is older than all of them, it is saved to a file when replaced."""

_SEGMENT = re.compile(r"([0-9]{1,18})\.([0-9]{1,18})([qm]):([0-9]{1,18})\Z")

Standing = tuple[int, int, int, int]
"""The rank of a copy. The cluster uses the copy with the highest rank.

It has four numbers: sequence and leader of the last quorate view with a change, the number of changes up to the end of
that view, and the number of all changes. So changes of a minority only count if copies are equal otherwise.
"""


@dataclass(frozen=True, slots=True)
class Segment:
    """The changes of one view: those after the previous segment, up to number `upto`."""

    view: tuple[int, int]
    quorate: bool
    upto: int

    def __str__(self) -> str:
        return f"{self.view[0]}.{self.view[1]}{'q' if self.quorate else 'm'}:{self.upto}"


@dataclass(frozen=True, slots=True)
class Lineage:
    segments: tuple[Segment, ...] = ()

    def __str__(self) -> str:
        return " ".join(map(str, self.segments))

    @classmethod
    def parse(cls, text: str) -> Lineage:
        """Read a lineage. Raise ValueError for any other text."""
        segments: list[Segment] = []
        for part in text.split():
            match = _SEGMENT.match(part)
            if match is None:
                raise ValueError(f"not a part of a lineage: {part!r}")
            segment = Segment((int(match[1]), int(match[2])), match[3] == "q", int(match[4]))
            if segments and segment.upto < segments[-1].upto:
                raise ValueError(f"a lineage that goes back: {text!r}")
            segments.append(segment)
        return cls(tuple(segments[-MAX_SEGMENTS:]))

    @property
    def changes(self) -> int:
        return self.segments[-1].upto if self.segments else 0

    @property
    def standing(self) -> Standing:
        quorate = [(*segment.view, segment.upto) for segment in self.segments if segment.quorate]
        return (*max(quorate, default=(0, 0, 0)), self.changes)

    @property
    def provisional(self) -> bool:
        """Whether the last changes were accepted by a minority only."""
        return bool(self.segments) and not self.segments[-1].quorate

    def recorded(self, view: tuple[int, int], quorate: bool) -> Lineage:
        """Return the lineage after one more change, made in this view."""
        return self._with(Segment(view, quorate, self.changes + 1))

    def confirmed(self, view: tuple[int, int]) -> Lineage:
        """Return the lineage after a quorate view has accepted the changes of a minority."""
        return self._with(Segment(view, True, self.changes)) if self.provisional else self

    def contains(self, other: Lineage) -> bool:
        """Return whether this copy has every change of `other`."""
        last = other._last_change()
        if last is None:
            return True
        return any(segment.view == last.view and segment.upto >= last.upto for segment in self.segments)

    def _last_change(self) -> Segment | None:
        """Return the last view with changes. A confirmation is no change."""
        found, before = None, 0
        for segment in self.segments:
            if segment.upto > before:
                found = segment
            before = segment.upto
        return found

    def _with(self, segment: Segment) -> Lineage:
        kept = self.segments
        if kept and kept[-1].view == segment.view and kept[-1].quorate == segment.quorate:
            kept = kept[:-1]
        return Lineage((*kept, segment)[-MAX_SEGMENTS:])
