"""Downloads and installs the applications, and finds the scripts with their settings."""

import subprocess
from collections.abc import Sequence
from pathlib import Path

from applications import clients
from applications.table import Application

SETTINGS = Path(__file__).with_name("settings")
VARIABLES = f"LOGIN={clients.USER} PASSWORD={clients.PASSWORD} DOMAIN={clients.DOMAIN}"


def installation(applications: Sequence[Application], folder: Path) -> str:
    """Return the command that installs the programs. When it is repeated, the packages' scripts see an upgrade."""
    copies = (f"install {folder}/{each.conda}/bin/{each.conda} /usr/local/bin" for each in applications if each.conda)
    modules = [f"cp -a {folder}/npm/node_modules /usr/local/lib"] * any(each.npm for each in applications)
    apt = f"DEBIAN_FRONTEND=noninteractive {_apt(applications, folder)} --no-download"
    return " && ".join((apt, *copies, *modules))


def settings(name: str) -> str:
    """Return the command that runs a script of `settings/`."""
    return f"{VARIABLES} bash -e {SETTINGS / name}.sh"


def _apt(applications: Sequence[Application], folder: Path) -> str:
    options = f"-o Dir::Cache::archives={folder} -o Debug::NoLocking=1 -o APT::Sandbox::User=root -o Dpkg::Use-Pty=0"
    packages = " ".join(each.packages for each in applications)
    return f"apt-get install -qq --reinstall --no-install-recommends -o Acquire::Retries=3 {options} {packages}"


def download(applications: Sequence[Application], folder: Path, *more: str) -> None:
    (folder / "partial").mkdir()
    subprocess.run([*_apt(applications, folder).split(), "--download-only", *more], check=True)
    download_others(applications, folder)


def download_others(applications: Sequence[Application], folder: Path) -> None:
    """Download the programs that are no packages of Debian."""
    for name in (each.conda for each in applications if each.conda):
        subprocess.run(
            ["micromamba", "create", "-qy", "-p", folder / name, "-c", "conda-forge", "--no-deps", name], check=True
        )
    if modules := {each.npm for each in applications if each.npm}:
        options = ("--no-audit", "--no-fund", "--no-update-notifier", "--ignore-scripts", "--omit=optional")
        subprocess.run(["npm", "install", "--prefix", folder / "npm", *options, *modules], check=True)
