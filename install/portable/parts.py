"""Completes PARTS.tsv, the list of a tree's parts with their licences:  parts.py FOLDER

It fails if constraints.txt does not pin a library, or if a library names no licence.
CROSS_COMPILE has the prefix of the gcc that has built the tree.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from importlib.metadata import distribution
from pathlib import Path
from typing import Any, Final

HEAD: Final = "part\tversion\tlicence\tfrom\tSHA-256 of the download\n"
IN_THE_SITE: Final = {"furo": "MIT", "sphinx": "BSD-2-Clause", "sphinx-basic-ng": "MIT", "sphinx-copybutton": "MIT"}


def _normal(pin: str) -> str:
    return re.sub(r"[-_.]+", "-", pin).lower()


def library(wheel: dict[str, Any], constraints: str) -> tuple[str, ...]:
    """Return the row for an entry of pip's report."""
    about = wheel["metadata"]
    pin = f"{about['name']}=={about['version']}"
    if _normal(pin) not in _normal(constraints).split():
        sys.exit(f"constraints.txt lacks the line {pin}")
    classified = [each.rpartition(" :: ")[2] for each in about.get("classifier", ()) if each.startswith("License ::")]
    stated = about.get("license_expression") or about.get("license", "")
    licence = stated if stated and "\n" not in stated else ", ".join(classified)
    if not licence:
        sys.exit(f"{pin} names no licence")
    return about["name"], about["version"], licence, "PyPI", wheel["download_info"]["archive_info"]["hashes"]["sha256"]


def glibc() -> tuple[str, ...]:
    """Return the row for the C library that is linked into Vigil's compiled programs."""
    source = "#include <features.h>\n__GLIBC__ __GLIBC_MINOR__\n"
    compiler = os.environ["CROSS_COMPILE"] + "gcc"
    numbers = subprocess.check_output([compiler, "-E", "-P", "-"], input=source, text=True).split()
    return "glibc", ".".join(numbers[-2:]), "LGPL-2.1-or-later", "the build machine", "-"


def of_the_site(licences: Path) -> Iterator[tuple[str, ...]]:
    """Yield the rows for the scripts and styles in the manual's site, and copy their licences."""
    for name, licence in IN_THE_SITE.items():
        found = distribution(name)
        (licences / name).mkdir()
        for file in found.files or ():
            if file.name.startswith(("LICENSE", "COPYING")):
                shutil.copy(file.locate(), licences / name)
        yield name, found.version, licence, "PyPI", "-"


def complete(folder: Path) -> None:
    report, parts = folder / "wheels.json", folder / "PARTS.tsv"
    constraints = Path("constraints.txt").read_text(encoding="utf-8")
    rows = [library(wheel, constraints) for wheel in json.loads(report.read_bytes())["install"]]
    rows += of_the_site(folder / "licences")
    report.unlink()
    lines = [*parts.read_text(encoding="utf-8").splitlines(), *map("\t".join, (*rows, glibc()))]
    parts.write_text(HEAD + "\n".join(sorted(lines, key=str.lower)) + "\n", encoding="utf-8")
    (folder / "licences/glibc").mkdir()
    # The build also runs on systems without Debian's /usr/share/common-licenses.
    shutil.copy(Path(__file__).with_name("glibc-licence.txt"), folder / "licences/glibc/LGPL-2.1")


if __name__ == "__main__":
    complete(Path(sys.argv[1]))
