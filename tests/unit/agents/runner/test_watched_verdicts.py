"""The daemon repeats the monitor of a keeper only for a reason, as long as it would hear of one."""

import asyncio
import subprocess
import sys

from agents.common.formats import monitor_result
from agents.common.formats.monitor_result import MonitorResult
from agents.runner.exit_watch import ExitWatch
from agents.runner.input_watch import InputWatch
from agents.types import AgentId

AGENT = AgentId("ocf", "vigil", "PostgreSQL")


def test_a_new_verdict_and_news_are_told_for_their_resource_only(tmp_path):
    async def scene():
        told = asyncio.Queue()
        watch = InputWatch(tmp_path, told.put_nowait)
        for resource in ("db", "other", "stopped"):
            watch.watch(resource, AGENT, {})
        watch.forget("stopped")
        for resource in ("stopped", "db"):
            monitor_result.write(tmp_path / f"PostgreSQL-{resource}.verdict", MonitorResult(1, "it has ended"), 40)
        found = [await told.get()]
        (tmp_path / "PostgreSQL-other.news").write_text("a line")
        found.append(await told.get())
        watch.close()
        return found, told.empty()

    assert asyncio.run(scene()) == (["db", "other"], True)


def test_a_folder_that_cannot_be_watched_is_known_as_such(tmp_path):
    async def scene():
        watch = InputWatch(tmp_path / "folder", print)
        watch.watch("db", AGENT, {})
        before = watch.has_files("db")
        (tmp_path / "folder").mkdir()
        watch.watch("db", AGENT, {})
        after = watch.has_files("db")
        watch.close()
        return before, after

    assert asyncio.run(scene()) == (False, True)


def test_a_keeper_that_has_ended_is_not_watched_although_its_zombie_has_a_good_verdict(tmp_path):
    async def scene(keeper):
        told = asyncio.Queue()
        watch = ExitWatch(tmp_path, told.put_nowait, print)
        watch.watch("db", AGENT)
        alive = watch.has_process("db")
        keeper.stdin.close()
        await told.get()
        watch.watch("db", AGENT)
        return alive, watch.has_process("db")

    with subprocess.Popen([sys.executable, "-c", "open(0).read()"], stdin=subprocess.PIPE) as keeper:
        (tmp_path / "PostgreSQL-db.pid").write_text(f"{keeper.pid} 1\n")
        assert asyncio.run(scene(keeper)) == (True, False)
