"""Files with a secret, as people save them."""

import io
import subprocess
import sys

import pytest

from agents.common import secret_input
from agents.common.code_root import CODE_ROOT
from agents.common.secret_input import MAX_BYTES, SecretError

WORD = " Grüße-42 "


@pytest.fixture(params=["file", "standard input"])
def saved(request, tmp_path, monkeypatch):
    def save(data):
        if request.param == "file":
            (tmp_path / "word").write_bytes(data)
            return str(tmp_path / "word")
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(data)))
        return "-"

    return save


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("end", ["", "\n", "\r\n", "\r", "\r\n\r\na remark\r\n"])
def test_a_password_is_the_first_line_with_its_blanks(saved, encoding, end):
    assert secret_input.read(saved(f"{WORD}{end}".encode(encoding)), first_line=True) == WORD


def test_the_password_of_a_stored_backup_may_have_a_nul(saved):
    assert secret_input.read(saved("pw\n".encode("utf-16-le")), first_line=True, with_nul=True) == "p\0w\0"


def test_a_key_keeps_all_its_lines(saved):
    assert secret_input.read(saved(b"\xef\xbb\xbfone\r\ntwo\r\n")) == "one\ntwo\n"


@pytest.mark.parametrize("first_line", [False, True])
@pytest.mark.parametrize(
    ("data", "expected"),
    [
        ("hidden-ü\n".encode("cp1252"), "expected UTF-8"),
        *(("hidden\n".encode(each), "expected UTF-8") for each in ("utf-16", "utf-16-le", "utf-16-be")),
        pytest.param(b"hidden" * MAX_BYTES, "at most 64 KiB", id="large"),
    ],
)
def test_a_refusal_names_the_source_and_hides_the_secret(saved, data, expected, first_line):
    path = saved(data)
    with pytest.raises(SecretError, match=expected) as refusal:
        secret_input.read(path, first_line=first_line)
    assert str(refusal.value).startswith("standard input" if path == "-" else path)
    assert "hidden" not in str(refusal.value)


def test_an_alert_agent_finds_the_reader_without_site_packages(tmp_path):
    (token := tmp_path / "token").write_text("hidden", encoding="utf-16")
    alert = {"CRM_alert_kind": "node", "CRM_alert_recipient": "http://127.0.0.1:1/", "token_file": str(token)}
    command = [sys.executable, "-I", "-S", CODE_ROOT / "agents/services/alert_senders.py", "webhook"]
    ended = subprocess.run(command, env=alert, capture_output=True, text=True, check=False, timeout=60)
    assert ended.returncode == 2 and f"token_file: {token} is not saved as UTF-8" in ended.stderr
