"""An encrypted backup file returns its content, or says clearly why it cannot be opened."""

import random
from dataclasses import replace
from pathlib import Path

import pytest

from crm import config as vigil_toml
from crm.cib import xml
from crm.cib.replication.store import CibStore
from crm.shell.cluster import backup_file, secret_files
from crm.shell.commandline.tree import run
from crm.shell.main import start
from crm.shell.session import ShellError

DOCUMENT = {"cluster": "web", "cib": "<cib>ü\n</cib>", "secrets": {"db": {"password": "o ho\t"}}}
WORD = "correct horse"


def test_a_backup_survives_a_round_trip() -> None:
    data = backup_file.pack(DOCUMENT, WORD)
    assert backup_file.unpack(data, WORD) == DOCUMENT
    assert b"web" not in data
    assert backup_file.pack(DOCUMENT, WORD) != data, "two backups must not share a key stream"


@pytest.mark.parametrize(
    ("data", "word", "text"),
    [
        (b"", WORD, "this is no backup"),
        (b"<cib/>", WORD, "this is no backup"),
        (b"VIGIL BACKUP 2\nabc", WORD, "newer version"),
        (backup_file.pack(DOCUMENT, WORD).replace(b"\n", b"\r\n"), WORD, "as a binary file"),
        (backup_file.MAGIC, WORD, "damaged"),
        (backup_file.pack(DOCUMENT, WORD), "another horse", "password is another one"),
    ],
)
def test_a_backup_that_cannot_be_opened_says_why(data: bytes, word: str, text: str) -> None:
    with pytest.raises(ShellError, match=text):
        backup_file.unpack(data, word)


def test_no_damaged_byte_goes_unnoticed() -> None:
    seed = 20
    chance = random.Random(seed)
    data = backup_file.pack(DOCUMENT, WORD)
    for _ in range(4):
        place = chance.randrange(len(data))
        damaged = data[:place] + bytes([data[place] ^ (1 << chance.randrange(8))]) + data[place + 1 :]
        with pytest.raises(ShellError):
            backup_file.unpack(damaged, WORD)


def test_a_password_matches_in_any_unicode_normalization() -> None:
    assert backup_file.unpack(backup_file.pack(DOCUMENT, "caf\u00e9 noir"), "cafe\u0301 noir") == DOCUMENT


def test_a_short_password_is_refused() -> None:
    with pytest.raises(ShellError, match="at least 8"):
        backup_file.pack(DOCUMENT, "1234567")


def test_secrets_have_the_layout_that_the_daemons_read(tmp_path: Path) -> None:
    from agents.types import AgentId, Operation
    from crm.daemon.executor import secret_parameters

    assert secret_files.FOLDER == secret_parameters.FOLDER
    for file in secret_files.files({"db": {"password": "o ho"}}, tmp_path):
        file.path.parent.mkdir(exist_ok=True)
        file.path.write_text(str(file.text), encoding="utf-8")
        assert file.mode == 0o600
    operation = Operation(AgentId("ocf", "vigil", "Dummy"), "start", "db", {"password": "lrm://"}, timeout_ms=1)
    assert secret_parameters.revealed(operation, tmp_path).parameters == {"password": "o ho"}


def test_a_backup_opens_whose_password_began_with_a_byte_order_mark() -> None:
    assert backup_file.unpack(backup_file.pack(DOCUMENT, f"\ufeff{WORD}"), WORD) == DOCUMENT


@pytest.mark.parametrize("names", [("..", "x"), ("db", "../x"), ("", "x"), ("db", "a\0b")])
def test_the_name_of_a_secret_cannot_escape_its_folder(names: tuple[str, str]) -> None:
    with pytest.raises(ShellError, match="cannot be the names"):
        secret_files.files({names[0]: {names[1]: "v"}})


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["--as", "n3"], "the cluster has no node n3; it has n1, n2"),
        (["--as", "n1", "--node", "n4=10.0.0.4"], "the cluster has no node n4; it has n1, n2"),
        (["--password-file", "nowhere"], "cannot read nowhere: No such file"),
        (["--password-file", "utf-16"], "utf-16 is not saved as UTF-8"),
    ],
)
def test_a_refused_restore_names_the_expected_input(
    words: list[str], expected: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    text = "[cluster]\nname = 'web'\n[node]\nname = 'n1'\n"
    text += "".join(f"[[nodes]]\nname = 'n{each}'\nid = {each}\naddresses = ['127.0.0.{each}']\n" for each in (1, 2))
    Path("web.backup").write_bytes(backup_file.pack({**DOCUMENT, "vigil.toml": text, "keys": "k"}, WORD))
    Path("word").write_text(f"{WORD}\n", encoding="utf-8-sig")
    Path("utf-16").write_text(WORD, encoding="utf-16")
    given = ["cluster", "restore", "web.backup", "--to", "made/vigil.toml", "--only-files", "--password-file", "word"]
    assert run([*given, *words]) == 1
    assert expected in " ".join(capsys.readouterr().err.split())
    assert not Path("made").exists()


def test_a_node_whose_daemons_do_not_run_is_saved_from_its_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """The backup may be wanted just before a machine is installed anew."""
    made = vigil_toml.example("c", [("a", ["10.0.0.1"]), ("b", ["10.0.0.2"])], this_node="a")
    paths = replace(made.paths, state_dir=str(tmp_path / "state"), run_dir=str(tmp_path / "run"))
    made = replace(made, paths=paths, key_file=str(tmp_path / "keys"))
    (tmp_path / "vigil.toml").write_text(vigil_toml.render(made), encoding="utf-8")
    (tmp_path / "keys").write_text("1 ab\n")
    (tmp_path / "word").write_text(WORD)
    secret = tmp_path / "secrets" / "web" / "fake"
    secret.parent.mkdir(parents=True)
    secret.write_text("hush\n")
    monkeypatch.setattr(secret_files.from_disk, "__defaults__", (tmp_path / "secrets",))
    web = '<primitive id="web" class="ocf" provider="vigil" type="Dummy"><instance_attributes id="i"><nvpair id="v" name="fake" value="lrm://"/></instance_attributes></primitive>'
    cib = xml.parse(xml.to_bytes(xml.empty()).replace(b"<resources/>", f"<resources>{web}</resources>".encode()))
    store = CibStore(tmp_path / "state" / "cib")
    store.load()
    store.save(xml.to_bytes(cib), xml.version(cib), xml.digest(cib))
    words = ["--run-dir", str(tmp_path / "run"), "cluster", "backup", str(tmp_path / "saved"), "--config"]
    assert start([*words, str(tmp_path / "vigil.toml"), "--password-file", str(tmp_path / "word")]) == 0
    assert "from its disk" in capsys.readouterr().err
    saved = backup_file.unpack((tmp_path / "saved").read_bytes(), WORD)
    assert saved["secrets"] == {"web": {"fake": "hush"}}
    assert 'id="web"' in saved["cib"]
