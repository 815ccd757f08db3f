"""A CIB file is read whatever it is compressed with, and stays compressed when it is changed."""

import bz2
import gzip
import io
import lzma
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest

from crm.admin.verbs.documents import FileTarget
from crm.cib import xml

CIB = b'<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.9"><configuration><crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>'
WAYS = pytest.mark.parametrize("compress", [bz2.compress, gzip.compress, lzma.compress])


@WAYS
def test_every_reader_takes_a_compressed_file(compress: Callable[[bytes], bytes], tmp_path: Path) -> None:
    path = tmp_path / "pe-input-7"
    path.write_bytes(compress(CIB))
    assert xml.read(path) == CIB
    target = FileTarget(str(path))
    document = target.load()
    document.set("epoch", "2")
    target.store(document)
    assert path.read_bytes()[:3] == compress(CIB)[:3]
    assert target.load().get("epoch") == "2"


@WAYS
def test_a_damaged_file_is_refused_by_name(compress: Callable[[bytes], bytes], tmp_path: Path) -> None:
    path = tmp_path / "half"
    path.write_bytes(compress(CIB)[:60])
    with pytest.raises(xml.CibSyntaxError, match=r"half.*compressed"):
        xml.read(path)


def test_a_file_that_expands_beyond_the_limit_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(xml, "MAX_BYTES", 10_000)
    path = tmp_path / "bomb"
    path.write_bytes(bz2.compress(b"<cib>" + b" " * 1_000_000))
    with pytest.raises(xml.CibSyntaxError, match="10000"):
        xml.load(path)


def report() -> bytes:
    """Return an archive as `crm_report` makes it."""
    file, member = io.BytesIO(), tarfile.TarInfo("report/cib.xml")
    member.size = len(CIB)
    with tarfile.open(fileobj=file, mode="w:bz2") as archive:
        archive.addfile(member, io.BytesIO(CIB))
    return file.getvalue()


@pytest.mark.parametrize(
    ("data", "how"),
    [
        (b"\x28\xb5\x2f\xfd" + b"\0" * 60, "zstd -d FILE"),
        (b"PK\x03\x04" + b"\0" * 60, "unzip FILE"),
        (report(), "tar xf FILE"),
    ],
)
def test_a_file_that_is_packed_otherwise_says_how_to_unpack_it(data: bytes, how: str, tmp_path: Path) -> None:
    path = tmp_path / "attachment"
    path.write_bytes(data)
    with pytest.raises(xml.CibSyntaxError, match=how):
        xml.load(path)
