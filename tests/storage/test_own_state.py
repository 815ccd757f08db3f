"""Vigil's own state after a power cut of all machines, which lose their page caches."""

import re

import pytest
import recording
from quorum_disk import disk_master, with_quorum_disk
from rig import NODES, until
from rig_stages import MARKS, booted, joined, machines
from rig_writers import Writers

pytestmark = [pytest.mark.extended, *MARKS]

CHANGES = 15
CLIENT = """
import json, os, sys, threading
import recording
from crm.api.client import Client

class Store(Client):
    def write(self, key):
        if sys.argv[1] == "secret":
            assert not self.call("secret.put", resource="power", name="password", value=key)["missing"]
        else:
            self.call("attribute.update", name=key, value="1", lifetime="forever")
        return os.uname().nodename

for write in recording.record(Store(timeout_s=None), sys.argv[2], threading.Event(), 0):
    print(json.dumps(write), flush=True)
"""
READ_SECRET = """
from crm.daemon.executor.secret_parameters import file_of, read_value
print(read_value(file_of("power", "password"), "password"))
"""
PYTHON = "/usr/lib/vigil/bin/python3"
# An interval of 0 would not do. A file then still reached the disk at times.
WRITE_ONLY_WHEN_SYNCED = (
    "sysctl vm.dirty_writeback_centisecs=360000 vm.dirty_expire_centisecs=360000"
    " && mount -o remount,commit=3600 /dev/vda /"
)


def test_every_acknowledged_change_survives_a_power_cut_of_all_machines() -> None:
    with machines(booted, with_quorum_disk) as rig, Writers(rig) as writers:
        rig.each(f"cat > client.py && {WRITE_ONLY_WHEN_SYNCED}", CLIENT)
        writers.start("n1", f"{PYTHON} client.py configuration")
        writers.start("n2", f"{PYTHON} client.py secret")
        until(lambda: min(map(writers.count, NODES)) >= CHANGES, "the kernel's last writeback is over")
        rig.each("echo cached > not-synced")
        wanted = min(map(writers.count, NODES)) + CHANGES
        until(lambda: min(map(writers.count, NODES)) >= wanted, "both clients have made changes", every_s=0.05)
        for node in NODES:
            rig.off(node)

        rig.boot(*NODES)
        rig.each("! grep -s cached not-synced")
        joined(rig)
        changes, secrets = ([each for each in writers.writes() if each.by == node] for node in NODES)
        for configuration in rig.each("cibadmin -Q -o nodes"):
            assert recording.lost(changes, re.findall(r' name="([^"]+)"', configuration)) == []
        for secret in rig.each(PYTHON, READ_SECRET):
            assert int(re.findall(r"\d+", secret)[-1]) >= secrets[-1].number
        rig.each("test -s /var/lib/vigil/cib/cib.xml -a ! -e /var/lib/vigil/cib/damaged")
        assert disk_master(rig) in NODES
