"""Any bytes become one printable line, and find their way back."""

import os
import random
import subprocess

import pytest

from agents.common.foreign_text import command_line, escape_path, printable, unescape_path, written_path
from agents.common.ipc import wire

PIECES = (b"\\", b"\\x", b"0a", b"5c", b"fc", b"2f", b"\\x2d", b"'", b" ", b"$(id)", b"!", "ü\u202e\x9b".encode())


def any_name(chance):
    pieces = (chance.choice((*PIECES, chance.randbytes(1), chance.randbytes(3))) for _ in range(chance.randint(1, 8)))
    return os.fsdecode(b"".join(pieces).replace(b"\0", b"0").replace(b"/", b"-"))


def test_an_escaped_path_leads_back_to_the_real_one_and_stays_in_its_folder():
    chance = random.Random(1)
    for _ in range(5000):
        folder = f"/{any_name(chance)}"
        written = escape_path(path := f"{folder}/{any_name(chance)}")
        assert written.isprintable() and printable(path).isprintable() and unescape_path(written) == path
        assert written.startswith(f"{escape_path(folder)}/") and written_path(written) == written


@pytest.mark.parametrize("path", ["/srv/a b", "/srv/bücher", r"/var/lib/c\x2dd", r"/srv/m\xc3\xbcller", r"/srv/a\new"])
def test_a_path_in_an_older_configuration_keeps_its_meaning(path):
    assert escape_path(path) == unescape_path(path) == path


def test_no_escape_makes_a_new_part_of_a_path():
    assert unescape_path(r"/srv/\x0a\x2f..\x2fetc") == r"/srv/\x0a\x2f..\x2fetc"


def test_a_shell_splits_a_command_back_into_its_words():
    chance = random.Random(2)
    words = ["", *(any_name(chance) for _ in range(1000))]
    line = command_line(("printf", r"%s\0", *words))
    assert line.isprintable()
    assert os.fsdecode(subprocess.check_output(["bash", "-c", line])).split("\0")[:-1] == words


def test_the_local_api_carries_any_name_unchanged():
    chance = random.Random(3)
    message = {"result": {any_name(chance): any_name(chance) for _ in range(500)}}
    assert wire.Decoder(wire.MAX_ANSWER_BYTES).feed(wire.encode(message)) == [message]
