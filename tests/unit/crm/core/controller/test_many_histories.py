"""With thousands of resources, joining and forgetting visit each resource once.

The result is the same as applying the updates one by one.
"""

import cProfile
import random
import statistics
import sys
from copy import deepcopy

import pytest
from lxml import etree

from crm.cib import xml
from crm.cib.records import live_migrations
from crm.core.controller.status import (
    Applier,
    ForgetOperation,
    ForgetResource,
    History,
    Lock,
    Operation,
    Update,
    histories,
    lrm_resource,
    reading,
)
from crm.core.controller.status.updates import DECLARED, LOCK
from crm.core.controller.transitions.graph import ResourceDefinition

MANY = 2_000
ENTRY = '<lrm_resource id="{0}" class="ocf" provider="vigil" type="Dummy"><lrm_rsc_op id="{0}_last_0" operation="monitor" call-id="1" rc-code="7"/></lrm_resource>'


def history(node: int, count: int) -> str:
    return f'<lrm id="{node}"><lrm_resources>{"".join(ENTRY.format(f"r{each}") for each in range(count))}</lrm_resources></lrm>'


def document(count: int) -> xml.etree._Element:
    states = "".join(f'<node_state id="{node}" uname="n{node}">{history(node, count)}</node_state>' for node in (1, 2))
    return xml.parse(f"<cib><configuration/><status>{states}</status></cib>")


@pytest.mark.parametrize("seed", range(20))
def test_batched_updates_equal_single_updates(seed: int) -> None:
    dice = random.Random(seed)
    updates: list[Update] = [
        History(str(node := dice.randint(1, 2)), f"n{node}", history(node, dice.randint(0, 6)))
        if dice.random() < 0.2
        else ForgetResource(dice.choice([None, "1", "2"]), f"r{dice.randint(0, 7)}")
        for _ in range(12)
    ]
    together, single = document(5), document(5)
    changed = Applier()(together, updates)
    assert changed == [each for update in updates for each in Applier()(single, [update])]
    assert xml.to_bytes(together) == xml.to_bytes(single)


def result(node: int, resource: str, rc: int = 7) -> Operation:
    """Return the result of a probe."""
    entry = {"id": f"{resource}_last_0", "operation": "monitor", "operation_key": f"{resource}_monitor_0"}
    definition = ResourceDefinition(resource, None, "ocf", "vigil", "Dummy")
    return Operation(str(node), f"n{node}", definition, {**entry, "call-id": "1", "rc-code": str(rc)})


@pytest.mark.parametrize("seed", range(30))
def test_results_find_their_history_whatever_clients_did_to_the_status_meanwhile(seed: int) -> None:
    dice = random.Random(seed)
    remembering, kept = Applier(), document(3)
    fresh = deepcopy(kept)
    for _ in range(40):
        node, resource = dice.randint(1, 2), f"r{dice.randint(0, 7)}"
        match dice.randrange(5):
            case 0:  # a client deletes a history, and perhaps puts another one into its place
                other = f"r{dice.randint(0, 7)}" if dice.random() < 0.5 else ""
                place = dice.random()
                for each in (kept, fresh):
                    holder = each.findall("status/node_state/lrm/lrm_resources")[node - 1]
                    for gone in [known for known in holder if known.get("id") in (resource, other)]:
                        holder.remove(gone)
                    if other:
                        holder.insert(int(place * len(holder)), xml.parse_fragment(ENTRY.format(other)))
                remembering.forget_places()
                continue
            case 1:
                update: Update = ForgetResource(str(node), resource)
            case _:
                update = result(node, resource, dice.choice((0, 7)))
        assert remembering(kept, [update]) == Applier()(fresh, [update]), f"seed {seed}: {update}"
        assert xml.to_bytes(kept) == xml.to_bytes(fresh), f"seed {seed}: {update}"
        for number in range(8):
            found = remembering.history(kept, str(node), f"r{number}")
            assert found is lrm_resource(kept, str(node), f"r{number}"), f"seed {seed}: r{number} after {update}"


