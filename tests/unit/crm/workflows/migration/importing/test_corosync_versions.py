"""Defaults and links of corosync.conf that depend on corosync's version."""

from pathlib import Path

import pytest

from crm.workflows.migration.importing import detect, write
from crm.workflows.migration.importing.result import ImportResult

NODES = "nodelist {\n" + "".join(
    f" node {{\n ring0_addr: 10.0.0.{n}\n ring1_addr: 10.1.0.{n}\n nodeid: {n}\n name: n{n}\n }}\n" for n in (1, 2)
)


def imported(folder: Path, text: str) -> ImportResult:
    (folder / "corosync.conf").write_text(text)
    return write.joined(detect.read([folder / "corosync.conf"]))


@pytest.mark.parametrize(
    ("more", "is_encrypted"),
    [("", True), ("quorum {\n provider: corosync_votequorum\n}\n", False)],
    ids=["corosync 1", "corosync 2"],
)
def test_only_corosync_1_encrypts_by_default(tmp_path: Path, more: str, is_encrypted: bool) -> None:
    totem = "totem: {\n version: 2\n interface: {\n  bindnetaddr: 10.0.0.0\n  mcastaddr: 239.1.1.1\n }\n}\n"
    assert ("cluster" in imported(tmp_path, totem + more).settings) is is_encrypted


@pytest.mark.parametrize(("mode", "priorities"), [("passive", [None, 9]), ("active", [None, None])])
def test_the_priority_of_a_link_holds_in_passive_mode(tmp_path: Path, mode: str, priorities: list[int | None]) -> None:
    links = " interface {\n linknumber: 1\n knet_link_priority: 9\n }\n interface {\n linknumber: 99999999\n }\n"
    found = imported(tmp_path, f"totem {{\n version: 2\n link_mode: {mode}\n{links}}}\n{NODES}}}\n")
    assert [link.get("priority") for link in found.links] == priorities
    assert any("interface of link 99999999: left out" in str(note) for note in found.notes)
