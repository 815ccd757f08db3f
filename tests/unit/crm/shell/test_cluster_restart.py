"""A restart of the last running node says that the absent ones may be fenced."""

from types import SimpleNamespace
from typing import cast

import pytest

from crm.shell.cluster import start_stop
from crm.shell.shell import Shell

NAMES = {"1": "n1", "2": "n2", "3": "n3"}


@pytest.mark.parametrize(
    ("members", "names", "absent"),
    [
        ([1], {"1": "n1"}, ""),
        ([1], NAMES, "n2, n3"),
        ([1, 2], NAMES, ""),
        ([1, 2, 3], NAMES, ""),
    ],
)
def test_only_the_last_node_asks(
    monkeypatch: pytest.MonkeyPatch, members: list[int], names: dict[str, str], absent: str
) -> None:
    monkeypatch.setattr(start_stop, "answers", lambda _: True)
    live = SimpleNamespace(call=lambda *_, **__: {"members": members, "names": names})
    text = start_stop.cost_of_starting_alone(cast("Shell", SimpleNamespace(live=live)))
    assert text.startswith(f"Not here: {absent}. ") if absent else text == ""


def test_a_node_that_does_not_run_is_only_started(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(start_stop, "answers", lambda _: False)
    assert start_stop.cost_of_starting_alone(cast("Shell", SimpleNamespace(live=None))) == ""
