"""A service that keeps failing soon after its start is monitored later each time."""

from test_executor_core import OK, World

from agents.types import OcfCode, OperationResult
from crm.core.executor.backoff import CALM_AFTER, LONGEST_MS, SOON_MS
from crm.core.executor.types import BackingOff, Effect

DEAD = OperationResult(OcfCode.NOT_RUNNING)


def restarted(world: World) -> list[Effect]:
    """Stop, start and monitor the resource, as the cluster does in a recovery."""
    for action in ("stop", "start"):
        world.order(action)
        world.done(OK)
    return world.order("monitor", interval_ms=10_000)


def delays(world: World, times: int) -> list[int]:
    """Return the delay before each monitor of a service that is always found dead."""
    found = []
    for _ in range(times):
        effects = restarted(world)
        told = [effect.delay_ms for effect in effects if isinstance(effect, BackingOff)]
        if told:
            assert world.reports[-1].postponed and "failed" in world.reports[-1].text
            assert not world.running, "the monitor is postponed, not running"
            before = world.now
            world.fire("web|monitor|10000")
            assert world.now - before == told[0]
        found.append(sum(told))
        world.done(DEAD)
    return found


def test_the_delay_grows_up_to_a_limit() -> None:
    assert delays(World(), CALM_AFTER + 8) == [0] * CALM_AFTER + [
        *(1_000, 2_000, 4_000, 8_000, 16_000, 32_000, LONGEST_MS, LONGEST_MS)
    ]


def test_repeated_early_failures_are_distinguished_from_a_late_failure() -> None:
    world = World()
    delays(world, 3)
    assert world.reports[-1].text == "it ended soon after its start, 3 times in a row"
    restarted(world)
    world.done(OK)
    world.now += SOON_MS + 1
    world.fire("web|monitor|10000")
    world.done(DEAD)
    assert world.reports[-1].text == ""


def test_the_delay_is_reset_after_the_service_has_stayed_up() -> None:
    world = World()
    delays(world, CALM_AFTER)
    restarted(world)
    world.fire("web|monitor|10000")
    world.done(OK)
    world.now += SOON_MS
    world.fire("web|monitor|10000")
    world.done(OK)
    world.fire("web|monitor|10000")
    world.done(DEAD)
    assert delays(world, 1) == [0]


def test_a_clean_up_resets_the_delay() -> None:
    world = World()
    delays(world, CALM_AFTER + 1)
    world.take(world.executor.forget("web"))
    assert delays(world, 1) == [0]
