"""Brings a manifest from the node of a service to another member, through a tunnel.

Theory of operation. The node of the service leads, and sends only the files of its own manifest. The other node decides
what it takes. No client names a package or gets a file. At the end, both note what they now have in common.
"""

import socket
import subprocess
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from functools import partial
from itertools import batched
from typing import Any, Final

from agents.checks import config_test
from agents.checks.check import MADE_AT_START, Check, Topic, is_in
from agents.checks.notes import Notes
from agents.checks.own_names import Identity
from agents.keeper import links, membership
from agents.runner.host import StepError
from agents.services.provisioning import applying, files, learning
from agents.services.provisioning.choosing import Memory, Rules, wanted_programs
from agents.services.provisioning.manifest import File, Gap, Kind, Manifest, Subject
from agents.services.tunnel import ends
from agents.services.units import inspection
from agents.services.units.settings import UnitSettings
from agents.services.units.writes import ledger
from agents.storage.mirror.transfer.connection import Link

JOB: Final = "provisioning"
FILES_AT_ONCE: Final = 500
MAX_LISTED: Final = 1000
"""So many paths of each kind are told."""


class Action(StrEnum):
    COMPARE = "compare"
    APPLY = "apply"
    FOLLOW = "follow"
    """Only the settings that have changed on the leading node are taken."""


@dataclass(frozen=True, slots=True)
class Order:
    """`home`: the leading node's STATE_DIR. `test`: the user's test of the settings."""

    action: Action
    node: str
    subject: Subject
    home: str
    other_versions: bool = False
    test: str = ""


def describe(units: Sequence[str], home: str, **places: Sequence[str]) -> Subject:
    """Return the subject for some units of this member. `places` are further fields of it."""
    settings = membership.read_settings()
    own = {socket.gethostname().partition(".")[0], *(each.partition("/")[0] for each in Identity.read().addresses)}
    others = [(name, *each.values()) for name, each in links.hosts_in(settings).items()]
    words = tuple(word for each in others if own.isdisjoint(each) for word in each)
    given: dict[str, Any] = {name: tuple(values) for name, values in places.items()}
    return Subject(tuple(units), others=words, writes=f"{home}/{ledger.FILE}", **given)


def lead(order: Order) -> Gap:
    """Return what the other node lacks, or has got. Raise StepError, ApiError or OSError."""
    memory, subject = Memory.load(order.home, order.node), order.subject
    with ends.call(order.node) as link:
        known = {"marks": dict(memory.marks), "paths": dict(memory.paths)}
        choices = {"action": order.action, "other_versions": order.other_versions, "test": order.test}
        link.send(job=JOB, units=subject.units, memory=known, **choices)

        def wanted(roots: Sequence[str]) -> list[str]:
            link.send(programs=roots)
            return [each for each in link.receive()["wanted"] if each in roots]

        is_quick = order.action is Action.FOLLOW
        manifest = learning.learn_settings(subject) if is_quick else learning.learn(subject, wanted)
        link.send(manifest=manifest.text(), gone=memory.gone(manifest))
        listed = {each.path: each for each in manifest.files if each.kind is Kind.FILE}
        while "files" in (said := link.receive()):
            for path in said["files"]:
                for block in files.read(listed[path]):
                    link.send_bytes(block)
                link.send_bytes(b"")
    if "problem" in said:
        raise StepError(f"{order.node}: {said['problem']}")
    if "marks" in said:
        _remember(order.home, order.node, manifest, said["marks"])
    return Gap.of(said["gap"])


def serve(link: Link, order: dict[str, Any], leader: str, home: str) -> None:
    """Be the other node."""
    memory = Memory.load(home, leader).shared_with(Memory(**order["memory"]))
    if "programs" in (said := link.receive()):
        is_bare = applying.is_bare(order["units"])
        link.send(wanted=wanted_programs(said["programs"], memory, is_bare=is_bare))
        said = link.receive()
    manifest, arriving = Manifest.of(said["manifest"]), _Arriving(link)
    try:
        gap, marks = _perform(order, manifest, arriving, home, Rules(memory, said["gone"]))
        if marks is not None:
            _remember(home, leader, manifest, marks)
        answer: dict[str, Any] = {"gap": _shortened(gap)} | ({} if marks is None else {"marks": marks})
    except (StepError, OSError) as error:
        answer = {"problem": str(error)}
    arriving.drain()
    link.send(**answer)


def _perform(
    order: dict[str, Any], manifest: Manifest, arriving: _Arriving, home: str, rules: Rules
) -> tuple[Gap, dict[str, str] | None]:
    if order["action"] == Action.FOLLOW:
        if lacking := applying.lacking_units(manifest.units):
            return Gap(units=tuple(lacking)), None
        return applying.follow(manifest, arriving, home, rules, partial(_failure, manifest, order["test"]))
    installation = applying.Installation(manifest, home, rules.memory, rules.gone)
    if order["action"] == Action.COMPARE:
        return installation.gap(), None
    return installation.apply(arriving, other_versions=order["other_versions"]), installation.marks


def _remember(home: str, node: str, manifest: Manifest, marks: dict[str, str]) -> None:
    with applying.alone(home):
        if (new := (old := Memory.load(home, node)).updated(manifest, marks)) != old:
            new.save(home, node)


def _shortened(gap: Gap) -> dict[str, Any]:
    return asdict(replace(gap, replaced=gap.replaced[:MAX_LISTED], edited=gap.edited[:MAX_LISTED]))


def _failure(manifest: Manifest, test: str) -> str:
    """Test this node's settings as the checks do. Return why they fail, or ""."""
    for unit, family in filter(lambda each: each[1], map(inspection.with_family, manifest.units)):
        known = UnitSettings(unit, family, Notes(), partial(is_in, places=manifest.skipped))
        later = partial(is_in, places=(*MADE_AT_START, *manifest.skipped, *known.made(), *known.package.state))
        check = Check(Topic.UNIT, given={"test": test * (unit.name == manifest.units[-1])})
        with suppress(subprocess.TimeoutExpired):  # A hang proves nothing.
            for each in config_test.judged(check, Notes(), known.settings, known.test, later).obstacles:
                return each.cause
        known.hand_over_pid_file()
    return ""


class _Arriving:
    """The contents of files, from the leading node."""

    def __init__(self, link: Link) -> None:
        self._link, self._open = link, 0

    def __call__(self, wanted: Sequence[File]) -> Iterator[Iterable[bytes]]:
        for batch in batched(wanted, FILES_AT_ONCE, strict=False):
            self.drain()
            self._link.send(files=[each.path for each in batch])
            self._open = len(batch)
            for _ in batch:
                yield self._blocks()

    def drain(self) -> None:
        """Drop what is still on its way. The leading node listens only after it has sent that."""
        while self._open:
            for _ in self._blocks():
                pass

    def _blocks(self) -> Iterator[bytes]:
        yield from iter(self._link.receive_bytes, b"")
        self._open -= 1
