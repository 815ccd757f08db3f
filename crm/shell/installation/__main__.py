"""Adds the files of `layout` to the folder from which a package is built:  python -m crm.shell.installation FOLDER"""

import os
import sys
from pathlib import Path

from crm.shell.installation.layout import HOME, Installation, files
from crm.shell.installation.placing import put


def stage(root: Path) -> None:
    (modules,) = (root / HOME.relative_to("/")).glob("lib/python3*/site-packages")
    installation = Installation(HOME / "bin", "/" / modules.relative_to(root), HOME / "share/vigil", root)
    for place, content in files(installation).items():
        relative = Path(os.path.relpath(content, place.parent)) if isinstance(content, Path) else content
        put(installation.now(place), relative)


if __name__ == "__main__":
    stage(Path(sys.argv[1]))
