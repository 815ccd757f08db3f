"""Decides when the keeper updates a name, and what the answers of its servers mean. It has no I/O.

A silent server proves nothing. It holds nothing up, because the lost site may have had it. But it may still give the
old address to others, so the name is not confirmed until it answers.
"""

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from agents.common.formats.name_attribute import Standing, Verdict
from agents.network.names.settings import Records

CHECK_S: Final = 60
RETRY_S: Final = 2
"""The first pause after a failed update. It doubles up to the time between two checks."""
SPREAD_S: Final = 120
"""Time for an accepted update to reach all servers."""
RENEW_S: Final = 3600
"""A record that is right is written again after this time. Only that shows that a user's command still works."""
LEAST_PAUSE_S: Final = 0.25


@dataclass(frozen=True, slots=True)
class Sight:
    """What the authoritative servers say, by their names. `problem`: why it is unknown which servers there are."""

    answers: Mapping[str, Records] = frozendict()
    silent: tuple[str, ...] = ()
    ttl_s: int = 0
    problem: str = ""

    def against(self, wanted: Records) -> dict[str, list[str]]:
        """Return the servers that say something else, each with its addresses."""
        return {
            server: sorted(each for kind in wanted for each in records.get(kind, ()))
            for server, records in self.answers.items()
            if any(records.get(kind, frozenset()) != wanted[kind] for kind in wanted)
        }

    def beside(self, wanted: Records) -> list[str]:
        """Return the addresses of a type that no node has. No update changes them, so they do not follow."""
        others = (found for records in self.answers.values() for kind, found in records.items() if kind not in wanted)
        return sorted({each for found in others for each in found})


class Rules:
    """The state of one keeper. Its first update is due at once."""

    def __init__(self, wanted: Records, ttl_s: int, check_s: float = CHECK_S) -> None:
        self._wanted, self._ttl_s, self._check_s = wanted, ttl_s, check_s
        self._tried_s = -math.inf
        self._failure, self._retry_s = "", 0.0
        self._wrong_since_s: float | None = None
        self._sight = Sight()

    def on_update(self, failure: str, now_s: float) -> None:
        self._tried_s, self._failure = now_s, failure
        self._retry_s = min(2 * self._retry_s or RETRY_S, self._check_s) if failure else 0

    def on_sight(self, sight: Sight, now_s: float) -> None:
        self._sight = sight
        if sight.against(self._wanted):
            self._wrong_since_s = now_s if self._wrong_since_s is None else self._wrong_since_s
        elif sight.answers:
            self._wrong_since_s = None

    def is_update_due(self, now_s: float) -> bool:
        return now_s >= self._update_s

    @property
    def _update_s(self) -> float:
        """The time of the next update. A provider counts the calls, so a slow server causes one in each check."""
        return self._tried_s + (self._retry_s or (RENEW_S if self._wrong_since_s is None else self._check_s))

    def pause_s(self, now_s: float) -> float:
        """Return the time until the next round."""
        pause_s = self._check_s
        if self._wrong_since_s is not None:
            pause_s = (now_s - max(self._wrong_since_s, self._tried_s)) / 4
        elif self._sight.silent or not self._sight.answers:  # One lost packet must not stand for a whole minute.
            pause_s = self._check_s / 4
        return max(LEAST_PAUSE_S, min(pause_s, self._check_s, self._update_s - now_s))

    def verdict(self, now_s: float) -> Verdict:
        sight, failure = self._sight, f"the update has failed: {self._failure}" * bool(self._failure)
        silent = f"no answer from {_listed(sight.silent)}" * bool(sight.silent)
        wrong = [f"{each} says {_listed(said) or 'nothing'}" for each, said in sight.against(self._wanted).items()]
        if fixed := sight.beside(self._wanted):
            wrong.append(f"the name also has {_listed(fixed)}, which does not follow. Delete that record")
            standing = Standing.WRONG
        elif wrong:
            is_young = self._wrong_since_s is not None and now_s - self._wrong_since_s < SPREAD_S
            standing = Standing.MOVING if is_young and not failure else Standing.WRONG
        elif not sight.answers:
            standing = Standing.UNKNOWN
        else:
            standing = Standing.PARTLY if silent else Standing.STUCK if failure else Standing.CONFIRMED
        detail = "; ".join(filter(None, (failure, *wrong, sight.problem, silent))) or _listed(sight.answers)
        return Verdict(standing, sight.ttl_s or self._ttl_s, detail)


def _listed(names: Iterable[str]) -> str:
    return ", ".join(sorted(names))
