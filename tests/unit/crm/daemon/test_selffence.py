"""The conditions under which a node may assume that another one has reset itself by its watchdog."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest
from lxml import etree

from agents.common.ipc.errors import ApiError
from crm.daemon.base.peers import Peers
from crm.daemon.base.tasks import Tasks
from crm.daemon.fencing.host import FencingHost
from crm.daemon.fencing.watchdogs import SelfFencing
from messaging.types import Member, View, ViewId

NEEDED_MS = 3700


def cib(timeout: str) -> etree._Element:
    pair = f'<nvpair id="p" name="fencing-watchdog-timeout" value="{timeout}"/>'
    return etree.fromstring(
        "<cib><configuration><crm_config><cluster_property_set "
        f'id="s">{pair}</cluster_property_set></crm_config></configuration></cib>'
    )


def view(*names: str, group: tuple[str, ...] | None = None) -> View:
    members = tuple(Member(int(name[1:]), name, 1) for name in names)
    inside = frozenset(int(name[1:]) for name in (names if group is None else group))
    return View(ViewId(1, 1), members, inside, True, "")


class World:
    """The node n1 and its surroundings. `told` lists the peers that were ordered to stop feeding their watchdogs."""

    def __init__(self, timeout: str = "-1", *, watched: bool = True, refuses: bool = False) -> None:
        self.told: list[Any] = []
        self.refuses = refuses
        self.answer = {"own": {"presumed_ms": NEEDED_MS}, "peers": {"n2": NEEDED_MS if watched else 0}}
        self.host = SimpleNamespace(
            name="n1", state_dir=Path("/nonexistent"), view=view("n1"), ask_messaging=self.query
        )
        peers = SimpleNamespace(handler=lambda *_: None, call=self.call)
        self.fencing = SelfFencing(cast(FencingHost, self.host), cast(Peers, peers), Tasks(print))
        self.fencing.document = cib(timeout)

    async def query(self, name: str, **parameters: Any) -> dict[str, Any]:
        if name == "watchdog.starve":
            self.told.append("n1")
        return self.answer

    async def call(self, node: int, name: str, _: dict[str, Any]) -> dict[str, Any]:
        if self.refuses:
            raise ApiError("failed", "this node has no watchdog")
        self.told.append((node, name))
        return {}

    def ask(self, target: str = "n2") -> tuple[int, str]:
        return asyncio.run(self.fencing.ask(target, "test"))


@pytest.mark.parametrize(
    ("timeout", "wait_ms", "why"),
    [
        ("-1", NEEDED_MS, ""),
        ("10s", 10_000, ""),
        ("0", 0, ""),
        ("3s", 0, "fencing-watchdog-timeout is 3000 ms, and 3700 ms may be needed"),
    ],
)
def test_the_time_is_the_derived_one_or_the_administrators_longer_one(timeout: str, wait_ms: int, why: str) -> None:
    assert World(timeout).ask() == (wait_ms, why)


def test_nothing_is_assumed_of_a_node_without_a_watchdog() -> None:
    assert World(watched=False).ask() == (0, "n2 did not say that a watchdog resets it")


def test_a_reachable_target_must_agree_first() -> None:
    world = World()
    world.host.view = view("n1", "n2")
    assert world.ask() == (NEEDED_MS, "")
    assert world.told == [(2, "fence_starve")]
    world.refuses = True
    assert world.ask() == (0, "this node has no watchdog")
    assert World().ask("n1")[0] == NEEDED_MS


def test_a_target_that_is_heard_again_cancels_the_wait_unless_it_was_ordered_to_reset() -> None:
    lost = World()
    lost.ask()
    assert lost.fencing.on_view(view("n1")) == []
    assert lost.fencing.on_view(view("n1", "n2", group=("n1",))) == ["n2"]
    assert lost.fencing.on_view(view("n1", "n2")) == [], "it is reported only once"
    told = World()
    told.host.view = view("n1", "n2")
    told.ask()
    assert told.fencing.on_view(view("n1", "n2")) == []


def test_a_target_without_crm_may_stay_a_member_but_any_return_cancels_the_wait() -> None:
    for returns in (view("n1", "n2"), view("n1")):
        world = World()
        world.host.view = view("n1", "n2", group=("n1",))
        world.ask()
        assert world.told == []
        assert world.fencing.on_view(view("n1", "n2", group=("n1",))) == []
        void = world.fencing.on_view(returns) + world.fencing.on_view(view("n1", "n2", group=("n1",)))
        assert void == ["n2"]


@pytest.mark.parametrize(
    ("timeout", "own", "said"),
    [
        ("0", {}, ""),
        ("-1", {"presumed_ms": NEEDED_MS}, ""),
        ("-1", {}, "has no watchdog"),
        ("-1", {"presumed_ms": 0}, "need a third vote"),
        ("3s", {"presumed_ms": NEEDED_MS}, "3000 ms, and 3700 ms may be needed"),
    ],
)
def test_obstacles_to_self_fencing_are_reported_in_advance(timeout: str, own: dict[str, int], said: str) -> None:
    problem = World(timeout).fencing.problem({"own": own})
    assert said in problem and bool(said) == bool(problem)
