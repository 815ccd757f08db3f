"""Builds the small C program that starts commands without Python.

It builds `client.c` and puts it in the place of the scripts for the commands. Without a compiler the scripts stay: they
do the same, and take the time of an interpreter's start. The resource agents get their programs in the same way.

`setup.py` does this for each wheel. `python -m crm.shell.forkserver.build` does it for an existing or editable
installation.
"""

import argparse
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from agents.common.code_root import CODE_ROOT
from agents.common.process import programs
from crm.shell.forkserver.commands import COMMANDS

COMPILERS = ("cc", "gcc", "clang")
ANNOUNCE = "vigil-announce"
OF_AGENTS = {ANNOUNCE: "agents/common/net/announce.c", "vigil-ask": "agents/common/ipc/ask.c"}
"""Programs that resource agents use. They are installed beside the interpreter, and are not for users."""
START = "vigil-start"
"""Script beside the commands. Its first line tells them the interpreter, which a wheel cannot know in advance."""
_SCRIPT = "import sys\nfrom crm.shell.forkserver.client import main\ndel sys.argv[0]\nmain()\n"


def build(into: Path, python: str, commands: Sequence[str]) -> tuple[str, ...]:
    """Put the compiled programs into a folder, and return the names of the new files. `CC` selects the compiler."""
    files: dict[str, bytes] = {}
    if client := _compiled(Path(__file__).with_name("client.c")):
        files = {START: os.fsencode(f"#!{python}\n{_SCRIPT}"), **dict.fromkeys(commands, client)}
    for name, source in OF_AGENTS.items():
        if program := _compiled(CODE_ROOT / source):
            files[name] = program
    for name, content in files.items():
        fresh = into / f".{name}.new"
        fresh.write_bytes(content)
        fresh.chmod(0o755)
        fresh.replace(into / name)
    return tuple(files)


def _compiled(source: Path) -> bytes | None:
    compiler = shlex.split(os.environ.get("CC", "")) or [next(filter(shutil.which, COMPILERS), COMPILERS[0])]
    with tempfile.TemporaryDirectory() as folder:
        program = Path(folder, "program")
        flags = ("-O2", "-Wall", "-Wextra", "-s", f'-DSTART="{START}"')
        try:
            programs.run_raw([*compiler, *flags, "-o", program, source], check=True, limit_s=programs.JOB_S)
            return program.read_bytes()
        except OSError, subprocess.CalledProcessError:
            sys.stderr.write(f"{compiler[0]} is missing or has failed: Python does the work of {source.name}, slower\n")
            return None


def main() -> int:
    """Build the program and install it for each command."""
    parser = argparse.ArgumentParser(prog="python -m crm.shell.forkserver.build", description=__doc__)
    parser.add_argument("--into", type=Path, default=Path(sys.executable).parent, help="folder of the commands")
    parser.add_argument("--python", default=sys.executable, help="interpreter of the installation")
    options = parser.parse_args()
    build(options.into, options.python, [name for name in COMMANDS if (options.into / name).exists()])
    return 0


if __name__ == "__main__":
    sys.exit(main())
