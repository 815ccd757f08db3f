"""DRBD's fencing is on again after a lone copy was let serve, however that has ended."""

from contextlib import suppress
from types import SimpleNamespace

import pytest

from agents.runner.host import StepError
from agents.storage.drbd import arrival
from agents.storage.drbd.facts import Order


@pytest.mark.parametrize(
    ("disk", "before", "failing"),
    [
        ("Consistent", "resource-and-stonith", ""),
        ("Consistent", "resource-and-stonith", "primary"),
        ("UpToDate", "dont-care", ""),
    ],
)
def test_the_fencing_is_on_afterwards(monkeypatch, disk, before, failing):
    policies = [before]

    def run(_program, verb, *words):
        if verb == failing:
            raise StepError(verb)
        policies.extend(each.removeprefix("--fencing=") for each in words if each.startswith("--fencing="))

    volume = SimpleNamespace(resource="vigil-shop")
    monkeypatch.setattr(arrival, "run", run)
    monkeypatch.setattr(arrival, "check_whole", lambda _: None)
    monkeypatch.setattr(arrival, "_read_disk", lambda _: SimpleNamespace(may_be_source=True, has_parted=True))
    monkeypatch.setattr(arrival.records, "need", lambda _: SimpleNamespace(volume=volume))
    monkeypatch.setattr(arrival.maintenance, "read_state", lambda _: SimpleNamespace(disk=disk, is_primary=False))
    with suppress(StepError):
        arrival.serve_alone(Order("shop"))
    assert "dont-care" in policies
    assert policies[-1] == "resource-and-stonith"
