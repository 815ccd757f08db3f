"""The changes that starting, stopping, moving and unmanaging make to a configuration. They are the same for every
client.
"""

import re

import pytest
from verbs_cib import AGENT, CIB, constraints, document, target, values

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs import lifecycle, maintenance, nodes, problems
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.problems import VerbError


def test_primitives_and_members_are_stopped_directly_and_a_cloned_resource_through_its_clone() -> None:
    on = target()
    assert lifecycle.stop(on, "a", "g1", "ci") == [
        lifecycle.Set("a", "target-role", "Stopped"),
        lifecycle.Set("g1", "target-role", "Stopped"),
        lifecycle.Set("c", "target-role", "Stopped", ("ci",)),
    ]
    assert values(on, "target-role") == {"a": "Stopped", "g1": "Stopped", "g2": "Started", "c": "Stopped"}


def test_members_of_a_group_lose_only_contradicting_target_roles() -> None:
    on = target()
    assert lifecycle.start(on, "g")[0].members == ()
    assert values(on, "target-role")["g2"] == "Started"
    assert lifecycle.stop(on, "g")[0].members == ("g2",)
    assert "g2" not in values(on, "target-role")


def test_only_a_promotable_clone_is_promoted() -> None:
    on = target()
    lifecycle.promote(on, "p")
    lifecycle.demote(on, "pi")
    assert values(on, "target-role")["p"] == "Unpromoted"
    with pytest.raises(VerbError) as refused:
        lifecycle.promote(on, "a")
    assert refused.value.code == problems.NOT_SO


def test_all_named_resources_are_changed_or_none() -> None:
    on = target()
    with pytest.raises(VerbError) as refused:
        lifecycle.stop(on, "a", "nix")
    assert (refused.value.code, refused.value.subject) == (errors.NOT_FOUND, "resource")
    assert "a" in refused.value.known
    assert not on.changed


def test_moves_and_bans_replace_each_other() -> None:
    on = target()
    moves.move(on, "a", "n2")
    assert constraints(on) == ['<rsc_location id="cli-prefer-a" rsc="a" role="Started" node="n2" score="INFINITY"/>']
    moves.ban(on, "a", "n2")
    assert constraints(on) == [
        '<rsc_location id="cli-ban-a-on-n2" rsc="a" role="Started" node="n2" score="-INFINITY"/>'
    ]
    moves.move(on, "a", "n2")
    assert len(constraints(on)) == 1
    assert moves.clear(on, "a", "n1") == []
    assert moves.clear(on, "a") == ["cli-prefer-a"]
    assert constraints(on) == []


def test_without_a_node_a_resource_leaves_the_one_place_where_it_is() -> None:
    on = target()
    assert moves.move(on, "a").node == "n1"
    assert "cli-ban-a-on-n1" in constraints(on)[0]
    with pytest.raises(VerbError) as refused:
        moves.ban(on, "g")
    assert refused.value.code == problems.SEVERAL


def test_a_move_to_where_it_is_must_be_forced() -> None:
    on = target()
    with pytest.raises(VerbError) as refused:
        moves.move(on, "a", "n1")
    assert refused.value.code == errors.EXISTS
    assert moves.move(on, "a", "n1", force=True).id == "cli-prefer-a"
    assert moves.move(on, "a", "n2", force=True).banned == "n1"


@pytest.mark.parametrize(
    ("lifetime", "end"),
    [
        ("30s", "1970-01-01 00:01:30Z"),
        ("5min", "1970-01-01 00:06:00Z"),
        ("5 min", "1970-01-01 00:06:00Z"),
        ("2h", "1970-01-01 02:01:00Z"),
        ("1d", "1970-01-02 00:01:00Z"),
        ("PT5M", "1970-01-01 00:06:00Z"),
        ("P1M", "1970-02-01 00:01:00Z"),
        ("p2m", "1970-03-01 00:01:00Z"),
        ("P1M1DT1M", "1970-02-02 00:02:00Z"),
        ("P4Y", "1974-01-01 00:01:00Z"),
        ("P99999Y", "9999-12-31 23:59:59Z"),
        ("2030-01-31 12:00", "2030-01-31 12:00:00Z"),
    ],
)
def test_a_lifetime_ends_when_people_expect(lifetime: str, end: str) -> None:
    assert moves.end_of(lifetime, 60) == end


