"""Say how far the standbys of replicated data are behind.

`crm.policy.replicas` judges the copies from the CIB. A running cluster also has the last measurements of
`ocf:vigil:Replication` and of DRBD: the amount that a standby lacks, the age of this number, or why there is none.
"""

from dataclasses import dataclass, field, replace
from typing import Final

from agents.common.formats import mirror_attributes, replication_lag
from crm.api.status_answer import NO_DAEMON, StatusAnswer
from crm.policy.model import ClusterState
from crm.policy.replicas import copies
from crm.policy.replicas.records import DRBD, FOLDERS, MAX_DELAY_S, MEASURED, Progress

__all__ = ["MAX_DELAY_S", "MEASURED", "Progress", "Standby", "read", "size_text"]

FRESH_S: Final = 2
"""An older lag of folders is shown with its age. A resting keeper seldom repeats a lag that stays the same."""
_UNITS: Final = (("GB", 10**9), ("MB", 10**6), ("kB", 10**3))


@dataclass(frozen=True, slots=True)
class Standby:
    """Standby of a replicated service. `text` continues a sentence that begins with its name."""

    resource: str
    """Id of the clone."""
    instance: str
    """Id of the primitive in the clone."""
    node: str
    primary: str
    progress: Progress
    text: str
    lag_bytes: int | None = field(default=None, compare=False)
    """Changes of the primary that the standby had not received at the last measurement."""
    age_s: int | None = field(default=None, compare=False)
    """Age of that measurement."""
    lag_s: int | None = field(default=None, compare=False)
    """At that measurement, the standby had all changes that were older than this."""
    moment_s: int | None = field(default=None, compare=False)
    """The same for the embedded databases of a mirror."""
    copying: str = field(default="", compare=False)
    """How far a first copy is. It is no part of `text`, because an alert must not change with it."""

    @property
    def endangers(self) -> bool:
        """True if data could be lost when this standby replaces the running primary."""
        return bool(self.primary) and not self.progress.is_safe

    @property
    def lag_age(self) -> str:
        """The words that follow `lag_s` in a sentence; none while it is fresh."""
        return f", measured {self.age_s} s ago" if (self.age_s or 0) > FRESH_S else ""

    @property
    def in_full(self) -> str:
        """The text with the numbers of the last measurement."""
        if self.copying:
            return f"{self.text} (first copy: {self.copying})"
        if self.lag_s is not None:
            databases = "" if self.moment_s is None else f", of the databases {self.moment_s} s"
            return f"{self.text} (lag: up to {self.lag_s} s{databases}{self.lag_age})"
        if self.lag_bytes is None:
            return self.text
        return f"{self.text} (lacked {size_text(self.lag_bytes)} {self.age_s} s ago)"


def read(state: ClusterState, about: StatusAnswer = NO_DAEMON) -> list[Standby]:
    """Return the standbys of all promotable clones whose agents are known or record the delay.

    `about`: the answer of the API's `status`, if a cluster runs.
    """
    records = about.measurements
    found = []
    for data in copies.read(state):
        primary = ", ".join(node.name for node in data.primaries)
        for node in data.standbys:
            reading = data.on(node)
            if primary or reading.progress is not Progress.UNKNOWN:
                standby = Standby(data.clone.id, data.name, node.name, primary, reading.progress, reading.text)
                by_node = records.get(data.name, {})
                # While DRBD is disconnected, only the primary can count what its peer lacks.
                other = by_node.get(primary, "") if data.agent == DRBD and standby.endangers else ""
                standby = _measured(standby, by_node.get(node.name, other), state.now)
                found.append(_unless_outdated(standby) if data.agent == FOLDERS else standby)
    return found


def _unless_outdated(spare: Standby) -> Standby:
    """Let a spare count as unknown if its keeper no longer reports. Its last good word stays in the CIB."""
    if spare.primary and spare.progress.is_safe and (spare.age_s or 0) > mirror_attributes.OUTDATED_S:
        return replace(spare, progress=Progress.UNKNOWN, text=f"has not reported for {spare.age_s} s", lag_s=None)
    return spare


def _measured(standby: Standby, record: str, now_s: int) -> Standby:
    last = replication_lag.parse(record)
    if last is None:
        return standby
    text = f"{standby.text} ({last.problem.rstrip('.')})" if last.problem else standby.text
    age_s, copying = max(0, now_s - last.at_s), _first_copy(last.first_copy)
    standby = replace(standby, lag_bytes=last.lag_bytes, lag_s=last.lag_s, moment_s=last.moment_s)
    return replace(standby, text=text, age_s=age_s, copying=copying)


def _first_copy(record: str) -> str:
    if (found := replication_lag.first_copy_in(record)) is None:
        return ""
    text = f"{found.files} of {found.all_files} files, {size_text(found.size)} of {size_text(found.whole_size)}"
    left = f"{found.left_s} s" if found.left_s < 120 else f"{round(found.left_s / 60)} min"
    return text if found.left_s < 0 else f"{text}, about {left} left"


def size_text(count: int) -> str:
    return next((f"{count / size:.1f} {unit}" for unit, size in _UNITS if count >= size), f"{count} bytes")
