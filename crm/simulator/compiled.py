"""Makes a copy of the program in which mypyc has compiled the simulated code. mypyc comes with mypy.

The same seeds give the same runs, in less than half of the time:

    python -m crm.simulator.compiled /tmp/compiled
    cd /tmp/compiled && PYTHONPATH=. python -m crm.simulator --seeds 1000-2000

This is useful only for many seeds of the scope `membership`. The other scopes do not work in the copy, because their
world inherits from a compiled class. Mutants do not work either, because they replace functions at run time.
"""

import os
import re
import shutil
import sys
from pathlib import Path

from agents import PACKAGES
from agents.common.code_root import CODE_ROOT
from agents.common.process import programs

_MEMBERSHIP = (
    *("connectivity", "connectivity_matrix", "crm_session", "failure_detector", "heartbeats", "ignored_peers"),
    *("last_node", "network_check", "node", "ordering", "outbox", "peer_streams", "peers", "tiebreak_evidence"),
    *("view_numbers", "views", "voters", "watched_nodes"),
)
COMPILED = (
    *(f"messaging/membership/{name}.py" for name in _MEMBERSHIP),
    *(f"messaging/wire/{name}.py" for name in ("channel", "frame", "messages")),
    *(f"messaging/quorum/{name}.py" for name in ("network_state", "votes")),
    *(
        f"messaging/{name}.py"
        for name in ("effects", "types", "tiebreak/qdisk_core", "tiebreak/arbiter_core", "arbiter/core")
    ),
    *(
        f"crm/simulator/{name}.py"
        for name in ("arbiter", "checkers", "clock", "machine", "network", "quorum_disk", "world")
    ),
)
_SLOTS = re.compile(r"(@dataclass\([^)]*?)(?:, slots=True|slots=True(?:, )?)")
"""Pattern for `slots=True` of a dataclass. A compiled class always has slots, and cannot be created a second time."""


def build(source: Path, target: Path) -> int:
    """Compile the packages and return the exit code. Raise FileExistsError if the target exists."""
    target.mkdir(parents=True)
    for package in PACKAGES:
        shutil.copytree(source / package, target / package, ignore=shutil.ignore_patterns("__pycache__"))
    settings = (source / "pyproject.toml").read_text(encoding="utf-8")
    # Copy only the settings of mypy. mypyc calls setuptools, which would read the rest as the description of a package.
    checker = settings[settings.index("[tool.mypy]") : settings.index("[tool.pytest")]
    (target / "pyproject.toml").write_text(checker, encoding="utf-8")
    for name in COMPILED:
        path = target / name
        path.write_text(_SLOTS.sub(r"\1", path.read_text(encoding="utf-8")), encoding="utf-8")
    compiler = Path(sys.executable).with_name("mypyc")
    environment = {"MYPYC_OPT_LEVEL": "1", **os.environ}  # more takes minutes, and gains little
    return programs.run(
        [compiler, *COMPILED], cwd=target, env=environment, stderr=None, limit_s=programs.WORK_S
    ).returncode


def main() -> int:
    if len(sys.argv) != 2 or sys.argv[1].startswith("-") or Path(sys.argv[1]).exists():
        sys.stderr.write("usage: python -m crm.simulator.compiled FOLDER, where FOLDER does not exist yet\n")
        return 2
    return build(CODE_ROOT, Path(sys.argv[1]))


if __name__ == "__main__":
    sys.exit(main())
