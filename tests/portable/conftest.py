"""Builds the packages once for `make test-dist`. VIGIL_TEST_DIST names a folder with finished ones instead."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from debian_package import ROOT

EARLIER = "ac50b573"
"""Release 0.6.0. The tests build it for Debian 12's Python, so an upgrade also changes the Python."""


@pytest.fixture(scope="session")
def dist(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if named := os.environ.get("VIGIL_TEST_DIST"):
        return Path(named).resolve()
    folder = tmp_path_factory.mktemp("dist")
    subprocess.run([ROOT / "install/dist", folder], env={**os.environ, "QUICK": "1"}, check=True)
    return folder


@pytest.fixture(scope="session")
def earlier(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder with the .deb and the RPMs of the earlier release. It is kept for the next run."""
    folder = Path(f"/var/cache/vigil/packages-{EARLIER}")
    build = f"""
        git -C "$0" archive {EARLIER} | tar -x
        install/deb/build
        rpmbuild -bb --quiet --define "checkout $PWD" --define "_topdir $PWD/rpm" install/rpm/vigil.spec \\
            --define '_binary_payload w1.gzdio'
        mv rpm/RPMS/*/*.rpm dist
        mv dist {folder}
    """
    if not folder.exists():
        environment = {**os.environ, "BUILD_PYTHON": sys.executable, "SITE": "no"}
        subprocess.run(["sh", "-ec", build, ROOT], cwd=tmp_path_factory.mktemp("earlier"), env=environment, check=True)
    return folder
