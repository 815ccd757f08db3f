"""A node never boots on the host's root. No test here starts a process."""

import asyncio

import pytest

from crm.shell.lab.layout import Isolation, Lab, LabError, TieBreaker
from crm.shell.lab.machine import MachineNode


def make_lab(folder, **options):
    (folder / "n1").mkdir()
    return Lab("lab", folder, ("n1",), Isolation.MACHINE, False, TieBreaker.NONE, remotes=("r1",), **options)


@pytest.mark.parametrize("options", [{"systemd": True}, {"forgetting_disks": True}, {}], ids=str)
def test_a_node_whose_disk_is_missing_does_not_boot(tmp_path, monkeypatch, options):
    monkeypatch.setattr(asyncio, "create_subprocess_exec", lambda *_, **__: pytest.fail("the node boots"))
    monkeypatch.setattr("crm.shell.lab.systemd_init.join", lambda _: pytest.fail("the node gets control groups"))
    lab = make_lab(tmp_path, **options)
    if not options:
        lab.disk_mark("n1").touch()
    with pytest.raises(LabError, match=r"n1 cannot boot: its disk .*/n1/disk is missing"):
        asyncio.run(MachineNode(lab, "n1").power_on())


def test_a_node_boots_from_its_disk_and_a_remote_machine_needs_none(tmp_path):
    lab = make_lab(tmp_path, systemd=True)
    lab.disk("n1").touch()
    assert (lab.find_disk("n1"), lab.find_disk("r1")) == (lab.disk("n1"), None)


def test_a_node_that_was_made_without_a_disk_needs_none(tmp_path):
    assert make_lab(tmp_path).find_disk("n1") is None
