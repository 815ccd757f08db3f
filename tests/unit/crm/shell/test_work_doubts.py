"""A plan's doubt is a question for a person, and stops no script."""

import sys
from types import SimpleNamespace

import pytest

from crm.shell.run_workflow import Dialog
from crm.shell.session import ShellError
from crm.workflows.driver.plan import Work

WORK = Work("shop", "crm protect shop", doubt="Mirror it?")


def dialog(monkeypatch, asked, *terminals):
    """Return a dialog whose user answers no."""
    for stream in (sys.stdin, sys.stdout):
        monkeypatch.setattr(stream, "isatty", lambda stream=stream: stream in terminals)
    return Dialog(SimpleNamespace(sure=asked.append))


def test_a_person_can_refuse(monkeypatch):
    asked = []
    with pytest.raises(ShellError, match="nothing was changed"):
        dialog(monkeypatch, asked, sys.stdin, sys.stdout).ask(WORK)
    assert asked == ["Mirror it?"]


@pytest.mark.parametrize("terminal", ["stdin", "stdout"])
def test_a_script_is_not_asked(monkeypatch, terminal):
    asked = []
    dialog(monkeypatch, asked, getattr(sys, terminal)).ask(WORK)
    assert not asked
