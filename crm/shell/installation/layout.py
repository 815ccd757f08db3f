"""Lists every file that Vigil has outside its Python environment.

Theory of operation. The packages and `crm cluster install` both take this list, so each way of installing gives the
same paths. Units, agents and commands are found in the installation: a new one needs no entry here.
"""

import gzip
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents import PACKAGES
from crm.shell.forkserver.commands import COMMANDS

HOME: Final = Path("/usr/lib/vigil")
"""The Python environment of the packages and of the tarball."""
SHARE: Final = Path("/usr/share/vigil")
SCRIPTS: Final = SHARE / "scripts"
UNITS: Final = Path("/usr/lib/systemd/system")
PROGRAMS: Final = Path("/usr/bin")
AGENTS: Final = Path("/usr/lib/ocf/resource.d/vigil")
_INTERNAL: Final = ("vigil-announce", "vigil-ask", "vigil-start")
_COPIES: Final = {
    "/etc/logrotate.d/vigil": "system/vigil.logrotate",
    "/etc/needrestart/conf.d/vigil.conf": "system/needrestart.conf",
    "/usr/lib/firewalld/services/vigil.xml": "system/firewalld.xml",
    f"{UNITS}/dlm.service.d/vigil.conf": "system/dlm.conf",
    "/usr/share/ansible": "ansible",
    "/usr/share/bash-completion/completions/vigil": "completion/vigil.bash",
    f"{SHARE}/monitoring": "monitoring",
    str(SCRIPTS): "scripts",
    "/usr/share/zsh/site-functions/_vigil": "completion/_vigil",
    "/usr/share/zsh/vendor-completions/_vigil": "completion/_vigil",
}
"""Places on the machine, each with a file or folder of a checkout's `install`."""
DATA: Final = frozenset({"man", *(Path(name).parts[0] for name in _COPIES.values())})
"""The folders of `install` that the wheel has to bring."""

Content = bytes | Path
"""The bytes of a file, or the target of a link."""


@dataclass(frozen=True, slots=True)
class Installation:
    """The folders of an installation, as its machine sees them. While a package is built, they lie below `root`."""

    bin: Path
    modules: Path
    data: Path
    """A checkout's `install`, or its copy from the wheel."""
    root: Path = Path("/")

    def now(self, path: Path) -> Path:
        """Return where a path of the machine is at present."""
        return self.root / path.relative_to("/")


def files(installation: Installation) -> dict[Path, Content]:
    """Return the content of each place on the machine."""
    modules = installation.now(installation.modules)
    units = sorted(unit for package in PACKAGES for unit in (modules / package).rglob("vigil*.service"))
    variables = {
        "bin": str(installation.bin),
        "units": " ".join(unit.name for unit in units),
        "shared": " ".join(name for name in COMMANDS if name not in ("crm", "vigil")),
    }
    return {
        **dict(_data(installation)),
        **dict(_programs(installation)),
        **dict(_agents(installation)),
        **{UNITS / unit.name: unit.read_bytes() for unit in units},
        SCRIPTS / "contents": "".join(f"{name}={shlex.quote(text)}\n" for name, text in variables.items()).encode(),
    }


def _data(installation: Installation) -> Iterator[tuple[Path, Content]]:
    data = installation.now(installation.data)
    for place, name in _COPIES.items():
        source = data / name
        for file in filter(Path.is_file, source.rglob("*")) if source.is_dir() else (source,):
            yield Path(place, file.relative_to(source)), file.read_bytes()
    for page in (data / "man").iterdir():
        yield Path(f"/usr/share/man/man{page.suffix[1:]}/{page.name}.gz"), gzip.compress(page.read_bytes(), mtime=0)
    labels = (data / "system/vigil.cil").read_text(encoding="utf-8")
    yield SHARE / "selinux/vigil.cil", labels.replace(f"{HOME}/bin", re.escape(str(installation.bin))).encode()


def _programs(installation: Installation) -> Iterator[tuple[Path, Content]]:
    """Yield the commands that no other package has. The script `after-install` makes alternatives of the others."""
    yield PROGRAMS / "vigil", installation.bin / "crm"
    for program in installation.now(installation.bin).glob("vigil?*"):
        if program.name not in _INTERNAL:
            yield PROGRAMS / program.name, installation.bin / program.name
    if installation.bin != HOME / "bin":
        # Users' agents name this interpreter (agents/sdk/run.py). Through a link it would not find its environment.
        yield HOME / "bin/python3", _starter(installation.bin / "python3")


def _agents(installation: Installation) -> Iterator[tuple[Path, Content]]:
    """Yield the agents for Pacemaker, crmsh and pcs. These do not set the variables that vigild gives to agents."""
    folder = installation.modules / "agents"
    for agent in filter(Path.is_file, installation.now(folder / "ocf").iterdir()):
        own = folder / "ocf" / agent.name
        if b"VIGIL_PYTHON:-python3" in agent.read_bytes():
            python = shlex.quote(str(installation.bin / "python3"))
            yield AGENTS / agent.name, _starter(own, f'[ -n "$VIGIL_PYTHON" ] || export VIGIL_PYTHON={python}\n')
        else:  # It needs no Python, or install/stage has written the interpreter into it.
            yield AGENTS / agent.name, own


def _starter(program: Path, before: str = "") -> bytes:
    return f'#!/bin/sh\n{before}exec {shlex.quote(str(program))} "$@"\n'.encode()
