"""The zeros of a power cut leave Redis's log, and nothing else does."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from agents.databases.setup import redis, redis_log
from agents.databases.setup.server import Server

COMMAND = b"*3\r\n$3\r\nset\r\n$1\r\nk\r\n$2\r\n\0\0\r\n"
SNAPSHOT = b"REDIS0009\xfa...\xff"


@pytest.mark.parametrize("zeros", [0, 1, 522, 2 * redis_log.BLOCK_BYTES + 1])
@pytest.mark.parametrize(
    "content",
    [
        b"",
        COMMAND,
        COMMAND + COMMAND[:9],
        COMMAND + bytes(99) + COMMAND,
        SNAPSHOT + bytes(8) + COMMAND,
        SNAPSHOT + b"12345678",
    ],
)
def test_only_zeros_at_the_end_go(tmp_path, content, zeros):
    (log := tmp_path / "log").write_bytes(content + bytes(zeros))
    assert (redis_log.trim(log), log.read_bytes()) == (zeros, content)


@pytest.mark.parametrize("checksum", [bytes(8), b"1234567\0"])
def test_the_checksum_of_a_snapshot_stays(tmp_path, checksum):
    (log := tmp_path / "log").write_bytes(SNAPSHOT + checksum)
    assert (redis_log.trim(log), log.read_bytes()) == (0, SNAPSHOT + checksum)


@pytest.mark.parametrize("running", [False, True])
def test_only_the_newest_part_of_a_stopped_server_is_repaired(tmp_path, monkeypatch, running):
    monkeypatch.setattr(redis, "ETC", tmp_path)
    monkeypatch.setattr(redis, "_product", lambda: "redis")
    monkeypatch.setattr(Server, "processes", lambda _: [7] * running)
    (folder := tmp_path / "redis").mkdir()
    (folder / "redis.conf").write_text(f'dir {tmp_path}\nappenddirname "redis"\nappendfilename "a b"\n')
    parts = [folder / f"a b.{name}" for name in ("11.base.rdb", "9.incr.aof", "10.incr.aof")]
    for each in parts:
        each.write_bytes(COMMAND + bytes(5))
    assert bool(redis.repair_log()) != running
    assert [each.read_bytes() == COMMAND for each in parts] == [False, False, not running]


def test_an_agent_can_load_the_repair_without_site_packages():
    root = Path(redis.__file__).parents[3]
    code = f"import sys; sys.path.insert(0, {os.fspath(root)!r}); import agents.databases.setup.redis"
    assert subprocess.run([sys.executable, "-I", "-S", "-c", code], check=False).returncode == 0
