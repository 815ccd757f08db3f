"""Defines what a node tells people about its copy, in a private attribute. No decision of the agent rests on it."""

import json
import zlib
from collections.abc import Mapping
from typing import Final, NamedTuple

ATTRIBUTE: Final = "{}-sight"


class ReplicaStatus(NamedTuple):
    """`lsn`: what the copy has replayed or written. `problem`: why it does not follow.

    `lags`: by standby, the bytes that it has yet to receive and to replay; only a primary knows them. `settings`: those
    from the server's files, with a checksum in the place of each free text. `pending`: those that need a restart.
    `lowers`: the files lower a limit that standbys compare. `applied`: the `checksum` of the parameter `settings` that
    the other fields have taken into account. `writing_s`: the age of a primary's oldest open write. `writer`: its kind
    and its session, without any data. `encrypted`: of a standby's connection to its primary; None if that is unknown.
    `unlogged`: a primary has rows in unlogged tables.
    """

    timeline: int = 0
    lsn: int = 0
    streaming: bool = False
    problem: str = ""
    lags: Mapping[str, tuple[int, int]] = {}
    settings: Mapping[str, str] = {}
    pending: tuple[str, ...] = ()
    lowers: bool = False
    applied: str = ""
    writing_s: int = 0
    writer: str = ""
    encrypted: bool | None = None
    unlogged: bool = False

    def text(self) -> str:
        return json.dumps(self._asdict(), separators=(",", ":"))


def checksum(text: str) -> str:
    """Return what is shown in the place of a free text, which can have a password."""
    return f"#{zlib.crc32(text.encode()):08x}"


def parse(text: str) -> ReplicaStatus | None:
    """Return the sight in the value of the attribute; None if it is none."""
    try:
        each = json.loads(text)
        return ReplicaStatus(
            int(each["timeline"]),
            int(each["lsn"]),
            bool(each["streaming"]),
            str(each["problem"]),
            {node: (int(receipt), int(replay)) for node, (receipt, replay) in each["lags"].items()},
            {name: str(value) for name, value in each["settings"].items()},
            tuple(map(str, each["pending"])),
            bool(each["lowers"]),
            str(each["applied"]),
            int(each.get("writing_s", 0)),
            str(each.get("writer", "")),
            None if each.get("encrypted") is None else bool(each["encrypted"]),
            bool(each.get("unlogged")),
        )
    except AttributeError, KeyError, TypeError, ValueError:
        return None
