"""Which Python `make setup` and `make deb` take. A script stands for a Python that is too old."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]


def run(script: str, *words: str | Path, **environment: str) -> subprocess.CompletedProcess[str]:
    command = [ROOT / "install" / script, *words]
    return subprocess.run(command, env=os.environ | environment, capture_output=True, text=True, check=False)


@pytest.fixture
def old(tmp_path: Path) -> Path:
    """Return the Python of an environment that fails each check."""
    python = tmp_path / "venv/bin/python"
    python.parent.mkdir(parents=True)
    python.write_text('#!/bin/sh\n[ "$1" = -V ] && echo Python 3.11.2\n')
    python.chmod(0o755)
    return python


@pytest.mark.long
def test_an_environment_of_an_older_python_is_replaced_once(old: Path) -> None:
    folder = old.parents[1]
    (folder / "library").touch()
    assert run("venv", folder, sys.executable).returncode == 0
    assert old.resolve() == Path(sys.executable).resolve() and not (folder / "library").exists()
    (folder / "library").touch()
    assert run("venv", folder).returncode == 0
    assert (folder / "library").exists()


def test_a_named_python_that_is_too_old_is_refused_before_anything_is_deleted(old: Path) -> None:
    ran = run("venv", old.parents[1], old)
    assert ran.returncode == 1 and "is not Python 3.15" in ran.stderr and old.exists()


def test_a_package_for_an_older_python_is_refused(old: Path) -> None:
    ran = run("deb/build", PACKAGE_PYTHON=str(old))
    assert ran.returncode == 1 and "is Python 3.11.2" in ran.stderr and "make dist" in ran.stderr
    assert run("system-python", PACKAGE_PYTHON=sys.executable).stdout == f"{sys.executable}\n"
