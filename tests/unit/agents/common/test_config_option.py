"""The daemons read their command line as argparse does, also where they do not load it."""

import pytest

from agents.common.process.config_option import config_option


def read(*words: str, default: str = "") -> str:
    return config_option(list(words), "daemon", "A daemon", "the file", default)


@pytest.mark.parametrize("words", [("--config", "a b.toml"), ("--config=a b.toml",), ("--conf", "a b.toml")])
def test_every_spelling_gives_the_path(words: tuple[str, ...]) -> None:
    assert read(*words) == read(*words, default="other") == "a b.toml"


def test_the_default_counts_without_the_option() -> None:
    assert read(default="vigil.toml") == "vigil.toml"


@pytest.mark.parametrize("words", [(), ("--config",), ("--config", "--help"), ("--config", "a", "b"), ("--other", "a")])
def test_a_wrong_command_line_ends_the_program(words: tuple[str, ...], capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        read(*words)
    assert ended.value.code == 2
    assert "usage: daemon" in capsys.readouterr().err


def test_help_explains_the_option(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        read("--help")
    assert ended.value.code == 0
    assert "the file" in capsys.readouterr().out
