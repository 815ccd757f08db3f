"""Pasted text acts like typed text. The shell runs in a real terminal, with and without bracketed paste."""

import os
import pty
import random
import re
import select
import subprocess
import sys
from pathlib import Path

import pytest
from prompt_toolkit.input.vt100_parser import Vt100Parser

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.manual import topics
from crm.cib import xml
from crm.shell.prompt import lines
from crm.shell.prompt.keyboard import marked
from crm.shell.prompt.walker import Outcome, Walker, run_block, run_text
from crm.shell.shell import Shell

SILENCE_S = 120
READY = "\x1b[?2004h"
"""Each prompt begins by asking for bracketed paste."""
QUESTION = "[yes/no/cancel] "


def fresh(cib: Path) -> Path:
    configuration = Configuration(xml.empty())
    configuration.apply(parse("node 1: n1\nnode 2: n2\nproperty fencing-enabled=false"), Mode.CREATE)
    cib.write_text(xml.to_text(configuration.root))
    return cib


def committed(cib: Path) -> str:
    return Configuration(xml.load(cib)).text()


class Terminal:
    def __init__(self, fd: int, cib: Path, bracketed: bool) -> None:
        self.fd, self.cib, self.bracketed, self.unread = fd, cib, bracketed, b""

    def until(self, text: str = READY) -> str:
        while text.encode() not in self.unread:
            assert select.select([self.fd], [], [], SILENCE_S)[0], self.unread
            self.unread += os.read(self.fd, 65536)
        before, _, self.unread = self.unread.partition(text.encode())
        return before.decode()

    def type(self, keys: str, until: str = READY) -> str:
        os.write(self.fd, keys.encode())
        return self.until(until)

    def paste(self, block: str, until: str = READY, line_end: str = "\r") -> str:
        text = block.replace("\n", line_end)
        return self.type(f"\x1b[200~{text}\x1b[201~\r" if self.bracketed else text, until)


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    folder = tmp_path_factory.mktemp("pasting")
    cib, editor = fresh(folder / "cib.xml"), folder / "editor"
    editor.write_text('#!/bin/sh\necho editing; read -r line; echo "$line" >> "$1"\n')
    editor.chmod(0o755)
    settings = {"TERM": "xterm", "PROMPT_TOOLKIT_NO_CPR": "1", "CRM_HISTORY_FILE": str(folder / "history")}
    environment = os.environ | settings | {"EDITOR": str(editor), "VISUAL": str(editor)}
    ours, theirs = pty.openpty()
    command = [sys.executable, "-m", "crm.shell.main", "--cib", str(cib)]
    with subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs, env=environment) as process:
        os.close(theirs)
        try:
            Terminal(ours, cib, True).until()
            yield ours, cib
        finally:
            process.kill()
            os.close(ours)


@pytest.fixture(params=[True, False], ids=["bracketed", "plain"])
def terminal(running, request):
    found = Terminal(*running, request.param)
    fresh(found.cib)
    found.paste("configure\nrefresh\nup\n")
    return found


def block_of(topic: str) -> str:
    return re.search(r"(?m)(?:^    .*\n)+", topics.find(topic).markdown)[0]


def test_the_blocks_of_the_quick_start_work(terminal):
    for section, result in (("a-service", "group front"), ("control-it", "standby=on"), ("break-it", "=Started")):
        shown = terminal.paste(block_of(f"quick-start#{section}"))
        assert "crm: " not in shown
        assert result in committed(terminal.cib)


@pytest.mark.parametrize("line_end", ["\r", "\n", "\r\n", "\r\r"])
def test_statements_wait_for_the_commit(terminal, line_end):
    block = "# it's one \\\nconfigure\n\nprimitive\ta ocf:vigil:Dummy \\\n\tmeta priority=7\ngroup g a\n"
    terminal.paste(block, line_end=line_end)
    assert "primitive" not in committed(terminal.cib)
    terminal.paste("verify\ncommit  # that's all\n", line_end=line_end)
    assert "priority=7" in committed(terminal.cib)


def test_an_error_ends_a_block_that_is_larger_than_the_terminals_buffer(terminal):
    filler = f"# {'x' * 70}\n" * 80
    shown = terminal.paste(f"configure\nprimitive a ocf:vigil:Dummy\ngroup\n{filler}commit\n")
    assert "did not run 81 more lines" in shown
    terminal.type("ls\r")
    assert "primitive" not in committed(terminal.cib)


def test_the_up_key_recalls_the_rest(terminal):
    terminal.paste("configure\nnonsense\nprimitive a ocf:vigil:Dummy\ncommit\n")
    terminal.until("configure#")
    terminal.type("\x1b[A", until="commit")
    terminal.type("\r")
    assert "primitive a" in committed(terminal.cib)


