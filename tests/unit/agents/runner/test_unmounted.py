"""A file system that should be mounted is named as the cause of a failure."""

import asyncio
from pathlib import Path

import pytest

from agents.runner.diagnosis import hints, unmounted
from agents.runner.diagnosis.hints import Failure
from agents.storage.mirror import mounts
from agents.storage.mirror.scope import Scope

FSTAB = """\
# /dev/sdz /old ext4 defaults 0 0
UUID=1 / ext4 defaults 0 1
UUID=2 none swap sw 0 0
/dev/vdb /srv/shop ext4 noauto 0 0
/dev/vdc /srv/my\\040data ext4 defaults 0 0
/dev/vdd /home ext4 defaults 0 0
"""


@pytest.mark.parametrize(
    ("parameters", "folder"),
    [
        ({"configfile": "SHOP"}, "/srv/shop"),
        ({"datadir": "/srv/my data/db"}, "/srv/my data"),
        ({"datadir": "/srv/shopping"}, ""),
        ({"datadir": "/home/db"}, ""),
        ({"ip": "10.0.0.1"}, ""),
    ],
)
def test_a_folder_of_the_service_is_not_mounted(
    parameters: dict[str, str], folder: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "fstab").write_text(FSTAB)
    (tmp_path / "mounts").write_text("1 0 8:1 / / rw - ext4 /dev/vda rw\n2 1 8:2 / /home rw - ext4 /dev/vdd rw\n")
    (tmp_path / "shop.conf").write_text('DocumentRoot "/srv/shop"\n')
    monkeypatch.setattr(unmounted, "FSTAB", tmp_path / "fstab")
    monkeypatch.setattr(unmounted, "MOUNTS", tmp_path / "mounts")
    given = {name: value.replace("SHOP", str(tmp_path / "shop.conf")) for name, value in parameters.items()}
    found = asyncio.run(unmounted.unmounted(given))
    assert found.partition(" is not mounted, although")[0] == folder


@pytest.mark.parametrize(("options", "is_needed"), [("", True), (" defaults", True), (" ro,noauto 0 0", False)])
def test_a_mirror_needs_a_mount_whose_line_has_no_options(
    options: str, is_needed: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "fstab").write_text(f"/dev/vdb {tmp_path} ext4{options}\n")
    monkeypatch.setattr(mounts, "FSTAB", str(tmp_path / "fstab"))
    assert mounts.missing(Scope((f"{tmp_path}/uploads",))) == [str(tmp_path)] * is_needed


def test_the_repair_mounts_it() -> None:
    reason = "/srv/shop is not mounted, although it is in /etc/fstab; Failed to access httpd status page."
    failure = Failure("ocf", "apache", "start", reason=reason, resource="web")
    said = "unless a resource of the cluster mounts it, mount /srv/shop, then: crm resource cleanup web"
    assert hints.hint(failure) == said
