"""`crm protect --container --data` with podman and the real DRBD."""

import pytest
from application_machines import unpack
from applications.table import Application
from rig import Rig
from rig_faults import bring_back, cut_power
from rig_stages import MARKS, booted, clustered, machines, user_mode_files
from volume_service import PATIENT, await_copy

pytestmark = [pytest.mark.extended, *MARKS]

IMAGE = f"""set -e
{PATIENT}
mkdir -p /root/image/bin && cp /bin/busybox /root/image/bin && ln -s busybox /root/image/bin/sh
tar -C /root/image -c . | podman import -q -c 'CMD ["/bin/sh", "-c", "trap exit TERM; busybox sleep 9d & wait"]' - shop
"""


def with_podman(rig: Rig) -> None:
    unpack(rig, [Application("podman", "podman crun busybox-static", "", {})])


def write(rig: Rig, node: str, line: str) -> list[str]:
    """Let the container add a line to its file, and return all lines."""
    script = f"echo {line} >> /data/lines && busybox sync && busybox cat /data/lines"
    rig.wait(node, "podman exec shop /bin/sh -c :")
    return rig.run(node, f"podman exec shop /bin/sh -c '{script}'").split()


def live(rig: Rig) -> None:
    rig.run("n1", IMAGE)
    rig.run("n2", PATIENT)
    archive = rig.run("n1", "podman save shop | base64")
    rig.run("n2", "base64 -d | podman load && sync", archive)
    rig.run("n1", "mkdir /srv/shop && podman run -d --name shop --network none -v /srv/shop:/data localhost/shop")
    write(rig, "n1", "before")
    assert "n2 has each flushed write" in rig.run("n1", "crm --force protect --container shop --data /srv/shop")
    write(rig, "n1", "first")
    cut_power(rig, "n1")
    assert write(rig, "n2", "second") == ["before", "first", "second"]
    bring_back(rig, "n1")
    assert rig.attempt("n1", "podman start shop").returncode
    await_copy(rig, "n2")
    rig.run("n1", "crm --force unprotect shop")
    assert write(rig, "n2", "plain") == ["before", "first", "second", "plain"]
    assert rig.attempt("n2", "mountpoint /srv/shop").returncode


def test_a_container_has_its_files_after_a_power_cut_and_gets_them_back() -> None:
    if not user_mode_files():
        pytest.skip("needs User-mode Linux")
    with machines(with_podman, booted, clustered, user_mode=True) as rig:
        live(rig)
