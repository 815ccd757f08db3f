"""Define the risks that a person accepts only by their name: a loss of acknowledged data, or a second running copy.

Theory of operation. The name of a risk is the code of a finding, so `crm help CODE` explains it. A risk with `findings`
is lasting: its acceptance is stored as `crm cluster accept` stores it, and counts until somebody withdraws it. Any
other risk is a single loss. Its acceptance holds for one command, and only the events keep it.
"""

import time
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum

from lxml.etree import _Element

from agents.common.foreign_text import printable
from agents.common.ipc.client import MAX_REASON
from agents.common.ipc.errors import BAD_REQUEST, ApiError
from crm.admin.verbs.target import Target, edit
from crm.cib.records import acceptances


class RiskCode(StrEnum):
    """The codes of `crm.health.codes` that `--accept` takes."""

    DURABILITY_LOWERED = "durability-lowered"
    FENCING_DISABLED = "fencing-disabled"
    MULTIPLE_ACTIVE = "multiple-active"
    REPLICA_BANNED = "replica-banned"
    REPLICA_BEHIND = "replica-behind"
    REPLICA_UNKNOWN = "replica-unknown"
    STATE_LEFT_BEHIND = "state-left-behind"
    STORE_IN_MIRROR = "store-in-mirror"
    VERSIONS_DIFFER = "versions-differ"


@dataclass(frozen=True, slots=True)
class Risk:
    """A way in which a command can lose acknowledged data, or run something twice."""

    code: RiskCode
    subject: str
    """The resource or node that it is about. "" for the whole cluster."""
    text: str
    """What would be lost, in whole sentences."""
    safe: str = ""
    """The command that avoids it, as people type it. "" if there is none."""
    findings: tuple[str, ...] = ()
    """The ids of the findings that tell of a lasting risk (`crm.health.finding.Identity.id`)."""


def read_codes(words: Iterable[str]) -> frozenset[str]:
    """Return the codes that a person has given. Raise ApiError for an unknown one."""
    codes = frozenset(words)
    if unknown := sorted(codes.difference(RiskCode)):
        raise ApiError(BAD_REQUEST, f"{unknown[0]!r} is no risk to accept; expected one of {', '.join(RiskCode)}")
    return codes


def codes_of(risks: Iterable[Risk]) -> list[str]:
    return list(dict.fromkeys(str(each.code) for each in risks))


def options_for(risks: Iterable[Risk]) -> list[str]:
    return [word for code in codes_of(risks) for word in ("--accept", code)]


def advice(risks: Iterable[Risk], again: str) -> tuple[str, ...]:
    """Return the lines of a refusal: first the safe commands, then `again`, which accepts the risks."""
    ways = dict.fromkeys(each.safe or f"crm help {each.code}" for each in risks)
    return (*(f"The safe way:  {each}" for each in ways), f"To accept the risk:  {again}")


def without_stored(risks: Collection[Risk], cib: _Element) -> tuple[Risk, ...]:
    """Return the risks that no stored acceptance covers."""
    stored = acceptances.read(cib, int(time.time())).keys() if risks else set()
    return tuple(each for each in risks if not (each.findings and stored >= set(each.findings)))


def record(target: Target, risks: Collection[Risk], client: str = "crm") -> None:
    """Store the acceptance of the lasting risks, and tell the events of all. The daemon adds the user's name."""

    def store(cib: _Element) -> None:
        for finding in lasting:
            acceptances.put(cib, finding, acceptances.FOREVER, int(time.time()))

    if lasting := [finding for each in risks for finding in each.findings]:
        edit(target, store, client)
    for each in risks:
        with suppress(ApiError):  # A user with limited rights may make the change, but no entry.
            text = printable(" ".join(f"accepted the risk {each.code}: {each.text}".split()))
            target.call("events.request", text=text[:MAX_REASON])
