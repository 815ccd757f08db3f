"""Finds the manual's site, which install/site builds."""

import sys
from pathlib import Path

from agents.common.code_root import CODE_ROOT


def installed_site() -> Path | None:
    """Return the folder of the site: in a package, or in a checkout after `make site`. pip installs none."""
    places = (Path(sys.prefix, "share/vigil/manual"), CODE_ROOT / "build/site")
    return next((each for each in places if (each / "index.html").is_file()), None)
