"""Builds the package once for all workers of a test run. Two builds in one checkout would disturb each other."""

import fcntl
import os
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[3]


def built(folders: pytest.TempPathFactory) -> Path:
    shared = folders.getbasetemp().parent if "PYTEST_XDIST_WORKER" in os.environ else folders.getbasetemp()
    with (shared / "package.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not any(shared.glob("vigil_*.deb")):
            ran = subprocess.run(
                ["env", "SITE=no", ROOT / "install/deb/build"], capture_output=True, text=True, check=False
            )
            assert ran.returncode == 0, ran.stdout + ran.stderr
            shutil.copy(max((ROOT / "dist").glob("vigil_*.deb"), key=lambda path: path.stat().st_mtime), shared)
    return next(shared.glob("vigil_*.deb"))
