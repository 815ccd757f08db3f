"""The answers of `crm why` about actions that wait or cannot run: fencing, a node that cannot be fenced, a partner that
cannot start.
"""

import pytest
from policy_cib import NOW, cib, clone, colocation, group, location, parsed, primitive
from policy_parts import DEVICE, FENCING, LOST, NO_PROBES, order

from crm.policy.explain import explain_text


def why(text: str, resource: str = "web", node: str | None = None) -> list[str]:
    return explain_text(parsed(text), resource, node, NOW).splitlines()


def test_a_resource_of_a_lost_node_waits_for_fencing_and_says_why() -> None:
    text = cib(primitive("web"), DEVICE, nodes=2, options=FENCING, state=LOST, active={"n1": ("web",)})
    lost = "peer is no longer part of the cluster"
    assert why(text)[-1] == f"web moves from n1 to n2 as soon as n1 has been fenced ({lost})."


def test_a_disabled_resource_counts_as_stopped_once_its_node_is_fenced() -> None:
    web = primitive("web", {"target-role": "Stopped"})
    text = cib(web, DEVICE, nodes=2, options=FENCING, state=LOST, active={"n1": ("web",)})
    assert why(text)[-1].startswith("web counts as stopped on n1 as soon as n1 has been fenced (")


def test_a_resource_on_an_unfenceable_node_is_not_said_to_stop() -> None:
    """Without quorum, n1 cannot be fenced. So it is unknown whether web still runs."""
    text = cib(primitive("web"), DEVICE, options=FENCING, state=LOST, active={"n1": ("web",)}, quorate=False)
    assert why(text)[-2:] == [
        "web is to stop on n1, which is not possible now: n1 is not online, and not known to be off.",
        "web cannot start on n2 before that.",
    ]


def test_a_stop_because_of_an_ordering_says_that_the_first_stops_not_that_it_starts() -> None:
    db = primitive("db", {"target-role": "Stopped"})
    text = cib(
        primitive("web"),
        db,
        nodes=2,
        options=NO_PROBES,
        constraints=(order("db", "web"),),
        active={"n1": ("web",), "n2": ("db",)},
    )
    assert why(text)[0] == (
        "web is to stop: db stops (ordering constraint db-then-web), because the target-role of db is Stopped."
    )


def test_the_dependent_of_a_resource_that_cannot_start_names_it() -> None:
    constraints = (colocation("web", "db", "INFINITY"), order("other", "db"))
    text = cib(
        primitive("web"),
        primitive("db"),
        primitive("other", {"target-role": "Stopped"}),
        nodes=1,
        options=NO_PROBES,
        constraints=constraints,
    )
    assert why(text)[0] == (
        "web is not started: it must be with db, which cannot start now, because it must wait until other starts "
        "(ordering constraint other-then-db), which is not possible now, because the target-role of other is Stopped."
    )


def test_a_move_to_an_equal_node_names_the_missing_stickiness() -> None:
    text = cib(primitive("a"), primitive("web"), nodes=2, options=NO_PROBES, active={"n1": ("a", "web")})
    moved = next(name for name in ("a", "web") if any("moves" in line for line in why(text, name)))
    assert "  it leaves n1: n2 is as good, and no resource-stickiness keeps it where it is" in why(text, moved)


def test_a_bundle_counts_its_replicas_not_their_parts() -> None:
    bundle = '<bundle id="b"><podman image="i" replicas="2"/><network ip-range-start="10.0.0.1"/></bundle>'
    text = cib(bundle, primitive("x"), nodes=3, options=NO_PROBES)
    assert why(text, "b", "n3") == ["All instances that b may have (2) are placed: on n1 and n2."]


def test_a_clone_counts_its_instances() -> None:
    text = cib(clone("c", primitive("y"), {"clone-max": "1"}), nodes=2, options=NO_PROBES)
    assert why(text, "c", "n2") == ["All instances that c may have (1) are placed: on n1."]


