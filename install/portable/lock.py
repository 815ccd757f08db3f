"""Writes libraries.lock from pyproject.toml and constraints.txt:  python install/portable/lock.py

The file has the SHA-256 of each wheel that the self-contained packages take, for both architectures. Run the
script with the packages' version of Python, because what a library needs can depend on the Python that runs pip.
"""

import json
import re
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path
from typing import Any, Final

HERE: Final = Path(__file__).resolve().parent
ROOT: Final = HERE.parents[1]
HEAD: Final = "# The libraries of the self-contained packages. lock.py writes this file.\n"


def wheels(machine: str) -> list[dict[str, Any]]:
    """Return the entries of pip's report."""
    version = re.findall(r"/python-(3\.\d+)", (HERE / "python.lock").read_text(encoding="utf-8"))[0]
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    extras = (each for name, extra in project["optional-dependencies"].items() if name != "dev" for each in extra)
    libraries = (*project["dependencies"], *extras)
    with tempfile.TemporaryDirectory() as unused:
        command = (
            *(sys.executable, "-m", "pip", "install", "--quiet", "--dry-run", "--report=-", f"--target={unused}"),
            *(f"--platform=manylinux{each}_{machine}" for each in ("2014", "_2_17", "_2_26")),
            "--only-binary=:all:",
            *(f"--python-version={version}", f"--constraint={ROOT / 'constraints.txt'}", *libraries),
        )
        return list(json.loads(subprocess.check_output(command))["install"])


def main() -> None:
    hashes: dict[str, set[str]] = {}
    for wheel in (*wheels("x86_64"), *wheels("aarch64")):
        pin = "{name}=={version}".format_map(wheel["metadata"]).lower()
        hashes.setdefault(pin, set()).add(f"--hash=sha256:{wheel['download_info']['archive_info']['hashes']['sha256']}")
    lines = (f"{pin} {' '.join(sorted(each))}\n" for pin, each in sorted(hashes.items()))
    (HERE / "libraries.lock").write_text(HEAD + "".join(lines), encoding="utf-8")


if __name__ == "__main__":
    main()
