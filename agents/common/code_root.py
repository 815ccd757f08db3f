"""The folder that has Vigil's four packages: a checkout, or the site-packages of an installation."""

from pathlib import Path
from typing import Final

CODE_ROOT: Final = Path(__file__).resolve().parents[2]
