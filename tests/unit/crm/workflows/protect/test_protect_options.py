"""The command line, the printed command and the console's forms follow from one description of each option."""

import shlex
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Annotated

import pytest
from typer.testing import CliRunner

from crm.admin.editing.configuration import Configuration
from crm.cib import xml
from crm.console.forms import protecting
from crm.shell.commands import protect as shell
from crm.workflows.protect.command import OPTIONS, SUBJECTS, planner
from crm.workflows.protect.options import Kind, Option, Request, options_of
from crm.workflows.wizards.recipes import WizardError

CIB = """<cib><configuration><crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>
<primitive id="db" class="systemd" type="db"/></resources><constraints/></configuration><status/></cib>"""


def form_of(kind: Kind):
    return protecting.protect(SimpleNamespace(target=None, cib=xml.parse(CIB)), kind)


@pytest.fixture
def seen(monkeypatch: pytest.MonkeyPatch) -> list[dict]:
    """The arguments of each plan that shell or console would make."""
    found = []

    def recording(typed, key):
        found.append(planner(typed, key).keywords)
        return lambda *_: None

    monkeypatch.setattr(shell, "planner", recording)
    monkeypatch.setattr(protecting, "planner", recording)
    monkeypatch.setattr(shell, "shell_of", lambda _: SimpleNamespace(say=print))
    monkeypatch.setattr(shell, "Dialog", lambda *_: None)
    monkeypatch.setattr(shell, "carry_out", lambda *_, **__: SimpleNamespace(name="shop"))
    return found


@pytest.mark.parametrize("kind", SUBJECTS)
def test_each_option_has_a_field_or_a_reason(kind: Kind) -> None:
    options = [each for each in OPTIONS.values() if kind in each.kinds]
    assert [each.flag for each in options if bool(each.label) == bool(each.no_field)] == []
    labels = sorted(each.label for each in form_of(kind).fields.values())
    assert labels == sorted({each.label for each in options if each.label})


@pytest.mark.parametrize(
    ("kind", "line", "fields"),
    [
        (
            Kind.UNITS,
            r"'a\x2db.service' c.timer --check 'ask -q' --cron /etc/cron.d/a --cron /etc/cron.d/b --exclude '' --test ''",
            {"units": r"a\x2db, c.timer", "check": "ask -q", "cron": "/etc/cron.d/a /etc/cron.d/b"}
            | {"exclude": "''", "test": "''"},
        ),
        (Kind.UNITS, "a.service --needs db --no-check", {"units": "a", "needs": "db", "no-check": "yes"}),
        (Kind.MACHINES, "--vm till --node=n1 --no-live", {"name": "till", "nodes": "n1", "live": "no"}),
        (
            Kind.CONTAINERS,
            "--container web '--env=A=x y' --no-check",
            {"name": "web", "env": "'A=x y'", "no-check": "yes"},
        ),
        (
            Kind.PROJECTS,
            "--compose /srv/shop --probe-port 8099 --data /srv/more",
            {"folder": "/srv/shop", "probe-port": "8099", "data": "/srv/more"},
        ),
    ],
)
def test_shell_and_form_make_the_request_that_prints_their_command(
    seen: list[dict], kind: Kind, line: str, fields: dict[str, str]
) -> None:
    CliRunner().invoke(shell.app, shlex.split(line), catch_exceptions=False)
    form_of(kind).write(Configuration(xml.parse(CIB)), fields)
    by_shell, by_form = seen
    assert by_shell == by_form
    assert by_shell["wish"].line == f"crm protect {line}"


@pytest.mark.parametrize(
    ("typed", "text"),
    [
        ({}, "expected either units"),
        ({"--vm": "a", "--cron": ("/etc/cron.d/a",)}, "--cron is only for units or --compose$"),
        ({"--vm": "a", "--ip": "192.0.2.1"}, "sets its own address"),
        ({"units": ("a",), "--live": False}, "--live/--no-live is only for --vm$"),
        ({"units": ("a",), "--check": ("true",), "--no-check": True}, "contradict"),
        ({"--container": "a", "--source": "n1"}, "--source needs --data"),
    ],
)
def test_options_that_do_not_fit_together_are_refused(typed: dict, text: str) -> None:
    with pytest.raises(WizardError, match=text):
        planner(typed)


def test_a_new_option_is_one_field() -> None:
    @dataclass(frozen=True, slots=True)
    class Later(Request):
        colours: Annotated[tuple[str, ...], Option("--colour NAME", "Paint it.", "Colours")] = ()

    assert [(each.flag, each.is_list) for each in options_of(Later)] == [("--colour", True)]
    assert Later().filled({"--colour": ("red", "blue")}).words == ["--colour", "red", "--colour", "blue"]
