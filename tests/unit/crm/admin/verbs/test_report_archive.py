"""The files of another node are unpacked only into the report's folder."""

import io
import tarfile
from pathlib import Path

import pytest

from crm.admin.verbs.report import unpack


def packed(*members: tuple[str, bytes, bytes]) -> tarfile.TarFile:
    """Return an archive of these members: name, type and content."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w:bz2") as archive:
        for name, kind, content in members:
            member = tarfile.TarInfo(name)
            member.type, member.size, member.linkname = kind, len(content), "/etc/passwd"
            archive.addfile(member, io.BytesIO(content))
    data.seek(0)
    return tarfile.open(fileobj=data)


def test_regular_files_are_written_with_their_folders(tmp_path: Path) -> None:
    with packed((".", tarfile.DIRTYPE, b""), ("./logs/my.log", tarfile.REGTYPE, b"a line\n")) as archive:
        unpack(archive, tmp_path / "nodes" / "n2")
    assert (tmp_path / "nodes/n2/logs/my.log").read_text() == "a line\n"


@pytest.mark.parametrize("name", ["../n3/cib.xml", "logs/../../n3"])
def test_a_name_that_leads_out_of_the_folder_is_refused(tmp_path: Path, name: str) -> None:
    with (
        packed((name, tarfile.REGTYPE, b"x")) as archive,
        pytest.raises(tarfile.TarError, match="outside the destination"),
    ):
        unpack(archive, tmp_path / "n2")
    assert list(tmp_path.rglob("*")) == []


def test_an_absolute_name_stays_in_the_folder(tmp_path: Path) -> None:
    with packed((f"{tmp_path}/keys", tarfile.REGTYPE, b"x")) as archive:
        unpack(archive, tmp_path / "n2")
    assert [path.name for path in tmp_path.iterdir()] == ["n2"]


def test_links_and_devices_are_left_out(tmp_path: Path) -> None:
    members = [("link", tarfile.SYMTYPE, b""), ("pipe", tarfile.FIFOTYPE, b""), ("cib.xml", tarfile.REGTYPE, b"<cib/>")]
    with packed(*members) as archive:
        unpack(archive, tmp_path)
    assert [path.name for path in tmp_path.iterdir()] == ["cib.xml"]
