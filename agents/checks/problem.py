"""The value for a condition that does not hold. Programs decide by its code, node and path, and never by its words."""

import re
import zlib
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from enum import StrEnum
from typing import Any, Self

from agents.common.foreign_text import printable, written_path


class Unmet(StrEnum):
    """The code of an obstacle. Members exchange these names, so they never change."""

    PATH_MISSING = "path-missing"
    PATH_UNUSABLE = "path-unusable"
    SOFTWARE_MISSING = "software-missing"
    ACCOUNT_MISSING = "account-missing"
    UNIT_UNUSABLE = "unit-unusable"
    HOST_UNFIT = "host-unfit"
    PORT_TAKEN = "port-taken"
    PORT_CLOSED = "port-closed"
    NO_NETWORK = "no-network"
    ADDRESS_TAKEN = "address-taken"
    NAME_UNKNOWN = "name-unknown"
    NAME_STUCK = "name-stuck"
    BAD_SETTING = "bad-setting"
    TEST_FAILED = "test-failed"
    STATE_STAYS = "state-stays"
    HOST_IN_PATH = "host-in-path"
    UNOBSERVED = "unobserved"
    NO_RIGHT = "no-right"
    STARTS_ITSELF = "starts-itself"
    PART_DOWN = "part-down"
    PART_STAYS = "part-stays"
    OVERRIDDEN = "overridden"
    REMOVED = "removed"
    BEING_UPGRADED = "being-upgraded"
    REPLACED = "replaced"
    GUEST_PAUSED = "guest-paused"
    TIMEOUT_SHORT = "timeout-short"
    NOT_COPIED = "not-copied"
    NOT_SHARED = "not-shared"
    NO_MIGRATION = "no-migration"
    NODES_DIFFER = "nodes-differ"
    FILES_DIFFER = "files-differ"
    VERSIONS_DIFFER = "versions-differ"
    DISK_LOW = "disk-low"
    DISK_FULL = "disk-full"
    NO_ANSWER = "no-answer"
    PROVIDER_UNUSABLE = "provider-unusable"
    MISROUTED = "misrouted"
    CANNOT_FENCE = "cannot-fence"
    NOT_AT_BOOT = "not-at-boot"
    NO_SUPERVISOR = "no-supervisor"
    NOT_NOW = "not-now"
    """It only concerns the moment of a set-up."""
    OTHER = "other"
    """A member of another version has reported it."""


class Cause(str):
    """A sentence that knows the `item` of its obstacle, from a function whose other callers only print it."""

    __slots__ = ("item",)
    item: str

    def __new__(cls, text: str, item: object = "") -> Self:
        made = super().__new__(cls, text)
        made.item = str(item)
        return made


@dataclass(frozen=True, slots=True)
class HostProblem:
    """A condition that does not hold. Texts begin in lower case, have no full stop, and call the node "it"."""

    code: Unmet
    cause: str
    remedy: str = ""
    command: str = ""
    """The command line that belongs to the remedy."""
    path: str = ""
    """The file or folder that the condition is about, in the form of `escape_path`."""
    node: str = ""
    """Empty in the answer of a node, and for a difference between nodes."""
    about: str = ""
    """Another node, or a device, that it concerns."""
    item: str = ""
    """The port, account, setting or other thing that tells it from obstacles with the same code, path and node."""

    def __post_init__(self) -> None:
        if isinstance(self.cause, Cause) and not self.item:
            object.__setattr__(self, "item", self.cause.item)
        # Each text may have the name of an application's file.
        for name in ("cause", "remedy", "command", "about", "item"):
            object.__setattr__(self, name, printable(getattr(self, name)))
        object.__setattr__(self, "path", written_path(self.path))

    @property
    def thing(self) -> str:
        """What it is about. With its code, this is its identity among the results of one check."""
        return self.item or self.path or self.about

    def __str__(self) -> str:
        advice = ":  ".join(filter(None, (self.remedy, self.command)))
        return (f"{self.node}: " if self.node else "") + "; ".join(filter(None, (self.cause, advice)))

    def on(self, node: str) -> HostProblem:
        return replace(self, node=node)

    @classmethod
    def of(cls, sent: HostProblem | Mapping[str, Any]) -> HostProblem:
        """Return the obstacle that a member has sent."""
        if isinstance(sent, HostProblem):
            return sent
        texts = {each.name: str(sent.get(each.name, "")) for each in fields(cls)}
        code = texts.pop("code")
        return cls(Unmet(code) if code in set(Unmet) else Unmet.OTHER, **texts)


class WithObstacles:
    """The base of a frozen answer of a node. Its `obstacles` may be given in the form in which they have travelled."""

    __slots__ = ()
    obstacles: Sequence[HostProblem]

    def __post_init__(self) -> None:
        object.__setattr__(self, "obstacles", tuple(map(HostProblem.of, self.obstacles)))

    @property
    def problems(self) -> tuple[str, ...]:
        return tuple(map(str, self.obstacles))


def told_apart(obstacles: Sequence[HostProblem]) -> Iterator[HostProblem]:
    """Yield the obstacles of one check, so that none hides behind another or behind its acceptance.

    Other programs only say in words which setting they refuse. A checksum of the cause then stands for the item.
    """
    alike = Counter((each.code, each.thing, each.about) for each in set(obstacles))
    for each in obstacles:
        is_vague = alike[each.code, each.thing, each.about] > 1 or (each.code is Unmet.BAD_SETTING and not each.thing)
        checksum = zlib.crc32(re.sub(r"\b\d+\b", "", each.cause).encode(errors="replace"))
        yield replace(each, item=f"{each.thing}#{checksum:08x}") if is_vague else each


def names_in(accepted: str) -> list[str]:
    """Return the codes in a value of the meta-attribute `accepted-conditions`."""
    return accepted.replace(",", " ").split()


def missing(user: str, kind: str, path: str) -> HostProblem:
    return HostProblem(Unmet.PATH_MISSING, f"{user} needs the {kind} {path}, which is missing", path=path)


def on(node: str, obstacles: Iterable[HostProblem]) -> list[HostProblem]:
    return [each.on(node) for each in obstacles]
