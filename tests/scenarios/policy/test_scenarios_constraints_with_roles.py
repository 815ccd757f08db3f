"""A running DC keeps constraints with a role, whatever the kinds of the resources are."""

import pytest
from history_cib import dummy, state, text
from planned import Planned
from policy_cib import NOW, clone, colocation, group, location, pairs, parsed

from crm.admin.verbs.constraints import moves
from crm.admin.verbs.documents import DocumentTarget
from crm.policy.model import Bundle, ClusterState, Role
from crm.policy.schedule import schedule
from crm.policy.simulate import execute

NODES = {"n1", "n2", "n3"}
SCORES_ON_HOSTS = (
    f"<rsc_defaults>{pairs('meta_attributes', 'd', {'container-attribute-target': 'host'})}</rsc_defaults>"
)


def bundle(name: str, inner: str, more: str = "") -> str:
    return f'<bundle id="{name}"><podman image="i" replicas="3" {more}/><network control-port="3121"/>{inner}</bundle>'


PRIMARIES = {
    "bundle": bundle("P", dummy("db"), 'promoted-max="1"'),
    "clone": clone("P", dummy("db"), {"promotable": "true"}),
}
DEPENDENTS = {
    "primitive": dummy("D"),
    "group": group("D", dummy("a"), dummy("b")),
    "clone": clone("D", dummy("a")),
    "interleaved": clone("D", group("g", dummy("a"), dummy("b")), {"interleave": "true"}),
    "bundle": bundle("D", dummy("a")),
}


def settled(resources: list[str], constraint: str) -> ClusterState:
    scores = {f"master-{name}": "10" for name in ("db", "a", "b")}
    cib = parsed(text(resources, [state()] * 3, constraints=constraint, node_attributes=scores, more=SCORES_ON_HOSTS))
    for second in range(4):
        execute(cib, schedule(cib, NOW + second), NOW + second, realistic=True)
    return schedule(cib, NOW + 5).state


def machines(found: ClusterState, name: str, promoted: bool = False) -> set[str]:
    """Return the members on which a resource runs, or on which it is promoted."""
    top = found.by_id[name]
    parts = (
        [(r.container, r.inner) for r in top.replicas] if isinstance(top, Bundle) else [(r, r) for r in top.leaves()]
    )
    wanted = (outer for outer, inner in parts if not promoted or (inner is not None and inner.role is Role.PROMOTED))
    return {node.name for outer in wanted for node in outer.active_nodes}


@pytest.mark.parametrize("primary", PRIMARIES)
@pytest.mark.parametrize("dependent", DEPENDENTS)
@pytest.mark.parametrize(
    ("score", "role", "beside"),
    [("INFINITY", "Promoted", True), ("-INFINITY", "Promoted", False), ("INFINITY", "Unpromoted", False)],
)
def test_the_dependent_runs_only_where_the_role_allows(
    primary: str, dependent: str, score: str, role: str, beside: bool
) -> None:
    found = settled([PRIMARIES[primary], DEPENDENTS[dependent]], colocation("D", "P", score, with_rsc_role=role))
    promoted = machines(found, "P", promoted=True)
    assert len(promoted) == 1
    assert set() < machines(found, "D") <= (promoted if beside else NODES - promoted)


PROMOTABLE = {
    "bundle": bundle("D", dummy("a"), 'promoted-max="1"'),
    "clone": clone("D", dummy("a"), {"promotable": "true"}),
    "group": clone("D", group("g", dummy("a"), dummy("b")), {"promotable": "true"}),
}


@pytest.mark.parametrize("primary", [clone("P", dummy("fs")), bundle("P", dummy("fs"))], ids=["clone", "bundle"])
@pytest.mark.parametrize("dependent", PROMOTABLE)
@pytest.mark.parametrize("allowed", [{"n2"}, {"n3"}, set()], ids=["n2", "n3", "nowhere"])
def test_an_instance_is_promoted_only_beside_what_it_needs(primary: str, dependent: str, allowed: set[str]) -> None:
    bans = "".join(location("P", node, "-INFINITY") for node in sorted(NODES - allowed))
    found = settled([primary, PROMOTABLE[dependent]], bans + colocation("D", "P", "INFINITY", rsc_role="Promoted"))
    assert machines(found, "D", promoted=True) == allowed


@pytest.mark.parametrize("kind", PROMOTABLE)
@pytest.mark.parametrize("node", sorted(NODES))
@pytest.mark.parametrize("by_bans", [False, True], ids=["preferred", "others-banned"])
def test_a_location_of_the_promoted_role_names_the_machine(kind: str, node: str, by_bans: bool) -> None:
    scores = dict.fromkeys(sorted(NODES - {node}), "-INFINITY") if by_bans else {node: "500"}
    found = settled([PROMOTABLE[kind]], "".join(location("D", *pair, role="Promoted") for pair in scores.items()))
    assert (machines(found, "D", promoted=True), machines(found, "D")) == ({node}, NODES)


@pytest.mark.parametrize("name", ["D", "a"])
def test_a_ban_of_the_promoted_role_of_a_bundle_finds_its_machine(name: str) -> None:
    before = settled([PROMOTABLE["bundle"]], "")
    banned = moves.ban(DocumentTarget(before.cib), name, promoted=True)
    assert banned.resource == "D"
    assert {banned.node} == machines(before, "D", promoted=True)


@pytest.mark.parametrize("kind", ["bundle", "clone"])
@pytest.mark.parametrize("name", ["D", "a"])
@pytest.mark.parametrize("policy", ["stop", "demote", "freeze", "fence"])
@pytest.mark.parametrize("role", ["Started", "Promoted"])
def test_a_role_that_needs_a_ticket_is_not_taken_without_it(kind: str, name: str, policy: str, role: str) -> None:
    ticket = f'<rsc_ticket id="t" rsc="{name}" rsc-role="{role}" ticket="site" loss-policy="{policy}"/>'
    assert machines(settled([PROMOTABLE[kind]], ticket), "D", promoted=role == "Promoted") == set()


@pytest.mark.parametrize("network", ['control-port="3121"', 'ip-range-start="10.0.0.5"'])
@pytest.mark.parametrize(
    "test", ['attribute="#uname" operation="ne" value="n1"', 'attribute="site" operation="not_defined"']
)
def test_a_location_rule_puts_no_container_into_a_container(test: str, network: str) -> None:
    bundles = [bundle(name, dummy(f"in-{name}")).replace('control-port="3121"', network) for name in ("A", "B")]
    rule = f'<rsc_location id="l" rsc="B"><rule id="r" score="100"><expression id="e" {test}/></rule></rsc_location>'
    plan = Planned(text(bundles, [state(), state()], constraints=rule))
    hosts = {name.split()[-1] for name in plan.real if name.startswith(("start B-podman", "start B-ip"))}
    assert hosts == {"n1", "n2"}
