"""Translates VRRP's election to scores.

The node with the highest effective priority wins: its priority plus the weights of its tracks, kept between 1 and 254.
A node in FAULT takes no part. The master keeps the addresses against an equal priority, and against a node with
`nopreempt`.

So priorities and weights become scores, and further rules take back what exceeds the limits. A stickiness of 1 decides
between equal priorities. It would also cancel a lead of 1, so all scores are doubled where both can happen.

With `preempt_delay` the addresses stick to their node. A second resource, the timer, has the same scores without the
stickiness, so it runs on the node that would win. After the delay there, its attribute pulls the addresses.
"""

import math
from collections.abc import Iterator, Sequence
from itertools import permutations, product
from typing import Final

from agents.network.vrrp.settings import FAULT, NUMBER, OWNER
from crm.workflows.migration.importing.keepalived_conf import Conf, Unit, per_node, split_parameters
from crm.workflows.migration.importing.keepalived_tracking import Track, Tracking, Tracks
from crm.workflows.migration.importing.result import primitive

CHECKED: Final = 600
"""Score of a node whose checks all have a result. It outweighs every priority, so a node that boots has to wait."""
STAYS: Final = 1000
"""Score that keeps the addresses where they are. It outweighs every priority."""
DUE: Final = 10 * STAYS
"""Score of a node whose `preempt_delay` is over. It outweighs the stickiness of a group."""
LINK_DOWN: Final = -100_000
"""Score of a node whose link is down. It outweighs all of the above."""
MAX_WEIGHTS: Final = 6
"""Most weighted checks of a node for which each combination of results gets its own rule."""


