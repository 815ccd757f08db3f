"""Commands for all nodes use the right addresses, and never give a node the identity of another."""

import os
import subprocess
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from crm import config as vigil_toml
from crm.config.model import ABSENT, Endpoint
from crm.shell.cluster import all_nodes
from crm.shell.commandline import tree
from crm.shell.shell import Shell


def test_the_vigil_toml_of_one_node_is_not_copied_to_others(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    copied: list[bytes] = []

    def on_host(host: object, command: str, data: bytes) -> subprocess.CompletedProcess[bytes]:
        copied.append(data)
        return subprocess.CompletedProcess(command, 0, b"", b"")

    monkeypatch.setattr(all_nodes, "on_host", on_host)
    monkeypatch.setattr(all_nodes, "hosts", lambda *_, **__: [SimpleNamespace(node="b", name_store=str)])
    file = tmp_path / "vigil.toml"
    file.write_text(
        vigil_toml.render(vigil_toml.example("c", [("a", ["10.0.0.1"]), ("b", ["10.0.0.2"])], this_node="a"))
    )
    words = ["cluster", "copy", str(file), "--config", str(file)]
    assert tree.run(words, Shell()) == 1
    assert "cluster reload" in capsys.readouterr().err
    file.write_text(file.read_text().replace('name = "a"  # which', "# which"))
    assert tree.run(words, Shell()) == 0
    assert copied == [file.read_bytes()], "without a name all nodes can have the same file"


def test_a_copy_has_the_rights_of_the_file_and_of_its_folder(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    here, there = tmp_path / "on a/shop.conf", tmp_path / "on b/shop.conf"

    def on_host(host: object, command: str, data: bytes | None) -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(["sh", "-c", command.replace("/on a", "/on b")], input=data, capture_output=True)

    monkeypatch.setattr(all_nodes, "on_host", on_host)
    monkeypatch.setattr(all_nodes, "hosts", lambda *_, **__: [SimpleNamespace(node="b", name_store=str)])
    here.parent.mkdir(0o750)
    here.write_text("port=1")
    if os.geteuid() == 0:
        os.chown(here, 54321, 1)
    assert [tree.run(["cluster", verb, str(here)], Shell()) for verb in ("copy", "diff")] == [0, 0]
    assert (there.stat().st_uid, there.stat().st_gid) == (here.stat().st_uid, here.stat().st_gid)
    assert there.parent.stat().st_mode == here.parent.stat().st_mode
    there.chmod(0o400)
    assert tree.run(["cluster", "diff", str(here)], Shell()) == 1
    assert "400 on b" in capsys.readouterr().out


def test_a_node_is_reached_over_its_first_network() -> None:
    made = vigil_toml.example("c", [("a", ["10.0.0.1"])], this_node="a")
    line = replace(made.links[0], mode="serial")
    node = replace(
        made.nodes[0], endpoints=(Endpoint("/dev/ttyS0", 0), Endpoint(ABSENT, 0), Endpoint("10.0.1.1", 5410))
    )
    wired = replace(made, links=(line, *made.links, *made.links), nodes=(node,))
    assert wired.reachable_at(node) == "10.0.1.1"
    assert made.reachable_at(made.nodes[0]) == "10.0.0.1"


@pytest.mark.needs("rsync")
def test_a_folder_is_compared_and_copied_and_nothing_is_deleted(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The other node is another working folder, which the path reaches through /proc."""
    here, there, path = tmp_path / "a/my shop", tmp_path / "b/my shop", "/proc/self/cwd/my shop"
    for folder in (here, there):
        folder.mkdir(parents=True)
        (folder / "both").write_text(folder.parent.name)
        (folder / folder.parent.name).touch()
    (here / "both").chmod(0o400)
    (tmp_path / "ssh").write_text(f'#!/bin/sh\nshift 5; [ "$1" != -- ] || shift; cd {there.parent}; exec sh -c "$*"\n')
    (tmp_path / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.chdir(here.parent)
    monkeypatch.setattr(all_nodes, "hosts", lambda *_, **__: [all_nodes.Host("b", "b.invalid")])
    assert [tree.run(["cluster", verb, path], Shell()) for verb in ("diff", "copy", "diff")] == [1, 0, 1]
    before, after = capsys.readouterr().out.split("[b] copied\n")
    assert "/both: content, mode" in before and "/a: only here" in before
    assert after == f"[b] differs\n  {path}/b: only on b\n"
