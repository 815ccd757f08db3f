"""Builds the small C program that starts commands without Python: `python -m crm.warm.build`.

It builds `client.c` and puts it in the place of the scripts that were installed for the commands. Without a compiler
the scripts stay: they do the same, and take the time of an interpreter's start. The agent of virtual addresses gets
`vigil-announce` in the same way (`agents/announce.c`).
"""

from __future__ import annotations

import argparse
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from crm.warm.commands import COMMANDS

COMPILERS = ("cc", "gcc", "clang")
ANNOUNCE = "vigil-announce"
"""Program that resource agents use. It is installed beside the interpreter, and is not for users."""


def main() -> int:
    """Build the program and install it for each command."""
    parser = argparse.ArgumentParser(prog="python -m crm.warm.build", description=__doc__)
    parser.add_argument("--into", type=Path, default=Path(sys.executable).parent, help="folder of the commands")
    parser.add_argument("--python", default=sys.executable, help="interpreter of the installation")
    options = parser.parse_args()
    compiler = next((found for name in COMPILERS if (found := shutil.which(name))), None)
    if compiler is None:
        sys.stderr.write("no C compiler: commands start through Python, which takes longer\n")
        return 0
    sources = {
        Path(__file__).with_name("client.c"): [name for name in COMMANDS if (options.into / name).exists()],
        Path(__file__).parents[2] / "agents/announce.c": [ANNOUNCE],
    }
    for source, names in sources.items():
        with tempfile.TemporaryDirectory() as folder:
            program = Path(folder, "program")
            flags = ("-O2", "-Wall", "-Wextra", "-s", f'-DPYTHON="{options.python}"')
            done = subprocess.run(
                [compiler, *flags, "-o", program, source], check=False, capture_output=True, text=True
            )
            if done.returncode:
                sys.stderr.write(f"{', '.join(names)}: Python does this, since {compiler} failed:\n{done.stderr}")
                continue
            for name in names:
                fresh = options.into / f".{name}.new"
                shutil.copy(program, fresh)
                fresh.replace(options.into / name)
    return 0


if __name__ == "__main__":
    sys.exit(main())