@pytest.mark.parametrize("answer", ["yes", "no", "cancel", "node status"])
def test_a_question_waits_for_the_user_and_only_yes_continues(terminal, answer):
    terminal.paste("configure\nprimitive a ocf:vigil:Dummy\nup\nnode standby n1\n", until=QUESTION)
    assert ("dropped" in terminal.type(f"{answer}\r")) is (answer == "no")
    assert [word in committed(terminal.cib) for word in ("primitive", "standby")] == [answer == "yes"] * 2


def test_a_block_does_not_answer_an_open_question(terminal):
    terminal.paste("configure\nprimitive a ocf:vigil:Dummy\nup\nyes\n", until=QUESTION)
    assert "no answer" in terminal.type("yes\rcommit\r", until=QUESTION)
    assert "did not run 2 more lines" in terminal.type("cancel\r")
    assert "primitive" not in committed(terminal.cib)


@pytest.mark.parametrize(("command", "prompt"), [("edit", "editing"), ("!echo page$((1)); read key", "page1")])
def test_an_editor_or_a_pager_gets_no_line_of_the_block(terminal, command, prompt):
    terminal.paste(f"configure\n{command}\nprimitive pasted ocf:vigil:Dummy\ncommit\n", until=prompt)
    terminal.type("primitive typed ocf:vigil:Dummy\r")
    assert "pasted" in committed(terminal.cib)
    assert ("typed" in committed(terminal.cib)) is (command == "edit")


def test_lines_that_arrive_during_a_failing_command_are_not_run(terminal):
    terminal.type("!echo busy$((1)); read key; false\r", until="busy1")
    assert "did not run 2 more lines" in terminal.type("\rnode standby n1\rnode standby n2")
    terminal.type("\r")
    assert "standby" not in committed(terminal.cib)


def test_a_block_can_end_inside_a_statement_and_tab_still_completes(terminal):
    terminal.paste("configure\nprimitive a ocf:vigil:Dummy \\\n")
    terminal.paste("  meta priority=7\n")
    terminal.type("comm\t\r")
    assert "priority=7" in committed(terminal.cib)


@pytest.fixture
def walker(tmp_path):
    return Walker(Shell(cib_file=str(fresh(tmp_path / "cib.xml"))), ("configure",))


@pytest.mark.parametrize(
    "start",
    [
        "",
        "configure",
        "sudo crm conf",
        "crm -w configure",
        "crm(live)configure#",
        "root # crm configure",
        "\ufeffconfigure",
    ],
)
def test_no_spelling_of_a_statement_commits_inside_the_level(walker, tmp_path, start):
    block = f"{start} primitive a ocf:vigil:Dummy\n{start}\n{start} rename a b"
    assert run_block(walker, block) == (Outcome.GOOD, "")
    assert "primitive b" in walker.shell.pending.text()
    assert "primitive" not in committed(tmp_path / "cib.xml")


@pytest.mark.parametrize("option", ["--preview", "--cib other", "--run-dir other"])
def test_an_option_is_never_ignored_and_holds_for_one_line(walker, tmp_path, option):
    walker.execute(f"crm {option} node standby n1")
    assert "standby" not in committed(tmp_path / "cib.xml")
    walker.execute("crm node\u00a0standby n1")
    assert "standby" in committed(tmp_path / "cib.xml")


@pytest.mark.parametrize(
    ("script", "change"),
    [
        ("configure\nconfigure property maintenance-mode=true", "maintenance-mode=true"),
        ("configure\ncrm primitive a ocf:vigil:Dummy\ncrm commit", "primitive a"),
        ("node\ncrm standby n1", "standby"),
    ],
)
def test_a_script_has_committed_before_its_next_line(tmp_path, script, change):
    cib = fresh(tmp_path / "cib.xml")
    assert run_text(Shell(cib_file=str(cib)), f"{script}\n!false", "script") == 1
    assert change in committed(cib)


COMMANDS = (
    "commit",
    '# a="comment \\',
    "show a  # it's here",
    'property a="x # y"',
    'property a="two\n# lines"',
    "group g \\  # why\n  a b",
    "location l a rule \\\n#uname eq n1",
)


@pytest.mark.parametrize("seed", range(20))
def test_commands_come_out_of_a_terminal_as_they_went_in(seed):
    chance = random.Random(seed)
    commands = chance.choices(COMMANDS, k=8)
    sent = "\n".join([*commands, "unfinished"]).replace("\n", chance.choice(["\r", "\n", "\r\n", "\r\r"]))
    place, keys = chance.randrange(len(sent)), []
    Vt100Parser(keys.append).feed(f"{sent[:place]}\x1b[5;1R{sent[place:]}")
    _, block, enter, last = (each.data for each in marked(keys))
    assert (enter, last) == ("\r", "unfinished")
    found = lines.commands_of(lines.single_spaced(block))
    assert [text.rstrip("\\ ") for _, text in found] == [text.rstrip("\\ ") for text in commands]
