"""A remedy is a list of steps with commands, and its own text."""

import ast
import copy
import json
import pickle
import re
from dataclasses import asdict
from pathlib import Path

import pytest

from crm.admin.commands.catalogue import FORMS
from crm.admin.commands.nodes import Online
from crm.admin.commands.resources import Cleanup
from crm.admin.commands.values import SetValue
from crm.console.advice import Offer, advice
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Layout, Remedy, Step, on_nodes
from crm.health.row import Level

ROOT = Path(__file__).resolve().parents[5]
CLEAN = Step("try again", Cleanup("web", "n1"), condition="Once it is repaired")
LOOK = Step("Look on n2", "journalctl -u vigild", node="n2")
AGENT = "free the disk, then: crm resource cleanup web"


def test_a_remedy_is_its_text_with_one_step_in_each_line() -> None:
    remedy = Remedy(AGENT, "", Remedy(CLEAN, Remedy()), LOOK)
    text = f"{AGENT}\nOnce it is repaired, try again:  crm resource cleanup web n1\nLook on n2:  journalctl -u vigild"
    assert remedy == text
    assert json.loads(json.dumps(asdict(Finding(Code.OTHER, Level.ERROR, "", "", remedy))))["remedy"] == text


@pytest.mark.parametrize("again", [Remedy, copy.deepcopy, lambda each: pickle.loads(pickle.dumps(each))])
def test_the_steps_keep_their_commands(again) -> None:
    agent, clean, look = again(Remedy(AGENT, CLEAN, LOOK)).splitlines()
    assert (type(agent), clean.command, clean.condition, look.node) == (str, CLEAN.command, CLEAN.condition, "n2")


@pytest.mark.parametrize("layout", Layout)
@pytest.mark.parametrize("sentence", ["then type", "a (b); {c}", "web says `crm node fence n2`: crm resource stop db"])
def test_a_button_depends_on_neither_punctuation_nor_words(sentence: str, layout: Layout) -> None:
    found = advice(Step(sentence, Online(("n1",)), layout=layout))
    assert (found.text, [each.command.value for each in found.offers]) == (sentence, [Online(("n1",))])
    assert advice(Step(sentence)).offers == ()


def test_a_command_for_one_node_names_the_node_once_and_has_no_button() -> None:
    assert (advice(LOOK).where, advice(LOOK).offers) == ("", (Offer(LOOK.command),))
    found = advice(Step("End it", Online(("n1",)), node="n2"))
    assert (found.where, found.offers) == ("on n2", (Offer("crm node online n1"),))


def test_a_hint_keeps_its_command_when_it_gets_its_nodes() -> None:
    hint = Step("the mask may be wrong", SetValue("ip", "param", "cidr_netmask", "NUMBER"), layout=Layout.CLOSE)
    step = on_nodes("n1", hint)
    assert step == "On n1: the mask may be wrong: crm resource param ip set cidr_netmask NUMBER"
    assert advice(step).offers[0].command.blank == "NUMBER"


def texts(path: Path) -> list[str]:
    """Return the string literals of a file, without its docstrings."""
    module = ast.parse(path.read_text())
    documents = {each.value for each in ast.walk(module) if isinstance(each, ast.Expr)}
    literals = (each for each in ast.walk(module) if isinstance(each, ast.Constant) and each not in documents)
    return [each.value for each in literals if isinstance(each.value, str)]


def test_status_and_why_write_no_command_as_text() -> None:
    """A command after a colon and two spaces belongs into a `Step`, and one that has a class prints itself."""
    beginnings = {re.match(r"[a-z -]+", form.words)[0].strip() for _, form in FORMS}
    # These take `show`, which changes nothing and has no class.
    beginnings -= {"resource param", "resource meta", "resource utilization"}
    command = re.compile(rf":  \S|:  $|\bcrm ({'|'.join(beginnings)})\b")
    files = [ROOT / "crm/health/remedy.py", *ROOT.glob("crm/health/status/*.py"), *ROOT.glob("crm/forecast/why/*.py")]
    found = {(path.name, text) for path in files for text in texts(path) if command.search(text)}
    assert found == {("remedy.py", Layout.APART), ("steps.py", r",? then: crm resource cleanup \S+$")}
