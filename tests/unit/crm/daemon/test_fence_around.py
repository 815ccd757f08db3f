"""Evidence about a node that a fence device reports as off: its heartbeats, and its block on the quorum disk."""

import asyncio
from types import SimpleNamespace
from typing import Any, cast

import pytest

from crm.daemon.fencing import evidence
from crm.daemon.fencing.evidence import Evidence

DEADTIME_MS = 20


class Messaging:
    """Answers like the messaging daemon. Gives the quorum disk's states in order, and then repeats the last one."""

    def __init__(self, disk: list[dict[str, Any]]) -> None:
        self.disk = disk
        self.asked = 0

    async def query(self, name: str) -> dict[str, Any]:
        if name != "quorum":
            return {"peers": []}
        self.asked += 1
        return {"evidence_detail": self.disk[min(self.asked, len(self.disk)) - 1]}


def block(state: str = "none", life: int = 7, error: str = "") -> dict[str, Any]:
    return {"nodes": {"n2": state}, "lives": {"n2": life}, "error": error}


def seen(monkeypatch: pytest.MonkeyPatch, *disk: dict[str, Any], listen_ms: int = 600_000) -> tuple[str, int]:
    """Return the evidence against the device's report, and the number of reads of the disk."""
    monkeypatch.setattr(evidence, "LISTEN_MS", listen_ms)
    messaging = Messaging(list(disk))
    host = SimpleNamespace(deadtime_ms=DEADTIME_MS, view=None, ask_messaging=messaging.query)
    return asyncio.run(Evidence(cast(Any, host)).still_heard("n2")), messaging.asked


def test_a_node_that_goes_on_writing_to_the_quorum_disk_is_not_off(monkeypatch: pytest.MonkeyPatch) -> None:
    said, _ = seen(monkeypatch, block("master"), listen_ms=0)
    assert "n2 still writes to the quorum disk" in said


def test_a_node_whose_block_stops_changing_is_off(monkeypatch: pytest.MonkeyPatch) -> None:
    assert seen(monkeypatch, block(), block(), block("silent")) == ("", 3)
    assert seen(monkeypatch, block("silent")) == ("", 1), "a node that was already dead needs only one read"


@pytest.mark.parametrize("disk", [{}, block(error="/dev/sdb: Input/output error"), {"connected": True}])
def test_without_a_disk_that_can_be_read_nothing_is_known(
    monkeypatch: pytest.MonkeyPatch, disk: dict[str, Any]
) -> None:
    assert seen(monkeypatch, disk) == ("", 1)


def test_a_node_that_was_reset_and_writes_again_contradicts_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    assert seen(monkeypatch, block(life=7), block(life=8)) == ("", 2)
