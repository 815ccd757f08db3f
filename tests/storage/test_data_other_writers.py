"""Programs outside the service use its folders while the data move. No write of theirs gets lost unnoticed."""

import pytest
from rig import Rig
from rig_client import Client
from rig_recipes import ADDRESS
from rig_stages import MARKS, settle
from volume_service import SMALL, UNPROTECT, service

pytestmark = [pytest.mark.extended, *MARKS]

VOLUME = "/run/vigil-volumes/mounts/rows"
RECORD = "/var/lib/vigil-volumes/rows.json"


def in_the_background(rig: Rig, script: str) -> None:
    rig.run("n1", "cat > /root/other && setsid -f bash /root/other &> /root/said", f"echo $$ > /root/pid\n{script}")


def set_up(rig: Rig) -> None:
    mirrored = "--folder /srv/data --source n1 --leave '/srv/more files' --accept store-in-mirror"
    rig.run("n1", f"crm --force protect rows --ip {ADDRESS} {mirrored}")
    assert "first:  cd /" in rig.attempt("n1", f"cd /srv/data && {SMALL}").stderr
    in_the_background(rig, "cd '/srv/more files'; exec sleep 9999")
    assert "sleep (process" in rig.attempt("n1", SMALL).stderr
    rig.run("n1", "kill $(cat /root/pid)")
    # A descriptor of the folder leads to the original for good.
    in_the_background(
        rig, "exec 3< /srv/data; until mountpoint -q /srv/data; do sleep 0.2; done; echo 1 > /dev/fd/3/upload"
    )
    said = rig.run("n1", SMALL)
    assert "/upload on n1 has changed after" in said and "rm -r /srv/data.before" not in said.partition("n2 keeps")[0]


def fail_to_add_a_folder(rig: Rig) -> None:
    rig.run("n1", "mkdir /srv/extra")
    in_the_background(rig, "exec sleep 9999 > /srv/extra/open")
    assert "still writes in" in rig.attempt("n1", "crm --force protect rows --data /srv/extra").stderr
    rig.run("n1", f"kill $(cat /root/pid); ! ls -d {VOLUME}/extra-*")


def hide_a_folder(rig: Rig) -> None:
    rig.run("n1", "mount -t tmpfs none '/srv/more files'")
    rig.wait("n1", "cibadmin -Q | grep -q 'another mount hides' && test -e '/srv/more files/old'")
    settle(rig)


def go_back(rig: Rig, client: Client) -> None:
    in_the_background(rig, f"until grep -q 'returned.: .\"' {RECORD}; do sleep 0.1; done; echo 1 > /srv/data/late")
    rig.run("n1", UNPROTECT)
    assert "Read-only file system" in rig.run("n1", "cat /root/said")
    assert client.server() == "n1"


def test_their_writes_are_refused_or_named() -> None:
    with service() as (rig, client):
        set_up(rig)
        fail_to_add_a_folder(rig)
        hide_a_folder(rig)
        go_back(rig, client)
