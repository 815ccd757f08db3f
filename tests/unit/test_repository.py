"""Files of the repository that repeat a fact of another one."""

import re
import tomllib
from itertools import chain
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def text(name):
    return (ROOT / name).read_text("utf-8")


def pins(name):
    return dict(re.findall(r"(?m)^([\w-]+)==(\S+)", text(name).lower().replace("_", "-")))


def test_the_packaged_libraries_have_hashes_of_the_tested_versions():
    locked, remedy = pins("install/portable/libraries.lock"), "run: python install/portable/lock.py"
    needed = tomllib.loads(text("pyproject.toml"))["project"]["dependencies"]
    assert {each.partition(">")[0].replace("_", "-") for each in needed} <= locked.keys(), remedy
    assert locked.items() <= pins("constraints.txt").items(), remedy


def test_the_lower_bounds_are_the_tested_versions():
    project = tomllib.loads(text("pyproject.toml"))["project"]
    needed = "\n".join(chain(project["dependencies"], *project["optional-dependencies"].values()))
    bounds = re.findall(r"(?m)^([\w-]+)(?:\[\w+\])?>=([^,\s]+)", needed.replace("_", "-"))
    assert bounds and set(bounds) <= pins("constraints.txt").items()


def test_the_page_on_security_has_each_port_of_the_installation():
    cells = re.findall(r"(?m)^\| (\d[^|]*) \| (?:TCP|UDP)", text("docs/guide/installation.md"))
    ports = set(re.findall(r"\d{4}", " ".join(cells)))
    assert "5410" in ports and ports <= set(re.findall(r"\d{4}", text("SECURITY.md")))
