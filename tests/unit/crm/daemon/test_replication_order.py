"""The order of the CIB's writes to disk."""

import asyncio
import threading
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from crm.cib import xml
from crm.cib.replication.replica import Effect, KeepAside, Persist
from crm.cib.xml import Version
from crm.daemon.cib.replication import Replication


class Listener:
    """Stands in for the replica, and returns no effects."""

    def __init__(self) -> None:
        self.persisted = asyncio.Event()

    def on_persisted(self, ticket: int) -> list[Effect]:
        self.persisted.set()
        return []

    def flush(self) -> list[Effect]:
        return []


def test_a_document_is_written_only_after_the_displaced_one_is_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def run() -> None:
        host = Mock()
        replication = Replication(1, "s", tmp_path, "c", host)
        written = threading.Event()
        order: list[str] = []
        keep_aside, save = replication.store.keep_aside, replication.store.save

        def slow_disk(name: str, document: bytes, why: str) -> Path:
            written.wait(0.2)  # long enough for a write that does not wait for this one
            path = keep_aside(name, document, why)
            order.append("aside")
            return path

        def note_save(document: bytes, version: Version, digest: str, lineage: str = "") -> None:
            save(document, version, digest, lineage)
            order.append("saved")
            written.set()

        monkeypatch.setattr(replication.store, "keep_aside", slow_disk)
        monkeypatch.setattr(replication.store, "save", note_save)
        monkeypatch.setattr(replication, "replica", Listener())
        document = xml.empty("c")
        replication.perform(
            [
                KeepAside("theirs.xml", b"<cib/>", "test"),
                Persist(1, xml.to_bytes(document), xml.version(document), xml.digest(document), ""),
            ]
        )
        await replication.close()
        assert order == ["aside", "saved"]
        kept = {"file": str(tmp_path / "cib" / "aside" / "theirs.xml"), "text": "test"}
        host.record.assert_called_once_with("kept_aside", kept)

    asyncio.run(run())


def test_the_displaced_document_is_kept_first_even_if_the_disk_fails_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def run() -> None:
        host = Mock()
        replication = Replication(1, "s", tmp_path, "c", host)
        order: list[str] = []
        keep_aside, save = replication.store.keep_aside, replication.store.save
        host.withdraw = lambda reason: order.append("withdrawn")

        def full_disk(name: str, document: bytes, why: str) -> Path:
            if "refused" not in order:
                order.append("refused")
                raise OSError(28, "No space left on device")
            order.append("aside")
            return keep_aside(name, document, why)

        def note_save(*arguments: Any) -> None:
            save(*arguments)
            order.append("saved")

        monkeypatch.setattr("crm.daemon.cib.replication.DISK_RETRY_S", 0.01)
        monkeypatch.setattr(replication.store, "keep_aside", full_disk)
        monkeypatch.setattr(replication.store, "save", note_save)
        listener = Listener()
        monkeypatch.setattr(replication, "replica", listener)
        document = xml.empty("c")
        persist = Persist(1, xml.to_bytes(document), xml.version(document), xml.digest(document), "")
        replication.perform([KeepAside("theirs.xml", b"<cib/>", "test"), persist])
        async with asyncio.timeout(60):
            await listener.persisted.wait()
        assert replication.writable.is_set()
        assert order == ["refused", "withdrawn", "aside", "saved"]

    asyncio.run(run())


def test_a_node_with_only_damaged_copies_differs_from_a_fresh_node(
    tmp_path: Path,
) -> None:
    assert not Replication(1, "s", tmp_path, "c", Mock()).lost
    (tmp_path / "cib" / "cib.xml").write_bytes(b"<cib")
    damaged = Replication(1, "s", tmp_path, "c", Mock())
    assert damaged.lost
    assert any(item.code == "cib-lost" for item in damaged.reports)
    assert Replication(1, "s", tmp_path, "c", Mock()).lost, "also after a restart"
