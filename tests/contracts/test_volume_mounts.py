"""`ocf:vigil:Volume` and the copy onto it, with the real kernel. A loop device stands in for DRBD."""

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.needs("root", "namespaces", "rsync", "mkfs.ext4", "/dev/loop-control")

AGENT = Path(__file__).resolve().parents[2] / "agents/ocf/Volume"
SCRIPT = r"""
mount -t tmpfs run /run
mkdir "a b" && echo row > "a b/file" && chown -R 1501:1601 "a b" && chmod 700 "a b"
accounts() { echo "app:x:$1:$2::/:/bin/false" > passwd; echo "app:x:$2:" > group; }
accounts 1501 1601 && mount --bind passwd /etc/passwd && mount --bind group /etc/group
export OCF_RESKEY_volume=shop OCF_RESKEY_device=$DEVICE OCF_RESKEY_CRM_meta_timeout=200000 HA_RSCTMP=/run
step() { echo '{"order": "{\"name\": \"shop\", \"folders\": [\"'"$PWD"'/a b\"]}"}' | $VIGIL_PYTHON -m agents.storage.drbd $1; }
job() { said=$(step $1); while [[ $said = *'"ended": false'* ]]; do said=$(step progress); done; echo "$said"; }
serving() { OCF_RESKEY_folders="'$PWD/a b'" $AGENT $1; }

serving start 2>&1 | grep "no complete copy"
serving stop
$AGENT start
job finish_in | grep '"error": ""'
$AGENT stop

accounts 1502 1602
serving start
test "$(stat -c %U:%G "a b/file")" = app:app
test "$(cat "a b".before-vigil.*/file)" = row
(cd "a b" && setpriv --reuid 1502 --regid 1602 --clear-groups sh -c 'echo new > new')
job copy_in | grep "has been in use"
mount -o remount,bind,ro "a b"
serving monitor 2>&1 | grep "mounted read-only"
mount -o remount,bind,rw "a b"
serving monitor
mount -t tmpfs none "a b"
serving monitor 2>&1 | grep "another mount hides"
umount "a b"

mkfifo ready && exec 3<> ready
(cd "a b" && trap '' TERM HUP && echo >&3 && exec sleep 999) & read -r <&3
unshare -m sh -c 'echo >&3; exec sleep 999' & read -r <&3
serving stop
wait
test -z "$(ls "a b")"

accounts 1501 1601
serving start
test "$(stat -c %u:%g "a b/new")" = 1501:1601
serving stop
"""


def test_a_sealed_copy_is_mounted_with_this_nodes_ids_and_no_holder_prevents_its_stop(tmp_path):
    disk = tmp_path / "disk"
    subprocess.run(("mkfs.ext4", "-q", disk, "16M"), check=True, capture_output=True)
    device = subprocess.check_output(("losetup", "--find", "--show", disk), text=True).strip()
    given = f"DEVICE={device} AGENT={AGENT}; export VIGIL_PYTHON={sys.executable}\n"
    try:
        apart = ("unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-exc")
        done = subprocess.run((*apart, given + SCRIPT), cwd=tmp_path, capture_output=True, text=True, check=False)
    finally:
        subprocess.run(("losetup", "--detach", device), check=True)
    assert done.returncode == 0, done.stdout + done.stderr
