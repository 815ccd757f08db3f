"""Refuse changes that would lose data, because they promote a standby that lacks changes of the running primary.

Theory of operation. `careful` runs a verb first on a copy of the CIB. The policy engine returns the instances that the
DC would demote and promote until it is idle. `replication` returns the standbys that lack data. If one of these would
be promoted, the verb does not run. All clients use `careful`, so they all refuse the same changes. No copy is made
while all standbys have their data. Changes of a file or a shadow are not checked, because they move nothing.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable
from copy import deepcopy
from typing import TYPE_CHECKING, Final, Protocol, TypeVar

from crm.policy.forecast import until_idle
from crm.policy.schedule import schedule
from crm.verbs import replication
from crm.verbs.documents import DocumentTarget
from crm.verbs.problems import UNSAFE, VerbError
from crm.verbs.resources import state_in
from crm.verbs.target import read

if TYPE_CHECKING:
    from lxml.etree import _Element

    from crm.verbs.target import Target

T = TypeVar("T")
_PROMOTED: Final = re.compile(r"-> Promoted (\S+)$")
"""Pattern for the node on which a step promotes an instance. Several kinds of steps do this: Promote, Restart..."""
_PRIMARY: Final = re.compile(r"Promoted ")
"""Pattern for a step that stops or demotes a promoted instance: `Promoted n1`, `Promoted -> Unpromoted n1`."""


class Step(Protocol):
    """One change of a plan. `where` has the format of `crm_simulate`: `Unpromoted -> Promoted n2`."""

    @property
    def what(self) -> str: ...

    @property
    def where(self) -> str: ...


def careful(
    target: Target, verb: Callable[[Target], T], *, force: bool = False, trial: Callable[[Target], object] | None = None
) -> T:
    """Run a verb. Raise VerbError (unsafe) instead if the change would lose data of a standby, unless forced.

    `trial`: does the same to a document, for verbs that need a running cluster.
    """
    live = not isinstance(target, DocumentTarget)
    if live and not force and (lost := lost_by(read(target), trial or verb)):
        raise VerbError(UNSAFE, f"{lost} Nothing was changed; --force does it all the same", subject="data")
    return verb(target)


def is_possible(cib: _Element) -> bool:
    """Return whether a standby lacks data of its running primary."""
    if cib.find(".//master") is None and cib.find(".//nvpair[@name='promotable']") is None:
        return False  # Only promotable clones have standbys. Most clusters need no policy engine to know this.
    return any(each.endangers for each in replication.read(state_in(cib)))


def lost_by(cib: _Element, verb: Callable[[DocumentTarget], object]) -> str:
    """Return a sentence for each standby that lacks data and would replace its primary, else an empty text."""
    if not is_possible(cib):
        return ""
    changed = deepcopy(cib)
    verb(DocumentTarget(changed, check=False))
    now = int(time.time())
    first = schedule(changed, now, for_dc=True)
    changes = [each for step in (first, *until_idle(changed, first, now)) for each in step.summary.changes]
    return of(cib, [_Change(each.resource.id, each.details.strip()) for each in changes])


class _Change:
    def __init__(self, what: str, where: str) -> None:
        self.what = what
        self.where = where


def of(base: _Element, steps: Iterable[Step]) -> str:
    """Return a sentence for each standby that lacks data and is promoted by these steps, else an empty text.

    `base`: the CIB before the change.
    """
    known = [(step.what.partition(":")[0], step.where) for step in steps]
    promoted = {(what, found[1]) for what, where in known if (found := _PROMOTED.search(where))}
    if not promoted:
        return ""
    ended = {what for what, where in known if _PRIMARY.match(where)}
    return " ".join(
        f"{each.resource}: {each.node} {each.text}. If it replaces {each.primary}, the changes that it lacks are lost."
        for each in replication.read(state_in(base))
        if each.endangers and (each.instance, each.node) in promoted and each.instance in ended
    )