def test_an_instance_beyond_the_limit_is_told_the_limit() -> None:
    both = {"n1": ("y",), "n2": ("y",)}
    text = cib(clone("c", primitive("y"), {"clone-max": "1"}), nodes=2, options=NO_PROBES, active=both)
    said = why(text, "y:1", "n2")
    assert said == ["y:1 cannot run on n2: all instances of c that may run are placed (only 1 instance)."]


@pytest.mark.parametrize("policy", ["stop_only", "stop_start"])
def test_a_target_role_that_the_cluster_may_have_set_is_explained(policy: str) -> None:
    text = cib(primitive("web", {"multiple-active": policy, "target-role": "Stopped"}), nodes=2, options=NO_PROBES)
    assert ("the cluster sets that after a double start" in why(text, "web")[0]) == (policy == "stop_only")


def test_a_move_that_cannot_be_a_live_migration_says_what_is_in_its_way() -> None:
    web = primitive("web", {"allow-migrate": "true"})
    constraints = (order("db", "web"), location("web", "n2", "INFINITY"), location("db", "n2", "INFINITY"))
    text = cib(web, primitive("db"), nodes=2, options=NO_PROBES, constraints=constraints, active={"n1": ("web", "db")})
    said = why(text)[-1]
    assert (
        said
        == "web moves from n1 to n2: it cannot migrate live, because db restarts (ordering constraint db-then-web)."
    )


def test_orderings_that_contradict_each_other_are_named_in_their_own_direction() -> None:
    text = cib(
        primitive("web"),
        primitive("db"),
        nodes=1,
        options=NO_PROBES,
        constraints=(order("web", "db"), order("db", "web")),
    )
    assert "web is not started: it would have to wait for db (ordering constraint db-then-web)" in why(text)[0]


def test_a_restart_because_of_unfencing_names_the_node() -> None:
    device = '<primitive id="F" class="stonith" type="fence_x"><meta_attributes id="fm"><nvpair id="fp" name="provides" value="unfencing"/></meta_attributes></primitive>'
    web = primitive("web", {"requires": "unfencing"})
    text = cib(web, device, nodes=1, options=FENCING, active={"n1": ("web",)})
    assert why(text)[-1] == "web restarts on n1: n1 must be unfenced first."


def test_a_resource_active_twice_restarts_for_that_reason() -> None:
    text = cib(primitive("web"), nodes=2, options=NO_PROBES, active={"n1": ("web",), "n2": ("web",)})
    assert why(text)[-1] == "web restarts on n1: it is active on n1 and n2 at once."


def test_a_start_that_waits_for_a_node_still_joining_says_so() -> None:
    joining = {"join": "down"}
    text = cib(primitive("web"), DEVICE, nodes=2, options={"stonith-enabled": "true"}, state={"n1": joining})
    assert why(text)[0] == ("web is not started: whether it is active on n1 is not known, and cannot be found out now.")
    assert why(text, node="n1") == ["web cannot run on n1: n1 is joining the cluster."]


def test_an_interleaved_instance_without_a_partner_on_its_node_says_so() -> None:
    first = clone("first", primitive("a"), {"clone-max": "1", "interleave": "true"})
    text = cib(
        first,
        clone("then", primitive("web"), {"interleave": "true"}),
        nodes=2,
        options=NO_PROBES,
        constraints=(order("first", "then"),),
    )
    assert "it starts after first on the same node (interleave), and first is not to run on n2" in " ".join(
        why(text, "then")
    )


def test_a_member_of_a_group_says_which_start_costs_its_live_migration() -> None:
    machines = group("G", primitive("web", {"allow-migrate": "true"}))
    constraints = (order("db", "G"), location("G", "n2", "INFINITY"), location("db", "n2", "INFINITY"))
    active = {"n1": ("web", "db")}
    said = why(cib(machines, primitive("db"), nodes=2, options=NO_PROBES, constraints=constraints, active=active))
    assert said[-1] == "web cannot migrate live: it needs the start of db on n2, which waits until web has stopped."
