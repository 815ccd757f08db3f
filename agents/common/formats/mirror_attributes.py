"""Defines the node attributes of `ocf:vigil:Folders`. Its record has the same form as that of a database."""

import json
import re
from collections.abc import Iterable
from enum import StrEnum
from typing import Final, NamedTuple

from agents.common.foreign_text import command_line

PORT: Final = 5470
FOLLOWS_S: Final = 10
"""Lag up to which a spare is fit for a planned switch."""
OUTDATED_S: Final = 30
"""Age at which a spare's report of its lag proves nothing. A resting keeper renews it every 20 s."""
MAX_LAG_S: Final = 60
"""Default of the lag beyond which a spare does not serve unasked."""
STORE_RISK: Final = (
    f"A crash loses the last writes: usually those of a few seconds, and at most those of max_lag ({MAX_LAG_S} s)"
)
STORE_GUIDE: Final = "crm help guide/where-data-belong"

SCORE: Final = "master-{}"
CONDITION: Final = "replication-{}"
ASIDE: Final = "{}-kept"
"""The folders with files that only this node had."""
WITHHELD: Final = "{}-withheld"
"""The paths that are gone on the source, and that this spare has not deleted."""
LACKING: Final = "{}-lacking"
"""The files that this spare cannot get."""
TROUBLE: Final = "{}-trouble"
"""A sentence about something that is not copied as it should be."""
RELOAD: Final = "{}-reload-failed"
DIFFERENCES: Final = "{}-differences"
"""A sentence about the changes of other copies that keep this one from serving."""
STORES: Final = "{}-stores"
"""The files that the application rewrites in place, as a list in JSON."""
WARNINGS: Final = (ASIDE, WITHHELD, LACKING, TROUBLE, RELOAD, DIFFERENCES, STORES)
MOVABLE: Final = "{}-movable"
"""Set if this spare differs from the primary, but has all of its files once the service has stopped."""
NO_MOMENT: Final = "{}-no-moment"
"""Set while this primary cannot take a moment of its databases. `TROUBLE` has the cause."""
SILENT: Final = "{}-silent"
"""The spares that have confirmed nothing to this primary for `FOLLOWS_S`, whatever their own last reports say."""
LOSS: Final = "{}-loss"
"""The `Loss` with which this primary has taken over. There is none after a planned move."""
OVERRULED: Final = "{}-overruled"
"""`crm protect --source` sets an `Overruled` on the nodes whose differences it has shown."""


class Overruled(NamedTuple):
    """A person has decided against a node's files in `roots`. That holds for its first copy of this era and scope."""

    era: int
    scope: str
    roots: tuple[str, ...]

    @classmethod
    def parse(cls, value: str) -> Overruled | None:
        try:
            era, scope, roots = json.loads(value)[:3]
            return cls(int(era), str(scope), tuple(map(str, roots)))
        except ValueError, TypeError, KeyError, OverflowError:
            return None

    @property
    def value(self) -> str:
        return json.dumps(self)

    def is_done(self, era: int, scope: str) -> bool:
        return era >= self.era and scope == self.scope


class Loss(NamedTuple):
    """A spare was promoted at `at_s`. It may have lacked the changes of the last `span_s` of the `former` primary."""

    former: str
    at_s: int
    span_s: int

    @classmethod
    def parse(cls, value: str) -> Loss | None:
        try:
            former, at_s, span_s = value.split()[:3]
            return cls(former, int(at_s), int(span_s))
        except ValueError:
            return None

    @property
    def value(self) -> str:
        return " ".join(map(str, self))

    @property
    def text(self) -> str:
        return f"Its files may lack the changes of the last {self.span_s} s on {self.former}."


class Condition(StrEnum):
    """Value of the node attribute `replication-RESOURCE`."""

    ENTITLED = "entitled"
    LAGGING = "lagging"
    PARTIAL = "partial"
    BEHIND = "behind"
    CHECKING = "checking"
    INCOMPLETE = "incomplete"
    OLD = "old"
    UNMOUNTED = "unmounted"
    FULL = "full"
    UNWRITABLE = "unwritable"
    IN_USE = "in-use"
    UNINFORMED = "uninformed"
    OUTRANKED = "outranked"
    OVERTAKEN = "overtaken"


MEANINGS: Final = {
    Condition.ENTITLED: "follows the primary; a crash of the primary can lose the last files",
    Condition.LAGGING: f"is more than {FOLLOWS_S} s behind the primary",
    Condition.PARTIAL: "differs from the primary in some files",
    Condition.BEHIND: "has not yet caught up with the primary",
    Condition.CHECKING: "still checks its files",
    Condition.INCOMPLETE: "has not had a complete copy yet",
    Condition.OLD: "has lost files, or has got older or very many other ones",
    Condition.UNMOUNTED: "lacks the file system of a folder",
    Condition.FULL: "has no room for the primary's files",
    Condition.UNWRITABLE: "cannot write to the file system of a folder",
    Condition.IN_USE: "fetches no files, because its own are in use outside the cluster's control",
    Condition.UNINFORMED: "cannot know whether an absent node has gone on without it",
    Condition.OUTRANKED: "leaves the service to another copy",
    Condition.OVERTAKEN: "lacks changes that another copy has",
}
"""Each text continues a sentence that begins with the name of the node."""


def name_store(path: str) -> str:
    """Return the item of the finding that 0.6.0 had for each store. Stored acceptances have it in their ids."""
    return re.sub(r"/\d+(\.log)?$", "", path)


def move_of(store: str, roots: Iterable[str], units: Iterable[str]) -> str:
    """Return the command that moves a mirrored store onto a volume. Without a unit, the manual has the way."""
    root = next((each for each in roots if store.startswith(f"{each}/")), store.rpartition("/")[0])
    unit = next((each for each in units if each.endswith(".service")), "")
    return command_line(("crm", "protect", unit, "--data", root)) if unit else STORE_GUIDE
