"""docs/crmsh.md covers each command of crmsh: it works the same here, or the page names its replacement."""

import re
from pathlib import Path

import pytest

from crm.shell.commandline import replaced_commands
from crm.shell.commandline.tree import run
from crm.shell.prompt.walker import HELP, LIST, QUIT, UP, resolve
from crm.shell.session import ShellError

PAGE = Path(__file__).resolve().parents[4] / "docs/crmsh.md"
ROW = re.compile(r"^\| (`[^|]*`) \| ([^|]*) \|$", re.MULTILINE)
INTERACTIVE = (*UP, *QUIT, *HELP, *LIST, "cd")
LEVELS_OF_CRMSH = 18


def promised() -> list[tuple[str, str, str]]:
    """Return (level, command, remark) for each command. The level is "" at the top."""
    found = []
    for names, said in ROW.findall(PAGE.read_text(encoding="utf-8")):
        first = re.match(r"`([\w-]+)` `", names)
        level = first[1] if first else ""
        words = re.findall(r"`([^`]+)`", names)[1 if first else 0 :]
        found += [(level, word, said) for word in words]
    return found


def test_the_table_is_there() -> None:
    assert len(promised()) > 200
    assert len({level for level, _, _ in promised()}) >= LEVELS_OF_CRMSH - 3


@pytest.mark.parametrize(("level", "word", "said"), promised())
def test_a_command_that_is_promised_exists(level: str, word: str, said: str) -> None:
    path = tuple(filter(None, (level, word)))
    if said.startswith("instead"):
        assert replaced_commands.of(level, word), f"crm {' '.join(path)} says nothing"
        return
    if word in INTERACTIVE:
        return
    assert not replaced_commands.of(level, word)
    try:
        found = resolve(path)
    except ShellError as error:
        pytest.fail(str(error))
    assert found is not None, f"there is no crm {' '.join(path)}"
    assert found.name in (word, word.replace("_", "-")) or found.hidden or word != found.name


def test_an_unneeded_command_names_its_replacement(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["corosync", "status"]) == 1
    assert "crm cluster links" in capsys.readouterr().err
    assert run(["help", "corosync"]) == 0
    assert "crm cluster links" in " ".join(capsys.readouterr().out.split())
