"""Builds the package once for all workers of a test run. Two builds in one checkout would disturb each other."""

import fcntl
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[3]
FETCHED_PYTHON = "/opt/python3.15/bin/python3.15"


def fetch_python(root: Path) -> None:
    """Give the machine with this root folder FETCHED_PYTHON. Debian 12 and 13 have no Python 3.15 of their own."""
    folder = root / Path(FETCHED_PYTHON).parents[1].relative_to("/")
    with (
        tempfile.TemporaryDirectory() as fetched
    ):  # The script would resolve a root folder in /proc to that of the host.
        subprocess.run([ROOT / "install/portable/fetch-python", f"{fetched}/python"], check=True)
        shutil.copytree(f"{fetched}/python", folder, symlinks=True)


def built(folders: pytest.TempPathFactory) -> Path:
    shared = folders.getbasetemp().parent if "PYTEST_XDIST_WORKER" in os.environ else folders.getbasetemp()
    with (shared / "package.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not any(shared.glob("vigil_*.deb")):
            architecture = subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
            build = ["env", f"ARCH={architecture}", "FORMATS=deb", "QUICK=1", "SITE=no", ROOT / "install/dist", shared]
            ran = subprocess.run(build, capture_output=True, text=True, check=False)
            assert ran.returncode == 0, ran.stdout + ran.stderr
    return next(shared.glob("vigil_*.deb"))
