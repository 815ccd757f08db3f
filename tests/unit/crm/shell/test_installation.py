"""The files of an installation, their record, the choice of PAM's rules, and the checks of `make dist`."""

import os
import platform
import re
import runpy
import subprocess
import sys
import tomllib
from dataclasses import replace
from pathlib import Path

import pytest

from crm.shell.installation import layout, machine
from crm.shell.installation.placing import InstallationError, place, put

ROOT = Path(__file__).parents[4]


def test_every_command_of_the_project_and_of_its_units_gets_a_link() -> None:
    files = layout.files(machine.this_installation())
    shared = re.findall(r"shared='(.*)'", files[layout.SCRIPTS / "contents"].decode())[0].split()
    linked = {path.name for path in files if path.parent == layout.PROGRAMS}
    declared = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["scripts"]
    assert {"crm", *shared, *linked} == {"vigil", *declared}
    units = [content.decode() for path, content in files.items() if path.parent == layout.UNITS]
    assert len(units) >= 6
    assert {re.findall(r"ExecStart=/usr/bin/(\S+)", unit)[0] for unit in units} <= linked


def test_an_agent_finds_its_python_without_the_daemon(tmp_path: Path) -> None:
    put(tmp_path / "Template", layout.files(machine.this_installation())[layout.AGENTS / "Template"])
    put(tmp_path / "python3", b"#!/bin/sh\nexit 1\n")
    described = subprocess.check_output([tmp_path / "Template", "meta-data"], env={"PATH": f"{tmp_path}:{os.defpath}"})
    assert b"<resource-agent" in described


def test_an_upgrade_replaces_and_removes_only_its_own_files(tmp_path: Path) -> None:
    record, own, dropped, edited, foreign = (tmp_path / name for name in ("record", "a", "vigil/b/c", "d", "e"))
    foreign.write_bytes(b"theirs")
    assert place(dict.fromkeys((own, dropped, edited, foreign), b"1"), record) == [foreign]
    edited.write_bytes(b"theirs")
    assert place(dict.fromkeys((own, edited, foreign), b"2"), record) == [edited, foreign]
    assert own.read_bytes() == b"2" and not dropped.exists()
    assert place({}, record) == [edited, foreign]
    assert {path: path.read_bytes() for path in tmp_path.iterdir()} == {edited: b"theirs", foreign: b"theirs"}


def test_another_version_completes_an_interrupted_installation(tmp_path: Path) -> None:
    record, first, second = tmp_path / "record", tmp_path / "a", tmp_path / "b/c"
    second.parent.touch()
    with pytest.raises(NotADirectoryError):
        place({first: b"1", second: b"1"}, record)
    second.parent.unlink()
    assert place({first: b"2", second: first}, record) == []
    assert second.read_bytes() == b"2"


@pytest.mark.parametrize("text", ["", "[]", '{"/a": 1}'])
def test_a_damaged_record_is_named(tmp_path: Path, text: str) -> None:
    (tmp_path / "record").write_text(text)
    with pytest.raises(InstallationError, match="record is damaged"):
        place({}, tmp_path / "record")


def test_an_installation_that_the_units_cannot_reach_is_refused(tmp_path: Path) -> None:
    installation = replace(machine.this_installation(), bin=tmp_path)
    with pytest.raises(InstallationError, match="no environment of its own"):
        machine.check(installation)
    (tmp_path / "vigild").touch()
    tmp_path.chmod(0o700)
    with pytest.raises(InstallationError, match=r"cannot (use|enter)"):
        machine.check(installation)


@pytest.mark.parametrize(
    ("present", "before", "rule"),
    [
        ("etc/pam.d/system-auth", "", "auth include system-auth"),
        ("usr/lib/pam.d/common-auth", "", "auth include common-auth"),
        ("etc/pam.d/common-auth etc/debian_version", "", "@include common-auth"),
        ("", "", "auth required pam_unix.so"),
        (
            "etc/pam.d/common-auth",
            "auth include system-auth\naccount include system-auth\n",
            "auth include common-auth",
        ),
        ("etc/pam.d/system-auth", "auth required pam_sss.so\n", "auth required pam_sss.so"),
    ],
)
def test_pam_gets_the_rules_of_the_system(tmp_path: Path, present: str, before: str, rule: str) -> None:
    for name in present.split():
        put(tmp_path / name, b"")
    if before:
        put(tmp_path / "etc/pam.d/vigil", before.encode())
    subprocess.run([ROOT / "install/scripts/choose-pam", tmp_path], check=True)
    assert (tmp_path / "etc/pam.d/vigil").read_text().splitlines()[0] == rule


@pytest.mark.needs("gcc", "readelf")
@pytest.mark.parametrize(
    ("option", "fault"),
    [("-static", ""), ("-shared", "needs GLIBC_2.30"), ("-Wl,--no-as-needed,-lresolv", "needs libresolv.so.2")],
)
def test_the_build_fails_for_a_program_that_an_old_linux_cannot_run(tmp_path: Path, option: str, fault: str) -> None:
    source = b"#define _GNU_SOURCE\n#include <unistd.h>\nint main(void) { return gettid(); }"
    subprocess.run(["gcc", "-xc", "-", option, "-o", tmp_path / "program"], input=source, check=True)
    audit = [sys.executable, ROOT / "install/portable/audit.py", tmp_path, platform.machine()]
    ran = subprocess.run(audit, capture_output=True, text=True)
    assert ran.returncode == bool(fault) and fault in ran.stderr


@pytest.mark.parametrize(
    "name",
    [
        "install/dist",
        "install/rpm/vigil.spec",
        "install/portable/install",
        "install/portable/environment",
        "install/portable/lock.py",
        "docs/guide/installation.md",
    ],
)
def test_the_packages_ask_for_the_glibc_that_the_build_allows(name: str) -> None:
    allowed = runpy.run_path(str(ROOT / "install/portable/audit.py"))["NEWEST"]["GLIBC"]
    named = re.findall(r"(?:glibc |GLIBC_|libc6 \(>= |_)2[._](\d+)", (ROOT / name).read_text("utf-8"))
    assert f"2.{max(map(int, named))}" == allowed


def test_the_build_fails_for_a_library_without_a_pin_or_a_licence() -> None:
    library = runpy.run_path(str(ROOT / "install/portable/parts.py"))["library"]
    wheel = {"metadata": {"name": "Some_Name", "version": "1.2"}}
    with pytest.raises(SystemExit, match="lacks the line"):
        library(wheel, "some-name==1.20\n")
    with pytest.raises(SystemExit, match="names no licence"):
        library(wheel, "some-name==1.2\n")
