"""Queries on copied event logs give the same answers as the nodes. Only the records to be shown stay in memory."""

import json
import tracemalloc
from pathlib import Path
from typing import Any

import pytest

from crm.core.events import files


def record(number: int, node: str = "n1", **fields: Any) -> dict[str, Any]:
    return {"event": "action_result", "node": node, "time_ms": number, "order": number, "cause": f"c{number}", **fields}


def write(path: Path, *records: dict[str, Any], tail: str = "") -> str:
    path.write_text("".join(json.dumps(each) + "\n" for each in records) + tail)
    return str(path)


def asked(**params: Any) -> dict[str, Any]:
    return {"limit": 50, "nodes": [], "cause": None, **params}


def test_the_last_records_of_all_files_come_in_their_order(tmp_path: Path) -> None:
    one = write(tmp_path / "1", *(record(number) for number in range(0, 100, 2)))
    two = write(tmp_path / "2", *(record(number, "n2") for number in range(1, 100, 2)), tail='{"event": "cut o')
    found = files.query([one, two], asked(limit=5))
    assert [each["order"] for each in found] == [95, 96, 97, 98, 99]
    assert {each["node"] for each in files.query([one, two], asked(nodes=["n2"]))} == {"n2"}


def test_a_cause_is_followed_through_files_whatever_their_order(tmp_path: Path) -> None:
    late = write(tmp_path / "late", record(3, after=["c2"]), record(9))
    early = write(tmp_path / "early", record(1), record(2, after=["c1"]))
    assert [each["order"] for each in files.query([late, early], asked(cause="c1"))] == [1, 2, 3]


def test_memory_does_not_grow_with_the_file(tmp_path: Path) -> None:
    path = write(tmp_path / "long", *(record(number, text="x" * 200) for number in range(20_000)))
    tracemalloc.start()
    try:
        assert len(files.query([path], asked())) == 50
        assert tracemalloc.get_traced_memory()[1] < Path(path).stat().st_size / 4
    finally:
        tracemalloc.stop()


def test_a_file_that_cannot_be_read_is_named(tmp_path: Path) -> None:
    with pytest.raises(OSError, match="missing"):
        files.query([str(tmp_path / "missing")], asked())
