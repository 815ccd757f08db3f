"""A disk that does not answer stops neither the heartbeats nor the log. The newest state reaches it afterwards."""

import asyncio
import json
import logging
import threading
from pathlib import Path

import pytest

from agents.common.process import log_file
from agents.common.process.disk_thread import DiskThread, result_of
from messaging.daemon import state_writer
from messaging.daemon.persist import STATE_FILE, StateStore
from messaging.daemon.state_writer import StateWriter
from messaging.effects import Durable

LIMIT_MS = 60_000


class Node:
    """A writer on real files. `hang` blocks its thread until `answers` is set, and `told` has what the core learns."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder / "state"
        self.run = folder / "run"
        store = StateStore(self.folder, self.run)
        store.begin()
        self.thread = DiskThread("test", realtime=False)
        self.told: list[int | None] = []
        self.writer = StateWriter(
            store, self.folder, self.thread, lambda stored: self.told.append(stored and stored.sequence_ceiling)
        )
        self.answers = threading.Event()

    def hang(self) -> None:
        began = threading.Event()
        self.thread.call(lambda: (began.set(), self.answers.wait()))
        began.wait()

    async def recover(self) -> None:
        self.answers.set()
        await result_of(self.thread.call(lambda: None))

    def ceiling(self) -> int:
        return int(json.loads((self.folder / STATE_FILE).read_text())["sequence_ceiling"])


def test_a_disk_that_answers_has_the_state_before_the_node_goes_on(tmp_path: Path) -> None:
    node = Node(tmp_path)
    node.writer.save(Durable(1000, False), LIMIT_MS)
    assert (node.ceiling(), node.told) == (1000, [])


def test_writes_count_as_failed_until_the_newest_one_has_ended(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario() -> None:
        node = Node(tmp_path)
        node.hang()
        node.writer.save(Durable(1000, False), 1)
        node.writer.save(Durable(2000, True), 10 * LIMIT_MS)  # nobody waits for a disk that is known to hang
        node.writer.retry()
        assert (node.ceiling(), node.told) == (0, [0, 0])
        assert json.loads((node.run / "messaging-boot.json").read_text())["seen_all"]
        monkeypatch.setattr(state_writer, "HANGS_MS", 0)
        assert "does not answer" in "".join(node.writer.trouble())
        monkeypatch.undo()
        await node.recover()
        assert (node.ceiling(), node.told) == (2000, [0, 0, None])
        assert not list(node.writer.trouble())

    asyncio.run(scenario())


def test_a_late_write_that_fails_is_repeated(tmp_path: Path) -> None:
    async def scenario() -> None:
        node = Node(tmp_path)
        obstacle = node.folder / f".{STATE_FILE}.new"
        obstacle.unlink(missing_ok=True)
        obstacle.mkdir()
        node.hang()
        node.writer.save(Durable(1000, False), 1)
        await node.recover()
        assert None not in node.told
        obstacle.rmdir()
        node.writer.retry()
        await node.recover()
        assert (node.ceiling(), node.told[-1]) == (1000, None)

    asyncio.run(scenario())


def test_a_node_that_ends_waits_for_its_newest_state(tmp_path: Path) -> None:
    async def scenario() -> None:
        node = Node(tmp_path)
        node.hang()
        node.writer.save(Durable(1000, False), 1)
        node.answers.set()
        node.thread.end(None)
        assert node.ceiling() == 1000

    asyncio.run(scenario())


def test_log_lines_wait_in_order_and_those_beyond_the_limit_are_counted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    thread, began, answers = DiskThread("test", realtime=False), threading.Event(), threading.Event()
    monkeypatch.setattr(log_file, "DiskThread", lambda *_, **__: thread)
    monkeypatch.setattr(log_file, "MAX_WAITING_LINES", 3)
    handler = log_file.LogFile(tmp_path / "log", realtime=False)
    thread.call(lambda: (began.set(), answers.wait()))
    began.wait()
    for number in range(5):
        handler.handle(logging.makeLogRecord({"msg": f"line {number}"}))
    answers.set()
    thread.call(lambda: None).result()
    handler.handle(logging.makeLogRecord({"msg": "back"}))
    thread.call(lambda: None).result()
    handler.close()
    missing = "2 lines are missing here, because the disk did not answer"
    assert (tmp_path / "log").read_text().splitlines() == ["line 0", "line 1", "line 2", missing, "back"]
