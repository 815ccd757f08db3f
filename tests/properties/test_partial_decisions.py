"""A decision about a part of the cluster equals the decision about the whole cluster. This is checked for random
histories, and for recorded situations if they lie beside the checkout.

`VIGIL_POLICY_SEEDS=0-2000 pytest tests/properties/test_partial_decisions.py` tries more.
"""

import os
import random
from collections import Counter
from pathlib import Path

import pytest
from lxml import etree
from lxml.etree import _Element
from random_clusters import RandomCluster
from random_events import Events, set_pair

from crm.cib import xml
from crm.daemon.scheduler.documents import Documents
from crm.daemon.scheduler.incremental import IncrementalScheduler
from crm.daemon.scheduler.worker import OK, decide
from crm.policy.schedule import schedule
from crm.policy.simulate import execute
from crm.policy.state import effective_now
from crm.simulator.cluster.partial_decisions import actions_of

RECORDED = Path(__file__).resolve().parents[3] / "shared" / "conformance"
EVENTS = 8
STEPS = 8


def seeds() -> range:
    first, _, last = os.environ.get("VIGIL_POLICY_SEEDS", "0-25").partition("-")
    return range(int(first), int(last or first) + 1)


def live(cib: _Element, events: Events, now: int, where: str) -> Counter[str]:
    """Apply random events. After each one, decide for the part and then for the whole, until the cluster is idle."""
    standing, counted = IncrementalScheduler(), Counter[str]()
    for _ in range(EVENTS):
        # Failed monitors are the main use of partial decisions, so they are the most frequent event.
        event = events.fail_monitor(now) if events.random.random() < 0.7 else events.happen(now)
        for _ in range(STEPS):
            now += 10
            document = xml.to_bytes(cib)
            part = standing.decide(document, now)
            whole = schedule(xml.parse(document, comments=False), now, masked=False)
            if part is not None:
                counted["part" if part.synapses else "idle"] += 1
                assert actions_of(part.to_xml()) == actions_of(whole.to_xml()), f"{where}, {event}"
                assert (standing.recheck_by(part) or now) <= (whole.recheck_by or now * 2), f"{where}, {event}"
            standing.remember(document, now, whole)
            counted["whole"] += 1
            if whole.idle:
                break
            execute(cib, whole, now, realistic=True)
    return counted


def sticky(cib: _Element) -> None:
    """Add stickiness, as most clusters have. Without it the emptiest node wins, and only a whole schedule knows that
    node.
    """
    defaults = cib.find("configuration/rsc_defaults")
    if defaults is None:
        configuration = cib.find("configuration")
        assert configuration is not None
        defaults = etree.SubElement(configuration, "rsc_defaults")
    if defaults.find("meta_attributes") is None:
        etree.SubElement(defaults, "meta_attributes", id="sticky")
    defaults.set("id", "all")
    set_pair(defaults, "meta_attributes", "resource-stickiness", "100")
    del defaults.attrib["id"]


def simple(seed: int) -> _Element:
    """Return a cluster of primitives and groups with all kinds of constraints. Every fourth seed keeps the resources
    that always need a whole schedule.
    """
    cib = RandomCluster(seed).cib
    for kind in ("bundle", "clone", "primitive[@template]"):
        for element in cib.findall(f"configuration/resources/{kind}") if seed % 4 else ():
            parent = element.getparent()
            assert parent is not None
            parent.remove(element)
    for element in cib.findall("configuration/resources/primitive"):
        if element.get("type") == "remote" or element.find(".//nvpair[@name='remote-node']") is not None:
            element.getparent().remove(element)  # type: ignore[union-attr]
    known = {element.get("id") for element in cib.iterfind("configuration/resources//*")}
    for constraint in cib.findall("configuration/constraints/*"):
        named = {constraint.get(key) for key in ("rsc", "with-rsc", "first", "then")} - {None}
        named |= {each.get("id") for each in constraint.iter("resource_ref")}
        if constraint.tag == "rsc_ticket" or constraint.get("rsc-pattern") or not named <= known:
            constraint.getparent().remove(constraint)  # type: ignore[union-attr]
    for element in cib.findall("configuration/tags"):
        element.getparent().remove(element)  # type: ignore[union-attr]
    for pair in cib.findall("configuration/crm_config//nvpair"):
        if pair.get("name") in ("placement-strategy", "shutdown-lock"):
            pair.getparent().remove(pair)  # type: ignore[union-attr]
    sticky(cib)
    return cib


def test_a_part_is_decided_as_in_the_whole_in_random_histories() -> None:
    counted = Counter[str]()
    for seed in seeds():
        cib = simple(seed)
        counted += live(cib, Events(cib, random.Random(seed)), 1_700_000_000, f"seed {seed}")
    assert counted["part"] >= len(seeds()) // 4, f"parts were hardly ever decided: {counted}"


@pytest.mark.needs("../shared/conformance")
def test_a_part_is_decided_as_in_the_whole_after_recorded_situations() -> None:
    paths = sorted(RECORDED.glob("*/*.xml"))
    for seed in seeds():
        path = paths[(seed * 37) % len(paths)]
        cib = etree.fromstring(path.read_bytes())
        live(
            cib,
            Events(cib, random.Random(seed)),
            effective_now(cib, None, 1_700_000_000)[0],
            f"seed {seed}, {path.stem}",
        )


def test_the_worker_answers_for_a_part_what_it_answers_for_the_whole() -> None:
    """The test uses the worker's own entry point, and includes the attributes at the root of the graph."""
    parts = 0
    for seed in range(6):
        cib, now = simple(seed), 1_700_000_000
        events, standing, documents = Events(cib, random.Random(seed)), IncrementalScheduler(), Documents()
        for _ in range(12):
            now += 10
            document = xml.to_bytes(cib)
            parts += standing.decide(document, now) is not None
            answer, whole = decide(document, now, documents, standing), decide(document, now, Documents())
            standing.settle()
            assert answer[0] == whole[0] == OK
            assert actions_of(answer[1].decode()) == actions_of(whole[1].decode()), f"seed {seed}"
            roots = [dict(etree.fromstring(text).attrib) for _, text in (answer, whole)]
            looks_again = [int(root.pop("recheck-by", 2 * now)) for root in roots]
            assert roots[0] == roots[1], f"seed {seed}"
            assert looks_again[0] <= looks_again[1], f"seed {seed}"
            transition = schedule(cib, now, masked=False)
            if transition.idle:
                events.fail_monitor(now)
            else:
                execute(cib, transition, now, realistic=True)
    assert parts, "no part was ever decided"


def test_an_error_in_the_partial_decision_falls_back_to_the_whole(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    document = xml.to_bytes(simple(1))

    def fails(*_: object) -> None:
        raise ValueError("a fault of our own")

    monkeypatch.setattr(IncrementalScheduler, "decide", fails)
    assert decide(document, 1_700_000_000, Documents(), IncrementalScheduler()) == decide(
        document, 1_700_000_000, Documents()
    )
    assert "a fault of our own" in caplog.text
