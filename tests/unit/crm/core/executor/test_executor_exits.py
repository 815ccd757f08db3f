"""The end of a unit or process has the monitor run at once."""

import asyncio
import subprocess
from pathlib import Path

from test_executor_core import STOPPED, World

from agents.runner.exit_watch import ExitWatch
from agents.types import AgentId, OperationResult


def monitored(*intervals_ms: int) -> World:
    world = World()
    for action, interval_ms in (("start", 0), *(("monitor", each) for each in intervals_ms)):
        world.order(action, interval_ms=interval_ms)
        world.done()
    return world


def exits(world: World) -> None:
    world.take(world.executor.on_exit("web", world.now, 100))


def test_one_crash_is_one_failure_of_the_most_frequent_monitor() -> None:
    world = monitored(600_000, 60_000)
    exits(world)
    assert "web|monitor|60000" not in world.timers
    world.done(STOPPED)
    assert [each.interval_ms for each in world.reports if each.failure_entry] == [60_000]
    assert not world.running


def test_a_monitor_that_may_have_missed_the_crash_is_repeated_once() -> None:
    world = monitored(60_000)
    world.fire("web|monitor|60000")
    exits(world)
    world.done()
    assert world.timers["web|monitor|60000"] == world.now
    world.fire("web|monitor|60000")
    world.done()
    assert world.timers["web|monitor|60000"] == world.now + 60_000


def test_a_result_that_lasts_postpones_the_next_monitor_but_not_an_event() -> None:
    world = monitored(1000)
    world.fire("web|monitor|1000")
    world.done(OperationResult(0, lasts_ms=30_000))
    assert world.timers["web|monitor|1000"] == world.now + 30_000
    exits(world)
    exits(world)
    world.done(OperationResult(0, lasts_ms=30_000))
    assert world.timers["web|monitor|1000"] == world.now


def test_nothing_runs_without_a_monitor_or_before_its_start_delay() -> None:
    world = monitored()
    exits(world)
    world.order("monitor", interval_ms=60_000, CRM_meta_start_delay="5000")
    exits(world)
    assert not world.running


def test_the_clusters_own_stop_is_no_crash() -> None:
    world = monitored(60_000)
    world.order("stop")
    exits(world)
    world.done()
    assert not world.running


def test_only_watched_units_and_processes_are_told(tmp_path: Path) -> None:
    async def told() -> list[str]:
        ended: asyncio.Queue[str] = asyncio.Queue()
        watcher = ExitWatch(tmp_path, ended.put_nowait, lambda _: None, tmp_path)
        for name in ("stopped", "shop"):
            watcher.watch(name, AgentId.parse(f"systemd:{name}"))
        watcher.forget("stopped")
        for name in ("foreign", "stopped", "shop"):
            link = tmp_path / f"invocation:{name}.service"
            link.symlink_to("0")
            link.unlink()
        found = [await ended.get()]
        for name in ("damaged", "missing", "job"):
            watcher.watch(name, AgentId.parse("ocf:vigil:Process"))
        process.kill()
        found.append(await ended.get())
        watcher.close()
        return found

    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        (tmp_path / "Process-job.pid").write_text(f"{process.pid} 1\n")
        (tmp_path / "Process-damaged.pid").write_bytes(b"\xff 1")
        assert asyncio.run(asyncio.wait_for(told(), 30)) == ["shop", "job"]
