"""Advice names the affected resources, and the policy engine confirms them. The suggested fix removes the advice."""

from copy import deepcopy

import pytest
from lxml import etree

from crm.admin.commands.costs import Kind
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import lifecycle
from crm.cib import xml
from crm.forecast.rehearsal import assumed
from crm.forecast.rehearsal.fault_simulation import Place, rest
from crm.forecast.review import pitfalls, problems
from crm.policy import inject

NOW = 1_700_000_000
NODES = "node n1\nnode n2\nnode n3\nproperty fencing-enabled=false\n"
ABC = "primitive a ocf:vigil:Dummy\nprimitive b ocf:vigil:Dummy\nprimitive c ocf:vigil:Dummy\n"
GROUP = NODES + ABC + "primitive x ocf:vigil:Dummy\ngroup g a b c\n"
CLONES = NODES + ABC + "clone lock a\nclone files b\norder lock-files Mandatory: lock files\n"


def configured(text: str) -> etree._Element:
    configuration = Configuration(xml.empty())
    configuration.apply(parse(text), Mode.CREATE)
    for primitive in configuration.root.iter("primitive"):
        operations = inject.child(primitive, "operations")
        etree.SubElement(operations, "op", id=f"{primitive.get('id')}-m", name="monitor", interval="10s")
    return configuration.root


def with_better(cib: etree._Element, advice: pitfalls.Advice) -> etree._Element:
    """Return the configuration after the suggested fix."""
    if advice.better.startswith("crm resource meta "):
        _, _, _, name, _, option, value = advice.better.split()
        copy = deepcopy(cib)
        lifecycle.set_one(copy, name, option, value)
        return copy
    configuration = Configuration(deepcopy(cib))
    if advice.better.startswith("crm configure delete "):
        configuration.delete(advice.better.split()[3:])
        return configuration.root
    configuration.apply(parse(advice.better), Mode.UPDATE)
    return configuration.root


@pytest.mark.parametrize(
    ("text", "code", "says", "better"),
    [
        (GROUP + "location l b -inf: n1", "on-a-member", "binds all of the group g: a, b and c run on one node", "location l g -inf: n1"),
        (GROUP + "colocation k inf: x b", "on-a-member", "a, b and c run on one node", "colocation k inf: x g"),
        (GROUP + "order o Mandatory: b x", "on-a-member", "waits for b alone; c of the same group g may not run yet", "order o Mandatory: g x"),
        (GROUP + "order o Mandatory: x b", "on-a-member", "holds up b, but not a of the same group g", "order o Mandatory: x g"),
        (CLONES, "not-interleaved", "when one of those stops on n1, files restarts on n2 and n3, too", "crm resource meta files set interleave true"),
        (
            NODES + ABC + "location l1 a -inf: n1\nlocation l2 a -inf: n2\nlocation l3 a -inf: n3\norder o a b",
            "no-place",
            "l1, l2 and l3 together leave it no node; without it b cannot run either",
            "crm configure delete l1",
        ),
        (
            NODES + ABC + "location l1 a -inf: n1\nlocation l2 a -inf: n2\nlocation l3 b -inf: n3\ncolocation k inf: a b",
            "no-place",
            "a can never run, with every node there",
            "crm configure delete l1",
        ),
    ],
)  # fmt: skip
def test_each_trap_is_named_with_its_fix(text: str, code: str, says: str, better: str) -> None:
    cib = configured(text)
    (advice,) = pitfalls.advise(cib)
    assert (advice.code, advice.better) == (code, better)
    assert says in f"{advice.element.split()[-1]} {advice.message}"
    assert pitfalls.advise(with_better(cib, advice)) == []


def test_a_location_of_one_member_binds_the_whole_group() -> None:
    cib = configured(GROUP + "location l c inf: n3")
    assumed.all_is_well(cib)
    placement = rest(cib, NOW, frozenset()).placement
    assert {placement[name] for name in "abc"} == {(Place("n3"),)}


def test_without_interleave_stopping_one_instance_affects_all() -> None:
    for interleave, expected in (("false", True), ("true", False)):
        cib = configured(CLONES.replace("clone files b", f"clone files b meta interleave={interleave}"))
        assumed.all_is_well(cib)
        rest(cib, NOW, frozenset())
        inject.operation(cib, "", inject.OperationSpec("a", "monitor", 10_000, "n1", 1), NOW)
        from crm.policy.schedule import schedule

        restarted = {action.key + "@" + action.node.name for action in schedule(cib, NOW).synapses if action.node}
        assert ({"b:1_stop_0@n2", "b_stop_0@n2"} & restarted != set()) is expected


def test_a_nearly_exhausted_timeout_is_named_with_its_consequence() -> None:
    cib = configured(NODES + "primitive db ocf:vigil:Dummy op start timeout=60s op stop timeout=30s")
    assumed.all_is_well(cib)
    rest(cib, NOW, frozenset())
    (entry,) = (each for each in cib.iter("lrm_rsc_op") if each.get("operation") == "start")
    entry.set("exec-time", "55000")
    (advice,) = pitfalls.advise(cib)
    assert advice.message.startswith("start has taken 55.0 s of the 60 s it may take")
    assert advice.better == "crm configure set db.start.timeout 110s"


