"""The parameters of ocf:vigil:PostgreSQL, the files that it writes, and when it takes a record as stored."""

import json
import re
import sys
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest

from agents.common.formats.replication_record import ReplicationRecord
from agents.common.ipc.errors import ApiError
from agents.databases.postgresql.agent import PostgreSQL
from agents.databases.postgresql.data_folder import DataFolder
from agents.databases.postgresql.settings import LIST, Settings, list_text, slot_of
from agents.keeper import cluster
from agents.keeper.account import Account
from agents.keeper.cluster import Cluster, NotNow, View
from agents.sdk.contract import perform

RECORD = ReplicationRecord("1", 1, 2, "n1", (), True)


@pytest.fixture(autouse=True)
def parameters(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OCF_RESOURCE_INSTANCE", "db:0")
    for name, value in {"pgdata": tmp_path, "first_primary": "n1", "password": "x", "clients": "192.0.2.9/24"}.items():
        monkeypatch.setenv(f"OCF_RESKEY_{name}", str(value))


@pytest.mark.parametrize(
    "word",
    [
        "delayed=n3",
        "settings=jit",
        "http_address=x",
        "pgdata=db",
        "password=",
        "password=a\nb",
        "clients=all trust",
        "addresses=n1",
        "replication_user=a'b",
    ],
)
def test_a_wrong_parameter_is_named(
    word: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    assert perform(PostgreSQL, "validate-all") == 0
    name, value = word.split("=")
    monkeypatch.setenv(f"OCF_RESKEY_{name}", value)
    assert perform(PostgreSQL, "validate-all") == 6
    assert re.search(f"{name} is .*expected", capsys.readouterr().err)


def test_the_manual_has_every_parameter() -> None:
    page = (Path(__file__).parents[5] / "docs/agents/postgresql.md").read_text()
    assert [each.name for each in PostgreSQL.parameters() if f"`{each.name}`" not in page] == []


def test_other_settings_stay_and_a_foreign_list_guarantees_nobody(tmp_path: Path) -> None:
    file, settings = tmp_path / "postgresql.auto.conf", Settings(PostgreSQL())
    file.write_text(f"""work_mem = '8MB'\n{LIST} = 'FIRST 1 ("n2", "n-3")'\n""")
    assert not {"n2", "n-3"} & set(settings.waited().names)
    assert settings.change({LIST: list_text(("n2", "n-3"))})
    assert not settings.change({LIST: list_text(("n2", "n-3"))})
    assert settings.waited() == (("n2", "n-3"), 0)
    settings.wait_for(("n2", "n3"), 1)
    assert (settings.value(LIST), settings.waited()) == ('ANY 1 ("n2", "n3")', (("n2", "n3"), 1))
    assert file.read_text().startswith("work_mem = '8MB'\n")


def test_the_rules_of_the_administrator_stay_between_nodes_and_clients(tmp_path: Path) -> None:
    hba, settings = tmp_path / "pg_hba.conf", Settings(PostgreSQL())
    hba.write_text("host all bob 192.0.2.7/32 reject\n")
    settings.admit(hba, ["192.0.2.1", "192.0.2.2"])
    settings.admit(hba, ["2001:db8::1"])
    assert [line.split()[3] for line in hba.read_text().splitlines()] == [
        "2001:db8::1/128",
        "192.0.2.7/32",
        "192.0.2.0/24",
    ]


def test_similar_nodes_get_different_valid_slots() -> None:
    slots = {slot_of(node) for node in ("db-1", "db.1", "db_1", "DB_1", "x" * 70, "x" * 71)}
    assert len(slots) == 6
    assert all(re.fullmatch("[a-z0-9_]{1,63}", each) for each in slots)


def test_replication_uses_the_first_network_of_all_nodes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    hosts = {"n1": ["/dev/ttyS0", "198.51.100.1", "192.0.2.1"], "n2": ["/dev/ttyS0", "-", "n2.example"]}
    nodes = [{"name": name, "endpoints": [{"host": host} for host in each]} for name, each in hosts.items()]
    (tmp_path / "resolved.json").write_text(json.dumps({"nodes": nodes, "hosts": {"n2.example": "192.0.2.2"}}))
    monkeypatch.setenv("VIGIL_RUN_DIR", str(tmp_path))
    assert Cluster(PostgreSQL()).addresses() == {"n1": "192.0.2.1", "n2": "192.0.2.2"}
    monkeypatch.setenv("OCF_RESKEY_addresses", "n2=192.0.2.9")
    assert Cluster(PostgreSQL()).addresses()["n2"] == "192.0.2.9"


@pytest.mark.parametrize(("old", "new", "stays"), [(4, 2, False), (4, 0, False), (4, 4, True), (2, 3, True)])
def test_a_half_received_segment_does_not_hide_the_older_one(tmp_path: Path, old: int, new: int, stays: bool) -> None:
    wal, size = tmp_path / "pg_wal", 1 << 20
    wal.mkdir()
    (wal / "00000002.history").write_text("1\t0/106100\tthe fork is on the fourth page\n")
    for timeline, count in ((1, old), (2, new)):
        pages = (bytes(8) + (size + page * 8192).to_bytes(8, sys.byteorder) + bytes(8176) for page in range(count))
        (wal / f"{timeline:08X}{1:016X}").write_bytes(b"".join(pages).ljust(size, b"\0"))
    DataFolder(PostgreSQL(), Account("root")).forget_unfinished_segment()
    assert (wal / f"{1:08X}{1:016X}").exists()
    assert (wal / f"{2:08X}{1:016X}").exists() is stays


class LastOfPair:
    """The API of a node whose partner is absent. `fault` says what goes wrong."""

    def __init__(self, fault: str) -> None:
        self.fault, self.stored = fault, ""

    def call(self, method: str, **given: Any) -> Any:
        if method == "membership":
            nodes = [{"id": "1", "name": "n1"}, {"id": "2", "name": "n2"}]
            view = "2.1" if self.stored and self.fault == "new view" else "1.1"
            return {"nodes": nodes, "group": ["n1"], "view": view, "quorate": self.fault != "no quorum"}
        if method == "cib.apply":
            assert given["if_version"] == "0.5.0"
            self.stored = "" if self.fault == "overwritten" else given["xml"]
            if self.fault == "unsaved":
                raise ApiError("unsaved", "a member cannot write", (), {"members": [], "quorum_lost": False})
            return {"items": []}
        off = "" if self.fault == "not fenced" else '<node_state uname="n2"/>'
        return {"xml": f"<answer>{off if 'xpath' in given else self.stored}</answer>", "version": "0.6.0"}


@pytest.mark.parametrize("fault", ["not fenced", "no quorum", "unsaved", "new view", "overwritten"])
def test_a_record_that_may_be_lost_does_not_count_as_stored(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    api, view = LastOfPair(""), View(("n1", "n2"), frozenset({"n1"}), None, "0.5.0", {}, {})
    monkeypatch.setattr(cluster, "Client", lambda **_: api)
    Cluster(PostgreSQL()).store(RECORD, view)
    api = LastOfPair(fault)
    with pytest.raises(NotNow):
        Cluster(PostgreSQL()).store(RECORD, view)


@pytest.mark.parametrize(
    ("full", "lost", "counts"),
    [("quorum1", False, True), ("n1 n2", False, True), ("n2 quorum1", False, False), ("n2", True, False)],
)
def test_a_full_disk_holds_up_the_record_only_on_a_majority(
    full: str, lost: bool, counts: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    nodes = ("n1", "n2", "quorum1")
    error = ApiError("unsaved", "n2 quorum1 has lost its quorum", (), {"members": full.split(), "quorum_lost": lost})

    class Three(LastOfPair):
        def call(self, method: str, **given: Any) -> Any:
            answer = super().call(method, **given)
            if method == "cib.apply":
                raise ApiError.from_json(error.to_json())
            if method == "membership":
                answer |= {"nodes": [{"id": str(at), "name": name} for at, name in enumerate(nodes)], "group": nodes}
            return answer

    monkeypatch.setenv("OCF_RESKEY_CRM_meta_on_node", "n1")
    monkeypatch.setattr(cluster, "Client", lambda **_: Three(""))
    with nullcontext() if counts else pytest.raises(NotNow):
        Cluster(PostgreSQL()).store(RECORD, View(nodes, frozenset(nodes), None, "0.5.0", {}, {}))
