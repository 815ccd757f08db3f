"""What a primary of MariaDB does about a commit that waits for longer than `standby_timeout`."""
# ruff: noqa: SLF001 - a whole round needs a server

from unittest.mock import Mock

import pytest

from agents.mariadb import primary
from agents.mariadb.facts import Pulse
from agents.replicated.record import Record

PAIR = Record("1", 1, 1, "n1", ("n2",), True)


@pytest.mark.parametrize(("received", "ended"), [(7, False), (8, True)])
def test_a_commit_is_given_up_only_if_it_has_arrived_without_a_confirmation(received, ended, monkeypatch, tmp_path):
    clock = Mock(**{"monotonic.return_value": 0})
    monkeypatch.setattr(primary, "time", clock)
    server = Mock(given=Mock(replication="strict", standby_timeout=3, notes_dir=tmp_path))
    seen = Mock(applied=7, values={"Rpl_semi_sync_master_yes_tx": "7", "Rpl_semi_sync_master_clients": "1"})
    term = primary.Primary(server, Mock(), PAIR, seen)
    term._fit(seen, {"n2": Pulse(received=7)}, PAIR)
    seen.applied = 8
    for now_s in (1, 2, 3.5, 5, 9):
        clock.monotonic.return_value = now_s
        term._fit(seen, {"n2": Pulse(received=received)}, PAIR)
    assert term._stuck is ended
