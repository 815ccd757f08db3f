"""No decision lets more instances be promoted than `promoted-max`, not even for a moment."""

import pytest
from history_cib import dummy, entry, history, state, text
from planned import Planned
from policy_cib import clone, group

from crm.policy.explain import explain_text

PROMOTABLE = {"promotable": "true"}
MEMBERS = ("a", "b", "c")
ENTRIES: dict[str, tuple[str, ...]] = {"P": (entry("promote"),), "U": (entry("start"),), "-": (entry("monitor", 7),)}
"""The history of a member that is promoted, unpromoted or stopped."""
FAILED = entry("demote", 1, name="last_failure_0", call=5)
ENTRIES |= {
    "F": (FAILED,),
    "T": (entry("demote", 1, status=2, call=5),),
    "M": (FAILED, entry("monitor", 8, every=10, expected=8, call=6)),
    "d": (FAILED, entry("demote", call=6)),
    "m": (FAILED, entry("monitor", every=10, call=6)),
    "s": (FAILED, entry("stop", call=6)),
    "g": (entry("demote", 7, call=5),),
}
"""Failed demotions. Capital letters: the member may still be promoted. Small letters: a result says that it is not."""


def instance(roles: str, score: int) -> str:
    """Return the state of a node. `roles` has a letter of `ENTRIES` for each member."""
    histories = [history(name, *ENTRIES[role], agent="Stateful") for name, role in zip(MEMBERS, roles, strict=True)]
    return state(*histories, transient={f"master-{name}": str(score) for name in MEMBERS})


def planned(roles: str, *, unmanaged: str = "", maintenance: bool = False, promoted_max: int = 1) -> Planned:
    """Return the DC's plan for a cloned group that has these roles on n1. The better candidate is on n2."""
    meta = {name: {"is-managed": "false"} if name in unmanaged else {} for name in MEMBERS}
    members = [dummy(name, agent="Stateful", meta=meta[name]) for name in MEMBERS]
    resources = [clone("C", group("G", *members), PROMOTABLE | {"promoted-max": str(promoted_max)})]
    cib = text(resources, [instance(roles, 5), instance("UUU", 100)])
    if maintenance:
        pair = '<instance_attributes id="m"><nvpair id="m1" name="maintenance" value="true"/></instance_attributes>'
        cib = cib.replace("</node>", f"{pair}</node>", 1)
        assert pair in cib
    return Planned(cib)


def named(plan: Planned, task: str) -> list[str]:
    return [name for name in plan.real if name.startswith(f"{task} ")]


@pytest.mark.parametrize("roles", ["PPP", "PPU", "P--", "FUU", "UUF", "T--", "M--", "sFd"])
def test_a_promoted_group_on_a_node_in_maintenance_gets_no_rival(roles: str) -> None:
    assert named(planned(roles, maintenance=True), "promote") == []


def test_a_promoted_group_in_maintenance_takes_only_one_of_two_places() -> None:
    assert len(named(planned("PPP", maintenance=True, promoted_max=2), "promote")) == len(MEMBERS)


@pytest.mark.parametrize("roles", ["UUU", "dUU", "mUU", "s--", "g--"])
def test_an_unpromoted_group_in_maintenance_takes_no_place(roles: str) -> None:
    assert len(named(planned(roles, maintenance=True), "promote")) == len(MEMBERS)


def test_an_unmanaged_member_whose_demotion_has_failed_gets_no_rival() -> None:
    assert not [name for name in named(planned("UUF", unmanaged="c"), "promote") if name.endswith("n2")]


@pytest.mark.parametrize("status", [0, 2, 4], ids=["error", "timeout", "killed"])
@pytest.mark.parametrize("rc", [1, 9], ids=["demoted", "promoted"])
def test_a_failed_stop_says_whether_another_instance_may_be_promoted(rc: int, status: int) -> None:
    stuck = state(history("a", entry("stop", rc, status=status), agent="Stateful"), transient={"master-a": "5"})
    other = state(history("a", entry("start"), agent="Stateful"), transient={"master-a": "100"})
    plan = Planned(text([clone("C", dummy("a", agent="Stateful"), PROMOTABLE)], [stuck, other]))
    assert named(plan, "promote") == ([] if rc == 9 else ["promote a:1 on n2"])
    assert not named(plan, "demote")


def test_why_names_the_failed_demotion() -> None:
    plan = planned("UUF", maintenance=True)
    assert "not promoted: c:0 may still be promoted" in explain_text(plan.cib, "C", None, plan.now)


def test_a_promotion_waits_for_the_stop_of_a_member_whose_demotion_has_failed() -> None:
    plan = planned("UUF")
    stop = next(name for name in named(plan, "stop") if name.startswith("stop c"))
    assert len(named(plan, "promote")) == len(MEMBERS)
    assert all(plan.before(stop, promotion) for promotion in named(plan, "promote"))


@pytest.mark.parametrize("member", MEMBERS)
def test_a_promoted_group_with_an_unmanaged_member_gets_no_rival(member: str) -> None:
    assert not [name for name in named(planned("PPP", unmanaged=member), "promote") if name.endswith("n2")]


@pytest.mark.parametrize("roles", ["PPP", "PPU", "PUU", "PP-", "P--", "PUP", "UPU"])
def test_a_promotion_waits_for_every_demotion_in_the_other_group(roles: str) -> None:
    plan = planned(roles)
    demotions, promotions = named(plan, "demote"), named(plan, "promote")
    assert len(demotions) == roles.count("P")
    assert len(promotions) == len(MEMBERS)
    assert all(plan.before(demotion, promotion) for demotion in demotions for promotion in promotions)


def test_members_are_demoted_in_reverse_order_across_an_unpromoted_one() -> None:
    plan = planned("PUP")
    first, last = named(plan, "demote")
    assert plan.before(last, first)
