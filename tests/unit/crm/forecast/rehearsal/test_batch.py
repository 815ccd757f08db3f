"""Faults that share a forecast have the results that they have alone, and their number of decisions does not grow."""

import os
import random

import pytest
from lxml import etree
from test_computed_causes import POWER
from test_fence_reach import edited
from test_rehearsal import NOW, cluster

from crm.forecast.rehearsal import reasons
from crm.forecast.rehearsal.fault_simulation import Times, rest
from crm.forecast.rehearsal.run import Question, Rehearser, rehearse
from crm.forecast.rehearsal.votes import Votes
from crm.policy import forecast

SEEDS = range(int(os.environ.get("VIGIL_TOGETHER_SEEDS", "12")))
WATCHED = "op monitor interval=10s"


def question(nodes: str, lines: list[str], rng: random.Random | None = None) -> Question:
    cib = cluster(nodes, "")
    del cib.findall("configuration/resources")[0][:]
    etree.strip_elements(cib, "rsc_defaults")
    cib = rest(edited(cib, POWER, *lines), NOW, frozenset()).cib
    tasks = [(str(each.get("id")), task) for each in cib.iter("primitive") for task in ("start", "stop", "promote")]
    times = Times(operations={each: rng.randrange(1000) for each in tasks} if rng else {})
    return Question(cib, NOW, Votes({name: number for number, name in enumerate(nodes.split(), 1)}), times)


def random_site(rng: random.Random) -> Question:
    nodes = rng.choice(("a b", "a b c", "a b c"))
    lines = [
        f"rsc_defaults resource-stickiness={rng.choice((0, 1, 100, 100))} migration-threshold={rng.choice((1, 5))}"
    ]
    capacity = rng.random() < 0.15
    if capacity:
        lines += ["property placement-strategy=balanced", *(f"node {name} utilization cpu=7" for name in nodes.split())]

    def primitive(name: str, agent: str = "Dummy") -> str:
        on_fail = rng.choice((*[""] * 12, "ignore", "block", "stop", "standby", "fence"))
        watched = f"{WATCHED} role=Promoted op monitor interval=11s role=Unpromoted" if agent == "Stateful" else WATCHED
        meta = rng.choice((*[""] * 5, "meta critical=false", "meta migration-threshold=1", "meta priority=5"))
        more = "utilization cpu=1" if capacity else ""
        lines.append(f"primitive {name} ocf:vigil:{agent} {meta} {more} {watched} {on_fail and f'on-fail={on_fail}'}")
        return name

    tops = [f"s{number}" for number in range(9)]
    kinds = {top: rng.choice(("one", "one", "one", "group", "group", "clone", "primary")) for top in tops}
    for top, kind in kinds.items():
        if kind == "one":
            primitive(top)
        elif kind == "group":
            lines.append(f"group {top} {primitive(f'{top}a')} {primitive(f'{top}b')}")
        elif kind == "clone":
            meta = rng.choice(("interleave=true", "interleave=false", "clone-max=2", "notify=true"))
            lines.append(f"clone {top} {primitive(f'{top}c')} meta {meta}")
        else:
            lines.append(f"clone {top} {primitive(f'{top}p', 'Stateful')} meta promotable=true")
    for number in range(rng.randrange(8)):
        first, then = sorted(rng.sample(tops, 2))
        role, task = (":Promoted", ":promote") if kinds[first] == "primary" else ("", "")
        order = f"order o{number} {rng.choice(('Mandatory', 'Mandatory', 'Optional'))}: {first}{task} {then}:start"
        colocation = f"colocation c{number} {rng.choice(('inf', 'inf', '50', '-inf'))}: {then} {first}{role}"
        location = f"location l{number} {then} {rng.choice(('100', '-inf', '-50'))}: {rng.choice(nodes.split())}"
        lines += rng.choice(([order], [colocation], [order, colocation], [location]))
    return question(nodes, lines, rng)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_fault_has_the_same_result_with_others_as_alone(seed: int) -> None:
    whole = Rehearser(random_site(random.Random(seed)))
    for result in whole.at_once():
        assert [result] == whole.from_first(whole.faults.index(result.faults[0]))


@pytest.mark.parametrize("defaults", ["resource-stickiness=0", "resource-stickiness=100 migration-threshold=1"])
def test_more_resources_need_no_more_decisions(monkeypatch: pytest.MonkeyPatch, defaults: str) -> None:
    decisions, schedule = [], forecast.schedule
    monkeypatch.setattr(forecast, "schedule", lambda *given, **more: decisions.append(1) or schedule(*given, **more))

    def count(size: int) -> int:
        lines = [f"primitive base ocf:vigil:Dummy {WATCHED}", "clone bases base", f"rsc_defaults {defaults}"]
        for number in range(size):
            lines += [f"primitive r{number} ocf:vigil:Dummy {WATCHED}", f"order o{number} Mandatory: bases r{number}"]
        asked = question("a b c", lines)
        decisions.clear()
        assert sum(bool(each.affected) for each in rehearse(asked).results) > size
        return len(decisions)

    assert count(6) == count(24)


def test_many_services_have_the_reasons_that_the_whole_cluster_gives(monkeypatch: pytest.MonkeyPatch) -> None:
    lines = ["primitive base ocf:vigil:Dummy", "clone bases base"]
    for number in range(7):
        lines += [f"primitive {name}{number} ocf:vigil:Dummy" for name in "rs"]
        lines += [f"location l{number} r{number} -inf: b", f"colocation c{number} inf: s{number} r{number}"]
        lines += [f"colocation b{number} inf: r{number} bases"]
    whole = Rehearser(question("a b", lines))
    monkeypatch.setattr(reasons, "AT_ONCE", 2)
    (in_groups,) = whole.from_first(0)
    monkeypatch.setattr(reasons, "AT_ONCE", 100)
    assert len(in_groups.reasons) == 14
    assert [in_groups] == whole.from_first(0)
