"""The observer of writes with the real kernel. It runs in namespaces of its own, on a disk that only it uses."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.needs("root", "namespaces", "mkfs.ext4", "/dev/loop-control")

PRELUDE = """
import os, subprocess
from agents.common.linux import fanotify, mount_table
from agents.services.units.writes import ledger, observer, writers

def sh(line):
    subprocess.run(["sh", "-ec", line], check=True)

mount_table.read_fstab = lambda: [mount_table.Listed("/mnt", "ext4", ())]
every = mount_table.read
mount_table.read = lambda *table: {point: each for point, each in every(*table).items() if point.startswith("/mnt")}
# This process stands for the unit. It has no control group of its own, so it is known by its id.
observer.Writers = lambda owners, parent_of: writers.Writers(owners, parent_of, lambda pid: "", lambda units: {})
watcher = observer.Observer("ledger", wait=lambda _: None)
watcher.use(observer.Order({"shop.service": [str(os.getpid())]}, ["/mnt/mirror"], ["/mnt/bound"]))

def written():
    watcher.take()
    assert not watcher.problem, watcher.problem
    return ledger.of_units("ledger", ["shop.service"])
"""
SCRIPTS = {
    "short processes count, under the final name of their files": """
for number in range(100):
    sh(f"mkdir /mnt/{number}; sh -c '(echo 1 > /mnt/{number}/a.tmp)'; mv /mnt/{number}/a.tmp /mnt/{number}/a")
assert set(written().files) == {f"/mnt/{number}/a" for number in range(100)}
""",
    "only data are noted by name": """
sh("cd /mnt; mkdir -p cache/a mirror; echo 1 | tee cache/a/b mirror/c gone x.log; rm gone")
open(b"/mnt/geb\\xfchren\\n", "w").close()
found = written()
assert found.files == {"/mnt/geb\\udcfchren\\n": 0}, found
assert sorted(found.harmless) == ["/mnt/cache", "/mnt/mirror", "/mnt/x.log"], found
""",
    "the writes of others do not count": """
watcher.use(observer.Order({"shop.service": []}))
sh("echo 1 > /mnt/a")
assert not written().files
""",
    "a full queue delays no write, and is a gap": """
lost = []
observer.Gaps.on_loss = lambda _, now_s: lost.append(now_s)
for number in range(fanotify.QUEUE_EVENTS + 10):
    open(f"/mnt/{number}", "w").close()
descriptors = len(os.listdir("/proc/self/fd"))
assert len(written().files) == ledger.MAX_NAMES and lost
assert len(os.listdir("/proc/self/fd")) == descriptors
""",
    "a mount of the cluster is not kept busy": """
sh("mkdir /mnt/a /mnt/bound; mount --bind /mnt/a /mnt/bound")
watcher.take()
sh("echo 1 > /mnt/bound/b; umount /mnt/bound")
assert not written().files
""",
    "a file behind another mount has the path of the node, also if the file system has no handles": """
from agents.services.units.writes import disks
sh("mkdir /mnt/volume /mnt/data; echo 1 > /mnt/volume/a")
line, without = "mount --bind /mnt/volume /mnt/data; echo; cat", disks.Disks(-1)
file = os.open("/mnt/volume/a", os.O_RDONLY)
with subprocess.Popen(["unshare", "-m", "sh", "-ec", line], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as container:
    container.stdout.readline()
    assert without.locate(file, "/mnt/data/a", container.pid) == "/mnt/volume/a"
assert not without.locate(file, "/mnt/data/a", 0)
""",
    "a container that has ended has written files of the node": """
sh("mkdir -p /mnt/volume/cache /mnt/cache; echo 1 > /mnt/cache/a")
sh("unshare -m sh -ec 'mount --bind /mnt/volume /mnt/cache; echo 1 | tee /mnt/cache/a /mnt/cache/cache/a'")
assert (list(written().files), written().harmless) == (["/mnt/volume/a"], ["/mnt/cache", "/mnt/volume/cache"])
""",
}


@pytest.mark.parametrize("script", SCRIPTS.values(), ids=SCRIPTS)
def test_the_kernel_tells_what_a_unit_writes(tmp_path, script):
    mount = 'mkfs.ext4 -q -N 20000 disk 16M; mount -o loop disk /mnt; "$0" -c "$1"'
    command = ["unshare", "--mount", "--pid", "--fork", "--mount-proc", "sh", "-ec", mount, sys.executable]
    ended = subprocess.run([*command, PRELUDE + script], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stderr
