"""A full disk is named as the cause of a failure, whatever the agent reports."""

import asyncio
from collections.abc import Mapping
from pathlib import Path

import pytest

from agents.runner import core
from agents.runner.diagnosis import hints
from agents.runner.diagnosis.full_disk import full_disk, judge
from agents.runner.diagnosis.hints import Failure
from agents.runner.paths import AgentPaths
from agents.types import AgentId, Operation

HEAD = "     Avail  1K-blocks     IFree    Inodes Type     Mounted on\n"


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("346 148480 9000 10000 ext4 /srv/db", "the disk of /srv/db is full (346 KB free)"),
        ("0 148480 9000 10000 xfs /srv/my data", "the disk of /srv/my data is full (0 KB free)"),
        ("50000 148480 0 10000 ext4 /srv/db", "the disk of /srv/db is full (it can take no more files)"),
        ("50000 148480 0 0 btrfs /srv/db", ""),
        ("0 65536 0 900 squashfs /snap/core", ""),
        ("4000 8192 900 1000 tmpfs /run", ""),
        ("0 0 0 0 proc /proc", ""),
        ("- - - - nfs4 /home", ""),
    ],
)
def test_the_listing_of_df_is_judged(line: str, said: str) -> None:
    assert judge(f"{HEAD}500000 900000 5 9 ext4 /\n{line}\n") == said


def test_folders_of_parameters_are_looked_at() -> None:
    found = asyncio.run(full_disk({"pgdata": "/proc/self", "device": "/dev/null", "config": "/does/not/exist"}))
    assert "/proc" not in found


def test_a_failure_begins_with_the_full_disk(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    async def full(parameters: Mapping[str, str]) -> str:
        return f"the disk of {parameters['pgdata']} is full (346 KB free)"

    monkeypatch.setattr(core, "full_disk", full)
    script = tmp_path / "test" / "db"
    script.parent.mkdir()
    script.write_text("#!/bin/sh\n[ $1 = stop ] && exit 0\necho 'ocf-exit-reason:connection error' >&2\nexit 1\n")
    script.chmod(0o755)
    paths = AgentPaths(ocf_search=(tmp_path,), rsctmp=tmp_path / "rsctmp", run_dir=tmp_path)

    def reason_of(action: str) -> str:
        operation = Operation(AgentId.parse("ocf:test:db"), action, "db", {"pgdata": "/srv/db"})
        return asyncio.run(core.run(operation, paths)).exit_reason

    assert reason_of("start") == "the disk of /srv/db is full (346 KB free); connection error"
    assert reason_of("stop") == ""

    async def dead(parameters: Mapping[str, str]) -> str:
        await asyncio.Event().wait()
        return "never"

    monkeypatch.setattr(core, "full_disk", dead)
    monkeypatch.setattr(core, "SEARCH_S", 0.01)
    assert reason_of("start") == "connection error"


def test_the_repair_names_the_disk() -> None:
    reason = "the disk of /srv/db is full (346 KB free); connection error: no space left on device"
    said = hints.hint(Failure("ocf", "pgsql", "start", reason=reason, resource="db"))
    assert said.startswith("make room on /srv/db (")
    assert said.endswith("then: crm resource cleanup db")