def test_two_nodes_need_a_tie_breaker() -> None:
    two = NODES.replace("node n3\n", "") + "primitive db ocf:vigil:Dummy"
    (advice,) = pitfalls.advise(configured(two))
    assert "n1 and n2 cannot hear each other" in advice.message
    assert "db may run on both" in advice.message
    assert pitfalls.advise(configured(two), tie_breaker=True) == []
    fenced = two.replace("=false", "=true") + "\nprimitive f stonith:fence_vigil_lab"
    assert pitfalls.advise(configured(fenced)) == []


def test_without_a_fence_device_nothing_is_started() -> None:
    wanted = NODES.replace("=false", "=true") + "primitive db ocf:vigil:Dummy"
    (advice,) = pitfalls.advise(configured(wanted))
    assert advice.code == "no-fence-device"
    assert advice.message.startswith("nothing is started")
    assert pitfalls.advise(configured(wanted + "\nprimitive f stonith:fence_vigil_lab")) == []


def test_a_node_on_standby_and_failures_are_no_fault_of_the_configuration() -> None:
    cib = configured(NODES + "primitive db ocf:vigil:Dummy\nlocation l1 db -inf: n1\nlocation l2 db -inf: n2")
    node = cib.find("configuration/nodes/node[@uname='n3']")
    assert node is not None
    node.append(
        etree.fromstring('<instance_attributes id="i"><nvpair id="s" name="standby" value="on"/></instance_attributes>')
    )
    assert pitfalls.advise(cib) == []


OVERLOOKED = """
node 1: n1
node 2: n2
primitive a ocf:vigil:Dummy op monitor interval=10s
primitive far ocf:pacemaker:remote
"""


@pytest.mark.parametrize(
    ("statement", "told"),
    [
        ("location l a 50: n3", "there is no node n3; there are far, n1, n2"),
        ("location l a 50: faar", "there is no node faar; did you mean far?"),
        ("location l a rule 50: #uname eq elsewhere", "there is no node elsewhere; there are far, n1, n2"),
        ("group g a\nclone c g\nlocation l g -inf: n1", "it has no effect, because g is inside a clone; expected c"),
        ("group g a\nclone c g\norder o Mandatory: [ far g ]", "g is inside a clone; expected c"),
        ("clone c a meta globally-unique=true\nrsc_ticket t site: a", "a is inside a clone; expected c"),
        ("clone c a\nlocation l a -inf: n1", ""),
        (
            "op_defaults timeout=90s\nbundle b podman image=i network control-port=3121 primitive a\nlocation l a -inf: n1",
            "bundle; expected b",
        ),
        (
            "op_defaults timeout=90s\nbundle b podman image=i network control-port=3121 primitive a\nlocation l b -inf: n1",
            "",
        ),
        ("location l a 50: N2", ""),
        ("location l a 50: far", ""),
        ("location l a rule 50: site eq elsewhere", ""),
        ("primitive b ocf:vigil:Dummy meta target_role=Stopped", "target_role has no effect; expected target-role"),
        ("primitive b ocf:vigil:Dummy meta my_own=1", ""),
        ("property maintenance_mode=true", "maintenance_mode has no effect; expected maintenance-mode"),
        ("property my_own=1", ""),
        ("rsc_defaults resource_stickiness=1", "resource_stickiness has no effect; expected resource-stickiness"),
        ("op_defaults on_fail=block", "on_fail has no effect; expected on-fail"),
        ("primitive b ocf:vigil:Dummy op monitor interval=1.5min", "interval: 1.5min is read as 1"),
        (
            "clone c a meta clone-max=70000 clone-node-max=70000",
            "clone-max=70000 is too much; 256 instances run at most",
        ),
        ("clone c a meta globally-unique=true clone-max=256 clone-node-max=128", ""),
    ],
)
def test_settings_that_would_be_ignored_are_reported(statement: str, told: str) -> None:
    configuration = Configuration(xml.empty())
    configuration.apply(parse(OVERLOOKED), Mode.CREATE)
    configuration = Configuration(configuration.root)
    configuration.apply(parse(statement), Mode.CREATE)
    messages = [item.message for item in problems.of_edit(configuration) if item.kind is not Kind.RISK]
    assert len(messages) == bool(told)
    assert told in "".join(messages)


@pytest.mark.parametrize(
    ("typed", "name", "value"), [("on_fail=block", "on-fail", "block"), ("TIMEOUT=7s", "timeout", "7s")]
)
def test_an_attribute_of_an_operation_is_known_in_other_spellings(typed: str, name: str, value: str) -> None:
    (parsed,) = parse(f"primitive a ocf:vigil:Dummy op monitor interval=10s {typed} OCF_CHECK_LEVEL=10")
    operation = next(parsed.element.iter("op"))
    assert operation.get(name) == value
    assert [pair.get("name") for pair in operation.iter("nvpair")] == ["OCF_CHECK_LEVEL"]
