"""Fails if a program in a folder needs more than an old Linux has:  audit.py FOLDER x86_64|aarch64"""

import os
import re
import subprocess
import sys
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Final

NEWEST: Final = {"GLIBC": "2.26", "GLIBCXX": "3.4.19", "CXXABI": "1.3.7", "GCC": "4.8.0"}
"""The newest allowed versions of symbols: those of manylinux2014 (PEP 599), and the glibc that lxml needs."""
OF_THE_SYSTEM: Final = re.compile(r"(lib(c|m|dl|rt|util|pthread|gcc_s|stdc\+\+)|ld-linux[-\w]*)\.so\.\d")
"""Libraries that the tree may take from the server: those of glibc and of the compiler."""
MACHINES: Final = {"x86_64": "X86-64", "aarch64": "AArch64"}


def _numbers(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")))


def faults(program: Path, machine: str, beside: Collection[str]) -> Iterator[str]:
    """Yield why a program may not start. `beside`: the names of the files in its tree."""
    command = ["readelf", "--wide", "--file-header", "--dynamic", "--version-info", str(program)]
    shown = subprocess.check_output(command, text=True, env={**os.environ, "LC_ALL": "C"})
    if not re.search(rf"Machine:.*{MACHINES[machine]}", shown):
        yield f"is not for {machine}"
    for library in re.findall(r"\(NEEDED\).*\[(.*)\]", shown):
        if library not in beside and not OF_THE_SYSTEM.fullmatch(library):
            yield f"needs {library}, which the tree lacks"
    for family, version in re.findall(rf"Name: ({'|'.join(NEWEST)})_(\S+) +Flags", shown):
        # Versions without a number, such as GLIBC_ABI_DT_RELR, are new.
        if not version[0].isdigit() or _numbers(version) > _numbers(NEWEST[family]):
            yield f"needs {family}_{version}; the newest allowed is {NEWEST[family]}"


def _is_program(file: Path) -> bool:
    if file.is_symlink() or not file.is_file():
        return False
    with file.open("rb") as opened:
        return opened.read(4) == b"\x7fELF"


def audit(folder: Path, machine: str) -> list[str]:
    programs = sorted(filter(_is_program, folder.rglob("*")))
    names = {program.name for program in programs}
    return [f"{each.relative_to(folder)} {fault}" for each in programs for fault in faults(each, machine, names)]


if __name__ == "__main__":
    sys.exit("\n".join(audit(Path(sys.argv[1]), sys.argv[2])) or 0)
