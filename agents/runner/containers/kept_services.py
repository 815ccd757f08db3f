"""The services that a project of `crm protect --compose` still has. Its keeper lists them for the monitor."""

from contextlib import suppress
from pathlib import Path

FOLDER = Path("/run/vigil-compose")


def locate(unit: str) -> Path:
    return FOLDER / f"{unit}.services"


def read(unit: str) -> list[str] | None:
    """Return None for another unit, and if the project's files cannot be read."""
    with suppress(FileNotFoundError):
        return locate(unit).read_text("utf-8").split() or None
    return None
