"""The version in the code is that of the package."""

import tomllib
from pathlib import Path

from agents.common.version import VERSION


def test_the_daemon_and_the_package_have_the_same_version() -> None:
    package = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text())
    assert package["project"]["version"] == VERSION
