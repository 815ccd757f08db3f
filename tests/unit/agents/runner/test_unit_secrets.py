"""The secrets among a unit's variables are hidden in its log, by their values."""

import asyncio
import json
import tempfile
from pathlib import Path

import pytest

from agents.runner.systemd import journal, variables

FILE = """# DB_PASSWORD=former
DB_PASSWORD = correct horse
API_TOKEN="tok\\"en 99"
CONN=Zx81kq0PwL
URL=postgres://app:in-the-url@db1/shop
PRIVATE_KEY='first line
second line'
SIGNING=Correcthorsebattery
AWS_SK=/k3J/9dLq0PzXw81
DSN=https://0a1b2c3d4e@errors/1
HOME=https://shop2.example/A
PORT=80801234
MODE=production
DATA=/srv/shop2/data
"""


def unit(folder, mode=0o600):
    (folder / "a.env").write_text(FILE)
    (folder / "a.env").chmod(mode)
    return {"EnvironmentFiles": f"{folder}/*.env (ignore_errors=no)", "Environment": '"SECRET=in the unit" A=b'}


@pytest.mark.parametrize(
    ("folder_mode", "mode", "is_closed"), [(0o755, 0o640, True), (0o700, 0o644, True), (0o755, 0o644, False)]
)
def test_a_value_is_secret_by_its_name_or_as_a_key_in_a_closed_file(folder_mode, mode, is_closed):
    named = {"correct horse", 'tok"en 99', "in-the-url", "first line", "second line", "in the unit"}
    keys = {"Zx81kq0PwL", "Correcthorsebattery", "/k3J/9dLq0PzXw81", "0a1b2c3d4e"}
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        Path(name).chmod(folder_mode)
        assert variables.find_secrets(unit(Path(name), mode)) == named | (keys if is_closed else set())


def machine(folder, output, code=0):
    """Return an environment with a journalctl and a systemctl that know one unit."""
    shown = "\n".join(f"{name}={value}" for name, value in unit(folder).items())
    for name, text, end in (("journalctl", output, 0), ("systemctl", shown, code)):
        (folder / f"{name}.out").write_text(text)
        (folder / name).write_text(f"#!/bin/sh\n/bin/cat $0.out; exit {end}\n")
        (folder / name).chmod(0o755)
    return {"PATH": str(folder)}


@pytest.mark.parametrize(("code", "lines"), [(0, ["login with *** and CONN: *** failed in production"]), (1, [])])
def test_no_line_of_the_journal_leaves_with_a_secret(tmp_path, code, lines):
    said = "login with correct horse and CONN: Zx81kq0PwL failed in production"
    entry = json.dumps({"MESSAGE": said, "__MONOTONIC_TIMESTAMP": "1"})
    assert asyncio.run(journal.last_lines("shop.service", 0, machine(tmp_path, entry, code), 60)) == lines
    assert asyncio.run(journal.excerpt(["shop.service"], 9, machine(tmp_path, said, code), 60)) == (lines or None)
