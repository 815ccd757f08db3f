"""What the daemon stores until the next boot never claims more than the daemon knows."""

import json

import pytest

from messaging.daemon.persist import BOOT_FILE, STATE_FILE, StateStore, ThisMachine
from messaging.effects import Durable

KNOWS = Durable(10, True, other_off=2)


class FullDisk(ThisMachine):
    full = False

    def replace(self, path, data):
        if self.full:
            raise OSError(28, "No space left on device")
        super().replace(path, data)


def started(folder, machine=None):
    store = StateStore(folder, folder, machine)
    store.begin()
    return store


def test_the_node_that_is_off_is_remembered_through_several_restarts(tmp_path):
    started(tmp_path).save(KNOWS)
    assert [started(tmp_path).durable for _ in range(3)] == [KNOWS] * 3


def test_it_is_forgotten_if_an_earlier_version_has_run_meanwhile(tmp_path):
    store = started(tmp_path)
    store.save(KNOWS)
    (tmp_path / STATE_FILE).write_text(json.dumps({"incarnation": store.incarnation + 1, "sequence_ceiling": 10}))
    assert started(tmp_path).durable == Durable(10, True)


def test_the_file_of_an_earlier_version_is_read(tmp_path):
    (tmp_path / BOOT_FILE).write_text(json.dumps({"boot_id": ThisMachine().boot_id(), "seen_all": True}))
    assert started(tmp_path).durable == Durable(0, True)


@pytest.mark.parametrize("later", [Durable(10, True), Durable(10, False)], ids=["meeting", "goodbye"])
def test_a_write_that_fails_leaves_no_outdated_claim(tmp_path, later):
    machine = FullDisk()
    store = started(tmp_path, machine)
    store.save(KNOWS)
    machine.full = True
    with pytest.raises(OSError, match="No space"):
        store.save(later)
    assert started(tmp_path).durable == Durable(10, False)
