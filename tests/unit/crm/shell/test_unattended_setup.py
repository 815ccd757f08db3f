"""A script may repeat `init` and `join`, and what they write passes Vigil's own checks."""

import os
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from test_shell_setup import init, mode_of

from agents.common.ipc import errors
from crm import config as configuration
from crm.admin.verbs import problems
from crm.cib import xml
from crm.cib.replication.store import CibStore
from crm.config import ports
from crm.health.availability import record, report
from crm.health.self_check import file_rights
from crm.shell.cluster import backup_file, handover, secret_files, setup
from crm.shell.main import start

DOCS = Path(__file__).parents[4] / "docs"
Output = pytest.CaptureFixture[str]


def stamps(folder: Path) -> dict[Path, tuple[int, bytes]]:
    return {path: (path.stat().st_mtime_ns, path.read_bytes()) for path in folder.rglob("*") if path.is_file()}


def join(folder: Path, *more: str) -> int:
    return start(["cluster", "join", "--to", f"{folder}/b/vigil.toml", "--key-file", f"{folder}/b/keys", *more])


@pytest.mark.parametrize(
    "options",
    ["", "--ping 127.0.0.9 --metrics 127.0.0.1", "--failover-ms 3000 --qdisk /dev/sdx", "--arbiter 127.0.0.9"],
)
def test_init_and_join_can_be_repeated(tmp_path: Path, capsys: Output, options: str) -> None:
    files = ("--config", f"{tmp_path}/vigil.toml", "--key", f"{tmp_path}/keys", "--node", "n2")
    assert init(tmp_path, *options.split()) == join(tmp_path, *files) == 0
    for path in tmp_path.rglob("vigil.toml"):
        path.write_text(path.read_text().replace("max_mib = 10", "max_mib = 20") + "# ours\n")
    before = stamps(tmp_path)
    capsys.readouterr()
    assert init(tmp_path, *options.split()) == join(tmp_path, *files) == 0
    assert capsys.readouterr().out == "unchanged\nunchanged\n"
    assert stamps(tmp_path) == before
    (tmp_path / "keys").write_text(setup.new_keys())
    assert join(tmp_path, *files) == 1
    (tmp_path / "keys").unlink()
    assert init(tmp_path, *options.split()) == 1


@pytest.mark.parametrize(
    "other", ["--name x", "--as n2", "--node n3=127.0.0.3", "--ping 127.0.0.9", "--deadtime-ms 4000", "--metrics ::1"]
)
def test_init_names_what_differs_and_keeps_the_files(tmp_path: Path, capsys: Output, other: str) -> None:
    assert init(tmp_path) == 0
    before = stamps(tmp_path)
    assert init(tmp_path, *other.split()) == 1
    assert re.search(rf"{other.split()[0]}.*: the file has .*, you ask for", capsys.readouterr().err)
    assert stamps(tmp_path) == before


def test_a_used_token_needs_no_member_that_waits(tmp_path: Path, capsys: Output) -> None:
    assert init(tmp_path) == 0
    files = {"node": "n2"} | {name: (tmp_path / name).read_text() for name in ("vigil.toml", "keys")}
    invitation = handover.Invitation("127.0.0.1", 0)
    with ThreadPoolExecutor(1) as thread:
        thread.submit(invitation.serve, files, 60, print)
        assert join(tmp_path, "--token", str(invitation.token)) == 0
    invitation.close()
    capsys.readouterr()
    assert join(tmp_path, "--token", str(invitation.token)) == 0
    assert capsys.readouterr().out == "unchanged\n"
    assert join(tmp_path, "--token", str(invitation.token), "--node", "n1") == 1


def test_further_links_avoid_other_services_and_absent_addresses_are_named(tmp_path: Path, capsys: Output) -> None:
    place = tmp_path / "vigil.toml"
    words = ["--as", "n1", "--node", "n1=127.0.0.1,198.51.100.1,127.0.1.1"]
    assert start(["cluster", "init", "--config", str(place), *words]) == 0
    assert re.findall(r"no address (\S+),", capsys.readouterr().err) == ["198.51.100.1"]
    assert [link.port for link in configuration.load(place).links] == [5410, 5416, 5418]
    documented = re.findall(r"(?m)^\| (\d{4})(?: to (\d{4}))? \| TCP", (DOCS / "guide/installation.md").read_text())
    assert {port for first, last in documented for port in range(int(first), int(last or first) + 1)} == ports.RESERVED


@pytest.mark.parametrize("pieces", [[], [record.Piece("web", 1, 2 * record.DAY_MS, record.Evidence.SEEN_UP)]])
def test_restored_files_pass_the_checks(tmp_path: Path, pieces: list[record.Piece]) -> None:
    assert init(tmp_path, "--state-dir", f"{tmp_path}/state") == 0
    saved = {name: (tmp_path / name).read_text() for name in ("vigil.toml", "keys")}
    saved["cib"] = xml.to_bytes(xml.empty()).decode()
    saved |= {"availability": record.encode(pieces)} if pieces else {}  # Earlier backups have none.
    (tmp_path / "backup").write_bytes(backup_file.pack(saved, "a password"))
    (tmp_path / "password").write_text("a password")
    words = ["--as", "n1", "--password-file", f"{tmp_path}/password", "--to", f"{tmp_path}/new.toml", "--force"]
    assert start(["cluster", "restore", f"{tmp_path}/backup", *words]) == 0
    secrets = tmp_path / "lrm/secrets"
    setup.write_all(secret_files.files({"db": {"password": "x"}}, secrets))
    assert [mode_of(each) for each in (secrets.parent, secrets, secrets / "db")] == [0o755, 0o700, 0o700]
    assert list(file_rights.problems(configuration.load(tmp_path / "new.toml"), os.getuid(), secrets)) == []
    assert CibStore(tmp_path / "state/cib").load().reports == ()
    restored = report.of_files([str(each) for each in tmp_path.glob("state/availability")])
    assert record.merged(restored.pieces) == pieces


@pytest.mark.parametrize("command", ["check --config", "restore --to /nonexistent/x", "join --key x --config"])
def test_a_huge_file_is_refused(tmp_path: Path, capsys: Output, command: str) -> None:
    with (tmp_path / "huge").open("wb") as file:
        file.truncate(3 << 30)  # takes no room on the disk
    assert start(["cluster", *command.split(), str(tmp_path / "huge")]) == 1
    assert "is larger than" in capsys.readouterr().err


def test_the_reference_has_every_error_code() -> None:
    table = (DOCS / "reference/api.md").read_text().partition("## Error codes")[2]
    constants = vars(errors) | vars(problems)
    codes = [value for name, value in constants.items() if name.isupper() and isinstance(value, str)]
    assert [code for code in codes if f"`{code}`" not in table] == []
