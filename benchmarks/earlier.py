"""Installs an earlier release beside this checkout, and compares the times of both.

The lab itself always has the code of the checkout. Only its nodes run the release, with the release's own commands.
"""

import argparse
import statistics
import subprocess
import sys
import sysconfig
import tempfile
import venv
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
LAST_RELEASE = "ac50b573"
MAX_RATIO = 1.1
"""No time may grow by more than this from one release to the next."""
NOW, EARLIER = "vigil", "earlier"

Times = Mapping[str, Sequence[float]]
"""The results of all rounds, for each thing that is measured."""


def add_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--release",
        nargs="?",
        const=LAST_RELEASE,
        metavar="COMMIT",
        help=f"also measure this release, in turns with the checkout (without a commit: {LAST_RELEASE})",
    )


@contextmanager
def pythons(commit: str | None) -> Iterator[dict[str, str]]:
    """Yield the values for `Lab.python`: that of NOW, and with a commit also that of EARLIER."""
    if commit is None:
        yield {NOW: sys.executable}
        return
    with tempfile.TemporaryDirectory(prefix="vigil-earlier-", dir="/tmp") as folder:
        Path(folder).chmod(0o755)  # Services and alert agents run as other users.
        yield {NOW: sys.executable, EARLIER: _install(commit, Path(folder))}


def _install(commit: str, folder: Path) -> str:
    """Return the interpreter of a new environment. It uses the checkout's libraries, so that only Vigil differs."""
    archive = subprocess.run(["git", "archive", "--prefix=source/", commit], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        raise SystemExit(f"--release {commit}: {archive.stderr.decode(errors='replace').strip()}")
    subprocess.run(["tar", "-xC", folder], input=archive.stdout, check=True)
    home = folder / "environment"
    venv.create(home, symlinks=True)
    (packages,) = home.glob("lib/python*/site-packages")
    (packages / "libraries.pth").write_text(sysconfig.get_path("purelib"), encoding="utf-8")
    python = str(home / "bin/python")
    install = ["install", "--quiet", "--disable-pip-version-check", "--no-deps", "--ignore-installed"]
    subprocess.run([python, "-m", "pip", *install, folder / "source"], cwd=folder, check=True)
    return python


def compare(now: Times, before: Times, commit: str) -> bool:
    """Print the ratio of the medians of each time. Return whether one is beyond the limit."""
    missed = False
    for name, values in now.items():
        ours, theirs = statistics.median(values), statistics.median(before[name])
        missed |= ours > MAX_RATIO * theirs
        print(f"{name}: {ours / theirs:.2f} of the time of {commit} ({ours:.2f} and {theirs:.2f}; limit {MAX_RATIO})")
    return missed
