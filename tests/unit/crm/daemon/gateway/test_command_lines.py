"""Each command prints a line from which the real shell, and the console, make the same value."""

import contextlib
import random
import shlex
from copy import deepcopy
from dataclasses import dataclass, fields
from typing import Any, ClassVar

import pytest
from test_all_clients import cluster_in

from crm.admin.commands import catalogue, cluster, nodes, resources, values
from crm.admin.commands.command import Command, Edit
from crm.admin.commands.findings import Accept
from crm.admin.commands.forms import Form
from crm.admin.verbs.documents import DocumentTarget
from crm.api.client import Client
from crm.cib import xml
from crm.console.commands import understand, understood
from crm.health.codes import Code
from crm.health.finding import Finding, Verdict
from crm.health.row import Level
from crm.shell.cluster import health
from crm.shell.commandline import preview, tree
from crm.shell.shell import Shell

FINDING = Finding(Code.LINK_SILENT, Level.WARNING, "", "A link is down.")
TEXTS = {
    "finding": FINDING.id,
    **dict.fromkeys(("resource", "resources"), "db"),
    **dict.fromkeys(("node", "names"), "n2"),
    "name": "db",
    "value": "7",
    "lifetime": "2h",
    "ticket": "t",
    "action": "off",
    "path": "db.stop.timeout",
    "constraint": "db-n1",
    "limit_s": 5,
    "force": True,
    "promoted": True,
}
OWN_TEXTS = {
    nodes.Standby: {"lifetime": "reboot"},
    nodes.Maintain: {"lifetime": "reboot"},
    values.SetOption: {"name": "batch-limit"},
}
STATEMENTS = (values.SetOption, values.DeleteConstraint)
"""The shell reads these as special cases of the configure language, so the test compares the configurations."""


def example(kind: type[Command], form: Form, *, optional: bool) -> Command:
    words = [word for word in form.words.split() if word.isupper() or word.startswith("[")]
    names = [name for word in words if optional or "[" not in word for name in word.strip("[-.]").lower().split("=")]
    texts = TEXTS | OWN_TEXTS.get(kind, {})
    return kind.of(form, {name: texts[name] for name in names})


EXAMPLES = [
    *dict.fromkeys(example(*each, optional=optional) for each in catalogue.FORMS for optional in (False, True)),
    resources.start("db", "web"),
    resources.Move("db", None, "forever"),
    nodes.Online(("n1", "n2")),
    nodes.Standby(("n1", "n2"), "reboot"),
    values.SetValue("db", "param", "state", "it's a $file; #1"),
    values.SetValue("db", "param", "state", ""),
    values.SetValue("db", "meta", "priority", "-5"),
    values.SetByPath("db.stop.timeout", "-1"),
    values.SetNodeValue("n1", "attribute", "rank", "-5"),
    values.DeleteNodeValue("n1", "status-attr", "#health-disk"),
    values.SetOption("cluster-name", "a b=c"),
]


class Made(BaseException):
    """Ends the shell's function when it uses its command."""


@pytest.fixture
def daemon(monkeypatch: pytest.MonkeyPatch) -> DocumentTarget:
    document = DocumentTarget(deepcopy(cluster_in("healthy")))
    waiting = {"wait_for_all": True, "names": {"1": "n1", "2": "n2"}, "members": [1]}
    answers = {
        "status": {"node": "n1"},
        "maintenance.check": {"changes": [], "missing": []},
        "messaging.query": waiting,
    }

    def call(_: Client, method: str, /, **params: Any) -> Any:
        return answers[method] if method in answers else document.call(method, **params)

    monkeypatch.setattr(Client, "call", call)
    monkeypatch.setattr(health, "examine", lambda _: Verdict.of([FINDING]))
    Accept(FINDING.id).assume(document)
    return document


def type_in(line: str, folder: object) -> int:
    with contextlib.closing(Shell()) as shell:
        return tree.run(["--run-dir", str(folder), "--force", *shlex.split(line)[1:]], shell)


@pytest.mark.parametrize("command", EXAMPLES, ids=lambda each: each.line)
def test_the_shell_reads_what_a_command_prints(command, daemon, tmp_path, monkeypatch) -> None:
    if isinstance(command, STATEMENTS):
        copy = DocumentTarget(deepcopy(daemon.load()))
        command.assume(copy)
        assert type_in(command.line, tmp_path) == 0
        assert xml.configuration_bytes(daemon.load()) == xml.configuration_bytes(copy.load())
        return

    def use(self: Command, *_: object) -> None:
        raise Made(self)

    for method in ("run", "assume", "edit"):
        monkeypatch.setattr(type(command), method, use, raising=False)
    with pytest.raises(Made) as made:
        type_in(command.line, tmp_path)
    assert made.value.args == (command,)


@pytest.mark.parametrize("command", EXAMPLES, ids=lambda each: each.line)
def test_the_console_reads_the_same_value_or_has_no_button(command) -> None:
    button = understood(command.line)
    assert button is None or (button.value, button.text) == (command, command.line)


def test_each_form_with_a_title_is_a_button() -> None:
    for kind, form in catalogue.FORMS:
        if form.title:
            button = understand(example(kind, form, optional=True).line)
            assert button.form is form
            assert "{" not in button.title + button.caution


@pytest.mark.parametrize("seed", range(5))
def test_any_text_survives_as_a_value(seed: int) -> None:
    dice = random.Random(seed)
    for _ in range(200):
        name, value = ("x" + "".join(dice.choices("ab '\"\\$#=-[]{}\n\té", k=dice.randrange(6))) for _ in range(2))
        for command in (values.SetValue(name, "param", name, value[1:] or "-"), values.SetOption("option", value[1:])):
            button = understand(command.line)
            assert (button.value, bool(button.title)) == (command, True)


def below(kind: type) -> set[type]:
    return {each for child in kind.__subclasses__() for each in (child, *below(child))}


def is_a_base(kind: type) -> bool:
    return any(each.__module__.startswith("crm.") for each in kind.__subclasses__())


def test_every_command_declares_its_forms() -> None:
    own = {each for each in below(Command) if each.__module__.startswith("crm.") and not is_a_base(each)}
    assert own - {kind for kind, _ in catalogue.FORMS} == {Edit, nodes.Leave, cluster.SetAttribute, cluster.StartAll}
    for kind, form in catalogue.FORMS:
        assert form.fixed.keys() <= {each.name for each in fields(kind)}


@pytest.mark.parametrize(
    "command", [resources.Cleanup(None, "n1"), resources.promote("a", "b"), nodes.Fence("n1", delay_ms=5)], ids=repr
)
def test_a_command_is_not_printed_without_an_option_that_it_has(command) -> None:
    with pytest.raises(ValueError, match="crm has no command"):
        _ = command.line


def test_a_preview_follows_from_the_forms(monkeypatch: pytest.MonkeyPatch) -> None:
    @dataclass(frozen=True)
    class Drain(nodes.Online):
        forms: ClassVar = (Form("node drain NAMES..."),)

    assert not preview.is_listed("node", "drain")
    monkeypatch.setattr(catalogue, "FORMS", (*catalogue.FORMS, (Drain, *Drain.forms)))
    assert preview.is_listed("node", "drain")
    assert not preview.is_listed("node", "fence")
