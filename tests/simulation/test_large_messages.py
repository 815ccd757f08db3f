"""Simulated clusters that treat every change, history and CIB like a large one."""

from unittest.mock import Mock

import pytest

from crm.cib.replication import prepared
from crm.core.controller.status import histories
from crm.daemon.cib import parse_thread
from crm.simulator.cluster.course import run


@pytest.mark.parametrize("seed", [1, 3, 2700000014])
def test_a_cluster_that_prepares_everything_beside_its_event_loop_is_correct(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    changes, copies = Mock(wraps=prepared.try_change), Mock(wraps=prepared.read_copy)
    monkeypatch.setattr(prepared, "LARGE_BYTES", 0)
    monkeypatch.setattr(histories, "LONG_HISTORY", 0)
    monkeypatch.setattr(parse_thread, "MANY_HISTORIES", 0)
    monkeypatch.setattr(prepared, "try_change", changes)
    monkeypatch.setattr(prepared, "read_copy", copies)
    assert run(seed).failure == "", f"seed {seed}"
    assert changes.called and copies.called