@pytest.mark.parametrize("text", ["", "soon", "5", "P", "-5min", "2030-13-01", "PT0S"])
def test_an_invalid_lifetime_is_refused(text: str) -> None:
    with pytest.raises(VerbError):
        moves.end_of(text, 60)


def test_a_lifetime_becomes_a_rule() -> None:
    on = target()
    moves.ban(on, "a", "n2", until="2030-01-01 00:00:00Z")
    assert 'operation="lt" end="2030-01-01 00:00:00Z"' in constraints(on)[0]
    assert moves.clear(on, "a", expired=True) == []
    moves.ban(on, "a", "n3", until="2001-01-01 00:00:00Z")
    assert moves.clear(on, "a", expired=True) == ["cli-ban-a-on-n3"]


def test_maintenance_of_everything_of_a_resource_and_of_a_node() -> None:
    on = target()
    for name in (None, "a", "ci", "n1"):
        assert not maintenance.is_on(on, name)
        maintenance.on(on, name)
        assert maintenance.is_on(on, name)
    assert values(on, "maintenance") == {"a": "true", "c": "true", "n1": "true"}
    for name in (None, "a", "ci", "n1"):
        maintenance.off(on, name)
        with pytest.raises(VerbError) as refused:
            maintenance.off(on, name)
        assert refused.value.code == problems.NOT_SO
    assert values(on, "maintenance") == values(on, "maintenance-mode") == {}


def test_standby_ends_wherever_it_came_from() -> None:
    on = target()
    nodes.standby(on, "n1")
    nodes.standby(on, "n1", "reboot")
    assert len(document(on).xpath("//nvpair[@name='standby']")) == 2  # type: ignore[arg-type]
    nodes.online(on, "n1")
    assert document(on).xpath("//nvpair[@name='standby']") == []


def test_a_node_that_may_still_run_something_is_not_removed() -> None:
    on = target()
    with pytest.raises(VerbError) as refused:
        nodes.remove(on, "n2")
    assert refused.value.code == problems.UNSAFE
    moves.ban(on, "a", "n3")
    assert nodes.remove(on, "n3", constraints=True) == nodes.Removed("n3", ("cli-ban-a-on-n3",))
    assert document(on).xpath("//*[@uname='n3' or @node='n3']") == []


def test_a_remote_node_goes_with_the_resource_that_connects_to_it() -> None:
    """Without the node's state, its resources could start elsewhere while they still run there."""
    state = '<status><node_state id="r1" uname="r1" remote_node="true" in_ccm="true"/>'
    lost = CIB.replace("<status>", state)
    connected = lost.replace("</resources>", f'<primitive id="r1" {AGENT} type="remote"/></resources>')
    with pytest.raises(VerbError) as refused:
        nodes.remove(target(connected), "r1")
    assert refused.value.code == problems.UNSAFE
    assert "crm configure delete" in str(refused.value)
    assert nodes.remove(target(lost), "r1") == nodes.Removed("r1")


def test_a_document_refuses_verbs_that_need_a_cluster() -> None:
    with pytest.raises(ApiError) as refused:
        lifecycle.settle(target())
    assert refused.value.code == errors.UNAVAILABLE


def test_a_remote_node_goes_on_standby_although_it_has_no_entry_yet() -> None:
    on = target(CIB.replace("</resources>", f'<primitive id="r1" {AGENT} type="remote"/></resources>'))
    assert nodes.standby(on, "r1") == "r1"
    assert values(on, "standby") == {"r1": "on"}
    assert document(on).xpath("string(//node[@uname='r1']/@type)") == "remote"
    nodes.online(on, "r1")
    assert values(on, "standby") == {}


@pytest.mark.parametrize(
    ("name", "off", "on"), [("target-role", "Stopped", "Started"), ("is-managed", "false", "true")]
)
@pytest.mark.parametrize(("owner", "member"), [("p", "pi"), ("g", "g1")])
def test_a_value_of_the_template_does_not_prevail_over_a_command(
    name: str, off: str, on: str, owner: str, member: str
) -> None:
    pair = f'<meta_attributes id="bm"><nvpair id="bm-1" name="{name}" value="{off}"/></meta_attributes>'
    text = CIB.replace("<group", f'<template id="base" {AGENT} type="Stateful">{pair}</template><group', 1)
    changed = target(re.sub(rf'(<primitive id="{member}") [^/>]*/>', r'\1 template="base"/>', text))
    lifecycle.set_meta(changed, (owner,), name, on)
    assert values(changed, name)[member] == on