class Election:
    """The scores for the addresses of one unit."""

    def __init__(self, conf: Conf, unit: Unit, tracks: Tracks) -> None:
        self.conf = conf
        self.unit = unit
        self.tracks = tracks
        self.priorities = unit.priorities
        self.preempts = {node: {each.preempts(node) for each in unit.on(node)} == {True} for node in tracks}
        possible = {node: {self._limited(node, each) for each in self._sums(node)} for node in tracks}
        self.leads = {
            (one, other): {ours - theirs for ours in possible[one] for theirs in possible[other]}
            for one, other in permutations(tracks, 2)
        }
        self.stays = not all(self.preempts.values()) and not any(self._rivals(node, preempt=True) for node in tracks)
        leads = {lead for each in self.leads.values() for lead in each}
        self.delays = {node: max(each.delay_s(node) for each in unit.on(node)) for node in tracks}
        self.waits = not self.stays and any(self.delays.values())
        self.stickiness = STAYS if self.stays or self.waits else int(0 in leads)
        self.has_ties = not self.stays and 0 in leads
        self.scale = 2 if self.has_ties and 1 in leads else 1

    def add(self, whole: str, tracking: Tracking, is_master: str) -> None:
        """Add the constraints for the resource or group `whole`. The command `is_master` succeeds where it runs."""
        self._scores(whole)
        if self.waits:
            self._timer(whole)
        elif not self.stays:
            self._stay_on_some(whole, tracking, is_master)

    def _timer(self, whole: str) -> None:
        """Translate `preempt_delay`. On a node with `nopreempt`, the timer never ends."""
        name, place = self.conf.names.new(f"{self.unit.title}-preempt"), self.unit.place
        command = per_node({node: "true" if preempts else "false" for node, preempts in self.preempts.items()})
        shared, rules = split_parameters({node: {"delay": str(math.ceil(each))} for node, each in self.delays.items()})
        values, meta = {"command": command, "attribute": name, **shared}, {"resource-stickiness": "0"}
        statement = primitive(name, "ocf:vigil:Check", values, meta, ("monitor interval=1s timeout=20s",))
        self.conf.say(name, place, statement + rules)
        self._scores(name)
        self._locate(whole, "after-delay", f"rule {DUE}: {name} eq 1")
        if self.has_ties:
            tie = self.conf.names.new(f"{name}-tie")
            self.conf.say(tie, place, f"colocation {tie} 1: {name} {whole}")

    def _scores(self, whole: str) -> None:
        for file in self.conf.files:
            score = self.priorities[file.node] * self.scale if file.node in self.priorities else "-inf"
            self._locate(whole, f"on-{file.node}", f"{score}: {file.node}")
        tracks = dict.fromkeys(track for each in self.tracks.values() for track in each)
        for track in (each for each in tracks if each.when != NUMBER):
            score = track.weight * self.scale or (LINK_DOWN if track.implied else "-inf")
            nodes = [node for node in self.tracks if track in self.tracks[node]]
            self._rule(whole, track.check.attribute, f"{score}: {track.check.attribute} eq {track.when}", nodes)
        for node in self.tracks:
            for rule in self._corrections(node):
                self._rule(whole, f"limit-on-{node}", rule, [node])
        checks = dict.fromkeys(track.check for track in tracks)
        if checks:
            defined = " and ".join(f"defined {check.attribute}" for check in checks)
            self._locate(whole, "checked", f"rule {CHECKED}: {defined}")
        for check in checks:
            name = self.conf.names.new(f"{whole}-after-{check.attribute}")
            self.conf.say(name, self.unit.place, f"order {name} Optional: {check.clone} {whole}")

    def _stay_on_some(self, whole: str, tracking: Tracking, is_master: str) -> None:
        """Translate a `nopreempt` of only some nodes. Stickiness is the same on all nodes, so a check stands in."""
        for node in self.tracks:
            patient, eager = self._rivals(node, preempt=False), self._rivals(node, preempt=True)
            if patient and eager:
                self.conf.note(
                    self.unit.place,
                    f"nopreempt of {self.unit.title}: {' or '.join(patient)} takes the addresses from {node} here, "
                    f"because {' or '.join(eager)} may do so. To let no node preempt, "
                    f"set resource-stickiness={STAYS} for {whole}",
                )
            elif patient:
                check = tracking.check(("master", f"has-{whole}"), is_master, "1", self.unit.place)
                self._rule(whole, f"stays-on-{node}", f"{STAYS}: {check.attribute} eq 1", [node])

    def _rivals(self, master: str, *, preempt: bool) -> list[str]:
        """Return the nodes that can have a higher priority than `master`, and do or do not preempt."""
        others = (node for node in self.tracks if node != master and self.preempts[node] == preempt)
        return [node for node in others if max(self.leads[node, master]) > 0]

    def _sums(self, node: str) -> set[int]:
        """Return the node's priority with each combination of its weights."""
        if any(track.when == NUMBER for track in self.tracks[node]):
            return set(range(OWNER + 1))
        sums = {self.priorities[node]}
        for track in self.tracks[node]:
            sums |= {each + track.weight for each in sums}
        return sums

    def _limited(self, node: str, priority: int) -> int:
        return OWNER if self.priorities[node] == OWNER else min(max(priority, 1), OWNER - 1)

    def _corrections(self, node: str) -> Iterator[str]:
        """Yield a rule for each combination of results that takes the node's priority beyond its limits.

        The number from files counts only here, because its limits depend on the other results.
        """
        if all(self._limited(node, each) == each for each in self._sums(node)):
            return
        weighted: list[Track] = [track for track in self.tracks[node] if track.weight and track.when != NUMBER]
        number = next((track.check.attribute for track in self.tracks[node] if track.when == NUMBER), "")
        names = list(dict.fromkeys(track.check.attribute for track in weighted))
        if len(names) > MAX_WEIGHTS:
            self.conf.note(
                self.unit.place,
                f"weights of {self.unit.title}: keepalived keeps the priority between 1 and 254, but here they count "
                f"in full. Lower the scores of their location rules",
            )
            yield from self._numbers(number, self.priorities[node]) if number else ()
            return
        for values in product((0, 1), repeat=len(names)):
            results = dict(zip(names, values, strict=True))
            total = self.priorities[node] + sum(
                each.weight for each in weighted if results[each.check.attribute] == each.when
            )
            conditions = [f"{name} eq {results[name]}" for name in names]
            if number:
                yield from (" and ".join((rule, *conditions)) for rule in self._numbers(number, total))
            elif correction := self._limited(node, total) - total:
                yield f"{correction * self.scale}: " + " and ".join(conditions)

    def _numbers(self, name: str, priority: int) -> Iterator[str]:
        """Yield the rules that add the attribute `name` to a priority, within the limits."""
        least, most, is_number = 1 - priority, OWNER - 1 - priority, f"defined {name} and {name} ne {FAULT}"
        yield f"{least * self.scale}: {is_number} and {name} lt {least}"
        yield f"{most * self.scale}: {is_number} and {name} gt {most}"
        yield from [f"{name}: {is_number} and {name} gte {least} and {name} lte {most}"] * self.scale

    def _rule(self, whole: str, title: str, rule: str, nodes: Sequence[str]) -> None:
        for only in [""] if len(nodes) == len(self.tracks) else [f" and #uname eq {node}" for node in nodes]:
            self._locate(whole, title, f"rule {rule}{only}")

    def _locate(self, whole: str, title: str, text: str) -> None:
        name = self.conf.names.new(f"{whole}-{title}")
        self.conf.say(name, self.unit.place, f"location {name} {whole} {text}")