def test_the_first_result_of_a_resource_does_not_scan_the_other_resources() -> None:
    cib, applier, calls = document(0), Applier(), []

    def count_call(*_: object) -> None:
        calls[-1] += 1

    for number in range(MANY):
        calls.append(0)
        update = [result(1, f"r{number}")]
        sys.setprofile(count_call)
        try:
            applier(cib, update)
        finally:
            sys.setprofile(None)
    # The garbage collector may run the finalizers of other tests during a call.
    assert statistics.median(calls[-100:]) <= 2 * min(calls[1:])


@pytest.mark.parametrize("what", ["forget", "join"])
def test_the_work_grows_with_the_number_of_resources_not_with_its_square(what: str) -> None:
    def steps(count: int) -> int:
        """Count function calls, because their number does not depend on the machine."""
        cib, calls = document(count), 0
        updates: list[Update] = [History("1", "n1", history(1, count))]
        if what == "forget":
            updates = [ForgetResource(None, f"r{each}") for each in range(count)]

        def count_call(*_: object) -> None:
            nonlocal calls
            calls += 1

        sys.setprofile(count_call)
        try:
            Applier()(deepcopy(cib), updates)
        finally:
            sys.setprofile(None)
        return calls

    assert steps(MANY) < 3 * max(steps(MANY // 2), 50)


def test_no_loop_over_resources_searches_a_history_for_each_of_them() -> None:
    """libxml2 does such a search in one call, so the number of all calls would not show it."""
    cib, names = document(50), [f"r{each}" for each in range(50)]
    for entry in cib.iterfind("status/node_state[@id='1']//lrm_rsc_op"):
        entry.attrib.update({"operation": "start", "rc-code": "0", "op-status": "0"})
    for entry in cib.iterfind("status/node_state[@id='2']//lrm_rsc_op"):
        entry.attrib.update({"interval": "0", "op-status": "0"})
    updates: list[Update] = [Lock("1", name, "7") for name in names]
    updates += [ForgetOperation("2", name, f"{name}_last_0") for name in names]
    with cProfile.Profile() as profile:
        assert len(Applier()(cib, [*updates, History("1", "n1", history(1, 50))])) == 101
    assert reading.child_with_id.__code__ not in [each.code for each in profile.getstats()]


@pytest.mark.parametrize("seed", range(60))
def test_applying_only_the_differences_gives_the_same_histories(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    dice = random.Random(seed)
    whole = document(6)
    for known in dice.sample(whole.findall("status/node_state[@id='1']//lrm_resource"), dice.randint(0, 3)):
        if mark := dice.choice([LOCK, live_migrations.SOURCE, ""]):
            known.set(mark, "n2")
        else:
            etree.SubElement(known, "lrm_rsc_op", {"id": "by-hand", "operation": DECLARED, "call-id": "1"})
    told = [ENTRY.format(f"r{each}") for each in dice.sample(range(7), dice.choice([1, 6, 7]))]
    told = [text.replace('rc-code="7"', 'rc-code="0"') if dice.random() < 0.2 else text for text in told]
    update = History("1", "n1", f'<lrm id="1"><lrm_resources>{"".join(told)}</lrm_resources></lrm>')

    def result(cib: etree._Element) -> list[bytes]:
        return sorted(map(xml.to_bytes, cib.iterfind("status/node_state[@id='1']//lrm_resource")))

    partly, before = deepcopy(whole), result(whole)
    Applier()(whole, [update])
    monkeypatch.setattr(histories, "LONG_HISTORY", 0)
    changed = Applier()(partly, [update])
    assert result(partly) == result(whole), f"seed {seed}"
    assert bool(changed) == (result(partly) != before), f"seed {seed}"


def test_the_histories_of_deleted_resources_are_not_kept_alive() -> None:
    applier, kept = Applier(), document(3)
    applier(kept, [result(1, "first", 0)])
    first = lrm_resource(kept, "1", "first")
    references = sys.getrefcount(first)
    for name in ("first", *(f"job{number}" for number in range(200))):
        assert applier(kept, [result(1, name, 7), ForgetResource("1", name)])
    assert sys.getrefcount(first) < references
    assert applier.history(kept, "1", "r0") is lrm_resource(kept, "1", "r0")
