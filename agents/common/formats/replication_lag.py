"""Defines the record in which `ocf:vigil:Replication` publishes its last measurement.

The record is a private node attribute. It changes at each monitor, and a public one would make the cluster decide again
each time. The agent on a standby reads the primary's record, and the status shows those of the standbys.
"""

from typing import Final, NamedTuple
from urllib.parse import parse_qsl, urlencode

PREFIX: Final = "measurement-"
"""Beginning of the attribute's name. The id of the database's primitive follows."""
QUESTION: Final = "{}-question"
"""The private attribute with which the daemon asks the keeper of folders to measure. Its number only grows."""


class Place(NamedTuple):
    """A place in the stream of changes that `source` identifies."""

    source: str
    file: int
    offset: int

    def includes(self, other: Place) -> bool:
        return self.source == other.source and self >= other

    def text(self) -> str:
        return f"{self.source}-{self.file}-{self.offset}"


def place_in(text: str) -> Place | None:
    """Return the place that `Place.text` has written; None for any other text."""
    try:
        source, file, offset = text.rsplit("-", 2)
        return Place(source, int(file), int(offset))
    except ValueError:
        return None


class FirstCopy(NamedTuple):
    """How far the first copy of some folders is. `left_s`: -1 while nobody can tell."""

    files: int
    all_files: int
    size: int
    whole_size: int
    left_s: int

    def text(self) -> str:
        return "_".join(map(str, self))


def first_copy_in(text: str) -> FirstCopy | None:
    """Return what `FirstCopy.text` has written; None for any other text."""
    try:
        return FirstCopy(*map(int, text.split("_")[: len(FirstCopy._fields)]))
    except TypeError, ValueError:
        return None


class ReplicationLag(NamedTuple):
    """State of one database at the time `at_s`, in epoch seconds.

    `source` identifies the primary's stream of changes. `file` and `offset` are the place in it that the primary has
    written, or that a standby has received. `problem`: why the delay is unknown.
    """

    at_s: int
    primary: bool = False
    source: str = ""
    file: int = 0
    offset: int = 0
    lag_bytes: int | None = None
    problem: str = ""
    lag_s: int | None = None
    flow_s: int | None = None
    """The lag of folders without the files that are still open, or that cannot be copied."""
    answer: int | None = None
    """The last `QUESTION` after which the spare has caught up. Only the keepers of folders take questions."""
    former: str = ""
    """The stream that a primary of Redis has continued. It has all of that stream before the offset `fork`."""
    fork: int | None = None
    applied: str = ""
    """The `Place` up to which a standby has applied the changes. It is also known without a connection."""
    first_copy: str = ""
    """The `FirstCopy` of a spare of folders, until it is complete."""
    moment_s: int | None = None
    """The lag of the embedded databases in these folders. An open log makes `lag_s` longer, but not this one."""

    @property
    def position(self) -> tuple[int, int]:
        return self.file, self.offset

    def text(self) -> str:
        """Return the value of the attribute. It has no blanks or quotes."""
        return urlencode({name: value for name, value in self._asdict().items() if value not in (None, "")})


def number_in(question: str) -> int:
    """Return the number in the value of `QUESTION`; 0 if there is none."""
    try:
        return int(question)
    except ValueError:
        return 0


def parse(text: str) -> ReplicationLag | None:
    """Return the measurement in the value of an attribute; None if it is none."""
    fields = dict(parse_qsl(text))
    try:
        return ReplicationLag(
            int(fields["at_s"]),
            fields["primary"] == "True",
            fields.get("source", ""),
            int(fields["file"]),
            int(fields["offset"]),
            int(fields["lag_bytes"]) if "lag_bytes" in fields else None,
            fields.get("problem", ""),
            int(fields["lag_s"]) if "lag_s" in fields else None,
            int(fields["flow_s"]) if "flow_s" in fields else None,
            int(fields["answer"]) if "answer" in fields else None,
            fields.get("former", ""),
            int(fields["fork"]) if "fork" in fields else None,
            fields.get("applied", ""),
            fields.get("first_copy", ""),
            int(fields["moment_s"]) if "moment_s" in fields else None,
        )
    except KeyError, ValueError:
        return None
