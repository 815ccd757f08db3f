"""Read who has changed what and why, from the versions of the configuration on this node's disk."""

import re
import threading
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, lru_cache, partial
from itertools import islice, pairwise
from typing import Any, Final

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.admin.verbs.target import Target
from crm.cib import xml
from crm.console.change_summary import MAX_NAMED, ChangeSummary, deeds
from crm.core.events import causes
from crm.health.status.given_reason import reason_in
from crm.policy.reasons.words import listed

SOON_S: Final = 1800
"""Time in seconds after a change within which a failure may be its consequence."""
WRITING_S: Final = 2
"""Time in seconds by which a version may reach the disk later than its first consequence."""
MAX_SUSPECTS: Final = 3
MAX_TRIED: Final = 5
"""Maximum number of changes to other objects that a page tries to undo on a copy."""
MAX_SEARCHED: Final = 30
"""Maximum number of versions that a page with live updates looks through."""
MAX_REMEMBERED: Final = 1000
Entry = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Change:
    """The step from the version `previous` to `serial`. `user` is empty if the node has missed versions in between."""

    serial: int
    previous: int
    written: int
    user: str
    reason: str
    deeds: tuple[ChangeSummary, ...]

    @property
    def what(self) -> str:
        return listed([each.text for each in self.deeds], MAX_NAMED) if self.deeds else ""

    @property
    def text(self) -> str:
        if not self.deeds:
            return "No visible change" if self.previous else "The oldest version on this node"
        return self.what if self.is_record else f"{self.user or 'Several changes'} {self.what}"

    @property
    def is_record(self) -> bool:
        return bool(self.deeds) and self.deeds[0].record

    @property
    def can_be_undone(self) -> bool:
        return any(each.about for each in self.deeds)


_remembered: Final[dict[tuple[str, int, str], Change]] = {}
"""Changes by reader and version. A version never changes, and open pages ask at every update."""
_lock: Final = threading.Lock()


def version(target: Target, serial: int) -> _Element:
    return xml.parse(target.call("cib.version", serial=serial)["xml"])


def _epochs(text: str) -> tuple[int, int]:
    admin_epoch, epoch, _ = map(int, text.split("."))
    return admin_epoch, epoch


class Changes:
    """The changes that one user may see, newest first. Versions are only read when they are needed."""

    def __init__(self, target: Target, user: str) -> None:
        self._target, self._user = target, user
        self._version = lru_cache(2)(partial(version, target))

    @cached_property
    def _steps(self) -> list[tuple[Entry, Entry]]:
        try:
            known = self._target.call("cib.history")["versions"]
        except ApiError:
            return []
        return list(pairwise([*known, {}]))

    def _read(self, after: Entry, before: Entry) -> Change:
        if not before:
            return Change(after["serial"], 0, after["written"], "", "", ())
        key = (self._user, after["serial"], after["sha256"] + before["sha256"])
        if (found := _remembered.get(key)) is None:
            new, old = self._version(after["serial"]), self._version(before["serial"])
            single = _epochs(after["version"])[1] - _epochs(before["version"])[1] == 1
            single &= not after.get("only_records")  # It has kept the author of the change before it.
            user = (new.get("update-user") or "the cluster") if single else ""
            reason = reason_in(new.get("update-client", "")) if single else ""
            at_s = after["written"]
            found = Change(after["serial"], before["serial"], at_s, user, reason, deeds(old, new, at_s))
            with _lock:
                _remembered[key] = found
                if len(_remembered) > MAX_REMEMBERED:
                    del _remembered[next(iter(_remembered))]
        return found

    def _each(self, steps: Sequence[tuple[Entry, Entry]]) -> Iterator[Change]:
        for step in steps:
            with suppress(ApiError):  # The node has removed the version meanwhile, or it is damaged.
                yield self._read(*step)

    def below(self, serial: int = 0) -> Iterator[Change]:
        """Yield the changes before a version, by default all."""
        return self._each([step for step in self._steps if not serial or step[0]["serial"] < serial])

    def leading_to(self, number: str, user: str = "") -> Change | None:
        """Return the change that an event names by its version, such as `0.7.0`. None if it is not on the disk."""
        steps = [step for step in self._steps if _epochs(step[0]["version"]) == _epochs(number)]
        found = self._each(steps)
        return next((each for each in found if each.is_record or (each.user and user in ("", each.user))), None)

    def of_cause(self, cause: str) -> Change | None:
        """Return the change that is the cause of some events. None for other causes."""
        number = cause.removeprefix(causes.of_cib(""))
        return self.leading_to(number) if re.fullmatch(r"\d+\.\d+\.0", number) else None

    def beginning(self, hold: str) -> Change | None:
        """Return the recent change that began a move, a ban or a maintenance (`ChangeSummary.holds`)."""
        recent = self._each(self._steps[:MAX_SEARCHED])
        return next((each for each in recent if any(deed.holds == hold for deed in each.deeds)), None)

    def suspects(
        self,
        names: Collection[str],
        failed: Collection[int],
        *,
        down: bool,
        concerns: Callable[[_Element, _Element], bool] | None = None,
    ) -> list[Change]:
        """Return the changes to these objects that came soon before one of the times of a failure.

        If the service is not `down` and was changed again afterwards, somebody has seen to it already. `concerns` gets
        the versions before and after a change to other objects, and tells whether that counts, too.
        """
        steps = [step for step in self._steps[:MAX_SEARCHED] if step[0]["written"] >= min(failed) - SOON_S]
        recent = [each for each in self._each(steps) if each.can_be_undone]
        own = [each for each in recent if any(deed.about.intersection(names) for deed in each.deeds)]
        if own and not down and own[0].written > max(failed):
            return []
        soon = [each for each in recent if any(-WRITING_S <= at - each.written <= SOON_S for at in failed)]
        others = [each for each in soon if each not in own][:MAX_TRIED]

        def counts(change: Change) -> bool:
            if concerns is not None and change in others:
                with suppress(ApiError):
                    return concerns(self._version(change.previous), self._version(change.serial))
            return change in own

        return list(islice(filter(counts, soon), MAX_SUSPECTS))
